//! [`Keyspace`]: the keys under one prefix, and the conversion of their changes to updates.

use bytes::{Buf, Bytes};
use serde::de::DeserializeOwned;

use super::update::Update;
use crate::contract::Change;
use crate::error::{Error, ErrorKind};
use crate::id::Version;
use crate::record::Kind;

/// A prefix, and the type of the values under it.
pub(super) struct Keyspace<T> {
    pub(super) prefix: Bytes,
    decode: fn(Bytes) -> serde_json::Result<T>,
}

impl<T> Clone for Keyspace<T> {
    fn clone(&self) -> Self {
        Self { prefix: self.prefix.clone(), decode: self.decode }
    }
}

impl Keyspace<Bytes> {
    /// All keys, with their values as they are stored.
    pub(super) fn raw() -> Self {
        Self { prefix: Bytes::new(), decode: Ok }
    }
}

impl<T: DeserializeOwned> Keyspace<T> {
    pub(super) fn json(prefix: &[u8]) -> Self {
        Self { prefix: Bytes::copy_from_slice(prefix), decode: |value| serde_json::from_slice(&value) }
    }
}

impl<T> Keyspace<T> {
    pub(super) fn contains(&self, key: &[u8]) -> bool {
        self.prefix.is_empty() || key.starts_with(&self.prefix)
    }

    /// Removes the prefix from a key that has it.
    pub(super) fn strip(&self, mut key: Bytes) -> Bytes {
        key.advance(self.prefix.len());
        key
    }

    pub(super) fn decode(&self, key: &[u8], value: Bytes) -> Result<T, Error> {
        (self.decode)(value).map_err(|cause| self.undecodable(key).with_source(cause))
    }

    pub(super) fn undecodable(&self, key: &[u8]) -> Error {
        let (key, wanted) = (String::from_utf8_lossy(key), std::any::type_name::<T>());
        Error::new(ErrorKind::Invalid, format!("cannot decode the value of {key:?} as {wanted}"))
    }

    pub(super) fn delete(&self, key: Bytes, version: Version) -> Update<T> {
        Update::Delete { key: self.strip(key), version }
    }

    /// Converts the change of a single key, and takes its value. On success, it also takes the key.
    pub(super) fn take_update(&self, change: &mut Change) -> Result<Update<T>, Error> {
        let Change { kind, deadline_ms, version, .. } = *change;
        if kind != Kind::Set {
            return Ok(self.delete(std::mem::take(&mut change.key), version));
        }
        let value = self.decode(&change.key, std::mem::take(&mut change.value))?;
        Ok(Update::Put { key: self.strip(std::mem::take(&mut change.key)), value, deadline_ms, version })
    }
}
