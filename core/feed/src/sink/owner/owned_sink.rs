//! [`OwnedSink`]: this site's knowledge about a sink that has an owner. It is shared by the runner and its handles.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::doubts::Doubts;
use super::failover::stoppage::Stoppages;
use super::host::SinkHost;
use super::items::ItemDelivery;
use super::items::state::ItemState;
use super::ownership::{OwnerStatus, Ownership, SinkOwner, SinkReport, SinkRole};
use super::progress::SinkProgress;
use super::stored::StoredOwner;
use crate::clock::WallClock;
use crate::cursors::{Registry, StoredSink, consumer_of};
use crate::error::{Error, ErrorKind};
use crate::feed::Cursor;
use crate::id::{ClusterId, SeedNumber, SinkInstance, SinkName, TreeName};
use crate::latest::Latest;
use crate::meta::{MetaChange, MetaStore, keys};
use crate::sink::dead_letters::DeadLetters;
use crate::sink::pump::PumpLog;
use crate::sink::runner::SinkRunner;

/// The least time between two looks at the reports.
pub(super) const REPORT_PAUSE: Duration = Duration::from_millis(100);
/// How long a write of the owner key may take, and the pause before it is tried again.
const KEY_PATIENCE: Duration = Duration::from_secs(5);
/// How old the last heartbeat of an owner behind a relay may be, while that owner still counts as connected.
const RELAYED_SILENCE: Duration = Duration::from_secs(30);

/// A sink that has an owner, on one site.
pub(crate) struct OwnedSink {
    pub(super) name: SinkName,
    pub(super) tree: TreeName,
    pub(super) site: ClusterId,
    /// The `owner` setting, which applies until an owner is known.
    configured: ClusterId,
    pub(super) min_replicas: usize,
    /// Set if the sink delivers stream items.
    pub(super) items: Option<ItemDelivery>,
    pub(super) host: Arc<dyn SinkHost>,
    pub(super) log: Arc<dyn PumpLog>,
    pub(super) letters: Arc<DeadLetters>,
    pub(super) cursors: Arc<Registry>,
    pub(super) meta: Arc<dyn MetaStore>,
    wall: Arc<dyn WallClock>,
    pub(super) state: Mutex<StoredOwner>,
    /// The state as it was last stored, if that is known. Held while storing.
    pub(super) saved: tokio::sync::Mutex<Option<String>>,
    /// What a standby or a takeover is waiting for, and since when it has made no progress.
    pub(super) waiting: Mutex<Option<(String, Instant)>>,
    pub(super) doubts: Mutex<Doubts>,
    pub(super) stoppages: Mutex<Stoppages>,
    /// Why a standby does not take over from a silent owner, and from when health says so.
    pub(super) failover_obstacle: Mutex<Option<(String, Instant)>>,
    /// When this site last passed a change to the sink, in milliseconds since 1970, until it stands down.
    pub(super) delivered_ms: Mutex<Option<u64>>,
    /// Wakes the owner so that it checks whether it still is one.
    challenged: Latest<()>,
    /// Wakes the owner when there are keys to resend.
    pub(super) new_corrections: Latest<()>,
}

impl OwnedSink {
    pub(super) async fn open(
        runner: &SinkRunner,
        configured: ClusterId,
        host: Arc<dyn SinkHost>,
    ) -> Result<Self, Error> {
        let (meta, key) = (runner.leases.meta(), keys::SINK_OWNER.of_pair(&runner.tree, &runner.name));
        let state = match meta.get(&key).await? {
            Some(bytes) => StoredOwner::decode(&bytes).ok_or_else(|| {
                Error::new(
                    ErrorKind::Corrupt,
                    format!("the stored owner {key} cannot be read; remove the sink"),
                )
            })?,
            None => StoredOwner::default(),
        };
        let may_be_overtaken = state.active.is_some();
        let delivered = meta
            .get(&keys::SINK_DELIVERED.of_pair(&runner.tree, &runner.name))
            .await?
            .filter(|_| may_be_overtaken);
        let delivered_ms = delivered.and_then(|text| std::str::from_utf8(&text).ok()?.parse().ok());
        let doubts = Doubts::load(meta.as_ref(), &runner.tree, &runner.name).await?;
        let stoppages = Stoppages::load(meta.as_ref(), &runner.tree, &runner.name).await?;
        Ok(Self {
            name: runner.name.clone(),
            tree: runner.tree.clone(),
            site: runner.log.identity().cluster,
            configured,
            min_replicas: runner.settings.min_replicas,
            items: ItemDelivery::of(runner, host.as_ref()),
            host,
            log: runner.log.clone(),
            letters: runner.letters.clone(),
            cursors: runner.cursors.clone(),
            meta,
            wall: runner.wall.clone(),
            saved: tokio::sync::Mutex::new(Some(state.encode())),
            state: Mutex::new(state),
            waiting: Mutex::default(),
            doubts: Mutex::new(doubts),
            stoppages: Mutex::new(stoppages),
            failover_obstacle: Mutex::default(),
            delivered_ms: Mutex::new(delivered_ms),
            challenged: Latest::new(()),
            new_corrections: Latest::new(()),
        })
    }

    /// Returns what the other sites report about this sink. A site that may only read the tree has no say in it.
    pub(super) fn heard(&self) -> Vec<(ClusterId, SinkReport)> {
        let mut heard = self.host.heard_sinks();
        let writers = self.host.other_writers();
        heard.retain(|(site, report)| report.sink == self.name && writers.contains(&site.tag()));
        heard
    }

    /// Returns the highest owner that the key, the reports or the destination have named, or else that of the settings.
    pub(super) fn ownership(&self) -> Ownership {
        let (key, heard) = (self.host.owner_key(&self.name), self.heard());
        let mut state = self.state.lock();
        for ownership in key.into_iter().chain(heard.into_iter().map(|(_, report)| report.ownership)) {
            state.learn(ownership);
        }
        state.known.clone().unwrap_or_else(|| Ownership {
            owner: SinkOwner { epoch: 0, site: self.configured.clone() },
            first_owner: self.configured.clone(),
            predates_owner: false,
        })
    }

    pub(super) fn role(&self, owner: &SinkOwner) -> SinkRole {
        if owner.site != self.site {
            SinkRole::Standby
        } else if owner.epoch == 0 || self.state.lock().active.as_ref() == Some(owner) {
            SinkRole::Owner
        } else {
            SinkRole::TakingOver
        }
    }

    pub(crate) fn status(&self) -> OwnerStatus {
        let owner = self.ownership().owner;
        let heard = self.host.heard_sinks().into_iter().filter(|(_, report)| report.sink == self.name);
        let sites = heard.map(|(site, _)| site).chain([self.site.clone()]);
        let mut standbys: Vec<ClusterId> = sites.filter(|site| *site != owner.site).collect();
        standbys.sort();
        let waiting = self.waiting.lock().clone().map(|(reason, since)| (reason, since.elapsed()));
        let waiting = waiting.filter(|_| !self.leaves_reports_to(&owner.site));
        OwnerStatus { role: self.role(&owner), owner, standbys, waiting }
    }

    /// Returns whether `owner` is another site that is connected and has the sink, and so reports any delay itself. Only a
    /// standby knows that its own settings keep it from following.
    fn leaves_reports_to(&self, owner: &ClusterId) -> bool {
        let board = self.host.report_board();
        let is_heard_through_relay = || {
            let heartbeat = self.log.standing().progress.frontier.get(owner.tag());
            let silence = Duration::from_millis(self.wall.now_millis().saturating_sub(heartbeat.millis()));
            board.exchanges_reports(owner).is_none() && silence < RELAYED_SILENCE
        };
        self.heard().iter().any(|(site, _)| site == owner)
            && !self.progress().is_some_and(|progress| self.holds_other_keys(&progress))
            && (board.site(owner).is_some_and(|site| site.linked) || is_heard_through_relay())
    }

    /// Returns the owner's progress, as far as this site knows it.
    pub(crate) fn progress(&self) -> Option<SinkProgress> {
        self.state.lock().progress.clone()
    }

    /// Tells the other sites that this site has the sink and knows the current owner. Must not be called while the sink
    /// delivers, because a successor takes this as a sign that it has stopped.
    pub(crate) fn report(&self) {
        self.report_as(self.ownership());
    }

    fn report_as(&self, ownership: Ownership) {
        let own = self.progress().filter(|progress| progress.author.site == self.site);
        let progress = own.map(|mut progress| {
            progress.is_incomplete |= self.has_passed_reused_offsets();
            Arc::new(progress)
        });
        let (stoppage, heard_as_of) = self.stoppage_to_report(&ownership.owner);
        let report = SinkReport { sink: self.name.clone(), ownership, progress, stoppage, heard_as_of };
        self.host.report_sink(&self.name, Some(report));
    }

    /// Stores and reports the progress of this site as the owner.
    pub(super) async fn store_progress(&self, mut progress: SinkProgress) -> Result<(), Error> {
        let (owner, known) = (progress.author.clone(), self.ownership());
        if known.owner != owner {
            self.challenged.set(());
        }
        if self.items.is_some() {
            // A scan may have finished since the caller read the progress.
            let newer =
                self.progress().filter(|known| known.author == owner && known.series == progress.series);
            newer.iter().for_each(|newer| progress.join(newer));
        }
        self.state.lock().progress = Some(progress);
        self.report_as(Ownership { owner, ..known });
        self.save().await?;
        self.review_doubts().await
    }

    /// Reacts to another owner in the destination. A higher one makes this site a standby. A lower one has overwritten
    /// this site's claim, or the destination was restored, so this site takes over again.
    pub(super) fn meet_rival(&self, own: &Ownership, rival: &SinkOwner) {
        let mut state = self.state.lock();
        state.learn(Ownership { owner: rival.clone(), ..own.clone() });
        state.active = None;
        drop(state);
        self.challenged.set(());
    }

    /// Keeps the owner key up to date for as long as this site is the owner `own`.
    pub(super) async fn watch_ownership(&self, own: &Ownership) {
        let mut next_write = Instant::now();
        loop {
            let (report, challenged) = (self.host.next_report(), self.challenged.follow());
            if self.ownership().owner != own.owner || self.role(&own.owner) != SinkRole::Owner {
                return;
            }
            let mut is_written = false;
            if Instant::now() >= next_write {
                is_written = self.write_key(own).await;
                next_write = Instant::now() + if is_written { Duration::ZERO } else { KEY_PATIENCE };
            }
            tokio::select! { biased;
                () = challenged.changed() => {}
                () = async { report.await; sleep(REPORT_PAUSE).await } => {}
                () = tokio::time::sleep_until(next_write), if !is_written => {}
            }
        }
    }

    /// Writes the owner key if it is absent or names a lower owner, as it can after two concurrent takeovers. Returns
    /// false if that failed. The reports and the destination carry the owner too, so the sink continues regardless.
    pub(super) async fn write_key(&self, own: &Ownership) -> bool {
        if self.host.owner_key(&self.name).is_some_and(|key| key.owner >= own.owner) {
            return true;
        }
        if self.items.as_ref().is_some_and(ItemDelivery::withholds_owner_key) {
            return false;
        }
        let written = timeout(KEY_PATIENCE, self.host.write_owner_key(&self.name, Some(own))).await;
        if let Ok(Err(error)) = &written {
            tracing::debug!(sink = %self.name, %error, "cannot write the owner key; retrying");
        }
        matches!(written, Ok(Ok(())))
    }

    /// Durably makes this site the owner. Returns the former owner, or `None` if this site already is the owner.
    pub(crate) async fn become_owner(&self) -> Result<Option<ClusterId>, Error> {
        let known = self.ownership();
        if known.owner.site == self.site {
            self.save().await?;
            return Ok(None);
        }
        let heard = self.heard().into_iter().find(|(site, _)| *site == known.owner.site);
        let reported = heard.and_then(|(_, report)| report.progress);
        if reported
            .as_deref()
            .cloned()
            .or_else(|| self.progress())
            .is_some_and(|progress| self.holds_other_keys(&progress))
        {
            return Err(Error::new(ErrorKind::Conflict, self.other_keys(&known.owner.site)));
        }
        let former = known.owner.site.clone();
        let epoch = known.owner.rank().next_epoch().unwrap_or(u32::MAX).into();
        let owner = SinkOwner { epoch, site: self.site.clone() };
        {
            let _no_restart = self.saved.lock().await;
            let instance = self.instance();
            let mut state = self.state.lock();
            state.learn(Ownership { owner, ..known });
            // From here on, another instance means that an operator has reset the sink during the takeover.
            state.follow_instance(instance);
        }
        *self.waiting.lock() = None;
        self.save().await?;
        Ok(Some(former))
    }

    pub(super) fn holds_other_keys(&self, progress: &SinkProgress) -> bool {
        progress.interest != self.selection_checksum()
    }

    pub(super) fn other_keys(&self, owner: &ClusterId) -> String {
        let (site, tree) = (&self.site, &self.tree);
        if self.items.is_some() {
            return format!(
                "{site} selects other streams than the owner {owner}; give the sink the same streams on both sites"
            );
        }
        format!(
            "{site} holds other keys than the owner {owner}; give tree {tree} the same interest on both sites"
        )
    }

    /// Returns the instance of the sink that the stored position belongs to.
    pub(super) fn instance(&self) -> SinkInstance {
        self.cursors.sink(&consumer_of(&self.name)).map_or(SinkInstance::ZERO, |sink| sink.instance)
    }

    /// Returns the stored position in this site's log.
    pub(super) fn stored_position(&self) -> Option<Cursor> {
        let consumer = consumer_of(&self.name);
        self.cursors.stored().into_iter().find(|(name, _)| *name == consumer).and_then(|(_, cursor)| cursor)
    }

    fn put(&self, text: &str) -> MetaChange {
        MetaChange::put(keys::SINK_OWNER.of_pair(&self.tree, &self.name), text.to_owned())
    }

    /// Stores the state if it has changed.
    pub(super) async fn save(&self) -> Result<(), Error> {
        let mut saved = self.saved.lock().await;
        let text = self.state.lock().encode();
        if saved.as_ref() != Some(&text) {
            *saved = None;
            let (key, delivered_ms) =
                (keys::SINK_DELIVERED.of_pair(&self.tree, &self.name), *self.delivered_ms.lock());
            let mut changes = vec![self.put(&text)];
            changes.extend(delivered_ms.map(|time| MetaChange::put(key, time.to_string())));
            self.meta.commit(changes).await?;
            *saved = Some(text);
        }
        Ok(())
    }

    /// Advances the position of a standby, and stores its state in the same transaction.
    pub(super) async fn save_at(&self, position: Cursor) -> Result<(), Error> {
        let mut saved = self.saved.lock().await;
        let text = self.state.lock().encode();
        *saved = None;
        self.cursors.store(&consumer_of(&self.name), position, self.put(&text)).await?;
        *saved = Some(text);
        Ok(())
    }

    /// Replaces the sink's position and instance, and changes the state, in one transaction.
    pub(super) async fn restart_at(
        &self,
        from: Option<(Cursor, SeedNumber)>,
        sink: StoredSink,
        change: impl FnOnce(&mut StoredOwner),
    ) -> Result<(), Error> {
        let mut saved = self.saved.lock().await;
        let mut next = self.state.lock().clone();
        (next.instance, next.items) = (sink.instance, ItemState::default());
        change(&mut next);
        let text = next.encode();
        *saved = None;
        self.cursors.begin_anew(&consumer_of(&self.name), from, sink, Some(self.put(&text))).await?;
        *saved = Some(text);
        let mut state = self.state.lock();
        // A higher owner may have become known in the meantime.
        *state = StoredOwner { known: state.known.take(), ..next };
        Ok(())
    }
}
