//! Shows how the conformance suite reports three common mistakes in sinks. You can delete this file from your copy.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};

use tidewire::Kind;
use tidewire::plugin::testing::{DeliveredChange, SinkRig, sink_conformance};
use tidewire::plugin::{Batch, Cursor, Sink, SinkContext, SinkError, async_trait};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    StoresItsPositionTooEarly,
    ForgetsDeletes,
    AnswersBeforeItIsDurable,
}

/// The data that survives a crash.
#[derive(Default)]
struct Stored {
    changes: Vec<DeliveredChange>,
    position: Option<Cursor>,
}

struct Table {
    stored: Arc<Mutex<Stored>>,
    mistake: Option<Mistake>,
    ctx: Option<SinkContext>,
    /// Buffered changes, which a crash loses.
    waiting: Vec<DeliveredChange>,
    taken: Option<Cursor>,
    answered: Option<Cursor>,
}

#[async_trait]
impl Sink for Table {
    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        let own = self.stored.lock().expect("the lock is not poisoned").position;
        self.waiting.clear();
        self.taken = Some(own.unwrap_or(ctx.checkpoint));
        (self.ctx, self.answered) = (Some(ctx.clone()), self.taken);
        Ok(own)
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        let ctx = self.ctx.as_ref().expect("resume is called first");
        for change in
            ctx.changes.try_decode(&batch, batch.start().lsn).map_err(SinkError::unreadable_value)?
        {
            let value = (change.kind == Kind::Set).then_some(change.value);
            if value.is_some() || self.mistake != Some(Mistake::ForgetsDeletes) {
                self.waiting.push(DeliveredChange { key: change.key, value });
            }
        }
        self.taken = Some(batch.end());
        if self.mistake == Some(Mistake::StoresItsPositionTooEarly) {
            self.stored.lock().expect("the lock is not poisoned").position = self.taken;
        }
        Ok(())
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        if self.taken == self.answered {
            std::future::pending::<()>().await;
        }
        if self.mistake == Some(Mistake::AnswersBeforeItIsDurable) {
            self.answered = self.taken;
            return Ok(self.taken.expect("resume is called first"));
        }
        self.sync().await
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        let mut stored = self.stored.lock().expect("the lock is not poisoned");
        stored.changes.append(&mut self.waiting);
        stored.position = self.taken;
        self.answered = self.taken;
        Ok(self.taken.expect("resume is called first"))
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        Ok(())
    }
}

struct Rig(Arc<Mutex<Stored>>, Option<Mistake>);

#[async_trait]
impl SinkRig for Rig {
    async fn sink(&self) -> Box<dyn Sink> {
        let (stored, mistake) = (self.0.clone(), self.1);
        Box::new(Table { stored, mistake, ctx: None, waiting: Vec::new(), taken: None, answered: None })
    }

    async fn held(&self) -> Vec<DeliveredChange> {
        self.0.lock().expect("the lock is not poisoned").changes.clone()
    }
}

/// Runs the suite and returns its failure message, or `None` if the sink passes.
fn verdict(mistake: Option<Mistake>) -> Option<String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let suite = async || Box::new(Rig(Arc::default(), mistake)) as Box<dyn SinkRig>;
    let failed = catch_unwind(AssertUnwindSafe(|| runtime.block_on(sink_conformance(suite)))).err()?;
    failed.downcast_ref::<String>().cloned()
}

#[test]
fn the_suite_names_each_mistake() {
    assert_eq!(verdict(None), None, "a correct sink passes");
    for (mistake, told) in [
        (Mistake::StoresItsPositionTooEarly, "the destination claims what it does not hold"),
        (Mistake::ForgetsDeletes, "value: None } is below"),
        (Mistake::AnswersBeforeItIsDurable, "an answer is never ahead of the destination"),
    ] {
        let said = verdict(Some(mistake)).unwrap_or_default();
        assert!(said.contains(told), "{mistake:?}: {said:?}");
    }
}
