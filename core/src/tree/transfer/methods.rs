//! The methods of [`Tree`] for exports and imports.

use super::collections::{CollectionExport, ElementRecord, import_collections};
use super::export::StreamExport;
use super::import::import_streams;
use crate::error::Error;
use crate::tree::formats::exported::ExportedRecord;
use crate::tree::handle::Tree;

impl Tree {
    /// Starts an export of all streams and consumers. Blocks, and delays writes while it copies their state. The time
    /// for that depends on the number of streams and consumer positions, and not on the number of items.
    ///
    /// # Errors
    /// Fails if a stream was written by a newer version of Tidewire.
    #[doc(hidden)]
    pub fn export_streams(&self) -> Result<StreamExport, Error> {
        StreamExport::new(self)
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
    #[doc(hidden)]
    pub async fn import_streams(&self, records: &[ExportedRecord]) -> Result<(), (usize, Error)> {
        import_streams(self, records).await
    }

    /// Starts an export of the elements of all collections.
    #[doc(hidden)]
    pub fn export_collections(&self) -> CollectionExport {
        CollectionExport::new(self)
    }

    /// Applies records in order. A value of another type is replaced. Importing the records again gives the same result.
    ///
    /// # Errors
    /// Returns the index of the first record that failed, and its error. Other records may have been applied.
    #[doc(hidden)]
    pub async fn import_collections(&self, records: Vec<ElementRecord>) -> Result<(), (usize, Error)> {
        import_collections(self, records).await
    }
}
