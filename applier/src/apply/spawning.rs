//! Creates an [`Applier`] and starts its task.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use tidewire_core::error::Error;
use tidewire_core::latest::Latest;
use tidewire_core::tasks::Tasks;
use tidewire_core::tree::{ApplyTarget, Tree};
use tokio::sync::mpsc;

use crate::admission::budget::Budget;
use crate::admission::faults::Attempts;
use crate::admission::gaps::Gaps;
use crate::admission::stale_records::LeftOut;
use crate::apply::applier::{Applier, Message, Shared};
use crate::apply::levelling::LevelledOrigins;
use crate::apply::runner::Runner;
use crate::observe::metrics::ApplierMetrics;
use crate::observe::view::View;
use crate::partners::board::PartnerTrees;
use crate::partners::holder::PartHolder;
use crate::settings::{INBOX, Settings};

impl Applier {
    /// Starts the applier for a tree. It runs until `tasks` is stopped or [`stop`](Self::stop) is called.
    ///
    /// This applier knows no other trees, so it applies the parts of batches across trees like any other writes.
    ///
    /// # Errors
    /// Returns `Invalid` if the settings fail [validation](Settings::validate).
    pub fn spawn(
        tasks: &Tasks,
        target: Arc<dyn ApplyTarget>,
        settings: Settings,
        metrics: &ApplierMetrics,
    ) -> Result<Self, Error> {
        let (applier, messages) = Self::create(tasks, target, settings, metrics)?;
        applier.start(tasks, messages, None);
        Ok(applier)
    }

    /// Like [`spawn`](Self::spawn), for one of the trees of a site. It is added to `partners`, and applies its parts of
    /// batches across trees together with theirs.
    ///
    /// # Errors
    /// Returns `Invalid` if the settings fail [validation](Settings::validate).
    pub fn spawn_with_partners(
        tree: &Tree,
        settings: Settings,
        metrics: &ApplierMetrics,
        partners: &PartnerTrees,
    ) -> Result<Self, Error> {
        let (applier, messages) = Self::create(tree.tasks(), Arc::new(tree.clone()), settings, metrics)?;
        let holder = PartHolder::join(partners, tree.clone(), applier.clone());
        applier.start(tree.tasks(), messages, Some(holder));
        Ok(applier)
    }

    fn create(
        tasks: &Tasks,
        target: Arc<dyn ApplyTarget>,
        settings: Settings,
        metrics: &ApplierMetrics,
    ) -> Result<(Self, mpsc::Receiver<Message>), Error> {
        let settings = settings.validate()?;
        let identity = target.identity();
        let (inbox, messages) = mpsc::channel(INBOX);
        let view = View { progress: target.progress(), ..View::default() };
        let own_frontier = metrics.tree(&identity.tree).frontier.with(identity.cluster.as_str());
        let shared = Shared {
            target,
            budget: Budget::new(settings.buffer_bytes, settings.max_page_bytes as u64),
            gaps: Mutex::new(Gaps::new(settings.relay_after, &view.progress.watermarks)),
            settings,
            metrics: metrics.clone(),
            own_frontier,
            origins: Mutex::default(),
            inbox,
            view: Latest::new(Arc::new(view)),
            stop: tasks.stop_token().child_token(),
            seed: Mutex::default(),
            attempts: Attempts::default(),
            left_out: LeftOut::default(),
            levelled: LevelledOrigins::default(),
            exhausted: Mutex::default(),
            peers_without_tree: Mutex::default(),
            has_parts: AtomicBool::new(false),
            boots: Mutex::default(),
            connections: std::sync::OnceLock::new(),
            identity,
        };
        Ok((Self(Arc::new(shared)), messages))
    }

    fn start(&self, tasks: &Tasks, messages: mpsc::Receiver<Message>, parts: Option<PartHolder>) {
        let runner = Runner::new(tasks, self.0.clone(), messages, parts);
        tasks.spawn(format!("apply {}", self.identity().tree), runner.run());
    }
}
