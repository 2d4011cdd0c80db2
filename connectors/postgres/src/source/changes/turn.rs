//! [`CopyTurn`]: decides when a copy gives up its snapshot, so that the stream can send the changes since then.

use std::time::Duration;

use tidewire_source::{BlockWriter, SourceError};
use tokio::time::Instant;
use tokio_postgres::types::Type;

use crate::source::catalog::Catalog;

/// The shortest turn, and the time between two checks after it.
const TURN: Duration = Duration::from_millis(if cfg!(test) { 20 } else { 2_000 });
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Whether a transaction has ended since the snapshot `$1`, or waits for the process `$2`. The next turn also needs a
/// temporary slot and a second connection, so without them this one continues.
const IS_AWAITED: &str = "
    SELECT (pg_current_snapshot()::text <> $1
            OR EXISTS (SELECT FROM pg_locks WHERE NOT granted AND $2::int = ANY (pg_blocking_pids(pid))))
        AND (SELECT count(*) FROM pg_replication_slots) < current_setting('max_replication_slots')::int
        AND (SELECT count(*) FROM pg_stat_replication) < current_setting('max_wal_senders')::int";

pub(super) struct CopyTurn<'a> {
    catalog: &'a Catalog<'a>,
    /// The server process of the copy.
    pid: &'a str,
    /// The transactions that had ended just before the copy's snapshot.
    transactions: String,
    ends_at: Instant,
}

impl<'a> CopyTurn<'a> {
    /// Must be called before the snapshot is taken.
    pub(super) async fn new(catalog: &'a Catalog<'a>, pid: &'a str) -> Result<Self, SourceError> {
        let transactions = catalog.query_one("SELECT pg_current_snapshot()::text").await?.get(0);
        Ok(Self { catalog, pid, transactions, ends_at: Instant::now() })
    }

    /// Starts the turn. It lasts at least as long as its `preparation`, or else a slow server would copy almost nothing.
    pub(super) fn begin(&mut self, preparation: Duration) {
        self.extend(preparation.max(TURN));
    }

    pub(super) fn extend(&mut self, time: Duration) {
        self.ends_at = self.ends_at.max(Instant::now() + time);
    }

    pub(super) async fn is_over(&mut self, writer: &mut BlockWriter) -> Result<bool, SourceError> {
        if !writer.has_room_for_copy() {
            return Ok(true);
        }
        if Instant::now() < self.ends_at {
            return Ok(false);
        }
        self.extend(CHECK_INTERVAL);
        let rows = self
            .catalog
            .query(IS_AWAITED, &[(&self.transactions, Type::TEXT), (&self.pid, Type::TEXT)])
            .await?;
        Ok(rows.first().is_some_and(|row| row.get(0)))
    }
}
