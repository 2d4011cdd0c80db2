//! [`Transfers`]: the exports and imports of a tree.

use super::collections::{CollectionExport, ElementRecord, import_collections};
use super::export::StreamExport;
use super::import::import_streams;
use crate::error::Error;
use crate::tree::formats::exported::ExportedRecord;
use crate::tree::handle::Tree;

/// The part of a tree that exports and imports the records of a dump.
#[derive(Clone, Copy)]
pub struct Transfers<'a> {
    pub(super) tree: &'a Tree,
}

impl Tree {
    #[doc(hidden)]
    pub fn transfers(&self) -> Transfers<'_> {
        Transfers { tree: self }
    }
}

impl Transfers<'_> {
    /// Starts an export of all streams and consumers. Blocks, and delays writes while it copies their state. The time
    /// for that depends on the number of streams and consumer positions, and not on the number of items.
    ///
    /// # Errors
    /// Fails if a stream was written by a newer version of Tidewire.
    pub fn export_streams(self) -> Result<StreamExport, Error> {
        StreamExport::new(self.tree)
    }

    /// Imports consecutive records of an export, which may come from any tree of any site. This site becomes the home
    /// of the streams and consumers that it creates.
    ///
    /// Importing a record again changes nothing. A stream that already reaches the exported position, and a consumer
    /// that was created at the same time as the exported one, keep their current state.
    ///
    /// # Errors
    /// Returns the index of a record that failed, and its error. Other records may have been applied.
    /// - `Conflict` if a path or name is used by another stream or consumer, or if items are missing.
    /// - `Invalid` if a record is damaged.
    /// - Any error of [`Stream::append`](crate::tree::Stream::append).
    pub async fn import_streams(self, records: &[ExportedRecord]) -> Result<(), (usize, Error)> {
        import_streams(self.tree, records).await
    }

    /// Starts an export of the elements of all collections.
    pub fn export_collections(self) -> CollectionExport {
        CollectionExport::new(self.tree)
    }

    /// Applies records in order. A value of another type is replaced. Importing the records again gives the same result.
    ///
    /// # Errors
    /// Returns the index of the first record that failed, and its error. Other records may have been applied.
    pub async fn import_collections(self, records: Vec<ElementRecord>) -> Result<(), (usize, Error)> {
        import_collections(self.tree, records).await
    }
}
