//! [`StatefulSink`]: what a sink answers whose destination can be queried.

use async_trait::async_trait;
use bytes::Bytes;

use crate::error::SinkError;
use crate::feed::SnapshotPosition;
use crate::id::Version;

/// A sink that recognises its destination, so that one that was replaced or emptied under the same name is noticed.
///
/// Its *state* is stored beside its position, and comes back as `state` of the context. In `resume` the sink compares it
/// with the destination before it sends anything, and answers
/// [`SinkError::destination_changed`] if they do not belong together. Without a state it takes the destination as it is.
#[async_trait]
pub trait StatefulSink: Send {
    /// What identifies the destination, and what it held when `resume`, `durable` or `sync` answered last; empty while
    /// there is nothing to say. Read after each of these answers, and stored with the position that it gave. At most
    /// [`MAX_SINK_STATE_BYTES`](crate::limits::MAX_SINK_STATE_BYTES): a longer one halts the sink.
    fn state(&self) -> Bytes;

    /// Which rows of the state the destination has, if it keeps that with the data: the last
    /// [`Batch::snapshot`](crate::feed::Batch::snapshot) that is durable there. Read after `resume`; the rows then go on
    /// behind it. None: all of them come again after an interruption.
    fn snapshot_position(&self) -> Option<SnapshotPosition> {
        None
    }

    /// Some of the keys that the destination holds, each with the version it has there, in any order. `after` is the last
    /// key of the answer before, None begins anew, and an empty answer ends the list. Called after a `sync`, when all
    /// rows of the state were delivered anew: what the tree does not have is then deleted at the destination. A key may
    /// come twice, and one that is already deleted may come.
    ///
    /// # Errors
    /// `Config`, with the reason: this destination cannot list its keys. The sink goes on with a warning. Any other error
    /// ends the run, and the rows come again.
    async fn keys(&mut self, after: Option<Bytes>) -> Result<Vec<(Bytes, Version)>, SinkError>;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::SinkErrorKind;
    use crate::feed::{Batch, Cursor};
    use crate::sink::{Sink, SinkContext, SinkFaults};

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
