//! [`Packet`]: the content of one message, and its encoding. `docs/internals/format.md` specifies the bytes.

use std::ops::Range;

use bytes::{Buf, BufMut, Bytes};

use super::{MAX_MESSAGE_BYTES, MIN_MESSAGE_BYTES, is_address};
use crate::record::checksum;

/// The checksum, the kind and the ID of the connection.
const HEADER_BYTES: usize = 4 + 1 + 8;
pub(super) const DATA_HEADER_BYTES: usize = HEADER_BYTES + 8;
pub(super) const PROBE_HEADER_BYTES: usize = HEADER_BYTES + 2 * 8;
const REPORT_HEADER_BYTES: usize = HEADER_BYTES + 3 * 8;
/// The most gaps in one report. Later gaps are reported when these are filled.
const MAX_GAPS: usize = 128;
/// Seeds the checksum, so that messages of other programs and other versions of this format are dropped.
const CHECKSUM_SEED: u64 = u64::from_le_bytes(*b"TWMESG01");

const OPEN: u8 = 1;
const ACCEPT: u8 = 2;
const DATA: u8 = 3;
const PROBE: u8 = 4;
const REPORT: u8 = 5;
const RESET: u8 = 6;

/// Each end of a connection chooses a random ID, and every packet except `Open` carries the ID of its receiver. Packets
/// of an earlier connection or process therefore never enter a new one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Packet {
    /// Asks for a connection. It carries the ID of the caller.
    Open {
        message_bytes: usize,
        reply_to: String,
    },
    /// Answers `Open`. The caller completes the handshake with a probe.
    Accept {
        message_bytes: usize,
        from: u64,
    },
    /// A piece of the stream. An empty piece is its end.
    Data {
        position: u64,
        bytes: Bytes,
    },
    /// Asks for a report. It names its sender, so that a process that does not know the connection can reset it.
    Probe {
        number: u64,
        from: u64,
        reply_to: String,
    },
    Report(Report),
    /// The connection has ended, or is unknown.
    Reset,
}

/// What a receiver has, and how much more it takes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Report {
    /// The number of the latest probe that has arrived.
    pub(super) probe: u64,
    /// Everything before this position has arrived.
    pub(super) received: u64,
    /// The sender may send up to this position.
    pub(super) credit: u64,
    /// Ranges that have not arrived, counted from `received`.
    pub(super) gaps: Vec<Range<u32>>,
}

impl Report {
    /// Returns how many gaps fit into a message.
    pub(super) fn max_gaps(message_bytes: usize) -> usize {
        ((message_bytes - REPORT_HEADER_BYTES) / 8).min(MAX_GAPS)
    }
}

impl Packet {
    pub(super) fn encode(&self, id: u64) -> Bytes {
        let data_bytes = if let Self::Data { bytes, .. } = self { bytes.len() } else { 0 };
        let mut message = Vec::with_capacity(DATA_HEADER_BYTES + data_bytes);
        let mut header = |kind| {
            message.put_u32(0);
            message.put_u8(kind);
            message.put_u64(id);
        };
        match self {
            Self::Open { message_bytes, reply_to } => {
                header(OPEN);
                message.put_u64(*message_bytes as u64);
                message.put_slice(reply_to.as_bytes());
            }
            Self::Accept { message_bytes, from } => {
                header(ACCEPT);
                message.put_u64(*message_bytes as u64);
                message.put_u64(*from);
            }
            Self::Data { position, bytes } => {
                header(DATA);
                message.put_u64(*position);
                message.put_slice(bytes);
            }
            Self::Probe { number, from, reply_to } => {
                header(PROBE);
                message.put_u64(*number);
                message.put_u64(*from);
                message.put_slice(reply_to.as_bytes());
            }
            Self::Report(report) => {
                header(REPORT);
                message.put_u64(report.probe);
                message.put_u64(report.received);
                message.put_u64(report.credit);
                for gap in &report.gaps {
                    message.put_u32(gap.start);
                    message.put_u32(gap.end);
                }
            }
            Self::Reset => header(RESET),
        }
        let (sum, content) = message.split_at_mut(4);
        sum.copy_from_slice(&checksum(CHECKSUM_SEED, &[content]).to_be_bytes());
        message.into()
    }

    /// Returns the ID and the packet in a message, or `None` if it is damaged or invalid.
    pub(super) fn decode(mut message: &[u8]) -> Option<(u64, Self)> {
        if message.len() > MAX_MESSAGE_BYTES
            || message.try_get_u32().ok()? != checksum(CHECKSUM_SEED, &[message])
        {
            return None;
        }
        let (kind, id) = (message.try_get_u8().ok()?, message.try_get_u64().ok()?);
        let mut number = || message.try_get_u64().ok();
        let packet = match kind {
            OPEN => Self::Open { message_bytes: size_limit(number()?)?, reply_to: address(message)? },
            ACCEPT => Self::Accept { message_bytes: size_limit(number()?)?, from: number()? },
            // The bytes are copied, because a message may keep a much larger buffer of the socket alive.
            DATA => Self::Data { position: number()?, bytes: Bytes::copy_from_slice(message) },
            PROBE => Self::Probe { number: number()?, from: number()?, reply_to: address(message)? },
            REPORT => Self::Report(Report {
                probe: number()?,
                received: number()?,
                credit: number()?,
                gaps: message
                    .as_chunks::<8>()
                    .0
                    .iter()
                    .take(MAX_GAPS)
                    .map(<[u8; 8]>::as_slice)
                    .map(|mut gap| gap.get_u32()..gap.get_u32())
                    .collect(),
            }),
            RESET => Self::Reset,
            _ => return None,
        };
        Some((id, packet))
    }
}

fn size_limit(bytes: u64) -> Option<usize> {
    usize::try_from(bytes).ok().filter(|bytes| *bytes >= MIN_MESSAGE_BYTES)
}

fn address(bytes: &[u8]) -> Option<String> {
    std::str::from_utf8(bytes).ok().filter(|text| is_address(text)).map(str::to_owned)
}
