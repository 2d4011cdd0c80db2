//! Exports and imports one consumer, with its checkpoints and skipped items.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;

use super::checkpoints::start;
use super::handle::{Consumer, check};
use super::homes::stored_rank;
use super::keys::{self, ConsumerKeys, Part};
use super::records::{Checkpoint, ConsumerRecord, Skipped, read};
use super::sharing::without_lease;
use crate::causal::VersionVector;
use crate::error::{Error, ErrorKind};
use crate::tree::formats::exported::{ExportedRecord, StoredRow, damaged, decode, in_chunks};
use crate::tree::read::token::Token;
use crate::tree::streams::CreationChecks;
use crate::tree::streams::{StreamStart, write};

/// The maximum size of the rows in one record.
const PART_BYTES: usize = 128 * 1024;
/// The reason for which a consumer is paused until all of its parts are imported.
pub(super) const INCOMPLETE: &str = "its positions are being loaded; if the load has stopped, run it again";

/// A consumer with some of its checkpoints and skipped items.
#[derive(Clone, PartialEq, Message)]
struct ConsumerPart {
    #[prost(message, optional, tag = "1")]
    record: Option<ConsumerRecord>,
    #[prost(message, repeated, tag = "2")]
    rows: Vec<StoredRow>,
    #[prost(bool, tag = "3")]
    is_first: bool,
    #[prost(bool, tag = "4")]
    is_last: bool,
}

/// Selects the rows of each consumer's current epoch, in name order. `rows` have their full keys, and the returned rows
/// only the part after the key of the consumer's record.
pub(in crate::tree) fn current_rows(rows: &[StoredRow]) -> Vec<(String, Vec<StoredRow>)> {
    let parsed = || rows.iter().filter_map(|row| Some((keys::parse(&row.suffix)?, row)));
    let mut winners = BTreeMap::new();
    for ((name, epoch, part), row) in parsed() {
        if let (Some(epoch), Part::Failover) = (epoch, part) {
            let ranked = (stored_rank(&row.value), epoch);
            let winner = winners.entry(name).or_insert(ranked);
            *winner = ranked.max(*winner);
        }
    }
    let mut consumers = BTreeMap::<&str, (ConsumerKeys, Vec<StoredRow>)>::new();
    for ((name, ..), row) in parsed() {
        let current = || ConsumerKeys::new(name, winners.get(name).map(|(_, epoch)| *epoch));
        let (keys, selected) = consumers.entry(name).or_insert_with(|| (current(), Vec::new()));
        if row.suffix.starts_with(&keys.record) {
            selected.push(StoredRow { suffix: row.suffix.slice(keys.record.len()..), ..row.clone() });
        }
    }
    consumers.into_iter().map(|(name, (_, rows))| (name.to_owned(), rows)).collect()
}

impl Consumer {
    /// Converts the consumer's rows to the records of an export.
    pub(in crate::tree) fn export(&self, rows: Vec<StoredRow>) -> Result<Vec<ExportedRecord>, Error> {
        let mut rows: BTreeMap<Bytes, Bytes> = rows.into_iter().map(|row| (row.suffix, row.value)).collect();
        let Some(stored) = rows.remove(&Bytes::new()) else { return Ok(Vec::new()) };
        let mut record = self.decode_record(&stored)?;
        if !record.passed.is_empty() {
            self.add_starting_checkpoints(&record, &mut rows)?;
            record.passed = Token::new(VersionVector::default()).to_string();
        }
        let rows = rows.into_iter().map(|(suffix, value)| StoredRow { suffix, value, deadline_ms: None });
        let mut chunks = in_chunks(rows, PART_BYTES, StoredRow::encoded_len);
        if chunks.is_empty() {
            chunks.push(Vec::new());
        }
        let count = chunks.len();
        let records = chunks.into_iter().enumerate().map(|(index, rows)| {
            let (is_first, is_last) = (index == 0, index + 1 == count);
            let part = ConsumerPart { record: Some(record.clone()), rows, is_first, is_last };
            ExportedRecord::Consumer { name: self.name.to_string(), state: write(&part) }
        });
        Ok(records.collect())
    }

    /// Adds a checkpoint for each stream in which the consumer skips the items that are older than itself. It recognizes
    /// those items by their versions, and an import gives every item a new version.
    fn add_starting_checkpoints(
        &self,
        record: &ConsumerRecord,
        rows: &mut BTreeMap<Bytes, Bytes>,
    ) -> Result<(), Error> {
        let (source, prefix_bytes) = (record.options().source, self.key().len());
        let matching = self.paths_near_pattern(&source);
        for path in matching.filter(|path| source.is_like(path)).chain(source.paths().iter().cloned()) {
            let suffix = self.keys.checkpoint(&path).slice(prefix_bytes..);
            let stored = rows.get(&suffix).map(|value| read::<Checkpoint>(&self.name, value)).transpose()?;
            let mut checkpoint = stored.unwrap_or_default();
            if checkpoint.position().is_none()
                && let StreamStart::Behind(position) = start(record, &self.tree.stream(path), &checkpoint)?
            {
                checkpoint.set_start(position);
                rows.insert(suffix, write(&checkpoint));
            }
        }
        Ok(())
    }

    /// Imports one record of an export. This site becomes the consumer's home, and no worker holds its lease.
    pub(in crate::tree) async fn import(&self, state: &[u8]) -> Result<(), Error> {
        let ConsumerPart { record, rows, is_first, is_last } = decode(&self.name, state)?;
        let mut record = record.ok_or_else(|| damaged(&self.name))?;
        check(&self.name, &record.options())?;
        if !record.passed.is_empty() && record.passed.parse::<Token>().is_err() {
            return Err(damaged(&self.name));
        }
        self.tree.identity().cluster.as_str().clone_into(&mut record.home);
        record.holder.clear();
        (record.is_woken, record.is_abandoned, record.is_superseded) = (false, false, false);
        // Without all of its checkpoints, the consumer would deliver items that are already done.
        let mut incomplete = record.clone();
        INCOMPLETE.clone_into(&mut incomplete.paused);
        let mut values = rows.iter().map(|row| self.checked_row(row)).collect::<Result<Vec<_>, _>>()?;
        values.extend(self.record_values(if is_last { &record } else { &incomplete }));
        // Other fields can change between two parts, for example when a worker that starts anchors the consumer.
        let is_being_imported = |there: &ConsumerRecord| {
            there.created_ms == record.created_ms && there.paused == INCOMPLETE && self.is_home(there)
        };
        CreationChecks::of(&self.tree).wait_before_creating().await?;
        loop {
            let conflict = |problem: &str| {
                Err(Error::new(ErrorKind::Conflict, format!("the consumer {:?} {problem}", self.name)))
            };
            let seen = match self.record()? {
                None if is_first => None,
                None => return conflict("does not exist; load its first line first"),
                Some((there, bytes)) if is_being_imported(&there) => Some(bytes),
                // It is the same consumer, and may have advanced since the export.
                Some((there, _)) if there.created_ms == record.created_ms => return Ok(()),
                Some(_) => {
                    return conflict(
                        "already exists and is not the one in the dump; remove it, load into another tree, or \
                         load with --keys-only",
                    );
                }
            };
            if self.write_if(vec![(self.key(), seen)], values.clone()).await? {
                break;
            }
        }
        // Reading the record registers the consumer, as it does after a restart.
        self.record()?;
        self.stir();
        Ok(())
    }

    /// Validates an imported row, and returns its full key and its value.
    fn checked_row(&self, row: &StoredRow) -> Result<(Bytes, Bytes), Error> {
        let key = row.mutation(&self.key()).key;
        let value = match keys::parse(&key).filter(|(name, ..)| *name == self.name()) {
            Some((.., Part::Checkpoint(_))) => without_lease(&self.name, &row.value).ok(),
            Some((.., Part::Skipped(..))) => {
                decode::<Skipped>(&self.name, &row.value).ok().map(|_| row.value.clone())
            }
            _ => None,
        };
        Ok((key, value.ok_or_else(|| damaged(&self.name))?))
    }
}
