//! [`Inner`]: all parts of a site. Each is built from those before it.

use std::sync::Arc;

use tidewire_core::error::Error;
use tidewire_core::tree::SagaLocks;

use super::tenure::Tenure;
#[cfg(feature = "server")]
use crate::cluster::backup::Backups;
use crate::cluster::certificates::CertificateWatch;
use crate::cluster::context::SiteContext;
use crate::cluster::cross_tree::Batches;
use crate::cluster::directory::DirectoryAccess;
use crate::cluster::first_catch_up::FirstCatchUp;
use crate::cluster::health::HealthMemory;
use crate::cluster::homes::TreeHomes;
use crate::cluster::log_ends::LogEnds;
use crate::cluster::meta_store::Meta;
use crate::cluster::peers::links::Links;
use crate::cluster::recovery::Recovery;
use crate::cluster::recovery::rejoin::Rejoin;
use crate::cluster::recovery_status::RecoveryStatus;
use crate::cluster::reload::edge_site::EdgeSite;
use crate::cluster::retirement::Retirements;
use crate::cluster::shutdowns::ShutdownHistory;
use crate::cluster::sinks::Sinks;
use crate::cluster::site_tree::TreeTable;
use crate::cluster::sources::Sources;
use crate::cluster::stopping::StopState;
use crate::cluster::trees::eviction::SiteEviction;
use crate::cluster::trees::gc::LogRetention;
use crate::cluster::trees::interest::Interests;
use crate::cluster::trees::lifecycle::TreeLifecycle;
use crate::cluster::trees::rolled_back::RolledBackSearch;
use crate::cluster::trees::verification::Repairs;
#[cfg(feature = "server")]
use crate::frontend::latency::RequestLatencies;

/// The parts of a site, and the lock of its directory. Dropping it closes the site.
pub(crate) struct Inner {
    pub(in crate::cluster) context: Arc<SiteContext>,
    pub(in crate::cluster) recovery_status: Arc<RecoveryStatus>,
    pub(crate) trees: Arc<TreeTable>,
    pub(in crate::cluster) batches: Arc<Batches>,
    pub(in crate::cluster) log_ends: Arc<LogEnds>,
    pub(in crate::cluster) links: Arc<Links>,
    pub(in crate::cluster) first_catch_up: Arc<FirstCatchUp>,
    pub(crate) sinks: Arc<Sinks>,
    pub(crate) sources: Arc<Sources>,
    pub(crate) homes: Arc<TreeHomes>,
    pub(in crate::cluster) retention: Arc<LogRetention>,
    pub(crate) repairs: Arc<Repairs>,
    pub(in crate::cluster) eviction: Arc<SiteEviction>,
    pub(in crate::cluster) interests: Arc<Interests>,
    pub(in crate::cluster) rolled_back: Arc<RolledBackSearch>,
    pub(crate) lifecycle: Arc<TreeLifecycle>,
    pub(in crate::cluster) retirements: Arc<Retirements>,
    pub(crate) recovery: Arc<Recovery>,
    #[cfg(feature = "server")]
    pub(crate) backups: Arc<Backups>,
    #[cfg(feature = "server")]
    pub(in crate::cluster) latencies: RequestLatencies,
    pub(in crate::cluster) certificates: CertificateWatch,
    pub(in crate::cluster) saga_locks: SagaLocks,
    pub(in crate::cluster) shutdowns: ShutdownHistory,
    pub(in crate::cluster) health: HealthMemory,
    pub(in crate::cluster) edge_site: EdgeSite,
    pub(in crate::cluster) stopping: StopState,
    pub(in crate::cluster) directory_access: Arc<DirectoryAccess>,
    pub(in crate::cluster) meta: Meta,
    /// The ownership under which the cluster runs, if the site is kept in a store.
    pub(in crate::cluster) tenure: Option<Tenure>,
}

/// What the builder has opened, in addition to the context and the links.
pub(super) struct SiteResources {
    pub(super) directory_access: Arc<DirectoryAccess>,
    pub(super) meta: Meta,
    pub(super) certificates: CertificateWatch,
    pub(super) rejoin: Rejoin,
    pub(super) tenure: Option<Tenure>,
}

impl Inner {
    pub(super) async fn new(links: Arc<Links>, resources: SiteResources) -> Result<Self, Error> {
        let SiteResources { directory_access, meta, certificates, rejoin, tenure } = resources;
        let (context, trees) = (links.context.clone(), links.trees.clone());
        let recovery_status = Arc::new(RecoveryStatus::new(context.id.clone()));
        let lifecycle = Arc::new(TreeLifecycle::new(&recovery_status, &links).await?);
        let TreeLifecycle {
            batches,
            log_ends,
            first_catch_up,
            sinks,
            sources,
            homes,
            retention,
            repairs,
            eviction,
            interests,
            ..
        } = &*lifecycle;
        let rolled_back = Arc::new(RolledBackSearch::new(&context, &trees));
        let retirements = Arc::new(Retirements::new(&lifecycle, &rolled_back));
        let recovery = Arc::new(Recovery::new(&lifecycle, &retirements, rejoin));
        Ok(Self {
            #[cfg(feature = "server")]
            backups: Arc::new(Backups::new(&context, &trees, batches, first_catch_up, &recovery)),
            #[cfg(feature = "server")]
            latencies: RequestLatencies::default(),
            shutdowns: ShutdownHistory::new(&context),
            batches: batches.clone(),
            log_ends: log_ends.clone(),
            first_catch_up: first_catch_up.clone(),
            sinks: sinks.clone(),
            sources: sources.clone(),
            homes: homes.clone(),
            retention: retention.clone(),
            repairs: repairs.clone(),
            eviction: eviction.clone(),
            interests: interests.clone(),
            context,
            recovery_status,
            trees,
            links,
            rolled_back,
            lifecycle,
            retirements,
            recovery,
            certificates,
            saga_locks: SagaLocks::default(),
            health: HealthMemory::default(),
            edge_site: EdgeSite::default(),
            stopping: StopState::default(),
            directory_access,
            meta,
            tenure,
        })
    }
}
