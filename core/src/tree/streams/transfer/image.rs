//! [`StreamImage`]: the keys of a stream other than its items, decoded and validated. Does no I/O.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;

use crate::error::Error;
use crate::tree::formats::exported::{StoredRow, damaged, decode};
use crate::tree::streams::chain::{Chain, Epoch};
use crate::tree::streams::keys::Part;
use crate::tree::streams::position::{StreamEpoch, StreamPosition};
use crate::tree::streams::records::{EpochRecord, HoldRecord, ProducerState, StreamState, write};

/// The greatest item number that the text form of a position can hold.
const MAX_NUMBER: u64 = 9_999_999_999_999_999;

/// The encoded form of a [`StreamImage`].
#[derive(Clone, PartialEq, Message)]
struct EncodedImage {
    #[prost(message, repeated, tag = "1")]
    rows: Vec<StoredRow>,
}

/// Some or all keys of a stream, without its items.
#[derive(Default)]
pub(super) struct StreamImage {
    pub(super) records: BTreeMap<StreamEpoch, EpochRecord>,
    pub(super) states: BTreeMap<StreamEpoch, StreamState>,
    /// The keys that retain items for forks, and the states of producers, each with its epoch.
    pub(super) others: Vec<(StreamEpoch, StoredRow)>,
    /// The path and the first epoch of each fork, by the epoch whose items it retains.
    pub(super) forks: BTreeMap<StreamEpoch, Vec<(String, StreamEpoch)>>,
}

impl StreamImage {
    pub(super) fn of_rows(path: &str, rows: Vec<StoredRow>) -> Result<Self, Error> {
        let mut image = Self::default();
        for row in rows {
            let (epoch, rest) = row.suffix.split_at_checked(12).ok_or_else(|| damaged(path))?;
            let epoch = StreamEpoch::from_bytes(epoch).ok_or_else(|| damaged(path))?;
            match rest {
                [part] if *part == Part::Record as u8 => {
                    image.records.insert(epoch, decode(path, &row.value)?);
                }
                [part] if *part == Part::State as u8 => {
                    let state: StreamState = decode(path, &row.value)?;
                    let keys_end =
                        state.keys.as_ref().map_or(0, |keys| keys.last.max(keys.first.saturating_sub(1)));
                    if state.last.max(keys_end) > MAX_NUMBER || state.first > state.last + 1 {
                        return Err(damaged(path));
                    }
                    image.states.insert(epoch, state);
                }
                [part, fork @ ..] if *part == Part::Fork as u8 => {
                    let fork = StreamEpoch::from_bytes(fork).ok_or_else(|| damaged(path))?;
                    let hold: HoldRecord = decode(path, &row.value)?;
                    image.forks.entry(epoch).or_default().push((hold.path, fork));
                    image.others.push((epoch, row));
                }
                [part, ..] if *part == Part::Producer as u8 => {
                    decode::<ProducerState>(path, &row.value)?;
                    image.others.push((epoch, row));
                }
                _ => return Err(damaged(path)),
            }
        }
        Ok(image)
    }

    pub(super) fn decode(path: &str, state: &[u8]) -> Result<Self, Error> {
        Self::of_rows(path, decode::<EncodedImage>(path, state)?.rows)
    }

    /// Returns the epochs that make up the stream.
    pub(super) fn chain(&self) -> Chain {
        let epochs = self.records.iter().map(|(id, record)| {
            Epoch::new(*id, record.clone(), &self.states.get(id).cloned().unwrap_or_default())
        });
        Chain::of(&epochs.collect::<Vec<_>>())
    }

    /// Returns the position of the last item, or `None` if the stream was deleted.
    pub(super) fn last(&self) -> Option<StreamPosition> {
        let epoch = self.chain().stretches.last()?.epoch;
        Some(StreamPosition { epoch, number: self.states.get(&epoch).map_or(0, |state| state.last) })
    }

    /// Returns the rows of the epochs. The records come last, and the oldest last of all. A stream exists only once its
    /// first epoch does, so it stays invisible until all of these rows are written.
    pub(super) fn epoch_rows(&self) -> impl Iterator<Item = StoredRow> {
        let row = |epoch: &StreamEpoch, part: Part, value: Bytes| StoredRow {
            suffix: [&epoch.to_bytes()[..], &[part as u8]].concat().into(),
            value,
            deadline_ms: None,
        };
        let states = self.states.iter().map(move |(epoch, state)| row(epoch, Part::State, write(state)));
        let records = self.records.iter().rev();
        states.chain(records.map(move |(epoch, record)| row(epoch, Part::Record, write(record))))
    }
}

/// Encodes rows as the state of an exported record.
pub(super) fn encode(rows: Vec<StoredRow>) -> Bytes {
    write(&EncodedImage { rows })
}
