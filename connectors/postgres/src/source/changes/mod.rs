//! A run of a source with `mode = "changes"`, which sends blocks of events to its sink and stores no rows.
//!
//! The sink holds the position, and the slot keeps everything after it. This file decides where a run starts.

mod copy;
mod counts;
mod history;
mod large_values;
mod listing;
mod position;
mod retention;
mod schemas;
mod sender;
mod stream;
mod table_copy;
mod turn;
mod watch;

use std::time::Duration;

use parking_lot::Mutex;
use tidewire_source::{BlockWriter, SourceContext, SourceError};

pub(super) use self::counts::EventCounts;
use self::position::CopyProgress;
pub(super) use self::position::{CopyRequests, EventPosition, POSITION_FORMAT_3};
use self::schemas::Schemas;
use self::sender::EventSender;
use super::catalog::{Catalog, Slot};
use super::claims::slot::SlotIdentity;
use super::position::fingerprint;
use super::revisions::Revisions;
use super::standbys::Standbys;
use super::{FirstCopy, PostgresSource, RESET_ADVICE, Session, claims, preflight};

/// The time between two looks at a slot that another program still uses.
const SLOT_INTERVAL: Duration = Duration::from_millis(250);

/// The source cannot tell whether the slot's other reader has delivered its changes, so the operator has to decide.
/// New names have no position, so they start at the slot and check the topics, as the first switch did.
const SWITCH_ADVICE: &str = "if you went back to Debezium, and it has sent those changes to the same topics, you need \
                             no copy: give the source and its sink new names, set first_copy = false, restart, \
                             and remove the former sink, and the former source with --keep-slot";

pub(super) async fn run(source: &PostgresSource, ctx: &mut SourceContext) -> Result<(), SourceError> {
    ctx.position().as_deref().map(EventPosition::decode).transpose()?;
    let requests = CopyRequests::decode(ctx.timeline().unwrap_or_default())?;
    // A reset leaves its request only if the source has stored something.
    ctx.set_timeline(requests.encode());
    let (config, connector, reporter) = (&source.config, source.connector()?, ctx.reporter());
    let catalog = Catalog::connect(&connector, config).await?;
    let standbys = Standbys::new(&catalog, ctx.reporter()).await?;
    let session = Session {
        config,
        connector: &connector,
        catalog: &catalog,
        standbys: &standbys,
        snapshot_wait: &source.snapshot_wait,
        impasse: &source.impasse,
        published: &[],
        tables: &[],
        removed: &[],
        revisions: &Revisions::default(),
    };
    let age = Mutex::new(None);
    let send = async {
        let writer = BlockWriter::start(ctx).await;
        *age.lock() = Some(Duration::ZERO);
        let system = catalog.check_server(None).await?;
        let schemas = Schemas::load(ctx, &catalog, system, writer.needs().is_exact).await?;
        let mut sender =
            EventSender::new(session, ctx, writer, schemas, requests, &age, &source.event_counts);
        let mut has_slot = find_start(&mut sender, system).await?;
        loop {
            let can_copy = !has_slot || copy::can_continue(&mut sender).await?;
            if !can_copy || !Box::pin(copy::copy_tables(&mut sender, has_slot)).await? {
                Box::pin(stream::follow(&mut sender, None)).await?;
            }
            has_slot = true;
        }
    };
    tokio::select! {
        biased;
        Err(error) = retention::watch(session, &reporter, &age) => Err(error),
        result = send => result,
    }
}

/// Sets the position from which the run continues, and returns whether the slot exists.
async fn find_start(sender: &mut EventSender<'_>, system: u64) -> Result<bool, SourceError> {
    let Session { config, catalog, .. } = sender.session;
    let committed = sender.writer.position().as_deref().map(EventPosition::decode).transpose()?;
    sender.requests.last = sender.requests.last.max(committed.as_ref().map_or(0, EventPosition::begun));
    if sender.watch.is_none() {
        sender.requests.watched.suspend();
    }
    let mut has_slot = true;
    if let Some(position) = committed.clone().filter(|position| position.begun() >= sender.requests.reset) {
        catalog.check_server(Some(&position.in_stream())).await?;
        sender.position = position;
        resume(sender).await?;
    } else {
        sender.position.timeline.system = system;
        sender.position.plan_copy(&sender.requests, config.first_copy == FirstCopy::Copy);
        if config.first_copy == FirstCopy::Skip {
            // A copy of no tables creates the slot.
            sender.position.copy.get_or_insert_with(CopyProgress::default);
        }
        has_slot = start_anew(sender, committed).await?;
    }
    let publication = fingerprint([config.publication.as_str()]);
    if std::mem::replace(&mut sender.position.publication, publication) != publication {
        sender.position.partial = None;
    }
    sender.position.plan_copy(&sender.requests, false);
    sender.list_tables().await?;
    Ok(has_slot)
}

/// Checks that the slot has every change after the position, unless a pending copy of all tables makes up for them.
async fn resume(sender: &mut EventSender<'_>) -> Result<(), SourceError> {
    let (Session { config, catalog, .. }, position) = (sender.session, sender.position.in_stream());
    let has_other_reader = |slot: Slot| slot.active_pid.is_some() && slot.confirmed > position.lsn;
    let slot = match catalog.released_slot().await {
        Err(_) if catalog.slot().await?.is_some_and(has_other_reader) => {
            return Err(SourceError::retry(format!(
                "something else is using replication slot {}, and has read changes after the delivered position {}; \
                 {SWITCH_ADVICE}; otherwise stop that reader, because each source needs its own slot",
                config.slot, position.lsn
            )));
        }
        slot => slot?,
    };
    catalog.check(slot.as_ref(), slot.is_none().then_some(&position))?;
    let confirmed = slot.map(|slot| slot.confirmed).unwrap_or_default();
    if confirmed <= position.lsn {
        sender.outdated.retain(|bytes| Some(bytes) != sender.writer.position().as_ref());
    } else if sender.requests.all > sender.position.begun() {
        tracing::warn!(source = sender.ctx.name(), from = %position.lsn, to = %confirmed, "a copy replaces changes that the slot has discarded");
        sender.position.advance(confirmed);
    } else if sender.writer.may_be_overtaken() {
        tracing::info!(source = sender.ctx.name(), from = %position.lsn, to = %confirmed, "continuing after the changes that a former owner has confirmed");
        sender.position.advance(confirmed);
    } else {
        // Another owner may have moved the slot after delivering those changes. Then this run ends here.
        sender.flush().await?;
        sender.writer.flush().await;
        let loss = if sender.writer.is_at_least_once() {
            "the sink's site was restored"
        } else {
            "Kafka has lost messages"
        };
        return Err(SourceError::halt(format!(
            "replication slot {} is at {confirmed}, ahead of the delivered position {}, so changes may be missing: \
             {loss}, or something else has used the slot; {SWITCH_ADVICE}; otherwise run \
             `tidewire sources resync {{source}}` to continue from the slot and copy the tables again",
            config.slot, position.lsn
        )));
    }
    Ok(())
}

/// Lets the sink check all tables, and then starts at the slot if there is one. Returns whether there is.
/// `former` is the position from before a reset.
async fn start_anew(
    sender: &mut EventSender<'_>,
    former: Option<EventPosition>,
) -> Result<bool, SourceError> {
    let (Session { config, catalog, .. }, reporter) = (sender.session, sender.ctx.reporter());
    let mut tables = sender.listing.current_tables(catalog).await?;
    sender.announce(&tables).await?;
    let mut slot = catalog.slot().await?;
    while let Some(Slot { is_suitable: true, active_pid: Some(pid), .. }) = slot {
        reporter.set_problem(Some(format!(
            "replication slot {} is in use by PostgreSQL process {pid}; the source takes it over once you stop \
             Debezium, or whatever else reads it",
            config.slot
        )));
        tokio::time::sleep(SLOT_INTERVAL).await;
        slot = catalog.slot().await?;
    }
    reporter.set_problem(None);
    catalog.check(slot.as_ref(), None)?;
    if sender.position.copy.is_some() {
        // Release 0.6 stored no claim, but listed the tables just before it created the slot.
        let (requests, identity) =
            (&mut sender.requests, SlotIdentity::new(config, sender.position.timeline.system));
        if requests.slot.is_none() && requests.offered.is_none() && !requests.tables.is_empty() {
            requests.slot = Some(identity);
        }
        claims::slot::claim(catalog, sender.ctx, requests, identity, slot.is_some()).await?;
        tables.retain(|table| sender.position.is_copying(table.oid, 0));
        preflight::check_first_copy(catalog, &tables).await?;
    } else if slot.is_none() {
        return Err(SourceError::halt(format!(
            "replication slot {} does not exist, but first_copy = false continues from an existing one; correct the \
             setting `slot`, set first_copy = \"skip\" to create it, or {RESET_ADVICE}",
            config.slot
        )));
    }
    match &slot {
        Some(slot) => {
            sender.position.lsn = slot.confirmed;
            if let Some(former) = former
                && claims::slot::continues(
                    sender.session,
                    sender.ctx,
                    slot,
                    (&former.in_stream(), former.timeline),
                )
                .await?
            {
                sender.position = EventPosition { copy: sender.position.copy.take(), ..former };
            }
        }
        // Nothing can be streamed without a slot, so the snapshot waits as long as it must.
        None => sender.session.snapshot_wait.note_success(),
    }
    Ok(slot.is_some())
}
