//! Keeps a sink of stream items away from a compacted topic. Their message key is the stream's path, so the brokers
//! would keep only the last item of each stream.

use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::sink::SinkContext;

use super::admin;
use super::reader::CallerHandle;
use crate::config::KafkaConfig;

/// Fails if the sink delivers stream items and the brokers compact `topic`.
pub(crate) async fn check_keeps_items(
    ctx: &SinkContext,
    config: &KafkaConfig,
    topic: &str,
) -> Result<(), SinkError> {
    if !ctx.changes.has_stream_items() {
        return Ok(());
    }
    let (config, name) = (config.clone(), topic.to_owned());
    let ask = move |_: &CallerHandle| Ok(admin::is_compacted(&config, &name));
    match CallerHandle::run(&ctx.tasks, ask).await? {
        Some(false) => {}
        Some(true) => return Err(compacted(topic)),
        None => tracing::warn!(
            topic,
            "cannot read the topic's cleanup.policy; make sure that it is not compacted, or stream items are lost"
        ),
    }
    Ok(())
}

/// Returns the error that halts the sink.
pub(super) fn compacted(topic: &str) -> SinkError {
    let message = format!(
        "topic {topic} is compacted, so the brokers would keep only the last item of each stream; set \
         cleanup.policy=delete on the topic and restart the sink, or use another topic"
    );
    SinkError::new(SinkErrorKind::Config, message)
}
