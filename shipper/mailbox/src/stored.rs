//! The state of senders and receivers in the metadata store, and how a new series of messages is chosen.

use prost::Message;
use tidewire_core::error::Error;
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::meta::{MetaChange, MetaStore, keys};
use tidewire_core::random::Random;

use crate::receiver::StoredReceiver;
use crate::sender::StoredSender;

/// Reads a stored value. A missing or unreadable one counts as the default. That forgets kept bundles, forks and
/// deleted trees, so a site first reports the [`damaged_keys`].
pub(crate) async fn load<M: Message + Default>(meta: &dyn MetaStore, key: &str) -> Result<M, Error> {
    let value = meta.get(key).await?.unwrap_or_default();
    Ok(M::decode(value).unwrap_or_else(|error| {
        tracing::warn!(key, %error, "cannot read the stored state of a mailbox; starting over");
        M::default()
    }))
}

/// Returns the keys of a tree's senders and receivers whose stored state cannot be decoded.
///
/// # Errors
/// Fails if the metadata store cannot be read.
pub async fn damaged_keys(meta: &dyn MetaStore, tree: &TreeName) -> Result<Vec<String>, Error> {
    let mut entries = meta.list(&keys::MAILBOX_SENDER.of(tree)).await?;
    entries.retain(|(key, value)| is_damaged(key, value));
    Ok(entries.into_iter().map(|(key, _)| key).collect())
}

fn is_damaged(key: &str, value: &[u8]) -> bool {
    (keys::MAILBOX_SENDER.contains(key) && StoredSender::decode(value).is_err())
        || (keys::MAILBOX_RECEIVER.contains(key) && StoredReceiver::decode(value).is_err())
}

/// Returns a series above `last`.
///
/// A restored site has forgotten its latest series. The time keeps the new series above it, and the random bits keep two
/// copies of a site apart.
pub(crate) fn next_series(last: u64, now_ms: u64, random: &Random) -> u64 {
    let millis = now_ms.max((last >> 16) + 1).min(u64::MAX >> 17);
    millis << 16 | random.below(1 << 16)
}

/// Removes the stored state of a tree's sender and receiver for one peer, or for all peers. Stop them first.
///
/// Without a peer, the tree counts as deleted. A small record then remains, so that a new tree of that name ignores the
/// messages of the deleted one. The call can be repeated.
///
/// # Errors
/// Fails if the metadata store cannot be read or written.
pub async fn forget(meta: &dyn MetaStore, tree: &TreeName, peer: Option<&ClusterId>) -> Result<(), Error> {
    let prefix = keys::MAILBOX_SENDER.of(tree) + &peer.map(|peer| format!("{peer}/")).unwrap_or_default();
    let mut changes = Vec::new();
    for (key, value) in meta.list(&prefix).await? {
        // A new tree of this name could not recognize the old messages, so it has to find and report the damage.
        if peer.is_none() && is_damaged(&key, &value) {
            continue;
        }
        let remains = match peer {
            None if keys::MAILBOX_SENDER.contains(&key) => {
                StoredSender::decode(value).ok().map(|old| old.deleted().encode_to_vec())
            }
            None if keys::MAILBOX_RECEIVER.contains(&key) => {
                StoredReceiver::decode(value).ok().map(|old| old.deleted().encode_to_vec())
            }
            _ => None,
        };
        changes.push(match remains {
            Some(remains) => MetaChange::put(key, remains),
            None => MetaChange::delete(key),
        });
    }
    if !changes.is_empty() {
        meta.commit(changes).await?;
    }
    Ok(())
}

/// Returns whether any sender or receiver has stored its state.
///
/// # Errors
/// Fails if the metadata store cannot be read.
pub async fn was_used(meta: &dyn MetaStore) -> Result<bool, Error> {
    Ok(!meta.list(keys::MAILBOX_SENDER.prefix()).await?.is_empty())
}

/// Makes all senders wait for receipts that are newer than now. Call it at the first start after a restore from a backup,
/// before any sender runs.
///
/// # Errors
/// Fails if the metadata store cannot be read or written.
pub async fn begin_restore(meta: &dyn MetaStore) -> Result<(), Error> {
    let keys = meta.list(keys::MAILBOX_SENDER.prefix()).await?.into_iter().map(|(key, _)| key);
    let earlier: Vec<_> =
        keys.filter(|key| keys::MAILBOX_RESTORED.contains(key)).map(MetaChange::delete).collect();
    if !earlier.is_empty() {
        meta.commit(earlier).await?;
    }
    Ok(())
}

/// Ends the report of the [kept bundles](crate::ReceiverStatus::kept) of a tree, which stay in the mailbox. Stop the
/// receiver first.
///
/// # Errors
/// Fails if the metadata store cannot be read or written.
pub async fn dismiss_kept_bundles(
    meta: &dyn MetaStore,
    tree: &TreeName,
    peer: &ClusterId,
) -> Result<(), Error> {
    let key = keys::MAILBOX_RECEIVER.of_pair(tree, peer);
    let mut stored: StoredReceiver = load(meta, &key).await?;
    if stored.dismiss_kept_bundles() {
        meta.commit(vec![MetaChange::put(key, stored.encode_to_vec())]).await?;
    }
    Ok(())
}
