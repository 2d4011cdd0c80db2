//! Identifies the destination of a JSON lines sink by its path.
//!
//! A file that was moved, removed or emptied is still the same destination, because that is how logs are rotated. A
//! different path in the settings is a different destination, unless the file was moved there.

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::id::Version;
use tidewire_core::sink::{LossCheck, SinkContext, StatefulSink};

use super::sink::JsonlSink;

impl JsonlSink {
    /// Fails if the destination differs from the one that the sink wrote to before.
    pub(super) async fn recognise(&self, ctx: &SinkContext) -> Result<(), SinkError> {
        let now = self.state();
        let Some(before) = ctx.state.as_ref().filter(|before| **before != now) else { return Ok(()) };
        let [before, now] = [before, &now].map(|place| String::from_utf8_lossy(place).into_owned());
        if self.output.has_moved(&ctx.tasks, before.clone().into(), self.beginning(ctx)).await? {
            tracing::info!(sink = ctx.sink, before, now, "the file of a sink has moved");
            return Ok(());
        }
        Err(SinkError::destination_changed(format!("lines went to {before}, but would now go to {now}")))
    }
}

#[async_trait]
impl StatefulSink for JsonlSink {
    fn state(&self) -> Bytes {
        self.output.place().into_bytes().into()
    }

    fn loss_check(&self) -> LossCheck {
        LossCheck::Impossible
    }

    fn is_checked_without_listing(&self) -> bool {
        // The site notices the deletes that a file has missed.
        true
    }

    async fn check_as_standby(&mut self, ctx: &SinkContext) -> Result<bool, SinkError> {
        let (output, own) = (self.output.clone(), self.beginning(ctx));
        output.look_as_standby(ctx, own).await
    }

    async fn keys(&mut self, _: Option<Bytes>) -> Result<Vec<(Bytes, Version)>, SinkError> {
        Err(SinkError::new(
            SinkErrorKind::Config,
            "a JSON lines file is append-only and cannot list its current keys",
        ))
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use tidewire_core::disk::{Disk, MemDisk, write_atomically};
    use tidewire_core::sink::{MemFeed, Sink};

    use super::*;
    use crate::jsonl::JsonlConfig;
    use crate::jsonl::tests::context;

    #[tokio::test]
    async fn another_path_is_another_destination_and_is_not_touched() {
        let (disk, mut context) = (Arc::new(MemDisk::new()), context(&MemFeed::sample()));
        let sink = |path| JsonlSink::on(disk.clone(), JsonlConfig::new(path)).expect("valid");
        let mut first = sink("/spool/a.jsonl");
        for _ in 0..2 {
            first.resume(&context).await.expect("the same one");
            context.state = Some(first.state());
            first.close().await.expect("closed");
        }
        let changed = sink("/spool/b.jsonl").resume(&context).await.expect_err("another one");
        assert!(changed.is_destination_changed(), "{changed}");
        assert!(changed.to_string().contains("/spool/a.jsonl"), "{changed}");
        assert!(!disk.exists(Path::new("/spool/b.jsonl")).expect("readable"));
        disk.rename(Path::new("/spool/a.jsonl"), Path::new("/spool/b.jsonl")).expect("moved");
        let foreign =
            sink("/spool/b.jsonl").resume(&context).await.expect_err("nothing of the tree is in it");
        assert!(foreign.is_destination_changed(), "{foreign}");
        let line = format!("{{\"tree\":\"{}\",\"key\":\"k\"}}\n", context.log.identity().tree);
        write_atomically(disk.as_ref(), Path::new("/spool/b.jsonl"), line.as_bytes()).expect("written");
        sink("/spool/b.jsonl").resume(&context).await.expect("it is the same file");
    }
}
