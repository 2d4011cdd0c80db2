//! Lists individual keys with their values, for a repair.

use bytes::Bytes;

use super::listing::{DeletedRange, ListedKey, Listing};
use super::sums::SumTerms;
use crate::error::{Error, ErrorKind};
use crate::tree::Tree;

/// The size of the values at which a listing ends. It always has at least one key.
const VALUE_BYTES: usize = 1024 * 1024;

impl Tree {
    /// Lists the entries of the leading `keys` with their values. [`Listing::answered_keys`] says how many fit.
    ///
    /// This looks up only the given keys, so it is not paced like a scan.
    ///
    /// # Errors
    /// Returns `Unavailable` while the tree is being seeded, and `Conflict` if a key is outside the interest of either
    /// site.
    #[doc(hidden)]
    pub async fn list_keys(&self, terms: &SumTerms, keys: &[Bytes]) -> Result<Listing, Error> {
        let (era, held) = (self.era()?, self.interest());
        // Omitting such a key would make it look deleted.
        if !keys.iter().all(|key| terms.interest.contains(key) && held.contains(key)) {
            let message = format!(
                "a requested key of tree {} is not stored by both sites; if an interest has changed, try again",
                self.0.identity.tree
            );
            return Err(Error::new(ErrorKind::Conflict, message));
        }
        let (reach, _, _reading) = self.reach(terms).await;
        let (mut listing, mut bytes) = (Listing { reach, ..Listing::default() }, 0);
        let state = self.0.applied.read();
        for key in keys {
            if let Some(entry) = state.find(key) {
                let stored_value = Bytes::copy_from_slice(entry.value().unwrap_or_default());
                bytes += stored_value.len();
                listing.rows.push(ListedKey { stored_value, ..ListedKey::of(entry) });
            }
            if let Some(deletion) = state.range_tombstones().covering(key) {
                let to = [&key[..], &[0]].concat().into();
                listing.deleted.push(DeletedRange { from: key.clone(), to, version: deletion.version });
            }
            listing.answered_keys += 1;
            if bytes >= VALUE_BYTES {
                break;
            }
        }
        drop(state);
        self.check_era(&era)?;
        Ok(listing)
    }
}
