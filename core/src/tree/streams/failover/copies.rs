//! [`Copies`]: records which rolled-back items were appended again.
//!
//! Such an append is sent by a producer that is named after the first original item, and whose epoch is the number of
//! items. The producer's state is written atomically with the items and replicated with them, and it does not expire.
//! The append can be forwarded like any other, also to a home of version 0.2, which treats it as an ordinary producer.

use std::ops::Range;

use super::late::LateRecords;
use crate::error::Error;
use crate::tree::streams::append::{Append, StreamProducer};
use crate::tree::streams::chain::Chain;
use crate::tree::streams::handle::Stream;
use crate::tree::streams::keys;
use crate::tree::streams::position::StreamPosition;
use crate::tree::streams::records::{ProducerState, read};

/// The start of the names of these producers. An HTTP header cannot contain it.
pub(super) const PREFIX: &str = "\0";

/// Consecutive items that are copies of consecutive rolled-back items.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::tree::streams) struct Copies {
    /// The position at which the first item was originally appended. A copy of a copy refers to the same position.
    pub(super) original: StreamPosition,
    /// The position of the first copy.
    pub(super) first: StreamPosition,
    pub(super) count: u64,
}

impl Copies {
    /// Returns the append that copies `items`, of which the first was originally at `original`.
    pub(super) fn append(original: StreamPosition, items: Vec<bytes::Bytes>) -> Append {
        let producer =
            StreamProducer { id: format!("{PREFIX}{original}"), epoch: items.len() as u64, sequence: 0 };
        Append { items, producer: Some(producer), ..Append::default() }
    }

    /// Returns the original positions of the items if `append` copies rolled-back items.
    pub(in crate::tree::streams) fn originals_in(append: &Append) -> Option<Range<StreamPosition>> {
        let by = append.producer.as_ref()?;
        let original = by.id.strip_prefix(PREFIX)?.parse().ok()?;
        (by.epoch == append.items.len() as u64).then(|| positions(original, by.epoch))
    }

    /// Returns the original position of the item at `stored`, if that is one of these copies.
    pub(super) fn original_of(&self, stored: StreamPosition) -> Option<StreamPosition> {
        let is_copy = positions(self.first, self.count).contains(&stored);
        is_copy.then(|| positions(self.original, stored.number - self.first.number).end)
    }

    /// Returns the original positions of the copies that are part of the stream. The others were rolled back in turn.
    pub(super) fn originals_kept(&self, chain: &Chain) -> Range<StreamPosition> {
        let stretch = chain.stretches.iter().find(|stretch| stretch.epoch == self.first.epoch);
        let end = stretch.map_or(0, |stretch| stretch.last.map_or(u64::MAX, |last| last.saturating_add(1)));
        positions(self.original, self.count.min(end.saturating_sub(self.first.number)))
    }
}

/// Returns `count` consecutive positions of one epoch.
pub(super) fn positions(first: StreamPosition, count: u64) -> Range<StreamPosition> {
    first..StreamPosition { number: first.number.saturating_add(count), ..first }
}

impl Stream {
    /// Returns the copies in all epochs of the path.
    pub(super) fn copies(&self, chain: &Chain, late: &LateRecords) -> Result<Vec<Copies>, Error> {
        let mut copies = Vec::new();
        for epoch in chain.known.iter().copied() {
            let prefix = keys::of_producer(self.path(), epoch, PREFIX).to_vec();
            for row in late.rows(self, &prefix, None) {
                let name = std::str::from_utf8(&row.key[prefix.len()..]).unwrap_or_default();
                let Ok(original) = name.parse() else { continue };
                let ProducerState { epoch: count, last, .. } = read(self.path(), &row.value.read()?)?;
                let first = StreamPosition { epoch, number: last.saturating_sub(count).saturating_add(1) };
                copies.push(Copies { original, first, count });
            }
        }
        Ok(copies)
    }

    /// Returns whether `append` copies an item that the stream already has, either itself or as a copy. The home checks
    /// this under the stream's `beginning` lock, which every such append holds until it is visible.
    pub(in crate::tree::streams) fn has_any_of(&self, append: &Append) -> Result<bool, Error> {
        let Some(wanted) = Copies::originals_in(append) else { return Ok(false) };
        let chain = self.chain()?;
        let overlaps = |copies: &Copies| {
            let kept = copies.originals_kept(&chain);
            kept.start.max(wanted.start) < kept.end.min(wanted.end)
        };
        Ok(chain.has_item(wanted.start) || self.copies(&chain, &LateRecords::default())?.iter().any(overlaps))
    }
}
