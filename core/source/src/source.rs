//! The [`Source`] trait.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_core::error::{Error, ErrorKind};

use crate::causes;
use crate::context::SourceContext;
use crate::error::SourceError;
use crate::finding::SourceFinding;
use crate::progress::SourceLag;
use crate::slot::ReplicationSlot;
use crate::table::SourceTable;

/// A reader of another system, such as a Kafka topic or a PostgreSQL publication.
///
/// A source must meet these requirements, which the conformance suite checks:
///
/// - It resumes exactly after [`SourceContext::position`], and keeps no position of its own between runs.
/// - The position of a batch covers the changes in that batch and in all earlier ones, and no others.
/// - It lets the other system discard changes only up to [`SourceContext::confirmed`].
/// - It reports its [phase](crate::SourceReporter::set_phase) once it is connected.
/// - It starts over after [`reset`](Self::reset).
///
/// The future of `run` is dropped when the source is paused or moves to another site. Tasks and threads that it has
/// started must end then too.
#[async_trait]
pub trait Source: Send + Sync + 'static {
    /// Returns the type of the source for the status, such as `kafka`.
    fn kind(&self) -> &str {
        "custom"
    }

    /// Returns what the source reads, such as a host and a topic. It is shown in the status, so it must not contain
    /// secrets. The status replaces `{tree}` with the name of the tree.
    fn upstream(&self) -> Option<String> {
        None
    }

    /// Returns a stored position as text for the status. It is used whenever no run has reported a text, for example
    /// on a standby. By default, the position is shown as it is if it is printable, and otherwise in hexadecimal.
    fn describe_position(&self, _position: &[u8]) -> Option<String> {
        None
    }

    /// Returns how long a connected run waits for the other system before it fails. Implement this if that can take
    /// minutes, so that health does not mistake runs that keep timing out for occasional disconnects.
    fn response_timeout(&self) -> Option<Duration> {
        None
    }

    /// Connects, resumes after [`SourceContext::position`], and writes batches until it fails or the future is dropped.
    ///
    /// A run that returns `Ok` is started again as soon as its batches are stored, for example to reconnect.
    ///
    /// # Errors
    /// After [`SourceError::retry`], the source runs again with a backoff. After [`SourceError::halt`], it stops until
    /// an operator resumes or resets it. Return the errors of the context unchanged.
    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError>;

    /// Releases whatever in the other system would keep the source from starting over. `sources reset` calls this while
    /// the source is stopped, and then clears the position. It must succeed if there is nothing to release.
    ///
    /// # Errors
    /// Any error fails the command, and the position is kept.
    async fn reset(&self) -> Result<(), SourceError> {
        Ok(())
    }

    /// Returns the [timeline](SourceContext::timeline) that a reset stores, for a source that must know what it had read
    /// before. `position` is the former position, or the timeline if there is none. `has_late_writes` is set if a former
    /// owner may have overwritten newer values.
    #[doc(hidden)]
    fn timeline_after_reset(
        &self,
        _position: &[u8],
        _timeline: &[u8],
        _has_late_writes: bool,
    ) -> Option<Bytes> {
        None
    }

    /// Returns how the tree is known to differ from the other system, and what to do. It follows from the stored position
    /// and the timeline, which is empty if there is none, so it outlasts restarts and takeovers. The status replaces
    /// `{source}` with the arguments that select this source in a command.
    #[doc(hidden)]
    fn divergence(&self, _position: &[u8], _timeline: &[u8]) -> Option<String> {
        None
    }

    /// Returns a notice about rows that were discarded as configured, if a stored position or timeline notes any.
    #[doc(hidden)]
    fn discarded_rows(&self, _position: &[u8], _timeline: &[u8]) -> Option<String> {
        None
    }

    /// Returns why a check for lost changes cannot run, and what to do. The arguments and `{source}` are as for
    /// `divergence`.
    #[doc(hidden)]
    fn unavailable_check(&self, _position: &[u8], _timeline: &[u8]) -> Option<String> {
        None
    }

    /// Returns the possible losses and notices that follow from a stored position and timeline. By default, these are
    /// the texts of the three methods above.
    #[doc(hidden)]
    fn findings(&self, position: &[u8], timeline: &[u8]) -> Vec<SourceFinding> {
        let texts = [
            (&causes::DIVERGED, self.divergence(position, timeline)),
            (&causes::DISCARDED_ROWS, self.discarded_rows(position, timeline)),
            (&causes::UNAVAILABLE_CHECK, self.unavailable_check(position, timeline)),
        ];
        texts
            .into_iter()
            .filter_map(|(cause, text)| Some(SourceFinding::new(cause, &[("message", &text?)])))
            .collect()
    }

    /// Removes the evidence of one of the `findings`, whose cause ends when it is accepted. It is called between two runs.
    #[doc(hidden)]
    fn accept(&self, _finding: &SourceFinding, _position: &mut Bytes, _timeline: &mut Bytes) {}

    /// Returns whether the source finds and corrects the effects of a former owner's late writes when it runs again.
    #[doc(hidden)]
    fn corrects_late_writes(&self) -> bool {
        false
    }

    /// Returns the lag, if the source can tell it without running.
    #[doc(hidden)]
    fn lag(&self) -> Option<SourceLag> {
        None
    }

    /// Returns the replication slot that `sources remove` drops, if this type of source has one.
    #[doc(hidden)]
    fn slot(&self) -> Option<&dyn ReplicationSlot> {
        None
    }

    /// Returns the tables that a stored timeline lists.
    #[doc(hidden)]
    fn tables(&self, _timeline: &[u8]) -> Vec<SourceTable> {
        Vec::new()
    }

    /// Returns a timeline that makes the next run compare `table`, or all tables, with the tree. Changes nothing itself.
    ///
    /// # Errors
    /// Fails if the source has no such table.
    #[doc(hidden)]
    fn timeline_for_resync(&self, _timeline: &[u8], _table: Option<&str>) -> Result<Bytes, Error> {
        let message =
            "this type of source has no tables; to read everything again, use `tidewire sources reset`";
        Err(Error::new(ErrorKind::Conflict, message))
    }
}

macro_rules! forward_source {
    ($pointer:ident) => {
        #[async_trait]
        impl<S: Source + ?Sized> Source for $pointer<S> {
            fn kind(&self) -> &str {
                (**self).kind()
            }

            fn upstream(&self) -> Option<String> {
                (**self).upstream()
            }

            fn describe_position(&self, position: &[u8]) -> Option<String> {
                (**self).describe_position(position)
            }

            fn response_timeout(&self) -> Option<Duration> {
                (**self).response_timeout()
            }

            async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
                (**self).run(ctx).await
            }

            async fn reset(&self) -> Result<(), SourceError> {
                (**self).reset().await
            }

            fn timeline_after_reset(&self, position: &[u8], timeline: &[u8], is_late: bool) -> Option<Bytes> {
                (**self).timeline_after_reset(position, timeline, is_late)
            }

            fn divergence(&self, position: &[u8], timeline: &[u8]) -> Option<String> {
                (**self).divergence(position, timeline)
            }

            fn discarded_rows(&self, position: &[u8], timeline: &[u8]) -> Option<String> {
                (**self).discarded_rows(position, timeline)
            }

            fn unavailable_check(&self, position: &[u8], timeline: &[u8]) -> Option<String> {
                (**self).unavailable_check(position, timeline)
            }

            fn findings(&self, position: &[u8], timeline: &[u8]) -> Vec<SourceFinding> {
                (**self).findings(position, timeline)
            }

            fn accept(&self, finding: &SourceFinding, position: &mut Bytes, timeline: &mut Bytes) {
                (**self).accept(finding, position, timeline);
            }

            fn corrects_late_writes(&self) -> bool {
                (**self).corrects_late_writes()
            }

            fn lag(&self) -> Option<SourceLag> {
                (**self).lag()
            }

            fn slot(&self) -> Option<&dyn ReplicationSlot> {
                (**self).slot()
            }

            fn tables(&self, timeline: &[u8]) -> Vec<SourceTable> {
                (**self).tables(timeline)
            }

            fn timeline_for_resync(&self, timeline: &[u8], table: Option<&str>) -> Result<Bytes, Error> {
                (**self).timeline_for_resync(timeline, table)
            }
        }
    };
}

forward_source!(Box);
forward_source!(Arc);
