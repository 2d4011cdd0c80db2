//! Admin commands that list, show, replay and drop the dead letters of a tree.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use tidewire_connectors::json::text_or_base64;
use tidewire_core::dead_letters::Letter;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::record::RecordView;
use tidewire_core::tree::{MergedChange, Tree, ValueType, visible_kind};

use crate::admin::AdminRequest;
use crate::admin::dead_letters::{
    DeadLetterContents, DeadLetters, DropDeadLetter, DroppedDeadLetter, GetDeadLetter, ListDeadLetters,
    ReplayDeadLetter, ReplayedDeadLetter, TreeDeadLetter,
};
use crate::cluster::handle::Cluster;
use crate::frontend::admin_command::LetterAction;
use crate::record_text::{dot_text, op_name};

impl Cluster {
    pub(in crate::cluster) async fn carry_out_letters(
        &self,
        tree: &str,
        action: LetterAction,
    ) -> Result<Value, Error> {
        let nothing = || Error::new(ErrorKind::NotFound, format!("there is no tree {tree}"));
        let tree = self.find_tree(tree).ok_or_else(nothing)?;
        match action {
            LetterAction::List => {
                let dead_letters = tree.dead_letters().iter().map(|letter| summary(&tree, letter)).collect();
                Ok(ListDeadLetters::respond(DeadLetters { dead_letters }))
            }
            LetterAction::Show(dot) => {
                let letter = find(&tree, &dot)?;
                let (summary, record_base64) = (summary(&tree, &letter), STANDARD.encode(&letter.bytes));
                Ok(GetDeadLetter::respond(DeadLetterContents { summary, record_base64 }))
            }
            LetterAction::Replay(dot) => {
                let replayed = tree.replay_letter(find(&tree, &dot)?.dot()).await?;
                Ok(ReplayDeadLetter::respond(ReplayedDeadLetter { dot, replayed, keys: None }))
            }
            LetterAction::Drop(dot) => {
                let letter = find(&tree, &dot)?;
                tree.drop_letter(letter.dot()).await?;
                Ok(DropDeadLetter::respond(DroppedDeadLetter { dot, dropped: letter.records() }))
            }
        }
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
