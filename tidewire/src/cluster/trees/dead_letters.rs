//! Admin commands that list, show, replay and drop the dead letters of a tree.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tidewire_connectors::json::text_or_base64;
use tidewire_core::dead_letters::Letter;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::record::RecordView;
use tidewire_core::tree::Tree;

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
    let (key, key_base64) = record.map_or((None, None), |record| text_or_base64(record.key));
    let op = record.map(|record| op_name(record.kind));
    json!({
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
    })
}
