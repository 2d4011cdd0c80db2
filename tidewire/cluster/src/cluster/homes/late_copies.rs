//! Records the starts of a home, and checks this site's copy against those that a handshake brings.
//!
//! The list changes only while the applier is paused, which also ends the incoming sessions. Every write that crosses a
//! link has therefore been checked against the starts that its receiver knows.

use std::sync::Weak;

use async_trait::async_trait;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, Hlc, Version};
use tidewire_core::reports::HomeJudge;
use tidewire_core::tree::{ApplyTarget, Tree, TreeHome};
use tokio::time::timeout;

use super::keeper::SETTLING_TIME;
use super::registry::TreeHomes;
use super::survey::HomeSurvey;
use crate::cluster::site_tree::home::HomeKeeper;
use crate::cluster::site_tree::home::messages::{HomeTerm, SiteTime, StoredHome};
use crate::cluster::site_tree::home::starts::{CopyFacts, HomeStart, HomeStarts};
use crate::cluster::site_tree::home::takeovers::Takeovers;
use crate::cluster::site_tree::home::wait::OtherSite;

/// The judge of one tree. Its references are weak, because the tree owns it.
#[derive(Debug)]
pub(super) struct StartJudge(pub(super) Weak<TreeHomes>, pub(super) Weak<HomeKeeper>);

#[async_trait]
impl HomeJudge for StartJudge {
    async fn meet(&self, peer: &ClusterId, offer: Option<&str>) -> Result<Vec<Version>, Error> {
        let (homes, keeper) = self.0.upgrade().zip(self.1.upgrade()).ok_or_else(Error::shutting_down)?;
        let invalid = || Error::new(ErrorKind::Invalid, format!("{peer} has sent an invalid list of homes"));
        let theirs = offer.map(|offer| HomeStarts::from_offer(offer).ok_or_else(invalid)).transpose()?;
        if matches!(keeper.tree.home(), TreeHome::Waiting(_)) {
            // This site may be storing its start, and must not send later heartbeats with the earlier list.
            drop(keeper.turn.lock().await);
        }
        let survey = keeper.survey(&homes);
        if let Some(theirs) = theirs.clone().filter(|theirs| theirs.outranks(&keeper.stored().starts))
            && survey.writers().contains_key(&peer.tag())
        {
            let (keeper, homes) = (keeper.clone(), homes.clone());
            let checking = async move { keeper.check_starts(&homes, theirs).await };
            survey.tree.tasks().finish("checking the starts of homes", checking).await?;
        }
        if let Some(theirs) =
            offer.and_then(Takeovers::from_offer).filter(|theirs| keeper.lacks_any_of(theirs))
            && survey.writers().contains_key(&peer.tag())
        {
            let (keeper, homes) = (keeper.clone(), homes.clone());
            let checking = async move { keeper.check_takeovers(&homes, theirs).await };
            survey.tree.tasks().finish("checking the takeovers of heirs", checking).await?;
        }
        let stored = keeper.stored();
        if let Some(reason) = survey.lateness(&stored) {
            return Err(Error::new(ErrorKind::Conflict, reason));
        }
        let behind = theirs.filter(|theirs| stored.starts.outranks(theirs));
        Ok(behind.map(|theirs| stored.starts.last_writes_for(&theirs)).unwrap_or_default())
    }
}

impl HomeKeeper {
    /// Keeps the applier from changing the tree until the result is dropped.
    pub(super) async fn pause_applier(&self, homes: &TreeHomes) -> Option<impl Sized + use<>> {
        let applier = homes.trees.applier(&self.tree.identity().tree)?;
        applier.pause().await
    }

    pub(super) async fn settle_writes(&self) -> Result<(), Error> {
        let unsettled = |_| Error::new(ErrorKind::Unavailable, "the last writes are not durable yet");
        timeout(SETTLING_TIME, self.tree.stability().settle_writes()).await.map_err(unsettled)
    }

    /// Adopts a greater list, or stores that this copy is late.
    async fn check_starts(&self, homes: &TreeHomes, theirs: HomeStarts) -> Result<(), Error> {
        let (_turn, tree) = (self.turn.lock().await, &self.tree);
        // A former home stops before its copy is checked. A site that is unaware of homes stays so.
        if tree.home() != TreeHome::None {
            self.adopt(homes, theirs.record.as_ref()).await?;
        }
        let mut stored = self.stored();
        if stored.is_late || !theirs.outranks(&stored.starts) {
            return Ok(());
        }
        self.settle_writes().await?;
        let _paused = self.pause_applier(homes).await;
        if self.is_late(&stored.starts, &theirs) {
            tracing::warn!(tree = %tree.identity().tree, "this copy has diverged from the tree's home; see `tidewire status`");
            (stored.is_late, stored.started) = (true, None);
            stored.record = stored.record.max(theirs.record);
        } else {
            stored.starts = theirs;
        }
        self.save(homes, stored).await?;
        tree.reports().home_check().end_sessions();
        self.publish(homes)
    }

    fn is_late(&self, own: &HomeStarts, theirs: &HomeStarts) -> bool {
        let (progress, stability) = (self.tree.progress(), self.tree.stability());
        let Version { origin: site, hlc } = stability.last_local_version();
        let others = progress.frontier.iter().filter(|(origin, _)| *origin != site);
        let applied = others.chain([(site, hlc)]).collect();
        let has_write_after = &|last| stability.has_ordinary_write_after(last);
        theirs.is_late(own, &CopyFacts { site, applied, reaped: progress.reaped, has_write_after })
    }

    /// Starts as the home without the answers of the `skipped` sites. The caller must hold the turn.
    pub(super) async fn start(
        &self,
        homes: &TreeHomes,
        term: HomeTerm,
        others: &[OtherSite],
        skipped: Vec<ClusterId>,
    ) -> Result<(), Error> {
        let (survey, mut stored) = (self.survey(homes), self.stored());
        let (record, me) = (stored.record.clone().unwrap_or_default(), homes.context.id().tag());
        let mut absent = survey.sealed();
        absent.extend(skipped);
        absent.extend(
            homes.recovery_status.retirements().iter().filter_map(|retired| ClusterId::new(&retired.id).ok()),
        );
        // A restored home may have lost writes that an absent site has, and may have moved without starting again.
        let mover = others.iter().find(|site| site.name.tag().get() == record.epoch.origin);
        let mover = mover.filter(|site| site.bulletin().is_some_and(|theirs| theirs.was_restored));
        let restored = [survey.was_restored(&stored).then_some(me), mover.map(|site| site.name.tag())];
        let last_writes = || -> Vec<SiteTime> {
            let (applied, received) = (survey.applied(), self.tree.stability().last_received());
            let absent = absent.iter().map(|site| (site.tag(), applied.get(site.tag())));
            // The frontier of a restored site has passed the writes that it has lost.
            let all = absent.chain(restored.into_iter().flatten().map(|site| (site, received.get(site))));
            all.map(|(origin, hlc)| SiteTime { hlc: hlc.get(), origin: origin.get() }).collect()
        };
        stored.started = Some(term);
        if restored == [None; 2] && stored.starts.covers(&record, &last_writes()) {
            return self.save(homes, stored).await;
        }
        if self.state.lock().failure.is_some() {
            // While the metadata cannot be written, each attempt would restart the links in vain.
            self.save(homes, self.stored()).await?;
        }
        let _paused = self.pause_applier(homes).await;
        self.tree.reports().home_check().end_sessions();
        let at = SiteTime { hlc: survey.now().get(), origin: me.get() };
        stored.starts.push(record, HomeStart { at, last_writes: last_writes() });
        self.save(homes, stored).await
    }
}

impl HomeSurvey<'_> {
    /// Returns whether this site was restored since it last started as the home.
    pub(super) fn was_restored(self, stored: &StoredHome) -> bool {
        self.homes.recovery_status.restore_end() != Hlc::new(stored.started.unwrap_or_default().restore_end)
    }

    /// Returns the reason and the remedy if this site's copy is late.
    pub(super) fn lateness(self, stored: &StoredHome) -> Option<String> {
        let (me, tree) = (self.homes.context.id(), &self.tree.identity().tree);
        stored.is_late.then(|| {
            let remedy = if self.homes.context.node.is_some() {
                format!("stop all nodes of {me}, run `tidewire peers retire {me}` on another site, and add a new site, \
                     because one with several nodes cannot rejoin")
            } else {
                format!(
                    "stop {me}, move trees/{tree} out of its data directory, and start it once with `tidewire serve \
                     --rejoin --config FILE`"
                )
            };
            format!(
                "the copy of tree {tree} on {me} has changes that an heir or the tree's home started without, or has \
                 freed memory since. Merging it could undo confirmed writes or repeat effects. Save it with `tidewire \
                 dump {tree} {tree}-late.jsonl --allow-incomplete` on {me}. Then {remedy}"
            )
        })
    }
}

impl TreeHomes {
    /// Returns the sites whose copies of a tree are known to be late, each with its remedy.
    pub(in crate::cluster) fn late_copies(&self, tree: &Tree) -> Vec<(ClusterId, String)> {
        match self.of(tree).and_then(|keeper| keeper.survey(self).lateness(&keeper.stored())) {
            Some(reason) => vec![(self.context.id().clone(), reason)],
            None => self.links.late_peers(&tree.identity().tree),
        }
    }
}
