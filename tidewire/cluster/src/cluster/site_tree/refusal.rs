//! [`RefusedLog`]: the stored fact that a peer refuses the log of a tree, and the slots of the gate that follow from it.

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, Incarnation, TreeName};
use tidewire_core::meta::{MetaStore, keys};
use tidewire_core::tree::LogView;
use tidewire_core::tree::{GateReason, Tree};

use crate::status::causes::links as causes;
use crate::status::{HealthProblem, ProblemSubject};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::cluster) struct RefusedLog {
    pub(in crate::cluster) incarnation: Incarnation,
    pub(in crate::cluster) peer: ClusterId,
    pub(in crate::cluster) cause: LogRefusalCause,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::cluster) enum LogRefusalCause {
    Recreated,
    WentBack,
    WentBackWithoutSeed,
    /// The log went back, and this peer has not said whether it has later writes.
    Unconfirmed,
    TwoCopies,
}

const CAUSES: [(LogRefusalCause, &str); 5] = [
    (LogRefusalCause::Recreated, "recreated"),
    (LogRefusalCause::WentBack, "went_back"),
    (LogRefusalCause::WentBackWithoutSeed, "went_back_without_seed"),
    (LogRefusalCause::Unconfirmed, "unconfirmed"),
    (LogRefusalCause::TwoCopies, "two_copies"),
];

impl RefusedLog {
    pub(in crate::cluster) fn encode(&self) -> Vec<u8> {
        let cause = CAUSES.iter().find(|(cause, _)| *cause == self.cause).map_or("", |(_, name)| name);
        format!("{:016x} {} {cause}", self.incarnation.get(), self.peer).into_bytes()
    }

    pub(in crate::cluster) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut words = std::str::from_utf8(bytes).ok()?.split(' ');
        let incarnation = Incarnation::new(u64::from_str_radix(words.next()?, 16).ok()?);
        let (peer, cause) = (ClusterId::new(words.next()?).ok()?, words.next()?);
        Some(Self { incarnation, peer, cause: CAUSES.iter().find(|(_, name)| *name == cause)?.0 })
    }

    pub(in crate::cluster) fn problem(&self, tree: &Tree) -> HealthProblem {
        let count = tree.tails().covered();
        let cause = match self.cause {
            LogRefusalCause::Recreated if count == 0 => &causes::LOG_RECREATED,
            LogRefusalCause::Recreated => &causes::LOG_RECREATED_WITH_WRITES,
            LogRefusalCause::WentBack => &causes::LOG_WENT_BACK,
            LogRefusalCause::WentBackWithoutSeed => &causes::LOG_WENT_BACK_WITHOUT_SEED,
            LogRefusalCause::Unconfirmed => &causes::LOG_UNCONFIRMED,
            LogRefusalCause::TwoCopies => &causes::SITE_DUPLICATE,
        };
        let subject = ProblemSubject::of_tree(&tree.identity().tree).peer(&self.peer);
        let trees = format!("tree {}", tree.identity().tree);
        cause.problem(subject, &[("site", &tree.identity().cluster), ("count", &count), ("trees", &trees)])
    }

    /// Reads the stored refusal of a tree, which may concern an earlier log.
    pub(in crate::cluster) async fn load(
        meta: &dyn MetaStore,
        tree: &TreeName,
    ) -> Result<Option<Self>, Error> {
        Ok(meta.get(&keys::REFUSED_LOG.of(tree)).await?.and_then(|bytes| Self::decode(&bytes)))
    }

    /// Returns the key of a tree's stored refusal, if that cannot be decoded.
    pub(in crate::cluster) async fn damaged_key(
        meta: &dyn MetaStore,
        tree: &TreeName,
    ) -> Result<Option<String>, Error> {
        let key = keys::REFUSED_LOG.of(tree);
        let stored = meta.get(&key).await?;
        Ok(stored.is_some_and(|bytes| Self::decode(&bytes).is_none()).then_some(key))
    }

    pub(super) fn concerns(&self, tree: &Tree) -> bool {
        self.incarnation == tree.identity().incarnation
    }

    /// Makes the gate of `tree` follow `refusal`.
    pub(in crate::cluster) fn set_gate(refusal: Option<&Self>, tree: &Tree) {
        let refused =
            refusal.filter(|refusal| refusal.concerns(tree)).map(|refusal| refusal.gate_reason(tree));
        // The new reason comes first, so that no write passes in between.
        if let Some((reason, error)) = &refused {
            tree.set_gate(*reason, Some(error.clone()));
        }
        for slot in [GateReason::LogBehind, GateReason::LogRefused] {
            if refused.as_ref().is_none_or(|(reason, _)| *reason != slot) {
                tree.set_gate(slot, None);
            }
        }
    }

    /// Returns the reason for which the refusal closes the tree's gate, and the error for its clients.
    pub(in crate::cluster) fn gate_reason(&self, tree: &Tree) -> (GateReason, Error) {
        let problem = self.problem(tree);
        let temporary = |message: String| Error::new(ErrorKind::Unavailable, message);
        let lasting = |message: String| temporary(message).needing_operator();
        match self.cause {
            // The remedy depends on the other links and trees.
            LogRefusalCause::Recreated => (
                GateReason::LogBehind,
                lasting(format!("{}; `tidewire problems` shows the remedy", problem.description)),
            ),
            LogRefusalCause::WentBack => (GateReason::LogBehind, temporary(problem.to_string())),
            LogRefusalCause::WentBackWithoutSeed => (GateReason::LogBehind, lasting(problem.to_string())),
            LogRefusalCause::Unconfirmed => (GateReason::LogRefused, temporary(problem.to_string())),
            LogRefusalCause::TwoCopies => (GateReason::LogRefused, lasting(problem.to_string())),
        }
    }
}
