//! Puts and batches that overwrite the keys of a tree.

use std::path::Path;

use bytes::Bytes;
use tidewire_core::error::Error;
use tidewire_core::id::ClusterId;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::tree::{Operation, Tree};
use tokio::task::JoinSet;

use crate::components::{open_clock, open_tree};
use crate::{Result, VALUE_BYTES, measure};

const BATCH_KEYS: usize = 100;
const BATCHES: usize = 200;

pub(crate) fn keys(count: usize) -> Vec<Bytes> {
    (0..count).map(|number| format!("key-{number:09}").into()).collect()
}

pub(crate) fn value(letter: u8) -> Bytes {
    vec![letter; VALUE_BYTES].into()
}

/// Divides `keys` among `writers` tasks, each of which waits for one put before it starts the next.
pub(crate) async fn put_all(tree: &Tree, writers: usize, keys: &[Bytes], value: &Bytes) -> Result<()> {
    let mut running = JoinSet::new();
    for share in keys.chunks(keys.len().div_ceil(writers)) {
        let (tree, share, value) = (tree.clone(), share.to_vec(), value.clone());
        running.spawn(async move {
            for key in share {
                tree.put(key, value.clone()).await?;
            }
            Ok::<(), Error>(())
        });
    }
    while let Some(result) = running.join_next().await {
        result??;
    }
    Ok(())
}

pub(crate) async fn assert_stored(tree: &Tree, keys: &[Bytes], value: &Bytes) {
    for key in keys {
        let found = tree.fetch(key).await;
        assert!(matches!(found, Ok(Some(found)) if found.value == *value), "{key:?} lacks its value");
    }
}

/// One operation is a put.
pub(crate) async fn single(folder: &Path, writers: usize, puts: usize) -> Result<usize> {
    let tasks = Tasks::new(Threads::Inline);
    let tree = open_tree(folder, &ClusterId::new("eu")?, open_clock().await?, &tasks).await?;
    let (keys, new_value) = (keys(puts), value(b'n'));
    put_all(&tree, writers, &keys, &value(b'o')).await?;
    measure(put_all(&tree, writers, &keys, &new_value)).await?;
    assert_stored(&tree, &keys, &new_value).await;
    Ok(puts)
}

/// One operation is a whole batch.
pub(crate) async fn batches(folder: &Path) -> Result<usize> {
    let tasks = Tasks::new(Threads::Inline);
    let tree = open_tree(folder, &ClusterId::new("eu")?, open_clock().await?, &tasks).await?;
    let (keys, new_value) = (keys(BATCHES * BATCH_KEYS), value(b'n'));
    let write = async |value: &Bytes| -> Result<()> {
        for keys in keys.chunks(BATCH_KEYS) {
            tree.commit_strictly(keys.iter().map(|key| Operation::Set(key.clone(), value.clone())).collect())
                .await?;
        }
        Ok(())
    };
    write(&value(b'o')).await?;
    measure(write(&new_value)).await?;
    assert_stored(&tree, &keys, &new_value).await;
    Ok(BATCHES)
}
