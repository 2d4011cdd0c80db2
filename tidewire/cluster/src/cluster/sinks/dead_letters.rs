//! Admin commands that list, show, replay and drop the dead letters of a sink.
//!
//! A sink delivers in log order and has already moved past its dead letters. Delivering the original record
//! later could overwrite newer changes to its key, so a replay sends the key's current value instead.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tidewire_connectors::format::RowRedactor;
use tidewire_connectors::format::json::text_or_base64;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::sink::DeadLetter;
use tidewire_core::tree::{ChangeView, Tree};

use super::Sinks;
use super::registry::{kept_key, stored};
use super::resend::dot_text;
use crate::admin::dead_letters::{
    DroppedDeadLetter, ReplayedDeadLetter, SinkDeadLetter, SinkDeadLetterContents, SinkDeadLetters,
};
use crate::config::SinkConfig;
use crate::record_text::op_name;

impl Sinks {
    pub(crate) async fn list_sink_letters(&self, tree: &str, name: &str) -> Result<SinkDeadLetters, Error> {
        let (letters, names) = (self.dead_letters(tree, name).await?, self.trees.find(tree));
        let mut redactor = self.sink_redactor(tree, name).await?;
        let lines = letters.iter().map(|letter| {
            summary(names.as_ref(), letter, &redactor.dead_letter(&letter.key, &letter.value).0)
        });
        Ok(SinkDeadLetters { dead_letters: lines.collect() })
    }

    pub(crate) async fn show_sink_letter(
        &self,
        tree: &str,
        name: &str,
        dot: &str,
    ) -> Result<SinkDeadLetterContents, Error> {
        let letter = self.find_sink_letter(tree, name, dot).await?;
        let (key, value) = self.sink_redactor(tree, name).await?.dead_letter(&letter.key, &letter.value);
        let summary = summary(self.trees.find(tree).as_ref(), &letter, &key);
        Ok(SinkDeadLetterContents { summary, value_base64: value.map(|value| STANDARD.encode(value)) })
    }

    pub(crate) async fn replay_sink_letter(
        &self,
        tree: &str,
        name: &str,
        dot: String,
    ) -> Result<ReplayedDeadLetter, Error> {
        let letter = self.find_sink_letter(tree, name, &dot).await?;
        let keys = self.replay_dead_letter(tree, name, &letter).await?;
        Ok(ReplayedDeadLetter { dot, replayed: 1, keys: Some(keys) })
    }

    pub(crate) async fn drop_sink_letter(
        &self,
        tree: &str,
        name: &str,
        dot: String,
    ) -> Result<DroppedDeadLetter, Error> {
        let letter = self.find_sink_letter(tree, name, &dot).await?;
        self.drop_dead_letter(tree, name, &letter).await?;
        tracing::info!(tree, sink = name, dot, "dead letter dropped; this record will never be delivered");
        Ok(DroppedDeadLetter { dot, dropped: 1 })
    }

    async fn find_sink_letter(&self, tree: &str, name: &str, dot: &str) -> Result<DeadLetter, Error> {
        let (letters, names) = (self.dead_letters(tree, name).await?, self.trees.find(tree));
        letters.into_iter().find(|letter| dot_text(names.as_ref(), letter) == dot).ok_or_else(|| {
            let message = format!(
                "sink {name} has no dead letter {dot}; see `tidewire dead-letters list {tree} --sink {name}`"
            );
            Error::new(ErrorKind::NotFound, message)
        })
    }

    /// Returns the fields that a sink hides according to its current settings.
    async fn sink_redactor(&self, tree: &str, name: &str) -> Result<RowRedactor, Error> {
        let kept = self.context.meta.get(&kept_key(tree, name)).await?.and_then(|bytes| stored(&bytes));
        let config = self.context.config();
        // The file may still list a sink that was removed and then added again by a command.
        let sink = kept.as_ref().or(config.sinks.iter().find(|sink| sink.tree == tree && sink.name == name));
        let view: Arc<dyn ChangeView> = Arc::new(self.trees.require(tree)?);
        Ok(RowRedactor::new(&sink.map(SinkConfig::hidden_fields).unwrap_or_default(), &view))
    }
}

/// A dead letter without its value. `key` is its key as it may be shown.
fn summary(tree: Option<&Tree>, letter: &DeadLetter, key: &[u8]) -> SinkDeadLetter {
    let dot = dot_text(tree, letter);
    let origin = dot.split('/').next().unwrap_or_default();
    let (key, key_base64) = text_or_base64(key);
    SinkDeadLetter {
        cursor: letter.at.to_string(),
        op: op_name(letter.kind),
        key: key.map(str::to_owned),
        key_base64,
        value_bytes: letter.value.len(),
        version: format!("{}@{origin}", letter.version.hlc),
        dot,
        error: letter.error.clone(),
        parked_ms: letter.parked_ms,
    }
}
