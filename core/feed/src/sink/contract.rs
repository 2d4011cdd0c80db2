//! [`Sink`]: the five calls of a consumer.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;

use super::dead_letters::DeadLetters;
use super::stateful::StatefulSink;
use crate::contract::{ChangeView, LogView};
use crate::error::SinkError;
use crate::feed::{Batch, Cursor};
use crate::id::{ClusterId, Epoch, Lsn, SinkInstance, TreeName};
use crate::random::Random;
use crate::tasks::Tasks;

/// The context that a sink gets when a run starts. A later version may add fields: make one with [`new`](Self::new).
#[derive(Clone)]
pub struct SinkContext {
    /// The log that it reads.
    pub log: Arc<dyn LogView>,
    /// Decodes what it is given.
    pub changes: Arc<dyn ChangeView>,
    /// Where the run starts unless the destination itself knows better: what was durable last, or the beginning.
    pub checkpoint: Cursor,
    /// For work that blocks: [`Tasks::blocking`].
    pub tasks: Tasks,
    /// The seeded generator of this consumer.
    pub random: Random,
    /// What the sink said of its destination when it was at the checkpoint ([`StatefulSink::state`]). None: nothing is
    /// known, and the destination is taken as it is.
    pub state: Option<Bytes>,
    /// The cluster that it runs on.
    pub cluster: ClusterId,
    /// The tree that it reads.
    pub tree: TreeName,
    /// The name of the sink.
    pub sink: String,
    /// The beginning that the checkpoint belongs to. A position that the destination keeps for another one does not count.
    pub instance: SinkInstance,
    /// The number of the lease that the run holds: an earlier process has a lower one.
    pub epoch: Epoch,
    /// No position is stored yet: the checkpoint is only where the sink begins if the destination has none.
    pub is_new: bool,
    /// Rows of the state are still to come that belong below what the log says: nothing is complete before they are there.
    pub owes_rows: bool,
    /// Where the log ended when it was restored from a backup, if the sink has not run since. A position above it that the
    /// destination keeps belongs to changes that the log lost.
    pub restored_end: Option<Lsn>,
    /// The records that the destination refuses: they are not there, though later ones are.
    pub dead_letters: Option<Arc<DeadLetters>>,
}

impl SinkContext {
    /// The context of a sink that starts from nothing at a position, with cluster and tree of the log.
    pub fn new(
        sink: impl Into<String>,
        log: Arc<dyn LogView>,
        changes: Arc<dyn ChangeView>,
        checkpoint: Cursor,
        tasks: Tasks,
        random: Random,
    ) -> Self {
        let identity = log.identity();
        Self {
            log,
            changes,
            checkpoint,
            tasks,
            random,
            state: None,
            cluster: identity.cluster,
            tree: identity.tree,
            sink: sink.into(),
            instance: SinkInstance::ZERO,
            epoch: Epoch::ZERO,
            is_new: false,
            owes_rows: false,
            restored_end: None,
            dead_letters: None,
        }
    }
}

/// A destination of the feed. One pump drives it: one call at a time, in log order.
///
/// Durability is cumulative: one cursor acknowledges everything before it. A cursor answered as durable is never taken
/// back within a run. An error ends the run; the pump backs off and calls `resume` again.
#[async_trait]
pub trait Sink: Send {
    /// The type of the sink, as in `type` of a configuration and in the status.
    fn kind(&self) -> &'static str {
        "custom"
    }

    /// Where it delivers to, such as `127.0.0.1:9092` or a path: named in the status while nothing answers there.
    fn destination(&self) -> Option<String> {
        None
    }

    /// Whether it delivers changes of this key at all. A sink that wraps another one hands the call on.
    fn wants(&self, key: &[u8]) -> bool {
        let _ = key;
        true
    }

    /// Called at the start of every run. Where the destination itself says it is, because it keeps the position with
    /// the data; or None: the pump starts at the checkpoint.
    ///
    /// # Errors
    /// `Config` stops the sink until its settings change; anything else is tried again later.
    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError>;

    /// Takes a batch over; may wait, which pushes back on the feed. Not cancel-safe, and never cancelled but by the end
    /// of the run. A batch without records is progress of the cursor and of what is resolved, not a barrier. One with
    /// rows of the state has changes and does not move the cursor: [`durable`](Self::durable) need not account for it,
    /// `sync` must.
    ///
    /// # Errors
    /// Any error ends the run.
    async fn write(&mut self, batch: Batch) -> Result<(), SinkError>;

    /// Ready when the durable position has passed what was last answered. Cancel-safe: the pump waits for it and for
    /// the feed at once. A sink with nothing outstanding stays pending, and may use the time to serve its connection.
    ///
    /// # Errors
    /// Any error ends the run.
    async fn durable(&mut self) -> Result<Cursor, SinkError>;

    /// Makes everything durable that was taken over, and answers up to where.
    ///
    /// # Errors
    /// Any error ends the run.
    async fn sync(&mut self) -> Result<Cursor, SinkError>;

    /// Shuts the run down cleanly: called once, also after an error.
    ///
    /// # Errors
    /// Logged, and otherwise ignored.
    async fn close(&mut self) -> Result<(), SinkError>;

    /// Itself, if its destination can be queried: then one that was replaced is noticed. A sink that wraps another one
    /// hands the call on.
    fn stateful(&mut self) -> Option<&mut dyn StatefulSink> {
        None
    }
}

#[async_trait]
impl Sink for Box<dyn Sink> {
    fn kind(&self) -> &'static str {
        self.as_ref().kind()
    }

    fn destination(&self) -> Option<String> {
        self.as_ref().destination()
    }

    fn wants(&self, key: &[u8]) -> bool {
        self.as_ref().wants(key)
    }

    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        self.as_mut().resume(ctx).await
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        self.as_mut().write(batch).await
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        self.as_mut().durable().await
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        self.as_mut().sync().await
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        self.as_mut().close().await
    }

    fn stateful(&mut self) -> Option<&mut dyn StatefulSink> {
        self.as_mut().stateful()
    }
}
