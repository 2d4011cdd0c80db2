//! [`OperationList`]: the operations of a request, parsed within bounded memory.

use std::fmt;

use serde::de::{Deserialize, Deserializer, IgnoredAny, SeqAccess, Visitor};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::limits::MAX_BATCH_OPERATIONS;

use super::OperationJson;

/// A list of operations. A parsed operation is much larger than its shortest JSON, so those beyond the limit of a
/// batch are only counted.
#[derive(Default)]
pub(crate) struct OperationList {
    operations: Vec<OperationJson>,
    excess: usize,
}

impl OperationList {
    pub(crate) fn is_empty(&self) -> bool {
        self.operations.is_empty()
    }

    /// Returns the number of operations, including those that were only counted.
    pub(super) fn len(&self) -> usize {
        self.operations.len() + self.excess
    }

    /// Returns the operations, or `TooLarge` if there are too many.
    pub(super) fn checked(self) -> Result<Vec<OperationJson>, Error> {
        if self.excess == 0 {
            return Ok(self.operations);
        }
        let count = MAX_BATCH_OPERATIONS + self.excess;
        let message =
            format!("a batch may have at most {MAX_BATCH_OPERATIONS} operations, but this one has {count}");
        Err(Error::new(ErrorKind::TooLarge, message))
    }
}

impl<'de> Deserialize<'de> for OperationList {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(Self::default())
    }
}

impl<'de> Visitor<'de> for OperationList {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a list of operations")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Self, A::Error> {
        while self.operations.len() < MAX_BATCH_OPERATIONS {
            let Some(operation) = items.next_element()? else { return Ok(self) };
            self.operations.push(operation);
        }
        while items.next_element::<IgnoredAny>()?.is_some() {
            self.excess += 1;
        }
        Ok(self)
    }
}
