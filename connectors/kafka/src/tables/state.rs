//! The stored state of a sink with `source`: a line with a [`StateHeader`], and a line with the state of each topic.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tidewire_core::error::SinkError;
use tidewire_core::feed::Cursor;

use crate::late::take_checked;
use crate::run::KafkaRun;
use crate::topic::state::{StateRoom, TopicState};

#[derive(Serialize, Deserialize)]
struct StateHeader {
    /// The setting `topic`, with the name of the tree filled in.
    topic: String,
    source: Option<String>,
    /// The position that the progress topic has, if the sink delivers exactly once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    committed: Option<String>,
}

impl KafkaRun {
    /// Adds the topics that the stored state lists.
    pub(crate) fn load_table_states(&mut self) -> Result<(), SinkError> {
        let Some(stored) = self.ctx.state.clone().filter(|stored| !stored.is_empty()) else { return Ok(()) };
        let foreign =
            |_| SinkError::destination_changed("the stored position does not belong to Kafka topics");
        let mut lines = stored.split(|byte| *byte == b'\n');
        let header: StateHeader =
            serde_json::from_slice(lines.next().unwrap_or_default()).map_err(foreign)?;
        if header.topic != *self.topic || header.source != self.config.source {
            let source = header.source.map_or("no source".to_owned(), |name| format!("source {name}"));
            return Err(SinkError::destination_changed(format!(
                "the sink delivered to topic {} with {source}, but one of these settings has changed",
                header.topic
            )));
        }
        for line in lines {
            let mut text = Some(stored.slice_ref(line));
            let checked = take_checked(&mut text);
            let state: TopicState = serde_json::from_slice(line).map_err(foreign)?;
            let at = self.topic_index(&state.topic);
            self.topics[at].stored = Some((state, text.unwrap_or_default()));
            self.watch_topic(at, checked);
        }
        Ok(())
    }

    /// Encodes the newest message of each topic, and the position that is committed with them.
    pub(crate) fn table_states(&self, committed: Option<Cursor>) -> Bytes {
        // After a switch to at-least-once delivery, the progress topic counts until the first message has arrived.
        let is_unchanged = self.topics.iter().all(|topic| topic.tracker.newest().is_none());
        let committed =
            committed.or_else(|| TopicState::committed(self.ctx.state.as_deref().filter(|_| is_unchanged)));
        let header = StateHeader {
            topic: self.topic.to_string(),
            source: self.config.source.clone(),
            committed: committed.map(|position| position.to_string()),
        };
        let mut lines = vec![Bytes::from(serde_json::to_vec(&header).expect("texts have a form in JSON"))];
        for topic in &self.topics {
            let state = topic.state(self.brokers_id.as_deref(), None, StateRoom::OF_TABLE);
            if !state.is_empty() {
                lines.push(topic.tracker.with_checked(state, StateRoom::OF_TABLE));
            }
        }
        if lines.len() == 1 { Bytes::new() } else { lines.join(&b'\n').into() }
    }
}
