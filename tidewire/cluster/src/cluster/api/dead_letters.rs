//! Admin commands that list, show, replay and drop the dead letters of a tree.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tidewire_connectors::format::json::text_or_base64;
use tidewire_core::dead_letters::Letter;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::record::RecordView;
use tidewire_core::tree::{MergedChange, Tree, ValueType, visible_kind};

use crate::admin::dead_letters::{
    DeadLetterContents, DeadLetters, DroppedDeadLetter, ReplayedDeadLetter, TreeDeadLetter,
};
use crate::cluster::Cluster;
use crate::record_text::{dot_text, op_name};

impl Cluster {
    pub(crate) fn list_tree_letters(&self, tree: &str) -> Result<DeadLetters, Error> {
        let tree = self.tree_of_letters(tree)?;
        Ok(DeadLetters {
            dead_letters: tree.dead_letters().iter().map(|letter| summary(&tree, letter)).collect(),
        })
    }

    pub(crate) fn show_tree_letter(&self, tree: &str, dot: &str) -> Result<DeadLetterContents, Error> {
        let tree = self.tree_of_letters(tree)?;
        let letter = find(&tree, dot)?;
        Ok(DeadLetterContents {
            summary: summary(&tree, &letter),
            record_base64: STANDARD.encode(&letter.bytes),
        })
    }

    pub(crate) async fn replay_tree_letter(
        &self,
        tree: &str,
        dot: String,
    ) -> Result<ReplayedDeadLetter, Error> {
        let tree = self.tree_of_letters(tree)?;
        let replayed = tree.replay_letter(find(&tree, &dot)?.dot()).await?;
        Ok(ReplayedDeadLetter { dot, replayed, keys: None })
    }

    pub(crate) async fn drop_tree_letter(&self, tree: &str, dot: String) -> Result<DroppedDeadLetter, Error> {
        let tree = self.tree_of_letters(tree)?;
        let letter = find(&tree, &dot)?;
        tree.drop_letter(letter.dot()).await?;
        Ok(DroppedDeadLetter { dot, dropped: letter.records() })
    }

    fn tree_of_letters(&self, name: &str) -> Result<Tree, Error> {
        self.find_tree(name)
            .ok_or_else(|| Error::new(ErrorKind::NotFound, format!("there is no tree {name}")))
    }
}

fn find(tree: &Tree, name: &str) -> Result<Letter, Error> {
    let mut letters = tree.dead_letters().into_iter();
    letters.find(|letter| dot_text(tree, letter.dot()) == name).ok_or_else(|| {
        let said = format!("there is no dead letter {name}; see `tidewire dead-letters list`");
        Error::new(ErrorKind::NotFound, said)
    })
}

/// A dead letter without its value.
fn summary(tree: &Tree, letter: &Letter) -> TreeDeadLetter {
    let origin = tree.origin_name(letter.origin);
    let record = RecordView::parse(&letter.bytes).ok().map(|(record, _)| record);
    let merged = record.and_then(|record| MergedChange::of_record(record.key, record.value));
    let key = merged.as_ref().map(|merged| &merged.key[..]).or(record.map(|record| record.key));
    let (key, key_base64) = key.map_or((None, None), text_or_base64);
    let merged = merged.as_ref().filter(|merged| merged.value_type != ValueType::Plain);
    let element = merged.and_then(|merged| merged.element.as_deref());
    let (element, element_base64) = element.map_or((None, None), text_or_base64);
    TreeDeadLetter {
        dot: dot_text(tree, letter.dot()),
        version: format!("{}@{origin}", letter.hlc),
        origin,
        hlc: letter.hlc.to_string(),
        records: letter.records(),
        bytes: letter.bytes.len(),
        op: record.map(|record| op_name(visible_kind(&record))),
        key: key.map(str::to_owned),
        key_base64,
        stream: Tree::stream_of_letter(letter).map(str::to_owned),
        reason: letter.reason.clone(),
        first_seen_ms: letter.first_seen_ms,
        r#type: merged.map(|merged| merged.value_type.name().to_owned()),
        element: element.map(str::to_owned),
        element_base64,
    }
}
