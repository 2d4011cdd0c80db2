//! [`PositionCheck`]: whether the position that a destination keeps with the data is the one to go on at. Pure; decides
//! for every sink that delivers exactly once.

use super::contract::SinkContext;
use crate::feed::Cursor;
use crate::id::{Epoch, SinkInstance};

/// What a sink knows of its position, from its context.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredPosition {
    /// The stored position. Stretches of the log without changes move it alone, so it may be ahead of the destination's.
    pub checkpoint: Cursor,
    /// None is stored, and the checkpoint is only where the sink begins if the destination has no position.
    pub is_new: bool,
    /// The position that the destination had there, by the state of the sink; None: it had none.
    pub committed: Option<Cursor>,
    /// The end of the log; of one that was restored, its end at that time, until the sink has run.
    pub log_end: Cursor,
    /// The beginning that the position belongs to.
    pub instance: SinkInstance,
    /// The number of the lease.
    pub epoch: Epoch,
}

impl StoredPosition {
    /// That of a run, with the destination's position in the state of the sink.
    pub fn of(ctx: &SinkContext, committed: Option<Cursor>) -> Self {
        let SinkContext { checkpoint, is_new, instance, epoch, restored_end, .. } = *ctx;
        let mut log_end = ctx.log.end();
        log_end.lsn = restored_end.map_or(log_end.lsn, |restored| restored.min(log_end.lsn));
        Self { checkpoint, is_new, committed, log_end, instance, epoch }
    }
}

/// The position as the destination keeps it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeptPosition {
    /// Everything before it is there.
    pub position: Cursor,
    /// The beginning of the sink that wrote it.
    pub instance: SinkInstance,
    /// The lease of the process that wrote it.
    pub epoch: Epoch,
}

/// What follows from the two.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PositionCheck {
    /// Go on here.
    Continue(Cursor),
    /// A process with this newer lease has written there.
    Fenced(Epoch),
    /// The destination has changes that the log lost: the log was restored from an older copy.
    LogWentBack,
    /// The destination does not have the position: it is another one, or has lost it.
    Missing(Cursor),
    /// The destination is behind its position, which is this one.
    Behind(Cursor),
    /// The position belongs to another log of this name.
    OtherLog,
}

impl PositionCheck {
    /// Compares what is stored with what the destination keeps. What it keeps of another beginning of the sink does not
    /// count.
    pub fn new(stored: StoredPosition, kept: Option<KeptPosition>) -> Self {
        let Some(kept) = kept.filter(|kept| kept.instance == stored.instance) else {
            return stored.committed.map_or(Self::Continue(stored.checkpoint), Self::Missing);
        };
        let position = kept.position;
        if position.incarnation != stored.checkpoint.incarnation {
            return Self::OtherLog;
        }
        if position.lsn > stored.log_end.lsn {
            return Self::LogWentBack;
        }
        if kept.epoch > stored.epoch {
            return Self::Fenced(kept.epoch);
        }
        match stored.committed {
            Some(committed) if position.lsn < committed.lsn => Self::Behind(committed),
            _ if position.lsn < stored.checkpoint.lsn && !stored.is_new => Self::Continue(stored.checkpoint),
            _ => Self::Continue(position),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::id::{Incarnation, Lsn};

    fn at(lsn: u64) -> Cursor {
        Cursor { incarnation: Incarnation::new(1), lsn: Lsn::new(lsn) }
    }

    fn stored(checkpoint: u64, committed: Option<u64>) -> StoredPosition {
        StoredPosition {
            checkpoint: at(checkpoint),
            is_new: false,
            committed: committed.map(at),
            log_end: at(100),
            instance: SinkInstance::new(7),
            epoch: Epoch::new(5),
        }
    }

    fn kept(position: u64) -> KeptPosition {
        KeptPosition { position: at(position), instance: SinkInstance::new(7), epoch: Epoch::new(5) }
    }

    #[test]
    fn a_sink_goes_on_at_the_further_one_of_both_positions() {
        let goes_on = |stored, kept| PositionCheck::new(stored, Some(kept));
        assert_eq!(goes_on(stored(20, Some(20)), kept(50)), PositionCheck::Continue(at(50)));
        assert_eq!(
            goes_on(stored(40, Some(20)), kept(20)),
            PositionCheck::Continue(at(40)),
            "no changes between"
        );
        assert_eq!(goes_on(stored(0, None), kept(20)), PositionCheck::Continue(at(20)), "killed at once");
        assert_eq!(
            PositionCheck::new(stored(20, None), None),
            PositionCheck::Continue(at(20)),
            "its first run"
        );
    }

    #[test]
    fn a_beginning_that_is_not_stored_skips_nothing_that_the_destination_lacks() {
        for committed in [None, Some(20)] {
            let begins = StoredPosition { is_new: true, ..stored(90, committed) };
            assert_eq!(PositionCheck::new(begins, Some(kept(20))), PositionCheck::Continue(at(20)));
        }
        let begins = StoredPosition { is_new: true, ..stored(90, None) };
        assert_eq!(PositionCheck::new(begins, None), PositionCheck::Continue(at(90)));
    }

    #[test]
    fn a_destination_behind_its_sink_state_has_lost_data() {
        assert_eq!(PositionCheck::new(stored(40, Some(30)), Some(kept(29))), PositionCheck::Behind(at(30)));
        assert_eq!(PositionCheck::new(stored(40, Some(30)), None), PositionCheck::Missing(at(30)));
    }

    #[test]
    fn a_position_of_another_beginning_does_not_count() {
        let other = KeptPosition { instance: SinkInstance::new(8), epoch: Epoch::new(99), ..kept(50) };
        assert_eq!(PositionCheck::new(stored(20, None), Some(other)), PositionCheck::Continue(at(20)));
        assert_eq!(PositionCheck::new(stored(20, Some(20)), Some(other)), PositionCheck::Missing(at(20)));
    }

    #[test]
    fn a_log_that_went_back_is_told_from_a_lost_lease() {
        let newer = KeptPosition { epoch: Epoch::new(6), ..kept(50) };
        assert_eq!(PositionCheck::new(stored(20, Some(20)), Some(newer)), PositionCheck::Fenced(newer.epoch));
        let beyond = KeptPosition { position: at(101), ..newer };
        assert_eq!(PositionCheck::new(stored(20, Some(20)), Some(beyond)), PositionCheck::LogWentBack);
        let position = Cursor { incarnation: Incarnation::new(2), lsn: Lsn::new(3) };
        let foreign = KeptPosition { position, ..kept(50) };
        assert_eq!(PositionCheck::new(stored(20, Some(20)), Some(foreign)), PositionCheck::OtherLog);
    }

    proptest! {
        #[test]
        fn no_position_is_skipped_and_none_goes_back(
            checkpoint in 0..100_u64, committed in 0..100_u64, position in 0..120_u64, epoch in 4..7_u64,
        ) {
            let committed = committed.min(checkpoint);
            let kept = KeptPosition { epoch: Epoch::new(epoch), ..kept(position) };
            if let PositionCheck::Continue(from) = PositionCheck::new(stored(checkpoint, Some(committed)), Some(kept)) {
                prop_assert!(position >= committed && position <= 100 && epoch <= 5);
                prop_assert_eq!(from.lsn.get(), checkpoint.max(position));
            }
        }
    }
}
