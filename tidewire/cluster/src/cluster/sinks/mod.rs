//! [`Sinks`]: runs the sinks that deliver the changes of each tree to external systems.

mod added_keys;
mod commands;
#[cfg(feature = "server")]
mod dead_letters;
#[cfg(any(feature = "grpc", feature = "server"))]
mod file_watch;
pub(in crate::cluster) mod findings;
mod gaps;
mod marks;
mod recovery;
mod registry;
mod resend;
mod returning;
mod risks;
mod selection;
pub(super) mod status;
mod takeover;
mod trace;
mod unstarted;
#[cfg(any(feature = "grpc", feature = "server"))]
pub(super) mod watched_files;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::cursors::{Registry, consumer_of};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{SinkName, TreeName};
use tidewire_core::meta::{KeyFamily, MetaChange, keys};
use tidewire_core::metrics::BufferMetrics;
use tidewire_core::sink::causes::STATELESS;
use tidewire_core::sink::{
    DeadLetters, Leases, Others, Sink, SinkHandle, SinkHost, SinkMetrics, SinkRunner, SinkSettings,
    SinkSharing, SinkState, failover_refusal,
};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::Tree;
use tokio::time::Instant;

use self::gaps::SinkGaps;
use self::registry::kept_key;
use self::selection::Selection;
use self::status::status_of;
use self::unstarted::UnstartedSink;
use super::context::SiteContext;
use super::log_maintenance::release;
use super::peers::links::Links;
use super::site_tree::TreeTable;
use crate::status::causes::delivery as causes;
use crate::status::{Facts, HealthProblem, ProblemSubject, SinkStatus};

/// How long a stopping site waits for sinks to deliver the rest of the log. A `Destination` gets the whole budget.
const FAREWELL: Duration = Duration::from_secs(5);

/// Options for [`Cluster::add_sink_with`](crate::Cluster::add_sink_with).
///
/// # Examples
///
/// ```
/// # extern crate tidewire_cluster as tidewire;
/// use tidewire::plugin::OnPoison;
/// use tidewire::{SinkOptions, Start};
///
/// // Deliver only new changes, and turn rejected records into dead letters.
/// let mut options = SinkOptions::default();
/// options.settings.start = Start::Now;
/// options.settings.pump.on_poison = OnPoison::DeadLetter;
/// assert_eq!(options.dead_letter_bytes, 16 * 1024 * 1024);
/// ```
#[derive(Clone, Debug)]
pub struct SinkOptions {
    /// Where the sink starts, how it handles rejected records, and its limits and delays.
    pub settings: SinkSettings,
    /// The maximum total size of the sink's dead letters, in bytes. The default is 16 MiB.
    pub dead_letter_bytes: u64,
}

impl Default for SinkOptions {
    fn default() -> Self {
        Self { settings: SinkSettings::default(), dead_letter_bytes: 16 * 1024 * 1024 }
    }
}

type SinkKey = (TreeName, SinkName);

/// Resumes a temporarily paused sink when dropped, even if the caller was cancelled.
struct ResumeOnDrop(Option<SinkHandle>);

impl Drop for ResumeOnDrop {
    fn drop(&mut self) {
        self.0.iter().for_each(SinkHandle::resume);
    }
}

/// The sinks of a cluster.
pub(crate) struct Sinks {
    context: Arc<SiteContext>,
    trees: Arc<TreeTable>,
    links: Arc<Links>,
    #[cfg(any(feature = "grpc", feature = "server"))]
    file_watch: file_watch::SinkFileWatch,
    leases: Leases,

    metrics: SinkMetrics,
    running: Mutex<SmallMap<SinkKey, SinkHandle>>,
    /// Whether each running sink starts a run even if its tree is idle.
    runs_while_idle: Mutex<SmallMap<SinkKey, bool>>,
    /// The sinks that hold the log without running.
    unstarted: Mutex<SmallMap<SinkKey, UnstartedSink>>,
    /// Since when a site that a sink depends on has been out of reach, by tree and site.
    unreachable: Mutex<SmallMap<(TreeName, String), Instant>>,
    gaps: SinkGaps,
    /// One addition, removal or change at a time.
    changing: tokio::sync::Mutex<()>,
}

impl Sinks {
    pub(super) fn new(context: &Arc<SiteContext>, trees: &Arc<TreeTable>, links: &Arc<Links>) -> Self {
        Self {
            // The data directory's lock keeps other processes out, so any earlier lease holder is gone.
            leases: Leases::with_limits(
                context.meta.clone(),
                context.boot,
                Others::Gone,
                context.limits.clone(),
            ),
            context: context.clone(),
            trees: trees.clone(),
            links: links.clone(),
            #[cfg(any(feature = "grpc", feature = "server"))]
            file_watch: file_watch::SinkFileWatch::default(),
            metrics: SinkMetrics::new(&context.metrics),
            running: Mutex::default(),
            runs_while_idle: Mutex::default(),
            unstarted: Mutex::default(),
            unreachable: Mutex::default(),
            gaps: SinkGaps::default(),
            changing: tokio::sync::Mutex::default(),
        }
    }

    pub(super) async fn add(
        &self,
        (tree, cursors): (&Tree, Arc<Registry>),
        name: &str,
        mut sink: Box<dyn Sink>,
        mut options: SinkOptions,
    ) -> Result<(), Error> {
        let SinkSettings { failover_after, owner, min_replicas, .. } = &options.settings;
        if failover_after.is_some()
            && let Some(refusal) = failover_refusal(sink.as_mut(), owner.is_some(), *min_replicas)
        {
            return Err(Error::new(ErrorKind::Invalid, format!("sink {name}: failover_after {refusal}")));
        }
        let _one = self.changing.lock().await;
        let place = (tree.identity().tree.clone(), SinkName::new(name)?);
        if self.running.lock().contains_key(&place) {
            let said = format!("sink {name} of tree {} already exists; remove it first", place.0);
            return Err(Error::new(ErrorKind::Conflict, said));
        }
        options.settings.fit_to(sink.as_ref());
        let selection = Selection::of(&place.1, sink.as_ref(), &options.settings, &cursors);
        let prepared = self.prepare((tree, cursors), &place, options).await?;
        self.start_over_if_returned(&prepared.0).await?;
        self.run(tree, prepared, sink);
        self.find_gaps(tree, &place, selection).await;
        Ok(())
    }

    /// Restarts a sink at its position with new settings, which `store` makes durable. On failure, the old sink
    /// continues.
    pub(super) async fn replace(
        &self,
        (tree, cursors): (&Tree, Arc<Registry>),
        name: &str,
        sink: Box<dyn Sink>,
        mut options: SinkOptions,
        store: impl Future<Output = Result<(), Error>>,
    ) -> Result<(), Error> {
        let _one = self.changing.lock().await;
        let place = (tree.identity().tree.clone(), SinkName::new(name)?);
        let before = self.running.lock().get(&place).cloned();
        let is_paused = self.context.meta.get(&paused_key(&place)).await?.is_some();
        let mut resumes = ResumeOnDrop(before.clone().filter(|_| !is_paused));
        if let Some(before) = &before {
            before.pause().await;
        }
        options.settings.fit_to(sink.as_ref());
        let selection = Selection::of(&place.1, sink.as_ref(), &options.settings, &cursors);
        let prepared = self.prepare((tree, cursors), &place, options).await?;
        store.await?;
        // Nothing can fail from here on.
        resumes.0 = None;
        if let Some(before) = before {
            before.stop().await;
        }
        self.run(tree, prepared, sink);
        self.find_gaps(tree, &place, selection).await;
        Ok(())
    }

    /// Everything that a sink needs to run, and whether it is paused.
    async fn prepare(
        &self,
        (tree, cursors): (&Tree, Arc<Registry>),
        place: &SinkKey,
        mut options: SinkOptions,
    ) -> Result<(SinkRunner, SinkSharing, bool), Error> {
        // A sink holds its window several times: as records, as encoded rows, and in its client.
        const WINDOW_DIVISOR: u64 = 64;
        if tree.has_values_on_disk() {
            let window = &mut options.settings.pump.window_bytes;
            *window = crate::memory::buffer_bytes(&self.context.limits.memory, *window, WINDOW_DIVISOR);
        }
        let letters =
            DeadLetters::open(self.context.meta.clone(), &place.0, &place.1, options.dead_letter_bytes)
                .await?;
        let (incarnation, end) = (tree.identity().incarnation, tree.size().log.next);
        let gone = letters.forget_behind(incarnation, end).await?;
        if gone > 0 {
            tracing::warn!(tree = %place.0, sink = %place.1, gone,
                "the log went back; discarded the dead letters past its end");
        }
        let paused = self.context.meta.get(&paused_key(place)).await?.is_some();
        // Before the sink is visible: from here on the log keeps the entries that it needs.
        cursors.register(&consumer_of(&place.1)).await?;
        cursors.expiry_marks().set_enabled(&consumer_of(&place.1), options.settings.expiry_deletes).await?;
        let runner = SinkRunner {
            tree: place.0.clone(),
            name: place.1.clone(),
            log: Arc::new(tree.clone()),
            cursors,
            leases: self.leases.clone(),
            letters: Arc::new(letters),
            settings: options.settings,
            wall: self.context.wall.clone(),
            random: self.context.random.fork(),
            metrics: self.metrics.clone(),
        };
        let sharing = SinkSharing::open(&runner, Arc::new(tree.clone())).await?;
        Ok((runner, sharing, paused))
    }

    fn run(
        &self,
        tree: &Tree,
        (runner, sharing, paused): (SinkRunner, SinkSharing, bool),
        mut sink: Box<dyn Sink>,
    ) {
        let place = (runner.tree.clone(), runner.name.clone());
        if runner.settings.owner.is_none() {
            // The sink may have had an owner before its settings were changed.
            tree.report_sink(&runner.name, None);
        }
        self.runs_while_idle.lock().insert(place.clone(), sink.delivers_while_idle());
        self.gaps.note_started(&place, &mut *sink);
        // The only built-in sink without a state is the one for tests. A `Destination` has no way to provide one.
        let is_stateless = sink.stateful().is_none() && !matches!(sink.kind(), "memory" | "destination");
        let handle = runner.spawn_shared(tree.tasks(), sink, paused, sharing);
        handle.findings().set_notice(&STATELESS, is_stateless, &[]);
        self.running.lock().insert(place.clone(), handle);
        self.unstarted.lock().remove(&place);
    }

    /// Stops a sink, and keeps everything that it needs to resume. Returns whether it was running.
    async fn suspend(&self, tree: &Tree, name: &SinkName) -> Result<bool, Error> {
        let _one = self.changing.lock().await;
        let place = (tree.identity().tree.clone(), name.clone());
        let Ok(handle) = self.handle(&place.0, name) else { return Ok(false) };
        handle.stop().await;
        self.update_findings(&place, |_| ()).await?;
        tree.report_sink(name, None);
        self.forget_running(&place);
        Ok(true)
    }

    /// Drops a sink from the memory of the site, and returns its handle if it had one.
    fn forget_running(&self, place: &SinkKey) -> Option<SinkHandle> {
        self.gaps.forget(place);
        self.runs_while_idle.lock().remove(place);
        self.running.lock().remove(place).inspect(SinkHandle::forget)
    }

    /// Removes a running or registered sink with its position and dead letters. Returns the log bytes retained only for
    /// it.
    pub(super) async fn remove(
        &self,
        tree: &Tree,
        name: &SinkName,
        cursors: &Registry,
    ) -> Result<u64, Error> {
        let _one = self.changing.lock().await;
        let place = (tree.identity().tree.clone(), name.clone());
        let handle = self.running.lock().get(&place).cloned();
        let consumer = consumer_of(name);
        let is_registered = cursors.stored().iter().any(|(registered, _)| *registered == consumer);
        if handle.is_none() && !is_registered && !self.unstarted.lock().contains_key(&place) {
            return Err(self.nothing(&place.0, name));
        }
        // Delete the settings first. With settings but no position, the sink would deliver everything again after a
        // crash.
        let kept = kept_key(place.0.as_str(), place.1.as_str());
        let mark = returning::mark_removal(&place, cursors);
        self.context.meta.commit([MetaChange::delete(kept)].into_iter().chain(mark).collect()).await?;
        if let Some(handle) = &handle {
            handle.stop().await;
        }
        takeover::withdraw(tree, name, handle.as_ref()).await;
        let freed = release(tree, cursors, &consumer).await?;
        let rest = KeyFamily::removals(self.context.meta.as_ref(), &place.0, Some(name)).await?;
        let _no_findings = self.gaps.storing_findings.lock().await;
        self.context.meta.commit(rest).await?;
        self.forget_unstarted(|key| *key == place);
        self.forget_running(&place);
        Ok(freed)
    }

    /// The sinks of a tree.
    pub(super) fn of_tree(&self, tree: &TreeName) -> Vec<SinkName> {
        let running = self.running.lock();
        running.keys().filter(|(of, _)| of == tree).map(|(_, sink)| sink.clone()).collect()
    }

    /// Stops every sink of a deleted tree. Their metadata is removed with the tree's.
    pub(super) async fn end_all(&self, tree: &TreeName) {
        let _one = self.changing.lock().await;
        self.forget_unstarted(|(of, _)| of == tree);
        for name in self.of_tree(tree) {
            if let Some(handle) = self.forget_running(&(tree.clone(), name)) {
                handle.stop().await;
            }
        }
    }

    /// Pauses a sink, durably: it stays so over a restart.
    pub(super) async fn pause(&self, tree: &TreeName, name: &SinkName) -> Result<(), Error> {
        let _one = self.changing.lock().await;
        let handle = self.handle(tree, name)?;
        let key = paused_key(&(tree.clone(), name.clone()));
        self.context.meta.commit(vec![MetaChange::put(key, "")]).await?;
        handle.pause().await;
        Ok(())
    }

    /// Ends a pause.
    pub(super) async fn resume(&self, tree: &TreeName, name: &SinkName) -> Result<(), Error> {
        let _one = self.changing.lock().await;
        let handle = self.handle(tree, name)?;
        let key = paused_key(&(tree.clone(), name.clone()));
        self.context.meta.commit(vec![MetaChange::delete(key)]).await?;
        handle.resume();
        Ok(())
    }

    /// Pauses a sink while `change` updates its stored state.
    pub(super) async fn while_paused(
        &self,
        tree: &TreeName,
        name: &SinkName,
        change: impl Future<Output = Result<(), Error>>,
    ) -> Result<(), Error> {
        let _one = self.changing.lock().await;
        let handle = self.handle(tree, name)?;
        handle.check_owner()?;
        let is_paused = self.context.meta.get(&paused_key(&(tree.clone(), name.clone()))).await?.is_some();
        let _resumes = ResumeOnDrop((!is_paused).then(|| handle.clone()));
        handle.pause().await;
        change.await
    }

    /// Restarts a sink immediately. A paused sink stays paused.
    pub(super) fn restart(&self, tree: &TreeName, name: &SinkName) -> Result<(), Error> {
        let handle = self.handle(tree, name)?;
        if handle.status().state != SinkState::Paused {
            handle.restart();
        }
        Ok(())
    }

    /// Returns the trees that have a sink called `name`.
    pub(super) fn named(&self, name: &SinkName) -> Vec<TreeName> {
        let (running, unstarted) = (self.running.lock(), self.unstarted.lock());
        let all = running.keys().chain(unstarted.keys());
        all.filter(|(_, sink)| sink == name).map(|(tree, _)| tree.clone()).collect()
    }

    pub(super) fn handle(&self, tree: &TreeName, name: &SinkName) -> Result<SinkHandle, Error> {
        let found = self.running.lock().get(&(tree.clone(), name.clone())).cloned();
        found.ok_or_else(|| self.not_started(tree, name).unwrap_or_else(|| self.nothing(tree, name)))
    }

    fn nothing(&self, tree: &TreeName, name: &SinkName) -> Error {
        let running = self.running.lock();
        let names: Vec<String> = running.keys().map(|(tree, sink)| format!("{sink} of {tree}")).collect();
        let there = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        Error::new(
            ErrorKind::NotFound,
            format!("there is no sink {name} of tree {tree}; known sinks: {there}"),
        )
    }

    /// Delivers the rest of the log as far as destinations take it within a budget, then closes every sink cleanly.
    pub(super) async fn stop(&self, budget: Duration) {
        let handles: Vec<SinkHandle> = self.running.lock().values().cloned().collect();
        let drains = handles.iter().map(|handle| async move {
            // A program may not run again for long. A server returns soon, or has a standby that waits for it to stop.
            if handle.status().kind == "destination" && handle.ownership().is_none() {
                handle.drain_with_retries(budget).await
            } else {
                handle.drain(FAREWELL.min(budget)).await
            }
        });
        futures::future::join_all(drains).await;
        let budget = FAREWELL.min(budget);
        let places: Vec<SinkKey> = self.running.lock().keys().cloned().collect();
        let storing = places.iter().map(|place| self.update_findings(place, |_| ()));
        // If this fails, only the marks of the last seconds are forgotten.
        let _stored = tokio::time::timeout(budget, futures::future::join_all(storing)).await;
    }

    /// Every sink at one moment; brings the gauges up to date.
    pub(super) fn status(&self) -> Vec<SinkStatus> {
        let running: Vec<(SinkKey, SinkHandle)> =
            self.running.lock().iter().map(|(place, handle)| (place.clone(), handle.clone())).collect();
        let mut all: Vec<SinkStatus> =
            running.iter().map(|((tree, name), handle)| status_of(tree, name, handle)).collect();
        let unstarted = self.unstarted.lock().clone();
        all.extend(unstarted.iter().map(|(place, sink)| sink.status(place, self.context.wall.now_millis())));
        all
    }

    /// Updates the gauges of bytes that were sent to destinations but are not durable yet.
    pub(super) fn show_buffers(&self, buffers: &BufferMetrics) {
        for ((tree, name), handle) in &*self.running.lock() {
            let status = handle.status();
            buffers.show(tree.as_str(), &consumer_of(name), status.buffered, status.buffer_budget);
        }
    }

    /// Returns a health problem for each sink that does not deliver, or whose destination is incomplete.
    pub(super) fn troubles(&self) -> Vec<HealthProblem> {
        let mut troubles = Vec::new();
        for ((tree, name), handle) in &*self.running.lock() {
            let status = handle.status();
            let cause = match status.state {
                SinkState::Halted => &causes::HALTED,
                SinkState::BackingOff | SinkState::Stalled => &causes::FAILING,
                SinkState::Stopped => &causes::STOPPED,
                SinkState::Starting if status.reason.is_some() => &causes::STOPPED,
                _ => continue,
            };
            let facts: Facts<'_> =
                &[("state", &status.state.name()), ("reason", &status.reason.unwrap_or_default())];
            troubles.push(cause.problem(ProblemSubject::of_tree(tree).sink(name), facts));
        }
        for ((tree, name), sink) in self.unstarted.lock().iter().filter(|(_, sink)| !sink.is_removed) {
            let subject = ProblemSubject::of_tree(tree).sink(name);
            troubles.push(causes::UNSTARTED.problem(subject, &[("reason", &sink.reason)]));
        }
        troubles.extend(self.standing_notices());
        troubles.extend(self.unsaved_risk_problems());
        troubles
    }
}

fn paused_key((tree, sink): &SinkKey) -> String {
    keys::SINK_PAUSED.of_pair(tree, sink)
}
