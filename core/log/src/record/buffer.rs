//! [`RecordBuffer`]: encoded records that have no position in the log yet.

use super::block::Records;
use super::error::FormatError;
use super::view::{self, RecordView};
use crate::id::Hlc;

/// Records in one buffer, so that collecting them takes no allocation for each.
#[derive(Debug, Default)]
pub struct RecordBuffer(Vec<u8>);

impl RecordBuffer {
    /// Copies stored records.
    ///
    /// # Errors
    /// Fails if a record is invalid, or has a lower HLC than the one before it.
    pub fn parse(bytes: &[u8]) -> Result<Self, FormatError> {
        let mut last = Hlc::ZERO;
        for record in Records::of(bytes) {
            let record = record?;
            record.check()?;
            if record.hlc < last {
                return Err(FormatError::Field("records are not in the order of their HLCs"));
            }
            last = record.hlc;
        }
        Ok(Self(bytes.to_vec()))
    }

    /// Adds a record.
    pub fn push(&mut self, record: &RecordView<'_>) {
        view::encode(&mut self.0, record);
    }

    /// Returns the records in order.
    pub fn iter(&self) -> impl Iterator<Item = RecordView<'_>> {
        Records::of(&self.0).map_while(Result::ok)
    }

    /// Returns the encoded records.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}
