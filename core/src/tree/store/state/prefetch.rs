//! [`ValuePrefetch`]: reads values from disk before they are needed, so that nobody waits for the disk under a lock.

use bytes::Bytes;

use super::State;
use crate::tree::store::{StoredValue, ValueHandle};

/// The size of the values that are read at once, and that a reader keeps in memory. One value can exceed it.
pub(crate) const FETCH_BYTES: usize = 256 * 1024;

/// What a transaction is going to do with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueUse {
    /// It reads the plain value.
    Read,
    /// It sets a deadline. Shortening the life of a value may write the value again.
    SetDeadline,
}

/// The values on disk that a reader is about to need.
#[derive(Debug, Default)]
#[must_use = "nothing is read until `fetch` is awaited"]
pub struct ValuePrefetch(Vec<ValueHandle>);

/// Values that were read ahead. They are found by a digest of key, version and bytes, so none can be stale.
#[derive(Debug, Default)]
pub struct FetchedValues(Vec<(u128, Bytes)>);

impl FetchedValues {
    pub(crate) fn get(&self, digest: u128) -> Option<&Bytes> {
        let index = self.0.binary_search_by_key(&digest, |(digest, _)| *digest).ok()?;
        Some(&self.0[index].1)
    }
}

impl ValuePrefetch {
    /// Reads the values into the cache of the operating system, and returns the last 256 KiB or so of them.
    ///
    /// Failures are left to the read that needs the value, because the key may be overwritten before then.
    pub async fn fetch(self) -> FetchedValues {
        if self.0.is_empty() { FetchedValues::default() } else { Box::pin(self.fetch_in_steps()).await }
    }

    async fn fetch_in_steps(mut self) -> FetchedValues {
        if let [only] = &self.0[..] {
            return FetchedValues(Vec::from_iter(
                only.fetch().await.ok().map(|value| (only.digest(), value)),
            ));
        }
        loop {
            let (mut count, mut bytes) = (0, 0);
            while count < self.0.len() && bytes < FETCH_BYTES {
                bytes += self.0[count].len();
                count += 1;
            }
            let step: Vec<ValueHandle> = self.0.drain(..count).collect();
            let digests: Vec<u128> = step.iter().map(ValueHandle::digest).collect();
            let values = ValueHandle::fetch_all(step).await.unwrap_or_default();
            if self.0.is_empty() {
                let mut fetched: Vec<_> = digests.into_iter().zip(values).collect();
                fetched.sort_unstable_by_key(|(digest, _)| *digest);
                return FetchedValues(fetched);
            }
            drop(values);
            tokio::task::yield_now().await;
        }
    }
}

impl State {
    /// Finds the values of `keys` that are on disk, until they total `max_bytes`.
    pub(crate) fn prefetch(
        &self,
        keys: impl Iterator<Item = impl AsRef<[u8]>>,
        max_bytes: usize,
    ) -> ValuePrefetch {
        let (mut handles, mut bytes) = (Vec::new(), 0);
        for key in keys {
            if let Some(StoredValue::OnDisk(value)) = self.find(key.as_ref()).and_then(|entry| entry.value())
            {
                bytes += value.len();
                handles.push(value.handle());
            }
            if bytes >= max_bytes {
                break;
            }
        }
        ValuePrefetch(handles)
    }
}
