//! Stores a [`NewestWrite`] in the headers of a record of the progress topic.

use rdkafka::message::{BorrowedHeaders, Header, OwnedHeaders};
use tidewire_core::id::{Hlc, Offset, PartitionId};

use crate::format::{DOT, HLC};
use crate::kafka::headers::text_of;
pub(super) use crate::newest_write::NewestWrite;

impl NewestWrite {
    /// As headers of the record, with the name of the cluster.
    pub(in crate::kafka) fn headers(self, cluster: &str) -> OwnedHeaders {
        let dot = format!("{cluster}/{}/{}", self.partition, self.offset);
        let hlc = self.hlc.to_string();
        OwnedHeaders::new_with_capacity(2)
            .insert(Header { key: DOT, value: Some(&dot) })
            .insert(Header { key: HLC, value: Some(&hlc) })
    }

    /// From the headers of a record.
    pub(in crate::kafka) fn read(headers: &BorrowedHeaders) -> Option<Self> {
        let mut dot = text_of(headers, DOT)?.rsplit('/');
        let offset = Offset::new(dot.next()?.parse().ok()?);
        let partition = PartitionId::new(dot.next()?.parse().ok()?);
        Some(Self { partition, offset, hlc: Hlc::new(text_of(headers, HLC)?.parse().ok()?) })
    }
}
