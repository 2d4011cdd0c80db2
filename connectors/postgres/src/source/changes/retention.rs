//! Reports the lag, and warns of the log that the slot makes PostgreSQL keep, even while the run waits for its sink.

use std::convert::Infallible;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_source::{SourceError, SourceLag, SourceReporter};
use tokio_postgres::types::Type;

use crate::source::Session;
use crate::source::stream::STATUS_INTERVAL;

/// The multiple of `max_wal_size` that a slot may keep while the sink delivers, as it does after a bulk load.
const BACKLOG_FACTOR: i64 = 16;

const SLOT_SIZES: &str = "
    SELECT (pg_current_wal_flush_lsn() - confirmed_flush_lsn)::int8, (pg_current_wal_flush_lsn() - restart_lsn)::int8,
           safe_wal_size, pg_size_bytes(current_setting('max_wal_size'))
    FROM pg_replication_slots WHERE slot_name = $1 AND confirmed_flush_lsn IS NOT NULL";

/// Watches the slot. `age` is that of the last transaction that was read, or `None` until the sink follows the run.
/// Every run ends when deliveries stop, so an outage is spent in the latter state.
pub(super) async fn watch(
    session: Session<'_>,
    reporter: &SourceReporter,
    age: &Mutex<Option<Duration>>,
) -> Result<Infallible, SourceError> {
    loop {
        let slot = session.catalog.query(SLOT_SIZES, &[(&session.config.slot, Type::TEXT)]).await?.pop();
        let (age, bytes) =
            (*age.lock(), slot.as_ref().map(|slot| slot.get::<_, i64>(0).max(0).unsigned_abs()));
        reporter.set_lag(SourceLag { entries: None, bytes, age });
        let factor = if age.is_some() { BACKLOG_FACTOR } else { 1 };
        let danger = slot.and_then(|slot| danger(slot.get(1), slot.get(2), factor * slot.get::<_, i64>(3)));
        reporter
            .set_warning(danger.map(|danger| format!("replication slot {} {danger}", session.config.slot)));
        tokio::time::sleep(STATUS_INTERVAL).await;
        session.standbys.refresh().await?;
    }
}

/// Describes a slot that has used half of its limit, or keeps more than the `tolerated` bytes.
fn danger(kept: Option<i64>, remaining: Option<i64>, tolerated: i64) -> Option<String> {
    let Some(kept) = kept else { return Some("has lost its part of PostgreSQL's log".to_owned()) };
    let outcome = match remaining {
        Some(remaining) if remaining < kept => {
            format!("and is lost after another {} MiB; raise max_slot_wal_keep_size", remaining.max(0) >> 20)
        }
        _ if kept > tolerated => "which can fill its disk; check the free space there".to_owned(),
        _ => return None,
    };
    Some(format!(
        "makes PostgreSQL keep {} MiB of its log, {outcome} until the sink has caught up",
        kept >> 20
    ))
}
