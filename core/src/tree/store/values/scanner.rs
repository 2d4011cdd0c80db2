//! [`ValueScanner`]: reads many values in key order. Files are sorted by key too, so one read serves several values.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::file::ValueFile;
use super::handle::{HeldValue, ValueHandle};
use crate::error::Error;

/// The most that is read ahead in one file.
const WINDOW_BYTES: usize = 32 * 1024;
/// The most that is kept for all files together.
const BUDGET_BYTES: usize = 4 * 1024 * 1024;

#[derive(Debug, Default)]
struct ReadWindow {
    offset: u64,
    bytes: Vec<u8>,
}

impl ReadWindow {
    fn get(&self, offset: u64, length: usize) -> Option<&[u8]> {
        self.bytes.get(usize::try_from(offset.checked_sub(self.offset)?).ok()?..)?.get(..length)
    }
}

/// Reads values through one window per file. Its methods block.
#[derive(Debug, Default)]
pub(crate) struct ValueScanner {
    windows: BTreeMap<u64, ReadWindow>,
    kept_bytes: usize,
}

impl ValueScanner {
    pub(crate) fn read(&mut self, handle: &ValueHandle) -> Result<Bytes, Error> {
        let (offset, length) = handle.extent();
        let record =
            (length < WINDOW_BYTES).then(|| self.bytes_at(&handle.file, offset.into(), length)).flatten();
        // A window can fail because of a neighbor. Only a read of the value itself shows that it is damaged.
        record.and_then(|record| handle.verify(record.to_vec())).map_or_else(|| handle.read(), Ok)
    }

    pub(crate) fn resolve(&mut self, value: HeldValue) -> Result<Bytes, Error> {
        match value {
            HeldValue::Resident(bytes) => Ok(bytes),
            HeldValue::OnDisk(handle) => self.read(&handle),
        }
    }

    /// Returns unchecked bytes of a file, or `None` if they cannot be read.
    pub(crate) fn bytes_at(&mut self, file: &ValueFile, offset: u64, length: usize) -> Option<&[u8]> {
        if self.kept_bytes > BUDGET_BYTES {
            self.windows.values_mut().for_each(|window| window.bytes = Vec::new());
            self.kept_bytes = 0;
        }
        let share = WINDOW_BYTES.min(BUDGET_BYTES / (self.windows.len() + 1));
        let window = self.windows.entry(file.info.id).or_default();
        if window.get(offset, length).is_none() {
            let rest = usize::try_from(file.info.bytes.checked_sub(offset)?).ok()?;
            let mut bytes = vec![0; share.max(length).min(rest)];
            file.read_exactly(&mut bytes, offset).ok()?;
            self.kept_bytes = self.kept_bytes + bytes.len() - window.bytes.len();
            *window = ReadWindow { offset, bytes };
        }
        window.get(offset, length)
    }
}
