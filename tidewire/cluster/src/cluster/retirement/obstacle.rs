//! [`Obstacle`]: a reason why the survivors do not all have the same writes of a lost site, and its remedy.

use crate::status::causes::retirements as causes;
use crate::status::{HealthProblem, ProblemSubject};
use tidewire_core::id::{ClusterId, TreeName};

/// Why a survivor lacks writes that another has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GapCause {
    /// Nothing is known to prevent forwarding.
    NotForwardedYet,
    ForwardingRefused,
    EarlierSeal,
    /// Every site that has the writes holds fewer keys.
    Interest,
}

/// What keeps a retirement from advancing in one tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// A survivor has not answered.
    Away(ClusterId),
    /// A survivor does not accept the notice from its peers.
    Declines(ClusterId),
    /// `site` lacks writes that `source` has.
    Gap { site: ClusterId, source: ClusterId, missing: u64, cause: GapCause },
    /// A seed has brought a survivor writes of the lost site, and no survivor is known to have the rest of their batches.
    IncompleteBatches(ClusterId),
}

/// The retirement that an obstacle belongs to.
pub(super) struct Subject<'a> {
    /// The site whose health reports the obstacle, or `None` in the report of a command.
    pub(super) me: Option<&'a ClusterId>,
    pub(super) lost: &'a ClusterId,
    pub(super) heir: &'a ClusterId,
    pub(super) tree: &'a TreeName,
}

impl Obstacle {
    /// Returns whether levelling is expected to remove the obstacle without an operator.
    pub(super) fn is_transient(&self) -> bool {
        matches!(self, Self::Gap { cause: GapCause::NotForwardedYet, .. })
    }

    /// Returns whether the obstacle follows from a site's settings, so that no command removes it.
    pub(super) fn is_configured(&self) -> bool {
        matches!(self, Self::Gap { cause: GapCause::ForwardingRefused | GapCause::Interest, .. })
    }

    /// Says what is wrong and what to do. Obstacles that concern a whole site read the same for every tree.
    pub(super) fn describe(&self, Subject { me, lost, heir, tree }: &Subject<'_>) -> HealthProblem {
        let (of_site, of_tree) =
            (ProblemSubject::site().origin(lost), ProblemSubject::of_tree(tree).origin(lost));
        match self {
            Self::Away(site) => causes::SITE_AWAY.problem(of_site.peer(site), &[]),
            Self::Declines(site) => causes::SITE_DECLINES.problem(of_site.peer(site), &[("heir", heir)]),
            Self::IncompleteBatches(site) => causes::BATCHES_INCOMPLETE.problem(of_tree.peer(site), &[]),
            Self::Gap { site, source, missing, cause } => {
                let cause = match cause {
                    GapCause::NotForwardedYet => &causes::NOT_FORWARDED,
                    GapCause::ForwardingRefused => &causes::FORWARDING_REFUSED,
                    GapCause::EarlierSeal if Some(site) == *me => &causes::SEALED_EARLIER_HERE,
                    GapCause::EarlierSeal => &causes::SEALED_EARLIER,
                    GapCause::Interest => &causes::HOLDER_PARTIAL,
                };
                cause.problem(of_tree.peer(source), &[("site", &site), ("writes", &writes(*missing))])
            }
        }
    }
}

pub(super) fn writes(count: u64) -> String {
    if count == 1 { "1 write".to_owned() } else { format!("{count} writes") }
}
