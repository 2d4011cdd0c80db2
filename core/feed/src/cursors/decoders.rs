//! The decoders of stored positions, for fuzz tests.

use std::time::Duration;

use bytes::Bytes;

use super::registry::decode;
use super::stored_reader::StoredReader;
use super::stored_sink::StoredSink;
use crate::feed::Cursor;
use crate::id::{Incarnation, Lsn, SinkInstance};
use crate::testing::Decoder;

/// The decoders for the stored positions of consumers. A stored cursor has the same text that users see.
pub const DECODERS: &[Decoder] = &[
    Decoder {
        name: "cursor",
        samples,
        decode: |bytes| decode(bytes).map(drop).ok_or_else(|| "not a cursor".to_owned()),
        seal: None,
        bytes_per_byte: 16,
        fixed_bytes: 16 * 1024,
    },
    Decoder {
        name: "stored-sink",
        samples: stored_sinks,
        decode: |bytes| {
            let stored = Bytes::copy_from_slice(bytes);
            StoredSink::decode(&stored).map(drop).ok_or_else(|| "not a stored sink".to_owned())
        },
        seal: None,
        bytes_per_byte: 16,
        fixed_bytes: 16 * 1024,
    },
    Decoder {
        name: "stored-reader",
        samples: stored_readers,
        decode: |bytes| StoredReader::decode(bytes).map(drop).ok_or_else(|| "not a stored reader".to_owned()),
        seal: None,
        bytes_per_byte: 16,
        fixed_bytes: 16 * 1024,
    },
];

/// Returns a new reader, one with a position, and an expired one.
fn stored_readers() -> Vec<Vec<u8>> {
    let new = StoredReader { ttl: Duration::from_hours(168), ..StoredReader::default() };
    let position = Some("c2-000000000000feed-1-0-all-6b31".to_owned());
    let reads = StoredReader { position, silent: Duration::from_secs(9), ..new.clone() };
    let over = StoredReader { is_over: true, ..new.clone() };
    [new, reads, over].map(|reader| reader.encode().into_bytes()).into()
}

/// Returns a sink that starts over, and one with destination state.
fn stored_sinks() -> Vec<Vec<u8>> {
    let anew = StoredSink { instance: SinkInstance::new(7), resnapshot: true, ..StoredSink::default() };
    let known = StoredSink { state: "topic orders".into(), unseen: true, resnapshot: false, ..anew.clone() };
    vec![anew.encode(), known.encode()]
}

/// Returns a cursor near the start of a log, and the largest possible cursor.
fn samples() -> Vec<Vec<u8>> {
    let cursor = |log, lsn| Cursor { incarnation: Incarnation::new(log), lsn: Lsn::new(lsn) }.to_string();
    vec![cursor(0xfeed, 12_345).into_bytes(), cursor(u64::MAX, u64::MAX).into_bytes()]
}
