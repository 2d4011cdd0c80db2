//! [`Recovery`]: resumes a sink whose destination is ahead of a restored log, once the site has got those writes back.
//!
//! They come back at other positions, mostly in a seed, so the destination's position means nothing any more. The pump
//! first asks the sink whether the destination still has a write of this site that the log lacks. If it has none:
//!
//! - An at-least-once sink continues at its checkpoint.
//! - An exactly-once sink with an owner takes over from itself, and so resumes from the destination's watermarks.
//! - Any other exactly-once sink starts over, and skips the rows that the destination has in the same version.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::worker::PumpWorker;
use crate::cursors::PEER;
use crate::error::{SinkError, SinkErrorKind};
use crate::feed::{Batch, Cursor, FeedError, StateRow};
use crate::id::{ClusterId, SeedNumber, SinkInstance, Version};
use crate::record::Kind;
use crate::sink::contract::Sink;
use crate::sink::fault::RunFault;
use crate::sink::stateful::LossCheck;

/// How long the peers may take to answer before the sink reports what it lacks.
const PATIENCE: Duration = Duration::from_secs(30);
/// How often a waiting sink looks at the tree.
const POLL: Duration = Duration::from_millis(250);
/// The note with the instance that skips the rows which the destination has.
const NOTE: &str = "recovering";
/// The most delivered changes that are remembered, in about 64 MiB. The rows of further keys are repeated.
const MAX_DELIVERED: usize = 4_000_000;

/// What a pump knows about the recovery of its sink.
#[derive(Default)]
pub(crate) struct Recovery {
    pub(crate) check: LossCheck,
    /// When the recovery began, also in milliseconds since 1970.
    began: Option<(Instant, u64)>,
    /// The tree's last seed when the destination was last examined.
    examined_seed: SeedNumber,
    /// Set if the sink is to start over as this instance.
    pub(crate) next_instance: Option<SinkInstance>,
}

impl Recovery {
    /// Returns whether the sink can tell when the site has got its writes back.
    pub(crate) fn is_possible(&self) -> bool {
        matches!(self.check, LossCheck::OwnWrites | LossCheck::Versions)
    }
}

/// The checksums of the last change of each key in a destination.
#[derive(Default)]
pub(super) struct DeliveredChanges(BTreeSet<u64>);

fn checksum(key: &[u8], version: Version, is_delete: bool) -> u64 {
    let mut hasher = DefaultHasher::new();
    (key, version.hlc.get(), version.origin.get(), is_delete).hash(&mut hasher);
    hasher.finish()
}

fn waiting(reason: String) -> RunFault {
    SinkError::new(SinkErrorKind::Transient, reason).into()
}

impl PumpWorker {
    /// Fails while the destination has changes that the log lost. Returns false if the pump was stopped.
    pub(super) async fn recover(&mut self, sink: &mut dyn Sink) -> Result<bool, RunFault> {
        if !self.known.went_back {
            return Ok(true);
        }
        if !self.recovery.is_possible() {
            return Err(SinkError::log_went_back().into());
        }
        let log = self.pump.log.clone();
        if !self.wait_until(|| !log.is_catching_up()).await || !self.wait_for_site_lease().await? {
            return Ok(false);
        }
        let (began, began_ms) = *self.recovery.began.get_or_insert((Instant::now(), log.expiry_clock()));
        self.recovery.examined_seed = log.seeded();
        let mut context = self.context(self.durable());
        context.restart.is_examining = true;
        let Some(examined) = self.unless_stopped(sink.resume(&context)).await else { return Ok(false) };
        let stores_position = sink.stateful().is_some_and(|sink| sink.stores_owner());
        // The site's own writes come back only in a seed, whose rows the sink then owes.
        let is_lost = examined.as_ref().is_err_and(SinkError::is_log_went_back)
            || examined.is_ok() && !stores_position && !self.owes_rows();
        if is_lost {
            // A restore has asked its peers by now, but an older copy may not have reached them yet.
            let may_return = context.restored_end.is_none() && self.has_peers() && began.elapsed() < PATIENCE;
            let reason =
                "the destination has writes that this site lacks; waiting for the peers to return them";
            return Err(if may_return {
                waiting(reason.to_owned())
            } else {
                SinkError::log_went_back().into()
            });
        }
        examined?;
        if !stores_position {
            (self.known.went_back, self.recovery.began) = (false, None);
            return Err(SinkError::new_run("the site has got its writes back").into());
        }
        if let Some(tenure) = self.tenure() {
            // The takeover stops this pump, and waits for the writes of other sites.
            tenure.take_over_again();
            return Ok(self.wait_until(|| false).await);
        }
        self.start_over(began + PATIENCE, began_ms).await
    }

    /// Ends the run so that the sink starts over, once the tree has what the other sites had written at `began_ms`.
    /// Its rows could otherwise be older than those in the destination. Returns false if the pump was stopped.
    async fn start_over(&mut self, deadline: Instant, began_ms: u64) -> Result<bool, RunFault> {
        self.pump.log.report_board().iter().for_each(|board| board.freshness().request());
        if !self.wait_until(|| self.unheard_writer(began_ms).is_none() || Instant::now() >= deadline).await {
            return Ok(false);
        }
        let Some(identity) = &self.identity else { return Err(SinkError::log_went_back().into()) };
        if let Some(site) = self.unheard_writer(began_ms) {
            return Err(waiting(format!(
                "this site was restored, and the destination may have writes of {site} that it has yet to get back; the \
                 sink resumes when {site} is heard from, or `tidewire sinks reset {} --to beginning` makes the \
                 destination equal to the tree as it is now",
                identity.name
            )));
        }
        let instance = SinkInstance::new(self.pump.random.id());
        identity.board.findings.set_note(NOTE, Some(&instance.get().to_string()));
        self.store_findings().await?;
        self.recovery.next_instance = Some(instance);
        Err(SinkError::log_went_back().into())
    }

    /// Returns another site that may have made writes before `since_ms` which this one lacks.
    fn unheard_writer(&self, since_ms: u64) -> Option<ClusterId> {
        let (log, writers) = (&self.pump.log, self.pump.log.writers());
        let (own, progress) = (log.identity().origin(), log.standing().progress);
        let mut others = log.origins().into_iter().map(|(site, _)| site);
        others.find(|site| {
            let origin = site.tag();
            origin != own
                && !writers.ended.contains(&origin)
                && progress.frontier.get(origin).millis() < since_ms
        })
    }

    /// Returns whether the tree is sent to another site, which could return lost writes.
    pub(crate) fn has_peers(&self) -> bool {
        let mut consumers = self.identity.iter().flat_map(|identity| identity.cursors.consumers());
        consumers.any(|consumer| consumer.name.starts_with(PEER))
    }

    /// Returns false if the pump was stopped first.
    async fn wait_until(&self, is_done: impl Fn() -> bool) -> bool {
        while !is_done() {
            if self.unless_stopped(sleep(POLL)).await.is_none() {
                return false;
            }
        }
        true
    }

    /// Completes when a seed may have returned the writes for which the sink has halted.
    pub(super) async fn writes_returned(&self) {
        if !self.known.went_back || !self.recovery.is_possible() {
            return std::future::pending().await;
        }
        while self.pump.log.seeded() == self.recovery.examined_seed {
            sleep(POLL).await;
        }
    }

    /// Lists the changes that a sink must not repeat as it starts over. Returns `None` if the pump was stopped.
    pub(super) async fn list_delivered(
        &self,
        sink: &mut dyn Sink,
    ) -> Result<Option<DeliveredChanges>, RunFault> {
        let mut delivered = DeliveredChanges::default();
        let noted = self.identity.as_ref().and_then(|identity| identity.board.findings.note(NOTE));
        let is_due = self.recovery.check == LossCheck::Versions
            && self.known.resnapshot
            && noted == Some(self.known.instance.get().to_string());
        let Some(destination) = sink.stateful().filter(|_| is_due) else { return Ok(Some(delivered)) };
        for is_delete in [false, true] {
            let mut after = None;
            loop {
                let page = if is_delete { destination.deleted_keys(after) } else { destination.keys(after) };
                let keys = match self.unless_stopped(page).await {
                    None => return Ok(None),
                    // The sink may not read its destination, which it reports itself.
                    Some(Err(error)) if error.kind() == SinkErrorKind::Config => break,
                    Some(keys) => keys?,
                };
                let Some((last, _)) = keys.last() else { break };
                after = Some(last.clone());
                let room = MAX_DELIVERED - delivered.0.len();
                delivered
                    .0
                    .extend(keys.iter().take(room).map(|(key, version)| checksum(key, *version, is_delete)));
            }
        }
        Ok(Some(delivered))
    }

    /// Removes the rows that the destination has. A merged value stays, because its version does not identify it.
    pub(super) fn skip_delivered(
        &self,
        delivered: &DeliveredChanges,
        rows: &mut Vec<StateRow>,
        at: Cursor,
    ) -> Result<(), FeedError> {
        if delivered.0.is_empty() {
            return Ok(());
        }
        let changes = self.pump.log.try_decode(&Batch::of_rows(rows.clone(), at), at.lsn);
        let mut changes = changes.map_err(FeedError::Failed)?;
        changes.retain(|change| {
            change.merged.is_none()
                && delivered.0.contains(&checksum(&change.key, change.version, change.kind == Kind::Delete))
        });
        let known: BTreeSet<_> = changes.into_iter().map(|change| change.key).collect();
        rows.retain(|row| !known.contains(&row.key));
        Ok(())
    }
}
