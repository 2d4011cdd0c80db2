//! [`PositionCheck`]: decides where an exactly-once sink resumes, given its destination's position. It does no I/O.

use super::contract::SinkContext;
use crate::feed::Cursor;
use crate::id::{Epoch, SinkInstance};

/// The site's record of a sink's position, taken from the sink's context.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredPosition {
    /// The stored position. It may be ahead of the destination's, because log ranges without changes advance only this
    /// one.
    pub checkpoint: Cursor,
    /// Whether no position is stored yet. The checkpoint then applies only if the destination has no position either.
    pub is_new: bool,
    /// The destination's position at the checkpoint according to the sink's state, or `None` if it had none.
    pub committed: Option<Cursor>,
    /// The end of the log. After a restore, this is the restored end until the sink has run.
    pub log_end: Cursor,
    /// The instance of the sink that the position belongs to.
    pub instance: SinkInstance,
    /// The epoch of the current lease.
    pub epoch: Epoch,
}

impl StoredPosition {
    /// Builds the stored position from a run's context. `committed` is the destination's position in the sink's state.
    pub fn of(ctx: &SinkContext, committed: Option<Cursor>) -> Self {
        let SinkContext { checkpoint, is_new, instance, epoch, restored_end, .. } = *ctx;
        let mut log_end = ctx.log.end();
        log_end.lsn = restored_end.map_or(log_end.lsn, |restored| restored.min(log_end.lsn));
        if ctx.restart.is_examining {
            // The destination's position is known to be invalid, so it is ignored like that of another instance.
            let instance = SinkInstance::new(!instance.get());
            return Self { checkpoint, is_new, committed: None, log_end, instance, epoch };
        }
        Self { checkpoint, is_new, committed, log_end, instance, epoch }
    }
}

/// The position that a destination stores together with the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeptPosition {
    /// The destination has every change before this cursor.
    pub position: Cursor,
    /// The instance of the sink that wrote the position.
    pub instance: SinkInstance,
    /// The lease epoch of the process that wrote the position.
    pub epoch: Epoch,
}

/// The result of comparing a [`StoredPosition`] with a [`KeptPosition`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PositionCheck {
    /// The positions are consistent. Resume at this cursor.
    Continue(Cursor),
    /// A process with this newer lease epoch has written to the destination.
    Fenced(Epoch),
    /// The destination has changes that the log lost: the log was restored from an older copy.
    LogWentBack,
    /// The destination should have this position but has none. It was replaced or has lost its data.
    Missing(Cursor),
    /// The destination has fallen behind this position, which it had already committed.
    Behind(Cursor),
    /// The destination's position belongs to another incarnation of the log.
    OtherLog,
}

impl PositionCheck {
    /// Compares the site's position with the destination's. A position from another instance of the sink is ignored.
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
