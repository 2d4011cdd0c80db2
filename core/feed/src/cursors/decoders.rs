//! The decoders of stored positions, for fuzz tests.

use std::time::Duration;

use bytes::Bytes;

use super::registry::decode;
use super::stored_reader::StoredReader;
use super::stored_sink::StoredSink;
use crate::feed::Cursor;
use crate::id::{Incarnation, Lsn, SinkInstance};
use crate::testing::Decoder;

/// Everything that reads where consumers stand: what is stored, which is also what people are given as text.
pub const DECODERS: &[Decoder] = &[
    Decoder {
        name: "cursor",
        samples,
        decode: |bytes| decode(bytes).map(drop).ok_or_else(|| "no cursor".to_owned()),
        seal: None,
        bytes_per_byte: 16,
        fixed_bytes: 16 * 1024,
    },
    Decoder {
        name: "stored-sink",
        samples: stored_sinks,
        decode: |bytes| {
            let stored = Bytes::copy_from_slice(bytes);
            StoredSink::decode(&stored).map(drop).ok_or_else(|| "not of a sink".to_owned())
        },
        seal: None,
        bytes_per_byte: 16,
        fixed_bytes: 16 * 1024,
    },
    Decoder {
        name: "stored-reader",
        samples: stored_readers,
        decode: |bytes| StoredReader::decode(bytes).map(drop).ok_or_else(|| "not of a reader".to_owned()),
        seal: None,
        bytes_per_byte: 16,
        fixed_bytes: 16 * 1024,
    },
];

/// New, behind something, and silent for too long.
fn stored_readers() -> Vec<Vec<u8>> {
    let new = StoredReader { ttl: Duration::from_hours(168), ..StoredReader::default() };
    let position = Some("c2-000000000000feed-1-0-all-6b31".to_owned());
    let reads = StoredReader { position, silent: Duration::from_secs(9), ..new.clone() };
    let over = StoredReader { is_over: true, ..new.clone() };
    [new, reads, over].map(|reader| reader.encode().into_bytes()).into()
}

/// At its first beginning, and with something to say of its destination.
fn stored_sinks() -> Vec<Vec<u8>> {
    let anew = StoredSink { instance: SinkInstance::new(7), resnapshot: true, ..StoredSink::default() };
    let known = StoredSink { state: "topic orders".into(), unseen: true, resnapshot: false, ..anew.clone() };
    vec![anew.encode(), known.encode()]
}

/// Near the beginning of a log, and at the end of what can be.
fn samples() -> Vec<Vec<u8>> {
    let cursor = |log, lsn| Cursor { incarnation: Incarnation::new(log), lsn: Lsn::new(lsn) }.to_string();
    vec![cursor(0xfeed, 12_345).into_bytes(), cursor(u64::MAX, u64::MAX).into_bytes()]
}
