//! [`FaultySink`]: a wrapper that injects faults into any sink.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;

use crate::contract::Change;
use crate::error::{SinkError, SinkErrorKind};
use crate::feed::{Batch, Cursor};
use crate::sink::contract::{Sink, SinkContext};
use crate::sink::stateful::StatefulSink;

/// A method of [`Sink`] into which a fault can be injected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SinkCall {
    /// `resume`.
    Resume,
    /// `write`.
    Write,
    /// `durable`.
    Durable,
    /// `sync`.
    Sync,
    /// `close`.
    Close,
}

/// A fault to inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SinkFault {
    /// The call returns an error of this kind without reaching the inner sink.
    Fail(SinkErrorKind),
    /// The call never returns.
    Hang,
    /// The call panics.
    Panic,
    /// The call is delayed by this duration.
    Late(Duration),
}

type Rejects = Box<dyn Fn(&Change) -> bool + Send>;

#[derive(Default)]
struct Script {
    /// The fault of each call, and after how many successful calls it strikes.
    orders: Vec<(SinkCall, u64, SinkFault)>,
    rejects: Option<Rejects>,
    calls: Vec<SinkCall>,
}

/// The script of a [`FaultySink`]. Cheap to clone.
#[derive(Clone, Default)]
pub struct SinkFaults(Arc<Mutex<Script>>);

impl SinkFaults {
    /// Creates a script without faults.
    pub fn new() -> Self {
        Self::default()
    }

    /// Wraps `sink` so that it follows this script.
    pub fn wrap(&self, sink: impl Sink + 'static) -> FaultySink {
        FaultySink { sink: Box::new(sink), faults: self.clone(), context: None, answer: None }
    }

    /// Injects `fault` into `call` after `good` more successful calls. Faults for the same method are injected in
    /// order.
    pub fn order(&self, call: SinkCall, good: u64, fault: SinkFault) {
        self.0.lock().orders.push((call, good, fault));
    }

    /// Injects `fault` into the next `count` calls of this method.
    pub fn order_next(&self, call: SinkCall, count: u64, fault: SinkFault) {
        (0..count).for_each(|_| self.order(call, 0, fault));
    }

    /// Makes `write` fail with a `Record` error for any batch with a change that matches `rejects`.
    pub fn reject(&self, rejects: impl Fn(&Change) -> bool + Send + 'static) {
        self.0.lock().rejects = Some(Box::new(rejects));
    }

    /// Removes all faults and stops rejecting changes.
    pub fn heal(&self) {
        let mut script = self.0.lock();
        script.orders.clear();
        script.rejects = None;
    }

    /// Returns how many times a method was called.
    pub fn calls(&self, call: SinkCall) -> usize {
        self.0.lock().calls.iter().filter(|made| **made == call).count()
    }

    fn next(&self, call: SinkCall) -> Option<SinkFault> {
        let mut script = self.0.lock();
        script.calls.push(call);
        let at = script.orders.iter().position(|(of, ..)| *of == call)?;
        match &mut script.orders[at].1 {
            0 => Some(script.orders.remove(at).2),
            good => {
                *good -= 1;
                None
            }
        }
    }

    async fn act(&self, call: SinkCall) -> Result<(), SinkError> {
        Self::carry_out(call, self.next(call)).await
    }

    async fn carry_out(call: SinkCall, fault: Option<SinkFault>) -> Result<(), SinkError> {
        match fault {
            None => Ok(()),
            Some(SinkFault::Fail(kind)) => {
                Err(SinkError::new(kind, format!("{call:?} fails: an injected fault")))
            }
            Some(SinkFault::Hang) => std::future::pending().await,
            Some(SinkFault::Late(by)) => {
                tokio::time::sleep(by).await;
                Ok(())
            }
            #[expect(clippy::panic, reason = "an injected fault")]
            Some(SinkFault::Panic) => panic!("{call:?} panics: an injected fault"),
        }
    }
}

/// A sink that injects the faults of a [`SinkFaults`] script and otherwise forwards calls to an inner sink.
pub struct FaultySink {
    sink: Box<dyn Sink>,
    faults: SinkFaults,
    context: Option<SinkContext>,
    answer: Option<(Cursor, Option<SinkFault>)>,
}

#[async_trait]
impl Sink for FaultySink {
    fn kind(&self) -> &'static str {
        self.sink.kind()
    }

    fn destination(&self) -> Option<String> {
        self.sink.destination()
    }

    fn destination_for(&self, tree: &str) -> Option<String> {
        self.sink.destination_for(tree)
    }

    fn wants(&self, key: &[u8]) -> bool {
        self.sink.wants(key)
    }

    fn delivers_while_idle(&self) -> bool {
        self.sink.delivers_while_idle()
    }

    fn stages_changes(&self) -> bool {
        self.sink.stages_changes()
    }

    fn block_source(&self) -> Option<&str> {
        self.sink.block_source()
    }

    fn key_prefixes(&self) -> Vec<String> {
        self.sink.key_prefixes()
    }

    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        self.faults.act(SinkCall::Resume).await?;
        (self.context, self.answer) = (Some(ctx.clone()), None);
        self.sink.resume(ctx).await
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        self.faults.act(SinkCall::Write).await?;
        if let Some(context) = &self.context {
            let changes =
                context.changes.try_decode(&batch, batch.start().lsn).map_err(SinkError::unreadable_value)?;
            let script = self.faults.0.lock();
            let refused =
                script.rejects.as_ref().and_then(|rejects| changes.iter().find(|change| rejects(change)));
            if let Some(change) = refused {
                let said = format!("the record at {} is refused: an injected fault", change.lsn);
                return Err(SinkError::new(SinkErrorKind::Record, said));
            }
        }
        self.sink.write(batch).await
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        // Draw the fault only once the inner sink returns, and keep both, so that a cancelled wait does not count as a
        // call.
        let (durable, fault) = match self.answer {
            Some(answer) => answer,
            None => {
                let durable = self.sink.durable().await?;
                *self.answer.insert((durable, self.faults.next(SinkCall::Durable)))
            }
        };
        SinkFaults::carry_out(SinkCall::Durable, fault).await?;
        self.answer = None;
        Ok(durable)
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        self.faults.act(SinkCall::Sync).await?;
        self.sink.sync().await
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        self.faults.act(SinkCall::Close).await?;
        self.sink.close().await
    }

    fn stateful(&mut self) -> Option<&mut dyn StatefulSink> {
        self.sink.stateful()
    }
}
