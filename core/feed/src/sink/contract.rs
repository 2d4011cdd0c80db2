//! The [`Sink`] trait and the [`SinkContext`] that it receives.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;

use super::dead_letters::DeadLetters;
use super::delay_cause::DelayCause;
use super::findings::Findings;
use super::owner::tenure::SinkTenure;
use super::publication::Publication;
use super::resend_request::ResendRequest;
use super::stateful::StatefulSink;
use crate::contract::{ChangeView, LogView};
use crate::error::SinkError;
use crate::feed::{Batch, Cursor};
use crate::id::{ClusterId, Epoch, Lsn, SeedNumber, SinkInstance, TreeName};
use crate::random::Random;
use crate::tasks::Tasks;

/// The context that a sink receives when a run starts.
///
/// Later versions may add fields, so create it with [`new`](Self::new).
#[derive(Clone)]
pub struct SinkContext {
    /// The log that the sink reads.
    pub log: Arc<dyn LogView>,
    /// Decodes batches into changes.
    pub changes: Arc<dyn ChangeView>,
    /// The last durable position, or the beginning. The run starts here unless [`Sink::resume`] returns a position.
    pub checkpoint: Cursor,
    /// Runs blocking work, with [`Tasks::blocking`].
    pub tasks: Tasks,
    /// The sink's seeded random number generator.
    pub random: Random,
    /// The value of [`StatefulSink::state`] at the checkpoint. If it is `None`, the sink accepts the destination as it
    /// is.
    pub state: Option<Bytes>,
    /// The site on which the sink runs.
    pub cluster: ClusterId,
    /// The tree that the sink reads.
    pub tree: TreeName,
    /// The name of the sink.
    pub sink: String,
    /// The instance of the sink that the checkpoint belongs to. It changes whenever the sink starts over. Ignore a
    /// position that the destination stores for another instance.
    pub instance: SinkInstance,
    /// The epoch of the lease that this run holds. An earlier process has a lower epoch.
    pub epoch: Epoch,
    /// Whether no position is stored yet. The checkpoint then applies only if the destination has no position either.
    pub is_new: bool,
    /// Whether snapshot rows are still to be delivered. Until they are, the destination is incomplete at any log
    /// position.
    pub owes_rows: bool,
    /// The tree's last seed when the run started. Unless `owes_rows` is set, the destination has its rows.
    pub seed: SeedNumber,
    /// The end of the log when it was restored from a backup, if the sink has not run since. A higher position in the
    /// destination refers to changes that the log lost.
    pub restored_end: Option<Lsn>,
    /// The records that the destination rejected. They are missing from it even though later records were delivered.
    pub dead_letters: Option<Arc<DeadLetters>>,
    /// The ownership under which this site delivers, if the sink has an `owner`.
    pub tenure: Option<Arc<SinkTenure>>,
    /// Takes the reason why the destination is slow.
    #[doc(hidden)]
    pub delay: DelayCause,
    /// Takes a lasting defect of the destination, and what is needed to notice late writes and shared keys.
    #[doc(hidden)]
    pub findings: Findings,
    /// Takes the position up to which a sink that stages changes has made them visible.
    #[doc(hidden)]
    pub publication: Publication,
    /// Takes a request for rows that the destination must get again.
    #[doc(hidden)]
    pub resend: ResendRequest,
    /// Why the sink has no state of its own, if that is due to a reset or a command.
    #[doc(hidden)]
    pub restart: SinkRestart,
    /// The state that the former owner has shared, while this site has none. That owner may have had another destination.
    #[doc(hidden)]
    pub inherited_state: Option<Bytes>,
    /// The setting `key_prefixes`. Only a sink of change events has to apply it, because a block has many tables.
    #[doc(hidden)]
    pub key_prefixes: Arc<[String]>,
}

/// What has happened to a sink before a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct SinkRestart {
    /// The sink is starting over, so it gets a snapshot of the whole tree and no older records.
    pub is_from_snapshot: bool,
    /// An operator has told the sink to take the destination as it is.
    pub is_accepted: bool,
    /// The site knew the sink before the present lease, so it may have delivered without reaching a checkpoint.
    pub was_known: bool,
    /// The run only asks whether the destination has a write of this site that the log lacks, and delivers nothing.
    pub is_examining: bool,
}

impl SinkContext {
    /// Creates the context of a sink that starts at `checkpoint` with no stored state. The site and tree come from
    /// `log`.
    pub fn new(
        sink: impl Into<String>,
        log: Arc<dyn LogView>,
        changes: Arc<dyn ChangeView>,
        checkpoint: Cursor,
        tasks: Tasks,
        random: Random,
    ) -> Self {
        let (identity, sink): (_, String) = (log.identity(), sink.into());
        let findings = Findings::new(&identity.tree, &sink, None);
        Self {
            seed: changes.seeded(),
            log,
            changes,
            checkpoint,
            tasks,
            random,
            state: None,
            cluster: identity.cluster,
            tree: identity.tree,
            sink,
            instance: SinkInstance::ZERO,
            epoch: Epoch::ZERO,
            is_new: false,
            owes_rows: false,
            restored_end: None,
            dead_letters: None,
            tenure: None,
            delay: DelayCause::default(),
            findings,
            publication: Publication::default(),
            resend: ResendRequest::default(),
            restart: SinkRestart::default(),
            inherited_state: None,
            key_prefixes: Arc::default(),
        }
    }
}

/// Delivers the changes of a tree to a destination.
///
/// A [`Pump`](super::Pump) drives the sink, one call at a time. A *run* starts with [`resume`](Self::resume) and ends
/// with [`close`](Self::close). In between, the pump passes batches to [`write`](Self::write) in log order, and learns
/// from [`durable`](Self::durable) and [`sync`](Self::sync) how far the destination has stored them. Any error ends the
/// run, after which the pump backs off and calls `resume` again.
///
/// Durability is cumulative: a cursor acknowledges everything before it. Within a run, a sink must never take back a
/// cursor that it has reported as durable.
///
/// Most sinks are simpler to write as a `Destination`, which has one method. Implement this trait to keep several batches
/// in flight, or to store the position with the data. The plugin template in `examples/plugin` does the latter, and runs
/// the conformance suites.
#[async_trait]
pub trait Sink: Send {
    /// Returns the type of the sink, as it appears in the `type` setting and in the status.
    fn kind(&self) -> &'static str {
        "custom"
    }

    /// Returns the destination, such as `127.0.0.1:9092` or a path, for the status. It must not contain secrets.
    fn destination(&self) -> Option<String> {
        None
    }

    /// Like [`destination`](Self::destination), for a sink whose destination depends on the name of its tree. A sink
    /// that wraps another one should forward this call.
    fn destination_for(&self, tree: &str) -> Option<String> {
        let _ = tree;
        self.destination()
    }

    /// Returns whether the sink delivers changes to `key`. A sink that wraps another one must forward this call.
    fn wants(&self, key: &[u8]) -> bool {
        let _ = key;
        true
    }

    /// Returns the prefixes of the keys that the sink delivers, or an empty list if it delivers all keys. A trace uses
    /// them to explain why a key was not delivered. A sink that wraps another one should forward this call.
    fn key_prefixes(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns whether the sink has something to deliver even if the tree is idle, so that it must run without waiting
    /// for a first change. A sink that wraps another one should forward this call.
    fn delivers_while_idle(&self) -> bool {
        false
    }

    /// Returns whether changes can be durable in the destination before its readers see them. A sink that wraps another
    /// one should forward this call.
    #[doc(hidden)]
    fn stages_changes(&self) -> bool {
        false
    }

    /// Returns the source whose change events the sink delivers, if it does. A sink that wraps another one must forward
    /// this call.
    #[doc(hidden)]
    fn block_source(&self) -> Option<&str> {
        None
    }

    /// Starts a run. Returns the position to resume from if the destination stores one with its data, or `None` to
    /// start at the checkpoint.
    ///
    /// # Errors
    /// A `Config` error halts the sink, because its settings need to change. Other errors are retried with backoff.
    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError>;

    /// Accepts a batch, which does not have to be durable yet. Waiting here applies backpressure to the feed.
    ///
    /// A batch without records only advances the cursor and the closed timestamp, and does not require a flush. A batch
    /// of snapshot rows has changes but does not move the cursor. [`durable`](Self::durable) does not need to wait for
    /// snapshot rows, but [`sync`](Self::sync) must.
    ///
    /// This method does not need to be cancel-safe, because it is cancelled only when the run ends.
    ///
    /// # Errors
    /// Any error ends the run.
    async fn write(&mut self, batch: Batch) -> Result<(), SinkError>;

    /// Waits until the durable position has advanced past the last one returned, and returns it.
    ///
    /// This method must be cancel-safe, because the pump waits for it and for the feed at the same time. If nothing is
    /// outstanding, it must stay pending, and may use that time to service its connection.
    ///
    /// # Errors
    /// Any error ends the run.
    async fn durable(&mut self) -> Result<Cursor, SinkError>;

    /// Makes all accepted batches durable and returns the durable position.
    ///
    /// # Errors
    /// Any error ends the run.
    async fn sync(&mut self) -> Result<Cursor, SinkError>;

    /// Ends the run cleanly. It is called once per run, even after an error.
    ///
    /// # Errors
    /// An error is logged and otherwise ignored.
    async fn close(&mut self) -> Result<(), SinkError>;

    /// Returns `Some(self)` if the sink implements [`StatefulSink`], which detects a replaced destination.
    ///
    /// A sink that wraps another one must forward this call.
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

    fn destination_for(&self, tree: &str) -> Option<String> {
        self.as_ref().destination_for(tree)
    }

    fn wants(&self, key: &[u8]) -> bool {
        self.as_ref().wants(key)
    }

    fn delivers_while_idle(&self) -> bool {
        self.as_ref().delivers_while_idle()
    }

    fn stages_changes(&self) -> bool {
        self.as_ref().stages_changes()
    }

    fn block_source(&self) -> Option<&str> {
        self.as_ref().block_source()
    }

    fn key_prefixes(&self) -> Vec<String> {
        self.as_ref().key_prefixes()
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
