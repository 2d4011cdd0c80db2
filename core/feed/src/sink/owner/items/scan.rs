//! [`ItemCheck`]: decides whether a sink of stream items reads the log, scans the tree or halts.

use super::ItemDelivery;
use super::contract::{ScanBounds, SettledTree};
use super::state::{ItemState, StoredScan};
use crate::error::{SinkError, SinkErrorKind};
use crate::feed::{Batch, FeedError, SnapshotPosition};
use crate::id::{Dot, SeedNumber};
use crate::sink::fault::RunFault;
use crate::sink::owner::owned_sink::OwnedSink;
use crate::sink::owner::progress::SinkProgress;
use crate::sink::owner::tenure::SinkTenure;

/// What a sink must deliver before it continues from the log.
pub(in crate::sink) struct ScanPlan {
    /// The seed whose items the sink has afterwards, and the key after which it resumes.
    pub(in crate::sink) position: SnapshotPosition,
    /// `None` if the log has every item that remains.
    pub(in crate::sink) bounds: Option<ScanBounds>,
}

/// The checks of one tenure.
#[derive(Clone, Copy)]
pub(in crate::sink) struct ItemCheck<'t> {
    tenure: &'t SinkTenure,
    owned: &'t OwnedSink,
    pub(in crate::sink) items: &'t ItemDelivery,
}

fn halt(message: String) -> RunFault {
    SinkError::new(SinkErrorKind::Config, message).into()
}

fn bounds_of(passed: &SinkProgress, scan: &StoredScan, state: &ItemState) -> ScanBounds {
    let added_at = state.added_at.as_ref().map(|(reaped, progress)| (progress.newest(), *reaped));
    ScanBounds { passed: passed.newest(), target: scan.target.newest(), added_at, one_by_one: false }
}

impl<'t> ItemCheck<'t> {
    /// Returns `None` for a sink of keys.
    pub(in crate::sink) fn of(tenure: &'t SinkTenure) -> Option<Self> {
        let owned = tenure.owned();
        Some(Self { tenure, owned, items: owned.items.as_ref()? })
    }

    pub(in crate::sink) fn is_due(self) -> bool {
        self.owned.owes_items()
    }

    /// Returns the stored scan, or durably begins one if it is needed. `found` is the destination's snapshot position,
    /// and `filled` is the last seed whose items the sink has.
    pub(in crate::sink) async fn plan(
        self,
        found: Option<SnapshotPosition>,
        filled: SeedNumber,
    ) -> Result<ScanPlan, RunFault> {
        self.check_interest()?;
        let passed = self.tenure.durable_progress();
        let state = self.owned.state.lock().items.clone();
        let unfinished = found.filter(|found| !found.complete);
        let own_seed = state.scan.as_ref().map(|scan| scan.seed);
        if state.is_inexact || unfinished.as_ref().is_some_and(|found| Some(found.seed) != own_seed) {
            return Err(self.inexact());
        }
        let start = |seed| SnapshotPosition { seed, ..SnapshotPosition::default() };
        // Read the number first. The writes of a later seed then cause a scan at worst.
        let seed = self.owned.log.seeded();
        self.check_recovery().await?;
        let has_seeds = || filled >= seed || self.items.has_passed_seeds(&passed);
        let scan = match state.scan.clone() {
            Some(scan) => scan,
            None if !state.needs_scan && has_seeds() => {
                self.items.withhold_owner_key(false);
                return Ok(ScanPlan { position: start(seed), bounds: None });
            }
            None => self.begin(&passed, &state).await?,
        };
        self.owned.save().await.map_err(FeedError::Failed)?;
        self.items.withhold_owner_key(false);
        // A crash may have come between the last commit of the scan and its removal from the state.
        let bounds = (!passed.reaches(&scan.target)).then(|| bounds_of(&passed, &scan, &state));
        Ok(ScanPlan { position: unfinished.unwrap_or_else(|| start(scan.seed)), bounds })
    }

    /// Halts if this site has recovered writes of its own, as it does after a restore, and the sink has passed a later one.
    ///
    /// For example, the backup ends at write 5, and a peer has writes 6 to 9. If the restored site writes before it gets
    /// them, it uses offset 6 again with a later timestamp, and the watermarks then cover items that were never sent.
    pub(in crate::sink) async fn check_recovery(self) -> Result<(), RunFault> {
        let OwnedSink { name, tree, site, .. } = self.owned;
        let recovered = self.items.source.recovered_until();
        let known = self.owned.state.lock().items.recovered;
        if known == Some(recovered) {
            return Ok(());
        }
        if known.is_some() && self.tenure.durable_progress().newest().get(site.tag()) > recovered {
            return Err(halt(format!(
                "this site was restored and has recovered later writes from a peer, so it is not known which of their \
                 items the destination has; permit gaps and repeats with `tidewire sinks accept {name} --tree {tree}`, \
                 or deliver all retained items again with `tidewire sinks reset {name} --tree {tree} --to beginning`"
            )));
        }
        self.owned.state.lock().items.recovered = Some(recovered);
        Ok(self.owned.save().await.map_err(FeedError::Failed)?)
    }

    /// Checks a new scan as a whole. A sink that halts here has exact watermarks, so another site can take over.
    async fn begin(self, passed: &SinkProgress, state: &ItemState) -> Result<StoredScan, RunFault> {
        if passed.is_incomplete {
            return Err(self.inexact());
        }
        let SettledTree { seed, standing } = self.items.source.settled().await.map_err(FeedError::Failed)?;
        self.check_recovery().await?;
        let mut scan = StoredScan { seed, target: passed.clone() };
        scan.target.pass_all(&standing.progress.watermarks);
        self.check_gap(seed, self.items.source.find_gap(&bounds_of(passed, &scan, state)), false)?;
        let mut stored = self.owned.state.lock();
        (stored.progress, stored.items.scan) = (Some(passed.clone()), Some(scan.clone()));
        Ok(scan)
    }

    /// Halts at a gap in the scan for `seed`, unless an operator has permitted it.
    pub(in crate::sink) fn check_gap(
        self,
        seed: SeedNumber,
        gap: Option<String>,
        has_begun: bool,
    ) -> Result<(), RunFault> {
        let (OwnedSink { name, tree, .. }, Some(gap)) = (self.owned, gap) else { return Ok(()) };
        if self.owned.state.lock().items.accepted.is_some_and(|accepted| seed <= accepted) {
            if !has_begun {
                tracing::info!(sink = %name, %tree, gap, "continuing as accepted; items may be missing");
            }
            return Ok(());
        }
        let takeover = if has_begun {
            String::new()
        } else {
            format!(
                "run `tidewire sinks takeover {name} --tree {tree}` on a site that still has the log, or "
            )
        };
        Err(halt(format!(
            "items may be missing, because this site cannot deliver them from its log and {gap}; {takeover}permit gaps \
             and repeats with `tidewire sinks accept {name} --tree {tree}`"
        )))
    }

    fn inexact(self) -> RunFault {
        let OwnedSink { name, tree, .. } = self.owned;
        halt(format!(
            "it is not known exactly which items the destination has, because the sink moved during a scan, its streams \
             were changed, a former owner was restored or the destination lost data; permit gaps and repeats with \
             `tidewire sinks accept {name} --tree {tree}`"
        ))
    }

    /// Raises the watermarks once all items of the scan are durable, so that the next commit makes them exact again.
    pub(in crate::sink) fn pass_scan(self) {
        let scan = self.owned.state.lock().items.scan.clone();
        scan.iter().for_each(|scan| self.tenure.raise_watermarks(&scan.target));
        self.items.set_scanning(false);
    }

    /// Durably forgets the scan, after the destination has stored its end.
    pub(in crate::sink) async fn finish(self) -> Result<(), RunFault> {
        let passed = self.tenure.durable_progress();
        {
            let mut stored = self.owned.state.lock();
            let ItemState { accepted, recovered, .. } = stored.items;
            stored.items = ItemState { accepted, recovered, ..ItemState::default() };
            stored.progress = Some(passed);
        }
        Ok(self.owned.save().await.map_err(FeedError::Failed)?)
    }

    fn check_interest(self) -> Result<(), RunFault> {
        let OwnedSink { log, name, tree, .. } = self.owned;
        if log.whole().is_some_and(|whole| whole.is_all()) {
            return Ok(());
        }
        Err(halt(format!(
            "this site holds only a part of tree {tree}, and so no streams; remove the tree's interest, wait for the seed \
             and run `tidewire sinks restart {name} --tree {tree}`"
        )))
    }

    /// Halts before a batch with an item that is a dead letter of the tree. Only an operator knows whether it is valid.
    pub(in crate::sink) fn check_batch(self, batch: &Batch) -> Result<(), RunFault> {
        self.check_interest()?;
        let OwnedSink { host, name, tree, .. } = self.owned;
        let parked = host.parked_records();
        if parked.is_empty() {
            return Ok(());
        }
        let is_parked = |dot: Dot| {
            parked.iter().any(|(origin, stretch)| {
                (*origin, stretch.partition) == (dot.origin, dot.partition)
                    && (stretch.first..stretch.end()).contains(&dot.offset)
            })
        };
        let passed = self.tenure.durable_progress();
        let items = self.items.source.decode(batch, batch.start().lsn).map_err(FeedError::Failed)?;
        let item = items.iter().find(|item| item.dot.is_some_and(is_parked) && !passed.covers_item(item));
        let Some(key) = item.map(|item| String::from_utf8_lossy(&item.key)) else { return Ok(()) };
        Err(halt(format!(
            "the item {key:?} is a dead letter of the tree; find it with `tidewire dead-letters list {tree}`, replay it, \
             and run `tidewire sinks restart {name} --tree {tree}`"
        )))
    }
}

impl ItemDelivery {
    /// Returns whether `passed` covers every write that a seed has brought to this site.
    pub(super) fn has_passed_seeds(&self, passed: &SinkProgress) -> bool {
        self.source.seeded_writes().into_iter().all(|dot| passed.covers(dot))
    }
}
