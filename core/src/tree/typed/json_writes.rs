//! The methods of batches and effects that write JSON.

use bytes::Bytes;
use serde::Serialize;

use crate::error::{Error, ErrorKind};
use crate::tree::{Batch, Effects};

impl Batch {
    /// Sets a key to the JSON form of `value`, in which a NaN or an infinity becomes `null`.
    ///
    /// # Errors
    /// Returns `Invalid` if the value has no JSON form.
    pub fn put_json(
        &mut self,
        key: impl AsRef<[u8]>,
        value: &(impl Serialize + ?Sized),
    ) -> Result<&mut Self, Error> {
        Ok(self.put(key.as_ref().to_vec(), to_json(value)?))
    }

    /// Appends the JSON form of `item` to a stream.
    ///
    /// # Errors
    /// Returns `Invalid` if the item has no JSON form.
    pub fn append_json(
        &mut self,
        path: impl Into<String>,
        item: &(impl Serialize + ?Sized),
    ) -> Result<&mut Self, Error> {
        Ok(self.append(path, to_json(item)?))
    }
}

impl Effects {
    /// Sets a key to the JSON form of `value`.
    ///
    /// # Errors
    /// Returns `Invalid` if the value has no JSON form.
    pub fn put_json(&self, key: impl AsRef<[u8]>, value: &(impl Serialize + ?Sized)) -> Result<(), Error> {
        to_json(value).map(|json| self.put(key.as_ref().to_vec(), json))
    }

    /// Appends the JSON form of `item` to a stream of the same tree.
    ///
    /// # Errors
    /// Returns `Invalid` if the item has no JSON form.
    pub fn append_json(
        &self,
        path: impl Into<String>,
        item: &(impl Serialize + ?Sized),
    ) -> Result<(), Error> {
        to_json(item).map(|json| self.append(path, json))
    }
}

pub(super) fn to_json(value: &(impl Serialize + ?Sized)) -> Result<Bytes, Error> {
    let json = serde_json::to_vec(value).map(Bytes::from);
    json.map_err(|cause| Error::new(ErrorKind::Invalid, "cannot encode the value as JSON").with_source(cause))
}
