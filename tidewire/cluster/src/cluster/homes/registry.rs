//! [`TreeHomes`]: loads the home of each tree, and runs the task that keeps it.

use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::Hlc;
use tidewire_core::latest::Latest;
use tidewire_core::meta::keys;
use tidewire_core::tree::{ApplyTarget, Tree, TreeHome};
use tokio::time::sleep;

use super::late_copies::StartJudge;
use crate::cluster::context::SiteContext;
use crate::cluster::peers::links::Links;
use crate::cluster::recovery_status::RecoveryStatus;
use crate::cluster::site_tree::home::HomeKeeper;
use crate::cluster::site_tree::home::messages::{HomeRecord, StoredHome};
use crate::cluster::site_tree::{SiteTree, TreeTable};
use crate::cluster::sources::Sources;

/// The pause after a round, which bounds the cost of a busy tree.
const ROUND_PAUSE: Duration = Duration::from_millis(50);
/// The longest time between two rounds of a tree that has a home. Other trees use no timer.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// The homes of a site's trees.
pub(crate) struct TreeHomes {
    pub(super) context: Arc<SiteContext>,
    pub(super) recovery_status: Arc<RecoveryStatus>,
    pub(super) trees: Arc<TreeTable>,
    pub(super) links: Arc<Links>,
    pub(super) sources: Arc<Sources>,
    /// Wakes the task of each tree.
    changed: Latest<()>,
}

impl TreeHomes {
    pub(in crate::cluster) fn new(
        context: &Arc<SiteContext>,
        recovery_status: &Arc<RecoveryStatus>,
        trees: &Arc<TreeTable>,
        links: &Arc<Links>,
        sources: &Arc<Sources>,
    ) -> Self {
        Self {
            context: context.clone(),
            recovery_status: recovery_status.clone(),
            trees: trees.clone(),
            links: links.clone(),
            sources: sources.clone(),
            changed: Latest::new(()),
        }
    }

    pub(super) fn all(&self) -> Vec<Arc<HomeKeeper>> {
        self.trees.open().iter().map(|site_tree| site_tree.home.clone()).collect()
    }

    pub(super) fn of(&self, tree: &Tree) -> Option<Arc<HomeKeeper>> {
        Some(self.trees.get(tree.identity().tree.as_str())?.home.clone())
    }

    /// Reads the home of a tree that is being opened. Must run before any caller can write to the tree.
    pub(in crate::cluster) async fn load(self: &Arc<Self>, tree: &Tree) -> Result<Arc<HomeKeeper>, Error> {
        let name = tree.identity().tree.to_string();
        let bytes = self.context.meta.get(&keys::HOME.of(&name)).await?.unwrap_or_default();
        let stored = StoredHome::decode(&bytes[..]).ok();
        let Some(mut stored) =
            stored.filter(|stored| stored.record.as_ref().is_none_or(HomeRecord::is_valid))
        else {
            let message =
                format!("the stored home of tree {name} is damaged; restore this site from a backup");
            return Err(Error::new(ErrorKind::Corrupt, message));
        };
        // A site that only receives the tree keeps its metadata when the tree's files are replaced.
        stored.is_late &= !tree.stability().last_received().is_empty() || tree.progress().reaped > Hlc::ZERO;
        let keeper = Arc::new(HomeKeeper::new(tree.clone(), stored));
        let judge = StartJudge(Arc::downgrade(self), Arc::downgrade(&keeper));
        tree.reports().home_check().set_judge(Arc::new(judge));
        keeper.publish(self).map(|()| keeper)
    }

    /// Starts to look after the home of a tree, once its peers are known. A home without peers has started on return.
    pub(in crate::cluster) async fn start(self: &Arc<Self>, tree: &Tree) {
        let Some(keeper) = self.of(tree) else { return };
        let (mut reports, mut woken) = (tree.reports().follow_reports(), self.changed.follow());
        let mut config = self.context.config_changed.follow();
        let mut is_unfinished = keeper.run_round(self).await;
        let weak = Arc::downgrade(self);
        tree.tasks().spawn_until_stopped(format!("home of {}", tree.identity().tree), async move {
            loop {
                sleep(ROUND_PAUSE).await;
                if !is_unfinished {
                    tokio::select! { biased;
                        () = reports.changed() => {}
                        () = woken.changed() => {}
                        () = config.changed() => {}
                        () = sleep(ROUND_INTERVAL), if keeper.tree.home() != TreeHome::None => {}
                    }
                }
                reports.mark_seen();
                woken.mark_seen();
                config.mark_seen();
                let Some(homes) = weak.upgrade() else { return };
                is_unfinished = keeper.run_round(&homes).await;
            }
        });
    }

    /// Makes the keepers read the settings again.
    pub(in crate::cluster) fn wake(&self) {
        self.changed.set(());
    }

    /// Stops the homes on this site at once if it has been retired or readmitted.
    pub(in crate::cluster) fn enforce(&self) {
        self.all().iter().for_each(|keeper| keeper.enforce(self));
    }

    pub(in crate::cluster) fn enforce_on(&self, site_tree: &SiteTree) {
        site_tree.home.enforce(self);
    }
}
