//! [`LiveGaps`]: lets a test with a real broker choose the gaps that a source finds.

use std::ops::Range;

use async_trait::async_trait;
use tidewire_core::clock::{SystemClock, WallClock as _};
use tidewire_source::{Source, SourceContext, SourceError};

use super::tombstones::{TombstoneState, TombstoneWatch};
use super::{KafkaSourceConfig, RunState};

/// Passes each gap of partition 0 as a connected source that is a second behind. Halts with which were suspicious.
pub(crate) struct LiveGaps(pub(crate) KafkaSourceConfig, pub(crate) Vec<Range<i64>>);

#[async_trait]
impl Source for LiveGaps {
    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        let (run, mut verdicts) = (RunState::new(&self.0, ctx), Vec::new());
        for gap in &self.1 {
            let read_until_ms = SystemClock.now_millis() - 1_000;
            let mut state = TombstoneState { read_until_ms, ..TombstoneState::default() };
            let mut watch = TombstoneWatch::new(&[0], true, &mut state);
            tokio::task::block_in_place(|| watch.pass(&run, &mut state, 0, gap.clone()))?;
            verdicts.push(state.has_fallen_behind);
        }
        Err(SourceError::halt(format!("{verdicts:?}")))
    }
}
