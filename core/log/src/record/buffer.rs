//! [`RecordBuffer`]: encoded records that have no position in the log yet.

use super::block::Records;
use super::view::{self, RecordView};

/// Records in one buffer, so that collecting them takes no allocation for each.
#[derive(Debug, Default)]
pub(crate) struct RecordBuffer(Vec<u8>);

impl RecordBuffer {
    pub(crate) fn push(&mut self, record: &RecordView<'_>) {
        view::encode(&mut self.0, record);
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = RecordView<'_>> {
        Records::of(&self.0).map_while(Result::ok)
    }
}
