//! The reasons for which a gate closes, and the pure function that decides a request from them.

/// The kind of a request. A conditional write is a `Decision` first, and a `Write` when it commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// A read of keys or streams.
    Read,
    /// A write whose effect or answer depends on the stored data, such as a condition, a pop or an increment.
    Decision,
    /// A put or a delete.
    Write,
}

impl Access {
    pub(super) const ALL: [Self; 3] = [Self::Read, Self::Decision, Self::Write];
}

/// A reason for which a tree does not serve some requests. If several apply, a client gets the error of the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GateReason {
    /// The site is retired.
    Retired,
    /// The site runs with `--isolated`, and the tree's writes would need the consent of other sites.
    Isolated,
    /// The tree was restored, and a peer has writes of this site that it lacks.
    RestoredBehind,
    /// The tree was restored, and has not heard from all peers that may have later writes.
    Restored,
    /// The log went back or was recreated, and a peer has writes of this site that it lacks.
    LogBehind,
    /// The log may not continue, because the site runs twice or because a peer may have later writes.
    LogRefused,
    /// The tree is an edge site's copy of a tree that its hubs no longer send.
    Withdrawn,
    /// The tree is an edge site's copy of a tree that it may only read.
    ReadOnly,
    /// The tree is in its first catch-up.
    CatchingUp,
    /// The tree is empty, and its first attempt to reach the peers has not ended.
    NewTree,
    /// The tree has just opened, and its first attempt to reach the peers has not ended.
    Starting,
}

/// The effect of a reason on a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// The request waits for a few seconds, and fails if the reason lasts longer.
    Wait,
    Refuse,
}

impl GateReason {
    pub(super) const ALL: [Self; 11] = [
        Self::Retired,
        Self::Isolated,
        Self::RestoredBehind,
        Self::Restored,
        Self::LogBehind,
        Self::LogRefused,
        Self::Withdrawn,
        Self::ReadOnly,
        Self::CatchingUp,
        Self::NewTree,
        Self::Starting,
    ];

    fn effect(self, access: Access) -> Option<Effect> {
        let (wait, refuse) = (Some(Effect::Wait), Some(Effect::Refuse));
        let [read, decision, write] = match self {
            Self::Retired | Self::Isolated | Self::Restored | Self::LogRefused | Self::ReadOnly => {
                [None, None, refuse]
            }
            Self::RestoredBehind | Self::LogBehind => [wait, wait, refuse],
            Self::Withdrawn => [refuse, refuse, refuse],
            Self::CatchingUp => [wait, wait, None],
            Self::NewTree => [wait, wait, wait],
            Self::Starting => [None, wait, None],
        };
        match access {
            Access::Read => read,
            Access::Decision => decision,
            Access::Write => write,
        }
    }
}

/// Returns the reason that stops a request and its effect, or `None` if the request may proceed. A request that one
/// reason refuses does not wait for another.
pub(super) fn decide(applies: impl Fn(GateReason) -> bool, access: Access) -> Option<(GateReason, Effect)> {
    [Effect::Refuse, Effect::Wait].into_iter().find_map(|effect| {
        let stops = |reason: &GateReason| applies(*reason) && reason.effect(access) == Some(effect);
        Some((GateReason::ALL.into_iter().find(stops)?, effect))
    })
}

#[cfg(test)]
mod tests {
    use super::Effect::{Refuse, Wait};
    use super::GateReason::{CatchingUp, LogBehind, NewTree, ReadOnly, Restored, Retired, Starting};
    use super::*;

    #[test]
    fn each_request_gets_the_strictest_effect_of_the_reasons_that_apply() {
        for (reasons, expected) in [
            (&[][..], [None, None, None]),
            (&[Starting], [None, Some((Starting, Wait)), None]),
            (&[CatchingUp], [Some((CatchingUp, Wait)), Some((CatchingUp, Wait)), None]),
            (&[Restored], [None, None, Some((Restored, Refuse))]),
            (&[LogBehind], [Some((LogBehind, Wait)), Some((LogBehind, Wait)), Some((LogBehind, Refuse))]),
            (&[NewTree, ReadOnly], [Some((NewTree, Wait)), Some((NewTree, Wait)), Some((ReadOnly, Refuse))]),
            (&[Restored, Retired], [None, None, Some((Retired, Refuse))]),
        ] {
            let decided = Access::ALL.map(|access| decide(|reason| reasons.contains(&reason), access));
            assert_eq!(decided, expected, "{reasons:?}");
        }
    }
}
