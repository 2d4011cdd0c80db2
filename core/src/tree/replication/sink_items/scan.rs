//! [`ItemScan`]: reads the stored items between two watermarks, and finds out whether a trim has removed one of them.

use bytes::Bytes;

use super::{ItemNames, SelectedStreams};
use crate::causal::VersionVector;
use crate::contract::LogView;
use crate::contract::stream_keys::BEHIND_STREAMS;
use crate::error::Error;
use crate::feed::{StateRow, StateRows};
use crate::id::Version;
use crate::sink::{ScanBounds, SinkHost};
use crate::tree::formats::stream_keys::{Part, of_item, of_part, of_path, of_prefix, parse, parse_item};
use crate::tree::formats::stream_position::StreamPosition;
use crate::tree::handle::Tree;
use crate::tree::store::HeldRow;
use crate::tree::streams::StreamCatalog;

/// The most entries that are examined under one lock, and the size at which a page ends.
const PAGE_ENTRIES: usize = 1_024;
const PAGE_BYTES: usize = 256 * 1024;

/// A scan in the order of the stored keys, which is the order of each stream's items.
pub(super) struct ItemScan<'s> {
    pub(super) streams: &'s SelectedStreams,
    pub(super) bounds: &'s ScanBounds,
}

fn covers(writes: &VersionVector, version: Version) -> bool {
    version.hlc <= writes.get(version.origin)
}

/// Returns the first stored item of the stream `path` whose key is at least `from`.
pub(super) fn next_item(tree: &Tree, path: &str, from: &[u8]) -> Option<(StreamPosition, Version)> {
    let (prefix, mut found) = (of_path(path), None);
    tree.0.applied.settle();
    tree.0.applied.read().walk(
        |key| key < from,
        |entry| {
            let is_inside = entry.key().starts_with(&prefix);
            let item = parse_item(entry.key()).filter(|_| is_inside && entry.is_live());
            found = item.map(|(_, position)| (position, entry.version));
            is_inside && found.is_none()
        },
    );
    found
}

impl ItemScan<'_> {
    fn is_due(&self, key: &[u8], version: Version) -> bool {
        !covers(&self.bounds.passed, version)
            && covers(&self.bounds.target, version)
            && self.streams.item_of(key).is_some()
    }

    pub(super) async fn page(&self, after: Option<&[u8]>) -> Result<(StateRows, Option<String>), Error> {
        if after == Some(&BEHIND_STREAMS[..]) {
            return Ok((StateRows::default(), None));
        }
        let read = || {
            // Look for gaps afterwards, so that a trim in between is noticed.
            let (held, last) = self.held_page(after);
            let gap = self.find_gap(after, last.as_deref());
            Ok((held, last, gap))
        };
        let (held, last, gap) = self.streams.read_settled(read).await?;
        let (mut names, mut rows) = (ItemNames::new(&self.streams.tree), Vec::with_capacity(held.len()));
        for HeldRow { key, value, version, .. } in held {
            let value = value.fetch().await?;
            if let Some((key, item)) = names.present(&key, &value)? {
                rows.push(StateRow { key, value: Some(item), deadline_ms: None, version });
            }
        }
        Ok((StateRows { rows, after: last }, gap))
    }

    /// Returns the next items, and the key after which to continue unless they are the last. Reads no file.
    fn held_page(&self, after: Option<&[u8]>) -> (Vec<HeldRow>, Option<Bytes>) {
        let (applied, prefix) = (&self.streams.tree.0.applied, of_prefix(&self.streams.prefix));
        let (mut rows, mut last, mut examined, mut bytes) = (Vec::new(), None, 0, 0);
        applied.settle();
        let state = applied.read();
        state.walk(
            |key| key < &prefix[..] || after.is_some_and(|after| key <= after),
            |entry| {
                let (key, version) = (entry.key(), entry.version);
                if !key.starts_with(&prefix) {
                    return false;
                }
                // The log hides the second copy of a collected item, which may have replaced the first during the scan.
                let is_hidden = || {
                    !covers(&self.bounds.target, version)
                        && state.superseded_records().contains(entry.lsn)
                        && self.streams.item_of(key).is_some()
                };
                if let Some(value) = entry.value().filter(|_| self.is_due(key, version) || is_hidden()) {
                    bytes += key.len() + value.len();
                    rows.push(HeldRow {
                        key: Bytes::copy_from_slice(key),
                        value: value.hold(),
                        version,
                        deadline_ms: None,
                    });
                }
                examined += 1;
                let is_full = bytes >= PAGE_BYTES || (self.bounds.one_by_one && !rows.is_empty());
                last = (examined == PAGE_ENTRIES || is_full).then(|| Bytes::copy_from_slice(key));
                last.is_none()
            },
        );
        (rows, last)
    }

    /// Describes why the state may lack an item with a key above `after` and up to `last`.
    pub(super) fn find_gap(&self, after: Option<&[u8]>, last: Option<&[u8]>) -> Option<String> {
        // Reaping comes last, because it may remove a trim's tombstone while the trims are examined.
        self.unseen_trim(after, last).or_else(|| self.dropped_item()).or_else(|| {
            (self.may_have_forgotten_a_trim() && !self.are_copies_whole())
                .then(|| "the tree no longer knows which streams were trimmed".to_owned())
        })
    }

    fn unseen_trim(&self, after: Option<&[u8]>, last: Option<&[u8]>) -> Option<String> {
        let (tree, ScanBounds { passed, added_at, .. }) = (&self.streams.tree, self.bounds);
        // A trim that ends with the last delivered item has the key of the next one as its exclusive end.
        let next =
            after.and_then(parse_item).map(|(path, at)| of_item(path, at.epoch, at.number.saturating_add(1)));
        let first = next.as_deref().or(after).unwrap_or_default();
        let mut trims: Vec<(String, Bytes)> = Vec::new();
        for (from, to, trim) in
            tree.0.applied.read().range_tombstones().iter().skip_while(|(_, to, _)| *to <= first)
        {
            if last.is_some_and(|last| from > last) {
                break;
            }
            // A trim follows the items that it removes, so a sink that has passed it has delivered them.
            let is_harmless = covers(passed, trim.version)
                || added_at.iter().any(|(writes, _)| covers(writes, trim.version));
            if let Some((path, ..)) = parse(from).filter(|(path, ..)| !is_harmless && self.streams.has(path))
            {
                trims.push((path.to_owned(), Bytes::copy_from_slice(to)));
            }
        }
        // Items are delivered in order, so a delivered item proves that all earlier ones were delivered too.
        let precedes_delivered_item = |path: &str, end: &[u8]| {
            next_item(tree, path, end).is_some_and(|(position, version)| {
                covers(passed, version) && !self.streams.is_rolled_back(path, position)
            })
        };
        let (path, _) = trims.iter().find(|(path, end)| !precedes_delivered_item(path, end))?;
        Some(format!("stream {path:?} was trimmed or deleted"))
    }

    fn dropped_item(&self) -> Option<String> {
        let dropped = self.streams.tree.lacking_writes();
        let due = dropped.writes().filter(|(version, key)| self.is_due(key, *version));
        let mut items = due.filter_map(|(_, key)| parse_item(key));
        let (path, at) = items.find(|(path, at)| !self.streams.is_rolled_back(path, *at))?;
        Some(format!("item {} of stream {path:?} was dropped as a dead letter", at.number))
    }

    /// Returns whether all streams are collected ones, and none has lost an undelivered item. Such a stream is never
    /// deleted by itself, so its remaining keys show that without tombstones.
    fn are_copies_whole(&self) -> bool {
        let (tree, passed) = (&self.streams.tree, &self.bounds.passed);
        let is_whole = |path: String| {
            let last_change = || {
                let epoch = tree.stream(&*path).local_info().ok()??.last.epoch;
                tree.stored_version(of_part(&path, epoch, Part::State))
            };
            match next_item(tree, &path, &of_path(&path)) {
                _ if !tree.stream(&*path).is_collected() => false,
                Some((first, version)) => first.number == 1 || covers(passed, version),
                None => last_change().is_some_and(|version| covers(passed, version)),
            }
        };
        let paths = StreamCatalog::of(tree).paths(&self.streams.prefix, None);
        tree.has_copies() && paths.filter(|path| self.streams.has(path)).all(is_whole)
    }

    /// Returns whether a trim that matters may be old enough for its tombstone to be gone.
    fn may_have_forgotten_a_trim(&self) -> bool {
        let (tree, ScanBounds { passed, target, added_at, .. }) = (&self.streams.tree, self.bounds);
        let reaped = tree.0.applied.read().progress().reaped;
        // The first write of an origin that `known` lacks may directly follow the last one that it has.
        let may_be_reaped = |known: &VersionVector, origin, newest| known.get(origin) < reaped.min(newest);
        let Some((known, reaped_before)) = added_at else {
            return target.iter().any(|(origin, newest)| may_be_reaped(passed, origin, newest));
        };
        let held = tree.standing().progress.watermarks;
        reaped > *reaped_before
            && held
                .iter()
                .any(|(origin, marks)| marks.iter().any(|(_, mark)| may_be_reaped(known, origin, mark.hlc)))
    }
}
