//! The conformance suite passes a correct source, and catches each deliberate mistake.

use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::FutureExt;
use tidewire_core::tasks::panic_text;

use super::*;
use crate::testing::conformance::{SourceFixture, check_source};
use crate::testing::memory::parse_position;
use crate::{SourceBatch, SourcePhase};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    Nothing,
    StartsAtTheEnd,
    RepeatsOne,
    SkipsOne,
    RemembersItsPosition,
    PositionBeforeChanges,
    PositionAfterChanges,
    ConfirmsEarly,
    NeverConfirms,
    ReportsNoPhase,
    ResetDoesNothing,
}

struct Flawed {
    upstream: MemoryUpstream,
    mistake: Option<Mistake>,
    reached: AtomicU64,
}

impl Flawed {
    async fn write(&self, ctx: &mut SourceContext, mut changes: SourceBatch) -> Result<(), SourceError> {
        let mut position = SourceBatch::new();
        std::mem::swap(&mut position.position, &mut changes.position);
        let batches = match self.mistake {
            Some(Mistake::PositionBeforeChanges) => [position, changes],
            Some(Mistake::PositionAfterChanges) => [changes, position],
            _ => {
                changes.position = position.position;
                [changes, SourceBatch::new()]
            }
        };
        for batch in batches {
            ctx.write(batch).await?;
        }
        Ok(())
    }
}

#[async_trait]
impl Source for Flawed {
    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        let stored = parse_position(ctx.position())?;
        let mut position = match self.mistake {
            Some(Mistake::StartsAtTheEnd) if stored == 0 => self.upstream.end(),
            Some(Mistake::RepeatsOne) => stored.saturating_sub(1),
            Some(Mistake::SkipsOne) if stored > 0 => stored + 1,
            Some(Mistake::RemembersItsPosition) => stored.max(self.reached.load(Ordering::Relaxed)),
            _ => stored,
        };
        if self.mistake != Some(Mistake::ReportsNoPhase) {
            ctx.reporter().set_phase(SourcePhase::Streaming);
        }
        loop {
            while let Some(transaction) = self.upstream.read(position)? {
                self.write(ctx, transaction).await?;
                position += 1;
                self.reached.store(position, Ordering::Relaxed);
            }
            ctx.flush().await?;
            match self.mistake {
                Some(Mistake::ConfirmsEarly) => self.upstream.confirm(position),
                Some(Mistake::NeverConfirms | Mistake::RepeatsOne) => {}
                _ => self.upstream.confirm(parse_position(ctx.confirmed().get())?),
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn reset(&self) -> Result<(), SourceError> {
        if self.mistake == Some(Mistake::ResetDoesNothing) { Ok(()) } else { self.upstream.reset().await }
    }
}

/// Without a mistake, the fixture tests the source in memory itself.
struct Fixture(MemoryUpstream, Option<Mistake>);

#[async_trait]
impl SourceFixture for Fixture {
    fn source(&self) -> Box<dyn Source> {
        match self.1 {
            None => Box::new(self.0.clone()),
            mistake => Box::new(Flawed { upstream: self.0.clone(), mistake, reached: AtomicU64::new(0) }),
        }
    }

    async fn produce(&self, id: u64) -> (Bytes, Bytes) {
        let (key, value) = (Bytes::from(format!("key-{id}")), Bytes::from(id.to_string()));
        self.0.put(key.clone(), value.clone());
        (key, value)
    }

    async fn acknowledged(&self) -> Option<Bytes> {
        Some(self.0.confirmed().to_string().into())
    }
}

#[tokio::test(start_paused = true)]
async fn correct_sources_conform() {
    check_source(Fixture(MemoryUpstream::new(), None)).await;
    check_source(Fixture(MemoryUpstream::new(), Some(Mistake::Nothing))).await;
}

#[tokio::test(start_paused = true)]
async fn the_suite_names_the_requirement_that_each_mistake_violates() {
    let cases = [
        (Mistake::StartsAtTheEnd, "reads existing records"),
        (Mistake::RepeatsOne, "resumes after its position"),
        (Mistake::SkipsOne, "resumes after its position"),
        (Mistake::RemembersItsPosition, "after any stored batch"),
        (Mistake::PositionBeforeChanges, "after any stored batch"),
        (Mistake::PositionAfterChanges, "after any stored batch"),
        (Mistake::ConfirmsEarly, "confirms only"),
        (Mistake::NeverConfirms, "passes confirmations on"),
        (Mistake::ReportsNoPhase, "reports its phase"),
        (Mistake::ResetDoesNothing, "after a reset"),
    ];
    for (mistake, requirement) in cases {
        let checked =
            AssertUnwindSafe(check_source(Fixture(MemoryUpstream::new(), Some(mistake)))).catch_unwind();
        let message = checked.await.map_or_else(|panic| panic_text(&*panic), |()| "it passed".to_owned());
        assert!(message.contains(requirement), "{mistake:?}: {message}");
    }
}
