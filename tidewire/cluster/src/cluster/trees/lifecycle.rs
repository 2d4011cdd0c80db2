//! [`TreeLifecycle`]: the order in which a tree is opened, connected, changed and deleted.
//!
//! `opening` replays a tree and enters it into the table. [`TreeLifecycle::connect_tree`] then gives it its applier,
//! readers and collector. A start opens all trees before it connects any, because interrupted batches must be completed in
//! between. `changes` applies new settings, and `removal` deletes a tree.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tidewire_core::error::Error;
use tidewire_core::tree::{Tree, WebhookAllowList, WebhookSender, WebhookService};

use super::eviction::SiteEviction;
use super::gc::LogRetention;
use super::interest::Interests;
use super::log_providers::LogProviders;
use super::verification::Repairs;
use crate::cluster::context::SiteContext;
use crate::cluster::cross_tree::Batches;
use crate::cluster::first_catch_up::FirstCatchUp;
use crate::cluster::homes::TreeHomes;
use crate::cluster::log_ends::LogEnds;
use crate::cluster::peers::links::Links;
use crate::cluster::recovery_status::RecoveryStatus;
use crate::cluster::sinks::Sinks;
use crate::cluster::site_tree::{SiteTree, TreeTable};
use crate::cluster::sources::Sources;
use crate::config::TreeConfig;

/// The part of a site that opens, changes and deletes its trees. It has every part that a tree passes through.
pub(crate) struct TreeLifecycle {
    pub(in crate::cluster) context: Arc<SiteContext>,
    pub(in crate::cluster) recovery_status: Arc<RecoveryStatus>,
    pub(in crate::cluster) trees: Arc<TreeTable>,
    pub(in crate::cluster) batches: Arc<Batches>,
    pub(in crate::cluster) log_ends: Arc<LogEnds>,
    pub(in crate::cluster) links: Arc<Links>,
    pub(in crate::cluster) first_catch_up: Arc<FirstCatchUp>,
    pub(in crate::cluster) sinks: Arc<Sinks>,
    pub(in crate::cluster) sources: Arc<Sources>,
    pub(in crate::cluster) homes: Arc<TreeHomes>,
    pub(in crate::cluster) retention: Arc<LogRetention>,
    pub(in crate::cluster) repairs: Arc<Repairs>,
    pub(in crate::cluster) eviction: Arc<SiteEviction>,
    pub(in crate::cluster) interests: Arc<Interests>,
    pub(in crate::cluster) logs: LogProviders,
    /// The trees that other settings of the configuration name.
    pub(in crate::cluster) named_trees: Mutex<BTreeSet<String>>,
    webhooks: Mutex<Option<Arc<WebhookService>>>,
}

impl TreeLifecycle {
    /// Builds the lifecycle, and the parts between it and the links.
    pub(in crate::cluster) async fn new(
        recovery_status: &Arc<RecoveryStatus>,
        links: &Arc<Links>,
    ) -> Result<Self, Error> {
        let Links { context, trees, .. } = &**links;
        let sources = Arc::new(Sources::new(context, trees));
        Ok(Self {
            context: context.clone(),
            recovery_status: recovery_status.clone(),
            trees: trees.clone(),
            batches: Arc::new(Batches::new(context, trees)),
            log_ends: Arc::new(LogEnds::new(context, trees)),
            links: links.clone(),
            first_catch_up: Arc::new(FirstCatchUp::new(context, recovery_status, links)),
            sinks: Arc::new(Sinks::new(context, trees, links)),
            homes: Arc::new(TreeHomes::new(context, recovery_status, trees, links, &sources)),
            retention: Arc::new(LogRetention::new(context, trees)),
            repairs: Arc::new(Repairs::new(context, recovery_status, trees, links)),
            eviction: Arc::new(SiteEviction::new(context, trees, &sources)),
            interests: Arc::new(Interests::new(context, trees, links)),
            sources,
            logs: LogProviders::open(context, trees).await?,
            named_trees: Mutex::default(),
            webhooks: Mutex::default(),
        })
    }

    pub(in crate::cluster) async fn connect_tree(&self, site_tree: &SiteTree) -> Result<(), Error> {
        let tree = &site_tree.tree;
        self.first_catch_up.note_new_tree(tree);
        self.links.enroll_tree(site_tree).await?;
        site_tree.apply_settings();
        if !self.context.is_isolated {
            self.eviction.start_evicting(tree);
        }
        self.retention.keep_readers(tree).await?;
        self.sources.offer_tree(tree).await?;
        self.sinks.accept_destinations(tree);
        self.repairs.let_compare(tree);
        self.first_catch_up.guard_creation(tree);
        self.first_catch_up.update_new_trees();
        self.recovery_status.hold_writes(tree);
        self.start_webhooks(tree);
        Ok(())
    }

    /// Opens a tree while the site runs, and starts to replicate it.
    pub(in crate::cluster) fn start_tree(&self, settings: TreeConfig) -> BoxFuture<'_, Result<Tree, Error>> {
        Box::pin(async move {
            let started = self.open_and_connect(&settings).await;
            self.recovery_status.note_opening(settings, started.is_err());
            started
        })
    }

    async fn open_and_connect(&self, settings: &TreeConfig) -> Result<Tree, Error> {
        let site_tree = self.open(settings).await?;
        let tree = site_tree.tree.clone();
        self.guard_against_drills(std::slice::from_ref(&tree)).await?;
        self.connect_tree(&site_tree).await?;
        self.homes.start(&tree).await;
        self.trees.publish();
        self.context.partners.introduce(Some(&tree.identity().tree)).await?;
        self.links.connect().await?;
        self.interests.watch_pending_interest(&tree.identity().tree);
        self.sinks.list_removed_sinks(&tree.identity().tree).await;
        Ok(tree)
    }

    fn start_webhooks(&self, tree: &Tree) {
        if let Some(service) = &*self.webhooks.lock() {
            tree.consumer_admin().serve_webhooks(service.clone());
        }
    }

    pub(in crate::cluster) fn send_webhooks(
        &self,
        allowed: WebhookAllowList,
        sender: Arc<dyn WebhookSender>,
    ) {
        if self.context.is_isolated {
            return;
        }
        *self.webhooks.lock() =
            Some(Arc::new(WebhookService::new(allowed, sender, self.context.random.fork())));
        self.trees.all().iter().for_each(|tree| self.start_webhooks(tree));
    }
}
