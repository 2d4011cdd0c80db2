//! [`PlainFormat`]: the bytes of the value, as they were written.

use tidewire_core::error::SinkError;
use tidewire_core::record::Kind;
use tidewire_core::tree::Change;

use super::contract::Format;
use super::message::Message;

/// The format `value`.
pub(super) struct PlainFormat;

impl Format for PlainFormat {
    fn encode(&self, change: &Change, message: &mut Message) -> Result<(), SinkError> {
        match change.kind {
            Kind::Set => message.share(change.value.clone()),
            _ => message.clear(),
        }
        Ok(())
    }
}
