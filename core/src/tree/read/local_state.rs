//! Reads of the local state as it is, for Tidewire's own bookkeeping and for its tests.
//!
//! These reads never wait, and skip every check of [`Tree::fetch`]. They can show part of a batch, an incomplete tree,
//! or the state of a node that has lost its site. They panic if a value on disk is unreadable, so product code uses
//! them only for keys that stay in memory. No answer to a client may come from them alone.

use crate::tree::handle::Tree;
use crate::tree::store::{Row, Value};

impl Tree {
    /// Returns the value of a key that stays in memory, without the checks of [`fetch`](Self::fetch).
    #[doc(hidden)]
    pub fn local_value(&self, key: impl AsRef<[u8]>) -> Option<Value> {
        self.key_reader().get(key)
    }

    /// Returns up to `limit` rows that stay in memory, without the checks of [`fetch_page`](Self::fetch_page).
    #[doc(hidden)]
    pub fn local_rows(&self, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Vec<Row> {
        self.key_reader().scan(prefix, after, limit)
    }
}

/// Declares the short names, which are private to this crate except in tests.
macro_rules! short_names {
    ($visibility:vis) => {
        #[doc(hidden)]
        impl Tree {
            $visibility fn get(&self, key: impl AsRef<[u8]>) -> Option<Value> {
                self.local_value(key)
            }

            $visibility fn scan(&self, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Vec<Row> {
                self.local_rows(prefix, after, limit)
            }
        }
    };
}

#[cfg(not(feature = "unchecked-reads"))]
short_names!(pub(crate));
#[cfg(feature = "unchecked-reads")]
short_names!(pub);

#[cfg(any(test, feature = "unchecked-reads"))]
#[doc(hidden)]
impl Tree {
    pub fn page(&self, prefix: &[u8], after: Option<&[u8]>, limits: (usize, usize)) -> super::keys::Page {
        self.held_page(prefix, after, limits).read().expect("the values are readable").0
    }

    pub fn view<T>(&self, read: impl FnOnce(&mut crate::tree::Transaction<'_>) -> T) -> T {
        self.local_view(read)
    }
}
