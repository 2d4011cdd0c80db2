//! Stores a [`NewestWrite`] in the headers of a record of the progress topic.

use tidewire_connectors_base::format::{DOT, HLC};
use tidewire_connectors_base::internal::NewestWrite;
use tidewire_core::id::{Hlc, Offset, PartitionId};

use crate::client::message::KafkaMessage;

/// Returns the headers for a write of the site `cluster`.
pub(super) fn to_headers(write: NewestWrite, cluster: &str) -> [(&'static str, String); 2] {
    [(DOT, format!("{cluster}/{}/{}", write.partition, write.offset)), (HLC, write.hlc.to_string())]
}

/// Returns the write that the headers of a record name, if any.
pub(crate) fn from_headers(record: &KafkaMessage<'_>) -> Option<NewestWrite> {
    let mut dot = record.header(DOT)?.rsplit('/');
    let offset = Offset::new(dot.next()?.parse().ok()?);
    let partition = PartitionId::new(dot.next()?.parse().ok()?);
    Some(NewestWrite { partition, offset, hlc: Hlc::new(record.header(HLC)?.parse().ok()?) })
}
