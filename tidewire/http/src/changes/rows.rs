//! [`RowWriter`]: writes changes as lines in the `flat` and `debezium` formats, which have no position field.

use std::sync::Arc;

use tidewire_connectors::format::{Encoder, FormatName, FormatSettings, Message};
use tidewire_core::tree::{Change, ReadPosition, Tree};

/// Writes the lines of one stream.
pub(super) struct RowWriter {
    encoder: Encoder,
    message: Message,
    /// The position after the last change, until it has been sent to the client.
    pub(super) passed: Option<ReadPosition>,
}

impl RowWriter {
    pub(super) fn new(tree: &Tree, format: FormatName) -> Self {
        let settings = FormatSettings::new(format);
        let encoder = Encoder::new(&settings, tree.identity(), Arc::new(tree.clone()));
        Self { encoder, message: Message::default(), passed: None }
    }

    /// Writes the lines of a change: a range delete has one for each key that it removed.
    pub(super) fn write(&mut self, into: &mut Vec<u8>, change: &Change, position: ReadPosition) {
        self.encoder.begin(change);
        // Encoding cannot fail when no columns are configured.
        while let Ok(true) = self.encoder.next(&mut self.message) {
            into.extend_from_slice(self.message.value().unwrap_or_default());
            into.push(b'\n');
        }
        self.passed = Some(position);
    }
}
