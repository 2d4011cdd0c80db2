//! Admin commands that list, show, replay and drop the dead letters of a tree.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tidewire_connectors::json::text_or_base64;
use tidewire_core::dead_letters::Letter;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::record::RecordView;
use tidewire_core::tree::{MergedChange, Tree, ValueType, visible_kind};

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
                let lines: Vec<Value> =
                    tree.dead_letters().iter().map(|letter| letter_json(&tree, letter)).collect();
                Ok(json!({"dead_letters": lines}))
            }
            LetterAction::Show(name) => {
                let letter = find(&tree, &name)?;
                let mut shown = letter_json(&tree, &letter);
                shown["record_base64"] = json!(STANDARD.encode(&letter.bytes));
                Ok(shown)
            }
            LetterAction::Replay(name) => {
                let records = tree.replay_letter(find(&tree, &name)?.dot()).await?;
                Ok(json!({"dot": name, "replayed": records}))
            }
            LetterAction::Drop(name) => {
                let letter = find(&tree, &name)?;
                tree.drop_letter(letter.dot()).await?;
                Ok(json!({"dot": name, "dropped": letter.records()}))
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
fn letter_json(tree: &Tree, letter: &Letter) -> Value {
    let origin = tree.origin_name(letter.origin);
    let record = RecordView::parse(&letter.bytes).ok().map(|(record, _)| record);
    let merged = record.and_then(|record| MergedChange::of_record(record.key, record.value));
    let key = merged.as_ref().map(|merged| &merged.key[..]).or(record.map(|record| record.key));
    let (key, key_base64) = key.map_or((None, None), text_or_base64);
    let op = record.map(|record| op_name(visible_kind(&record)));
    let mut json = json!({
        "dot": dot_text(tree, letter.dot()),
        "origin": origin,
        "version": format!("{}@{origin}", letter.hlc),
        "hlc": letter.hlc.to_string(),
        "records": letter.records(),
        "bytes": letter.bytes.len(),
        "op": op,
        "key": key,
        "key_base64": key_base64,
        "stream": Tree::stream_of_letter(letter),
        "reason": letter.reason,
        "first_seen_ms": letter.first_seen_ms,
    });
    if let Some(merged) = merged.as_ref().filter(|merged| merged.value_type != ValueType::Plain) {
        json["type"] = merged.value_type.name().into();
        match merged.element.as_deref().map(text_or_base64) {
            Some((Some(text), _)) => json["element"] = text.into(),
            Some((None, base64)) => json["element_base64"] = base64.into(),
            None => {}
        }
    }
    json
}
