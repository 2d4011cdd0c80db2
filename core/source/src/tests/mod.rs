//! Tests of the runtime against real trees.

mod batches;
mod blocks;
mod failover;
mod mistakes;
mod supervision;

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;

use crate::testing::{MemoryUpstream, SourceRig};
use crate::{Source, SourceContext, SourceError, SourceState};

type Script = dyn for<'a> Fn(&'a mut SourceContext) -> BoxFuture<'a, Result<(), SourceError>> + Send + Sync;

/// A source that runs a closure, and then halts with the reason `done`.
struct Scripted(Arc<Script>);

#[async_trait]
impl Source for Scripted {
    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        (self.0)(ctx).await?;
        Err(SourceError::halt("done"))
    }
}

/// Runs `script` as a source, and returns the reason with which it halts.
async fn run_script(
    rig: &mut SourceRig,
    script: impl for<'a> Fn(&'a mut SourceContext) -> BoxFuture<'a, Result<(), SourceError>>
    + Send
    + Sync
    + 'static,
) -> String {
    rig.start(Scripted(Arc::new(script))).await;
    rig.wait_halted().await
}

/// Appends transactions that each set the same key to their position.
fn produce(upstream: &MemoryUpstream, count: u64) {
    for _ in 0..count {
        upstream.put("count", (upstream.end() + 1).to_string());
    }
}

async fn wait_for_end(rig: &SourceRig, upstream: &MemoryUpstream) {
    let end = Bytes::from(upstream.end().to_string());
    rig.wait_until("the source reaches the end", |rig| rig.position().as_ref() == Some(&end)).await;
}

async fn wait_for_state(rig: &SourceRig, state: SourceState) {
    rig.wait_until(&format!("the source is {}", state.name()), |rig| rig.report().state == state).await;
}

/// Checks that the log has each transaction of [`produce`] once, and in order.
async fn assert_each_once(rig: &SourceRig, upstream: &MemoryUpstream) {
    wait_for_end(rig, upstream).await;
    let values: Vec<Bytes> = rig.history().await.into_iter().filter_map(|(_, value)| value).collect();
    assert_eq!(values, (1..=upstream.end()).map(|number| number.to_string()).collect::<Vec<_>>());
}
