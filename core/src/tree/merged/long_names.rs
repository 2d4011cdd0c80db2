//! Chooses the name under which an element is stored, and writes the whole name if that is only a digest.

use std::borrow::Cow;

use sha2::{Digest as _, Sha256};

use super::edit::Removes;
use super::error::OperationError;
use super::overlay::OpenKey;
use super::transaction::Transaction;
use crate::error::{Error, ErrorKind};
use crate::limits::{MAX_ELEMENT_BYTES, MAX_KEY_BYTES};
use crate::record::merged::{
    Contribution, ContributionKind, DIGEST_BYTES, DIGEST_PREFIX, HiddenKey, Part, is_name_digest,
};
use crate::tree::store::ValueType;

/// Returns the name under which an element of `key` is stored: `name` itself, or its digest if it does not fit.
pub fn stored_name<'n>(key: &[u8], name: &'n [u8]) -> Cow<'n, [u8]> {
    if name.len() <= DIGEST_BYTES || HiddenKey::encoded_len(key, name) <= MAX_KEY_BYTES {
        return Cow::Borrowed(name);
    }
    let digest = DIGEST_PREFIX.to_owned() + &hex::encode(Sha256::digest(name));
    Cow::Owned(digest.into_bytes())
}

/// An entry that is about to be written.
#[derive(Clone, Copy)]
pub(super) struct NamedEntry<'n> {
    /// The number of its draft.
    pub(super) entry: usize,
    long_name: Option<&'n [u8]>,
}

impl Transaction<'_> {
    /// Finds the entry for a write to a key that has been prepared.
    pub(super) fn named_entry<'n>(
        &mut self,
        (key, open): (&[u8], OpenKey),
        part: Part,
        name: &'n [u8],
    ) -> Result<NamedEntry<'n>, OperationError> {
        // Maps and Redis streams have the same value type, so the check of the type has let both pass.
        let is_other = |(found, _)| found != part;
        if ValueType::of(part) == ValueType::Map
            && self.parts(open.place).collections().next().is_some_and(is_other)
        {
            return Err(OperationError::WrongType(ValueType::Map));
        }
        if is_name_digest(name) {
            let message = format!(
                "{} is the digest of a long member or field; write the whole name instead",
                name.escape_ascii()
            );
            return Err(Error::new(ErrorKind::Invalid, message).into());
        }
        let stored = stored_name(key, name);
        let entry = self.overlay.hidden_entry(self.state, open, part, &stored);
        Ok(NamedEntry { entry, long_name: matches!(stored, Cow::Owned(_)).then_some(name) })
    }

    /// Writes a value or a total, together with the name of the element if that is long.
    pub(super) fn edit_named(
        &mut self,
        NamedEntry { entry, long_name }: NamedEntry<'_>,
        removes: Removes,
        writes: Contribution<'_>,
    ) -> Result<(), OperationError> {
        let bytes = writes.value.len() + long_name.map_or(0, <[u8]>::len);
        if bytes > MAX_ELEMENT_BYTES {
            let message =
                format!("an element of {bytes} bytes is over the limit of {MAX_ELEMENT_BYTES} bytes");
            return Err(Error::new(ErrorKind::TooLarge, message).into());
        }
        let Some(name) = long_name else {
            return self.edit(entry, removes, Some(writes));
        };
        // The name comes first, because a live element needs it to find its place in the order.
        self.edit(entry, removes, Some(Contribution::new(ContributionKind::NAME, self.version, name)))?;
        self.edit(entry, Removes::Nothing, Some(writes))
    }
}
