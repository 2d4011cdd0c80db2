//! Decides whether a source without a position may read an existing slot, and where it continues after a reset.
//!
//! A slot does not say who created it. So a source stores a claim in its timeline before it creates one. Once the source
//! has a position, that takes the place of the claim. A reset claims the slot that the source had, or the foreign one at
//! which it has halted, and no other.

use std::slice::from_ref;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tidewire_source::{SourceContext, SourceError, StoredSource};

use crate::Connector;
use crate::names::quote_identifier;
use crate::source::catalog::{Backlog, Catalog, Slot};
use crate::source::changes::{CopyRequests, EventPosition};
use crate::source::ledger::{Ledger, StoredTables};
use crate::source::position::{Lsn, PartialTransaction, Position, fingerprint};
use crate::source::timeline::Timeline;
use crate::source::{PostgresSourceConfig, PostgresSourceMode, Session, login, timed_out};

/// A slot on a particular server.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::source) struct SlotIdentity {
    /// A hash of the slot's name.
    name: u32,
    system: u64,
}

impl SlotIdentity {
    pub(in crate::source) fn new(config: &PostgresSourceConfig, system: u64) -> Self {
        Self { name: fingerprint([config.slot.as_str()]), system }
    }

    pub(in crate::source) fn has_configured_name(self, config: &PostgresSourceConfig) -> bool {
        self == Self::new(config, self.system)
    }

    /// Returns the slot that belongs to a source. The claim takes precedence, because a source of events keeps its former
    /// position for a while after a reset.
    pub(in crate::source) fn own(
        config: &PostgresSourceConfig,
        position: Option<&[u8]>,
        requests: &CopyRequests,
    ) -> Option<Self> {
        let of_position =
            position.and_then(position_in_stream).map(|position| Self::new(config, position.system));
        requests.slot.filter(|slot| slot.has_configured_name(config)).or(of_position).or(requests.slot)
    }
}

/// Decodes a position of either mode.
pub(in crate::source) fn position_in_stream(bytes: &[u8]) -> Option<Position> {
    EventPosition::decode(bytes)
        .map(|position| position.in_stream())
        .or_else(|_| Position::decode(bytes))
        .ok()
}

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
    catalog: &Catalog<'_>,
    ctx: &mut SourceContext,
    requests: &mut CopyRequests,
    identity: SlotIdentity,
    has_slot: bool,
) -> Result<(), SourceError> {
    let config = catalog.config;
    // The other reader may use any publication.
    let is_foreign = has_slot
        && requests.slot != Some(identity)
        && catalog.backlog(&catalog.publications().await?).await? != Backlog::Empty;
    if is_foreign {
        // A claim to this name is left from the former server, where the reset has dropped the slot.
        requests.slot.take_if(|slot| slot.has_configured_name(config));
        requests.offered = Some(identity);
    } else {
        (requests.slot, requests.offered) = (Some(identity), None);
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

/// Drops the source's own slot for a reset if its changes cannot be read. An intact one stays, so that they are still
/// delivered. Refuses to take over a foreign slot whose changes cannot be read.
pub(in crate::source) async fn prepare_reset(
    config: &PostgresSourceConfig,
    connector: &Connector,
    impasse: &Impasse,
    stored: &StoredSource,
) -> Result<(), SourceError> {
    let catalog = Catalog::connect(connector, config).await?;
    let Some(slot) = catalog.released_slot().await?.filter(|slot| slot.is_suitable) else { return Ok(()) };
    let identity = Some(SlotIdentity::new(config, catalog.check_server(None).await?));
    let requests = CopyRequests::decode(&stored.timeline).unwrap_or_default();
    let is_offered = requests.offered == identity;
    let is_own = !is_offered && SlotIdentity::own(config, stored.position.as_deref(), &requests) == identity;
    // No program can read an invalid slot.
    if slot.is_lost || is_own && impasse.blocks(&slot) {
        return catalog.drop_slot().await;
    }
    if !is_own && !is_offered {
        return Ok(());
    }
    // A misspelled publication says nothing about the slot.
    let publications = catalog.publications().await?;
    if publications.contains(&config.publication)
        && catalog.backlog(from_ref(&config.publication)).await? == Backlog::Unreadable
    {
        return if is_own {
            catalog.drop_slot().await
        } else {
            refuse_unreadable(&catalog, &publications).await
        };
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

/// Fails with the ways to continue at a foreign slot that the configured publication cannot read.
async fn refuse_unreadable(catalog: &Catalog<'_>, publications: &[String]) -> Result<(), SourceError> {
    let (PostgresSourceConfig { slot, publication, .. }, mut readers) = (catalog.config, Vec::new());
    for name in publications {
        if catalog.backlog(from_ref(name)).await? == Backlog::Readable {
            readers.push(format!("{name:?}"));
        }
    }
    let delivery = if readers.is_empty() {
        String::new()
    } else {
        format!("to deliver them, set `publication` to {} and reset again; ", readers.join(" or "))
    };
    Err(SourceError::halt(format!(
        "publication {publication:?} cannot read the unread changes of replication slot {slot}, probably because they \
         are older than it; {delivery}to discard them, run SELECT pg_drop_replication_slot('{slot}') and reset again"
    )))
}

/// Returns the timeline after a reset. `former` is the position, or the `timeline` again if there is none.
pub(in crate::source) fn timeline_after_reset(
    config: &PostgresSourceConfig,
    former: &[u8],
    timeline: &[u8],
) -> Bytes {
    let mut requests = CopyRequests::after_reset(former);
    let earlier = CopyRequests::decode(timeline).unwrap_or_default();
    requests.inherit_names(&earlier);
    let offered = earlier.offered.filter(|slot| slot.has_configured_name(config));
    (requests.slot, requests.offered) =
        (offered.or_else(|| SlotIdentity::own(config, Some(former), &earlier)), None);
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
