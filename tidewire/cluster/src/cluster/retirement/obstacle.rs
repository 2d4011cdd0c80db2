//! [`Obstacle`]: a reason why the survivors do not all have the same writes of a lost site, and its remedy.

use crate::status::{HealthProblem, ProblemSubject, problem_kinds};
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
    /// Only a site that knows nothing of retirements has them.
    OlderVersion,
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
        let waits_for = |site: &ClusterId, description: String| {
            let subject = ProblemSubject::site().origin(lost).peer(site);
            HealthProblem::new(problem_kinds::RETIREMENT_STALLED, subject, description)
        };
        let (site, source, missing, cause) = match self {
            Self::Away(site) => {
                let description =
                    format!("{site} has not answered, and may have writes of {lost} that no other site has");
                return waits_for(site, description).with_advice(format!(
                    "start {site} or restore its links, or run `tidewire peers retire {lost} {site}` if it is lost too"
                ));
            }
            Self::Declines(site) => {
                let description = format!(
                    "{site} does not accept the retirement of {lost} from its peers, because they may not seed its trees"
                );
                return waits_for(site, description).with_advice(format!(
                    "give them that right there (accept_forwarded = true, rights, trees), or run `tidewire peers \
                     retire {lost} --heir {heir}` on {site}"
                ));
            }
            Self::IncompleteBatches(site) => {
                let description = format!(
                    "tree {tree}: a seed has brought {site} writes of {lost}, and the rest of their batches may have \
                     reached no remaining site"
                );
                let subject = ProblemSubject::of_tree(tree).origin(lost).peer(site);
                return HealthProblem::new(problem_kinds::RETIRED_WRITES_UNAVAILABLE, subject, description).with_advice(format!(
                    "if {lost} can be started again, run `tidewire peers resume {lost}` and let it send them; otherwise \
                     check the batches that it wrote last"
                ));
            }
            Self::Gap { site, source, missing, cause } => (site, source, missing, cause),
        };
        let reseed = format!("`tidewire peers reseed {source} --tree {tree}` on {site}");
        let remedy = match cause {
            GapCause::NotForwardedYet => format!(
                "they are not arriving, so check its links with `tidewire status` there, or run {reseed}"
            ),
            GapCause::ForwardingRefused => {
                format!(
                    "it accepts no forwarded writes, so set accept_forwarded = true for its peers on {site}"
                )
            }
            GapCause::EarlierSeal => format!("it has sealed {lost} earlier, so run {reseed}"),
            GapCause::Interest => {
                format!("{source} holds only some keys of the tree (interest), so it cannot forward them")
            }
            GapCause::OlderVersion => format!("{source} runs an older version, so run {reseed}"),
        };
        let kind = match cause {
            GapCause::EarlierSeal if Some(site) == *me => problem_kinds::RETIRED_WRITES_NEED_SEED,
            GapCause::Interest => problem_kinds::RETIRED_WRITES_UNAVAILABLE,
            _ => problem_kinds::RETIRED_WRITES_MISSING,
        };
        let description =
            format!("tree {tree}: {site} lacks {} of {lost} that {source} has", writes(*missing));
        HealthProblem::new(kind, ProblemSubject::of_tree(tree).origin(lost).peer(source), description)
            .with_advice(remedy)
    }
}

/// Returns the commands for a peer whose version knows no retirements. `source` is set if that peer lacks writes.
pub(super) fn older_peer_advice(site: &ClusterId, lost: &ClusterId, source: Option<&ClusterId>) -> String {
    let reseed =
        source.map(|source| format!("run `tidewire peers reseed {source}` and wait for the snapshot, "));
    format!(
        "{site} runs an older version that cannot retire {lost} by itself; on {site}, {}remove the peer {lost}, and \
         run `tidewire peers seal {lost}`; its links cannot be seen from here, so make sure that {lost} is stopped",
        reseed.unwrap_or_default()
    )
}

pub(super) fn writes(count: u64) -> String {
    if count == 1 { "1 write".to_owned() } else { format!("{count} writes") }
}
