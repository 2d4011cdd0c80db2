//! [`Edit`]: a write to a key of any type, which can be made directly or in a transaction.

use std::time::Duration;

use tidewire_cluster::{Error, Expiry, ListEnd, MergeOperation, Transaction, Tree, ValueType, Version};

/// The names and values of a collection's elements, in their order. A counter and a list's items have empty names.
pub(crate) type Contents = Vec<(String, String)>;

#[derive(Clone, Debug)]
pub(crate) enum Edit {
    Increment(i64),
    IncrementField(String, i64),
    Add(String),
    SetField(String, String),
    SetScore(String, f64),
    Push {
        value: String,
        at_front: bool,
    },
    Pop {
        at_front: bool,
    },
    Remove(String),
    Put(String),
    Delete,
    /// Deletes a range that contains only the key.
    DeleteRange,
}

impl Edit {
    /// Returns `None` for puts and deletes.
    fn operation(&self) -> Option<MergeOperation> {
        let end = |at_front| if at_front { ListEnd::Front } else { ListEnd::Back };
        Some(match self.clone() {
            Self::Increment(by) => MergeOperation::Increment(by),
            Self::IncrementField(field, by) => MergeOperation::IncrementField(field.into(), by),
            Self::Add(member) => MergeOperation::Add(vec![member.into()]),
            Self::SetField(field, value) => MergeOperation::SetFields(vec![(field.into(), value.into())]),
            Self::SetScore(member, score) => MergeOperation::SetScores(vec![(member.into(), score)]),
            Self::Push { value, at_front } => MergeOperation::Push(end(at_front), vec![value.into()]),
            Self::Pop { at_front } => MergeOperation::Pop(end(at_front), 1),
            Self::Remove(name) => MergeOperation::Remove(vec![name.into()]),
            Self::Put(_) | Self::Delete | Self::DeleteRange => return None,
        })
    }

    /// Makes the write with one of the tree's own methods.
    pub(crate) async fn apply(&self, tree: &Tree, key: &str) -> Result<(), Error> {
        match (self.operation(), self) {
            (Some(operation), _) => tree.merge(key.to_owned(), operation).await.map(drop),
            (None, Self::Put(value)) => tree.put(key.to_owned(), value.clone()).await.map(drop),
            (None, Self::DeleteRange) => {
                tree.delete_range(key.to_owned(), format!("{key}\0")).await.map(drop)
            }
            (None, _) => tree.delete(key.to_owned()).await.map(drop),
        }
    }
}

fn utf8(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Returns what `get` shows for a key.
pub(crate) fn text(tree: &Tree, key: &str) -> Option<String> {
    tree.get(key).map(|found| utf8(&found.value))
}

pub(crate) fn contents(tree: &Tree, key: &str) -> Contents {
    tree.view(|view| read(view, key.as_bytes()))
}

fn read(transaction: &Transaction<'_>, key: &[u8]) -> Contents {
    let Some(info) = transaction.info(key) else { return Vec::new() };
    if !info.value_type.is_collection() {
        let value = transaction.get(key).expect("readable").expect("it exists");
        return vec![(String::new(), utf8(&value))];
    }
    let collection = transaction.collection(key, info.value_type).expect("readable");
    let elements = collection.range(0..collection.len()).map(|element| match info.value_type {
        ValueType::List => (String::new(), utf8(&element.value())),
        ValueType::SortedSet => (utf8(element.name()), element.score().to_string()),
        _ => (utf8(element.name()), utf8(&element.value())),
    });
    let mut elements: Contents = elements.collect();
    if matches!(info.value_type, ValueType::Set | ValueType::Map) {
        // These types have no order, and each site ranks their elements differently.
        elements.sort();
    }
    elements
}

/// Reads a key, makes the write that `choose` returns for its contents, and sets `marker`, all in one transaction.
pub(crate) async fn decide(
    tree: &Tree,
    key: &str,
    marker: &str,
    choose: impl Fn(&Contents) -> Edit + Send + 'static,
) -> Result<Version, Error> {
    let (key, marker) = (key.as_bytes().to_vec(), marker.as_bytes().to_vec());
    let decided = tree.transact(move |transaction| {
        let edit = choose(&read(transaction, &key));
        match (edit.operation(), edit) {
            (Some(operation), _) => _ = transaction.merge(&key, &operation)?,
            (None, Edit::Put(value)) => transaction.put(&key, value.as_bytes(), Expiry::Never)?,
            (None, _) => _ = transaction.delete(&key)?,
        }
        Ok(transaction.put(&marker, b"", Expiry::Never)?)
    });
    Ok(decided.await?.version.expect("the marker was written"))
}

/// Returns whether the key exists.
pub(crate) async fn expire(tree: &Tree, key: &'static str, ttl: Duration) -> Result<bool, Error> {
    Ok(tree.expire(key, ttl).await?.value)
}
