//! [`EventPosition`], which Kafka stores, and [`CopyRequests`], which the tree stores. No I/O.
//!
//! A command cannot change Kafka's position. So it leaves a numbered request in the tree, and the position says up to
//! which number the requests have been served. The numbers are times, so they keep growing after a tree is restored.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tidewire_connectors_base::internal::EventPlace;
use tidewire_core::clock::{SystemClock, WallClock as _};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_source::{SourceError, SourceTable};

use super::counts::EventCounts;
use super::watch::{FormerName, WatchedTables};
use crate::source::claims::slot::{FormerPosition, SlotIdentity};
use crate::source::position::{Lsn, PartialTransaction, Position};
use crate::source::tables::TableName;
use crate::source::timeline::Timeline;

/// The bytes before the JSON of a position and of the requests. Older releases halt at them.
pub(in crate::source) const POSITION_FORMAT_3: &[u8] = b"pg\x03";
const TIMELINE_FORMAT_2: &[u8] = b"\x02";

/// The point after a block. Its size does not depend on the number of tables. It may contain a key, so never show it.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::source) struct EventPosition {
    pub(super) timeline: Timeline,
    /// Every transaction that committed before this point has been sent.
    pub(in crate::source) lsn: Lsn,
    pub(super) partial: Option<PartialTransaction>,
    /// A hash of the name of the publication whose changes `partial` counts.
    pub(super) publication: u32,
    /// The end of the last transaction that has been sent.
    pub(super) last_commit: Lsn,
    /// The last request whose copy is complete.
    pub(super) served: u64,
    pub(super) copy: Option<CopyProgress>,
}

/// An unfinished copy.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct CopyProgress {
    /// The last request that it serves.
    pub(super) request: u64,
    pub(super) has_all_tables: bool,
    /// Whether it has sent any row.
    pub(super) has_rows: bool,
    /// The OIDs of the first and the last table by name. Debezium's copies start and end with their rows.
    pub(super) ends: Option<(u32, u32)>,
    /// The [rank](Self::rank) of the last table that is complete.
    pub(super) finished: u32,
    /// A hash of the unfinished table and of its primary key's definition, and the last key that has been sent.
    pub(super) last_key: Option<(u32, Vec<String>)>,
    /// The highest key that this table had at first. The stream has every later row, so the copy ends there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) end_key: Option<Vec<String>>,
    /// The OID of this table, and the place of its closing event, which precedes those of its rows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) began: Option<(u32, EventPlace)>,
}

impl CopyProgress {
    /// Returns a table's place in the copy. An order by name would miss a table that is renamed in the meantime.
    pub(super) fn rank(&self, oid: u32) -> u32 {
        match self.ends {
            Some((first, _)) if oid == first => 1,
            Some((_, last)) if oid == last => u32::MAX,
            _ => oid,
        }
    }

    /// Forgets how far the unfinished table has been copied.
    pub(super) fn leave_table(&mut self) {
        (self.last_key, self.end_key, self.began) = (None, None, None);
    }

    pub(super) fn has_begun(&self, oid: u32) -> bool {
        self.began.is_some_and(|(table, _)| table == oid)
    }
}

impl EventPosition {
    pub(super) fn encode(&self) -> Bytes {
        encode(POSITION_FORMAT_3, self)
    }

    pub(in crate::source) fn decode(bytes: &[u8]) -> Result<Self, SourceError> {
        decode(POSITION_FORMAT_3, bytes)
    }

    /// Returns the part that the checks of the server and the slot need.
    pub(in crate::source) fn in_stream(&self) -> Position {
        Position { system: self.timeline.system, lsn: self.lsn, partial: self.partial, ..Position::default() }
    }

    /// Records that every transaction that committed before `lsn` has been sent.
    pub(super) fn advance(&mut self, lsn: Lsn) {
        self.lsn = self.lsn.max(lsn);
        self.partial.take_if(|partial| partial.commit < lsn);
    }

    /// Returns the last request whose copy has begun.
    pub(in crate::source) fn begun(&self) -> u64 {
        self.copy.as_ref().map_or(self.served, |copy| copy.request)
    }

    /// Begins the next copy, if any is due. One of all tables replaces an unfinished copy, and others wait for it.
    pub(super) fn plan_copy(&mut self, requests: &CopyRequests, needs_all: bool) {
        let has_all_tables = needs_all || requests.all > self.begun();
        let names = requests.watched.former_names.iter().map(|name| name.request);
        let mut numbers = requests.tables.values().map(|table| table.request).chain(names);
        if has_all_tables || self.copy.is_none() && numbers.any(|number| number > self.served) {
            self.copy =
                Some(CopyProgress { request: requests.last, has_all_tables, ..CopyProgress::default() });
        }
    }

    /// Returns whether a copy of the table will begin without a further request. Its last one is `request`.
    pub(super) fn awaits_copy(&self, oid: u32, request: u64) -> bool {
        request > self.begun()
            || self.is_copying(oid, request) && self.copy.as_ref().is_some_and(|copy| !copy.has_begun(oid))
    }

    /// Returns whether the unfinished copy has yet to complete a table, whose own last request is `request`. A table that
    /// has begun is completed even if it is requested again, or else frequent requests could keep it from ever closing.
    pub(super) fn is_copying(&self, oid: u32, request: u64) -> bool {
        self.copy.as_ref().is_some_and(|copy| {
            copy.rank(oid) > copy.finished
                && (copy.has_all_tables
                    || copy.has_begun(oid)
                    || self.served < request && request <= copy.request)
        })
    }
}

/// The contents of the timeline's key: the published tables, and the numbers of the last commands. A source of rows
/// stores it too, until it has a position.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::source) struct CopyRequests {
    /// The highest number that has been used.
    pub(super) last: u64,
    pub(in crate::source) reset: u64,
    /// The last request for all tables, which may be the reset.
    pub(super) all: u64,
    pub(super) tables: BTreeMap<u32, ListedTable>,
    #[serde(skip_serializing_if = "WatchedTables::is_empty")]
    pub(super) watched: WatchedTables,
    /// The slot that the source has [claimed](crate::source::claims::slot).
    pub(in crate::source) slot: Option<SlotIdentity>,
    /// The foreign slot at which the source has halted, and which a reset takes over.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::source) offered: Option<SlotIdentity>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::source) former: Option<FormerPosition>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ListedTable {
    pub(super) name: TableName,
    pub(super) request: u64,
    /// Whether a copy is due, and the rows that the last one has read. These two serve only the status.
    pub(super) is_waiting: bool,
    pub(super) rows: u64,
}

impl CopyRequests {
    pub(in crate::source) fn encode(&self) -> Bytes {
        encode(TIMELINE_FORMAT_2, self)
    }

    pub(in crate::source) fn decode(bytes: &[u8]) -> Result<Self, SourceError> {
        if bytes.is_empty() { Ok(Self::default()) } else { decode(TIMELINE_FORMAT_2, bytes) }
    }

    /// Returns the requests after a reset. `former` is the stored position, or else the former requests.
    pub(in crate::source) fn after_reset(former: &[u8]) -> Self {
        let requests = Self::decode(former).unwrap_or_default();
        let last =
            next_number(EventPosition::decode(former).map_or(requests.last, |position| position.begun()));
        Self { last, reset: last, all: last, tables: BTreeMap::new(), ..requests }
    }

    /// Takes over the names that receivers know from before a reset. Their tables may be gone by the next copy.
    pub(in crate::source) fn inherit_names(&mut self, earlier: &Self) {
        let former = earlier.watched.former_names.iter().map(|former| (former.oid, &former.name));
        let names = former.chain(earlier.watched.tables.iter().map(|(oid, table)| (*oid, &table.name)));
        let names = names.map(|(oid, name)| FormerName { oid, name: name.clone(), request: self.last });
        self.watched = WatchedTables { former_names: names.collect(), ..WatchedTables::default() };
    }

    /// Returns the number for a new request.
    pub(super) fn take_number(&mut self) -> u64 {
        self.last = next_number(self.last);
        self.last
    }

    pub(in crate::source) fn is_format_of(bytes: &[u8]) -> bool {
        bytes.starts_with(TIMELINE_FORMAT_2)
    }

    /// Adds a request for one table or all.
    pub(in crate::source) fn with_resync(mut self, table: Option<&str>) -> Result<Self, Error> {
        self.take_number();
        for listed in
            self.tables.values_mut().filter(|listed| table.is_none_or(|name| listed.name.matches(name)))
        {
            (listed.request, listed.is_waiting) = (self.last, true);
        }
        match table {
            None => self.all = self.last,
            Some(table) if self.tables.values().all(|listed| listed.request != self.last) => {
                let message =
                    format!("it has no table {table:?}; `tidewire sources tables` lists its tables");
                return Err(Error::new(ErrorKind::NotFound, message));
            }
            Some(_) => {}
        }
        Ok(self)
    }

    pub(in crate::source) fn status(&self, counts: &EventCounts) -> Vec<SourceTable> {
        let status = |(oid, table): (&u32, &ListedTable)| SourceTable {
            name: table.name.short(),
            state: if table.is_waiting { "waiting" } else { "current" },
            rows: table.rows,
            events: Some(counts.of(*oid)),
            ..SourceTable::default()
        };
        self.tables.iter().map(status).collect()
    }
}

fn next_number(last: u64) -> u64 {
    SystemClock.now_millis().max(last + 1)
}

pub(super) fn encode(format: &[u8], value: &impl Serialize) -> Bytes {
    [format, &serde_json::to_vec(value).unwrap_or_default()].concat().into()
}

fn decode<T: DeserializeOwned>(format: &[u8], bytes: &[u8]) -> Result<T, SourceError> {
    bytes.strip_prefix(format).and_then(|json| serde_json::from_slice(json).ok()).ok_or_else(|| {
        SourceError::halt(
            "the stored position was written in another mode, by another type of source or by a newer version; \
             restore the former settings and version, or give the source and its sink new names",
        )
    })
}
