//! Decides whether a source without a position may read an existing slot, and where it continues after a reset.
//!
//! A slot does not say who created it. So a source stores a claim in its timeline before it creates one, and a reset
//! stores a claim too. Once the source has a position, that takes the place of the claim.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tidewire_source::{SourceContext, SourceError};

use crate::Connector;
use crate::names::quote_identifier;
use crate::source::catalog::{Backlog, Catalog, Slot};
use crate::source::changes::CopyRequests;
use crate::source::ledger::{Ledger, StoredTables};
use crate::source::position::{Lsn, PartialTransaction, Position};
use crate::source::timeline::Timeline;
use crate::source::{PostgresSourceConfig, PostgresSourceMode, Session, login, timed_out};

/// How far a source of rows had read before its reset.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(in crate::source) struct FormerPosition {
    timeline: Timeline,
    /// A hash of the publication's identity.
    publication: u32,
    lsn: Lsn,
    partial: Option<PartialTransaction>,
}

/// The last position after which the stream had a change that the source can never get past, such as invalid text.
/// It is not stored, because the next run finds it again.
#[derive(Debug, Default)]
pub(in crate::source) struct Impasse(AtomicU64);

impl Impasse {
    pub(in crate::source) fn note(&self, position: Lsn) {
        self.0.store(position.0, Ordering::Relaxed);
    }

    fn blocks(&self, slot: &Slot) -> bool {
        slot.confirmed.0 <= self.0.load(Ordering::Relaxed)
    }
}

/// Stores the claim to a slot that does not exist yet, or that has nothing to lose. Halts at any other slot.
pub(in crate::source) async fn claim(
    (config, catalog): (&PostgresSourceConfig, &Catalog<'_>),
    ctx: &mut SourceContext,
    requests: &mut CopyRequests,
    has_slot: bool,
) -> Result<(), SourceError> {
    // The other reader may use any publication.
    let is_foreign = has_slot
        && !requests.claims(config)
        && catalog.backlog(&catalog.publications().await?).await? != Backlog::Empty;
    if !is_foreign {
        requests.claim(config);
    }
    // Even a source that halts stores its requests, because a reset adds its own only to those.
    ctx.set_timeline(requests.encode());
    ctx.flush().await?;
    if !is_foreign {
        return Ok(());
    }
    let without_copy = match config.mode {
        PostgresSourceMode::Rows => "",
        PostgresSourceMode::Changes => ", or set first_copy = false to continue without a copy",
    };
    Err(SourceError::halt(format!(
        "replication slot {} has unread changes, and this source has not created it; choose another name for `slot`; \
         if the slot's reader is gone for good, run `tidewire sources reset {{source}}` to take over those changes and \
         copy the tables{without_copy}",
        config.slot
    )))
}

/// Drops the slot for a reset if its changes cannot be read. An intact one stays, so that they are still delivered.
pub(in crate::source) async fn drop_unless_intact(
    config: &PostgresSourceConfig,
    connector: &Connector,
    impasse: &Impasse,
) -> Result<(), SourceError> {
    let catalog = Catalog::connect(connector, config).await?;
    let Some(slot) = catalog.released_slot().await?.filter(|slot| slot.is_suitable) else { return Ok(()) };
    if slot.is_lost || impasse.blocks(&slot) {
        return catalog.drop_slot().await;
    }
    // A misspelled publication says nothing about the slot.
    let mut publications = catalog.publications().await?;
    publications.retain(|name| *name == config.publication);
    if !publications.is_empty() && catalog.backlog(&publications).await? == Backlog::Unreadable {
        return catalog.drop_slot().await;
    }
    if catalog.has_failover_slots() {
        let timeout = config.timeout.get();
        let mut connection =
            login::connect(connector, timeout, usize::MAX, &catalog.replication_grant).await?;
        let sql = format!("ALTER_REPLICATION_SLOT {} (FAILOVER)", quote_identifier(&config.slot));
        tokio::time::timeout(timeout, connection.query(&sql)).await.map_err(|_| timed_out(timeout))??;
    }
    Ok(())
}

/// Returns the timeline after a reset. `former` is the position, or the `timeline` again if there is none.
pub(in crate::source) fn timeline_after_reset(
    config: &PostgresSourceConfig,
    former: &[u8],
    timeline: &[u8],
) -> Bytes {
    let mut requests = CopyRequests::after_reset(former);
    requests.claim(config);
    if let (Ok(Position { lsn, partial, .. }), Ok(StoredTables { timeline, publication, .. })) =
        (Position::decode(former), StoredTables::decode(timeline))
    {
        requests.former = Some(FormerPosition { timeline, publication, lsn, partial });
    }
    requests.encode()
}

/// Returns whether the slot has all changes after a position from before a reset. The slot lags behind the position, so
/// starting at the slot would repeat some changes.
pub(in crate::source) async fn continues(
    session: Session<'_>,
    ctx: &SourceContext,
    slot: &Slot,
    (position, mut timeline): (&Position, Timeline),
) -> Result<bool, SourceError> {
    let check = async {
        session.catalog.check_server(Some(position)).await?;
        session.connect(ctx, position, &mut timeline).await
    };
    match check.await {
        Ok(_) => Ok(slot.confirmed <= position.lsn),
        Err(error) if error.is_retryable() => Err(error),
        Err(_) => Ok(false),
    }
}

/// Makes a source of rows that was reset apply the unread changes of its slot, and then compare all tables.
pub(in crate::source) async fn resume_rows(
    session: Session<'_>,
    (ctx, ledger): (&SourceContext, &mut Ledger),
    slot: &Slot,
    former: Option<FormerPosition>,
) -> Result<(), SourceError> {
    let mut start = Position { system: ledger.position.system, lsn: slot.confirmed, ..Position::default() };
    if let Some(FormerPosition { timeline, publication, lsn, partial }) =
        former.filter(|former| former.timeline.system == start.system)
    {
        // The server cannot stream the changes from before a publication had its name.
        if publication != ledger.stored.publication {
            return Ok(());
        }
        let former = Position { lsn, partial, ..start.clone() };
        if continues(session, ctx, slot, (&former, timeline)).await? {
            start = former;
        }
    }
    ledger.start_before_comparison(start, session.tables);
    Ok(())
}
