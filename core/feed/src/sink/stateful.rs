//! [`StatefulSink`]: additional methods for a sink that can query its destination.

use async_trait::async_trait;
use bytes::Bytes;

use super::contract::SinkContext;
use super::owner::ownership::OwnerRecord;
use crate::error::SinkError;
use crate::feed::SnapshotPosition;
use crate::id::Version;

/// What a sink can find out about its destination after the log was restored from an older copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LossCheck {
    /// The sink does not say.
    #[default]
    Unknown,
    /// It cannot read what it has delivered.
    Impossible,
    /// `resume` fails with [`SinkError::log_went_back`] if the destination has a write of this site that the log lacks.
    OwnWrites,
    /// Like `OwnWrites`, and the listings of keys have the exact version of each key's last change.
    Versions,
}

/// A sink that can detect that its destination was replaced or emptied under the same name.
///
/// The sink's *state* is stored with its position and passed back in the `state` field of the context. In `resume`,
/// before sending anything, the sink must compare the state with the destination and return
/// [`SinkError::destination_changed`] if they do not match. If there is no state, it accepts the destination as it is.
#[async_trait]
pub trait StatefulSink: Send {
    /// Returns bytes that identify the destination and its contents as of the last `resume`, `durable` or `sync`. They
    /// are empty if there is nothing to record yet.
    ///
    /// The pump reads the state after each of those calls and stores it with the returned position. A state longer than
    /// [`MAX_SINK_STATE_BYTES`](crate::limits::MAX_SINK_STATE_BYTES) halts the sink.
    fn state(&self) -> Bytes;

    /// Returns the last [`Batch::snapshot`](crate::feed::Batch::snapshot) that is durable in the destination, if the
    /// destination stores it with the data.
    ///
    /// The pump reads it after `resume` and continues the snapshot from there. With `None`, an interrupted snapshot
    /// starts again from the first row.
    fn snapshot_position(&self) -> Option<SnapshotPosition> {
        None
    }

    /// Returns the next page of the destination's keys, each with its version, in any order.
    ///
    /// `after` is the last key of the previous page, or `None` for the first page. An empty page ends the listing. It
    /// may contain duplicates and keys that are already deleted.
    ///
    /// The pump calls this after it has redelivered and synced all snapshot rows, and then deletes the listed keys that
    /// are not in the tree.
    ///
    /// # Errors
    /// Return `Config`, with a reason, if the destination cannot list its keys. The sink then continues, and health
    /// reports `sink_incomplete` until `sinks accept`. Any other error ends the run, and the rows are delivered again.
    async fn keys(&mut self, after: Option<Bytes>) -> Result<Vec<(Bytes, Version)>, SinkError>;

    /// Like [`keys`](Self::keys), for the keys whose last change in the destination is a delete.
    ///
    /// # Errors
    /// As for `keys`.
    #[doc(hidden)]
    async fn deleted_keys(&mut self, after: Option<Bytes>) -> Result<Vec<(Bytes, Version)>, SinkError> {
        let _ = after;
        Ok(Vec::new())
    }

    /// Returns what the sink can find out after a restore.
    #[doc(hidden)]
    fn loss_check(&self) -> LossCheck {
        LossCheck::Unknown
    }

    /// Returns whether health has a more precise report of stale keys than that [`keys`](Self::keys) was refused.
    #[doc(hidden)]
    fn is_checked_without_listing(&self) -> bool {
        false
    }

    /// Checks what this site delivered just before it became a standby, and returns whether to check again soon. It is
    /// called only while the sink has notes, and must not write to the destination.
    ///
    /// # Errors
    /// After any error, the check is retried with backoff.
    #[doc(hidden)]
    async fn check_as_standby(&mut self, ctx: &SinkContext) -> Result<bool, SinkError> {
        let _ = ctx;
        Ok(false)
    }

    /// Returns whether the sink implements [`claim`](Self::claim). Otherwise it may repeat changes after a takeover.
    fn stores_owner(&self) -> bool {
        false
    }

    /// Claims the destination for the owner in `ctx.tenure`, and returns the record that it had before.
    ///
    /// Read the record first, and return it if its owner is this one or a greater one. Otherwise fence off every other
    /// process, read the record and compare again, and replace its owner in a transaction. Keep its progress.
    ///
    /// This is called between runs, may be cancelled, and is followed by `close`. A sink that implements it must also
    /// commit [`progress_to_commit`](super::SinkTenure::progress_to_commit) and the owner with its changes, and pass
    /// them to [`check`](super::SinkTenure::check) and [`resume_from`](super::SinkTenure::resume_from) in `resume`.
    ///
    /// # Errors
    /// After any error, the takeover is retried with backoff.
    async fn claim(&mut self, ctx: &SinkContext) -> Result<OwnerRecord, SinkError> {
        let _ = ctx;
        Ok(OwnerRecord::default())
    }

    /// Returns whether the sink implements [`read_owner`](Self::read_owner), which the setting `failover_after` needs.
    fn reads_owner(&self) -> bool {
        false
    }

    /// Returns the record that [`claim`](Self::claim) would find, without changing it or disturbing the owner.
    ///
    /// A standby calls this while the owner is silent. It may be cancelled, and is followed by `close`.
    ///
    /// # Errors
    /// After any error, the standby stays one and reads again later.
    async fn read_owner(&mut self, ctx: &SinkContext) -> Result<OwnerRecord, SinkError> {
        let _ = ctx;
        Ok(OwnerRecord::default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::SinkErrorKind;
    use crate::feed::{Batch, Cursor};
    use crate::sink::{Sink, SinkFaults};

    struct Named;

    #[async_trait]
    impl Sink for Named {
        async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
            Ok(Some(ctx.checkpoint))
        }

        async fn write(&mut self, _: Batch) -> Result<(), SinkError> {
            Ok(())
        }

        async fn durable(&mut self) -> Result<Cursor, SinkError> {
            std::future::pending().await
        }

        async fn sync(&mut self) -> Result<Cursor, SinkError> {
            std::future::pending().await
        }

        async fn close(&mut self) -> Result<(), SinkError> {
            Ok(())
        }

        fn stateful(&mut self) -> Option<&mut dyn StatefulSink> {
            Some(self)
        }
    }

    #[async_trait]
    impl StatefulSink for Named {
        fn state(&self) -> Bytes {
            Bytes::from_static(b"named")
        }

        async fn keys(&mut self, _: Option<Bytes>) -> Result<Vec<(Bytes, Version)>, SinkError> {
            Ok(Vec::new())
        }
    }

    #[test]
    fn a_box_and_the_wrapper_for_faults_hand_the_call_on() {
        fn state(mut sink: impl Sink) -> Option<Bytes> {
            sink.stateful().map(|sink| sink.state())
        }
        let boxed: Box<dyn Sink> = Box::new(Named);
        assert_eq!(state(boxed), Some("named".into()));
        assert_eq!(state(SinkFaults::new().wrap(Named)), Some("named".into()));
        let twice: Box<dyn Sink> = Box::new(SinkFaults::new().wrap(Box::new(Named) as Box<dyn Sink>));
        assert_eq!(state(twice), Some("named".into()));
    }

    #[test]
    fn a_changed_destination_is_told_from_other_wrong_settings() {
        let changed = SinkError::destination_changed("topic \"orders\" ends before the last message");
        assert_eq!(changed.kind(), SinkErrorKind::Config);
        assert!(
            changed.is_destination_changed()
                && changed.clone().with_source(std::fmt::Error).is_destination_changed()
        );
        assert!(!SinkError::new(SinkErrorKind::Config, "no such topic").is_destination_changed());
    }
}
