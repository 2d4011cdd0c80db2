//! Changes a tree's interest, the key prefixes that it stores, unless that would remove the only copy of a key.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{OriginTag, TreeName};
use tidewire_core::record::Interest;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::{Tree, TreeConfig};
use tokio::time::{Instant, sleep};

use super::other_copies::{Announcement, CopySearch, MissingCopy, REPORT_DELAY, announce};
use crate::cluster::context::SiteContext;
use crate::cluster::homes::TreeHomes;
use crate::cluster::peers::links::Links;
use crate::cluster::site_tree::{PendingInterest, SiteTree, TreeTable};
use crate::config;
use crate::status::causes::trees as causes;
use crate::status::{HealthProblem, ProblemSubject};

/// How long a start or a reload waits for the other sites to confirm their copies.
const CONFIRMATION_TIMEOUT: Duration = REPORT_DELAY.saturating_add(Duration::from_secs(1));
/// The first and the longest pause between two checks of those copies.
const CHECK_PAUSES: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(2));

impl Links {
    /// Returns the keys of a tree that each peer's `read_prefixes` allow.
    fn keys_readable_by_peers(&self, tree: &TreeName) -> SmallMap<OriginTag, Interest> {
        let state = self.state.lock();
        state.roll.peers().map(|(id, peer)| (id.tag(), peer.readable_keys(tree))).collect()
    }

    /// Sets a tree's interest and returns whether it changed. The tree's links are closed and then reopened, because
    /// both sides had agreed on the old interest.
    ///
    /// # Errors
    /// Fails like [`Applier::hold`](tidewire_applier::Applier::hold). The links are reopened in any case.
    async fn hold(&self, tree: &TreeName, interest: Interest) -> Result<bool, Error> {
        let _one = self.changing.lock().await;
        let enrolled =
            self.state.lock().trees.get(tree).cloned().ok_or_else(|| {
                Error::new(ErrorKind::NotFound, format!("tree {tree} is not being replicated"))
            })?;
        if enrolled.tree.interest() == interest {
            return Ok(false);
        }
        TreeHomes::check_interest(&enrolled.tree, &interest)?;
        self.end_shippers_of(tree).await;
        let held = enrolled.applier.hold(interest).await;
        if !self.context.is_draining() {
            self.start_missing().await?;
        }
        held.map(|()| true)
    }
}

/// Returns whether opening a tree with these settings would remove some of the keys that it holds.
pub(super) async fn narrows(wanted: &TreeConfig) -> Result<bool, Error> {
    Ok(!wanted.interest.is_all()
        && wanted.log.find(&wanted.name).await?.is_some()
        && !wanted.interest.includes(&wanted.stored_interest().await?))
}

/// The part of a site that changes which keys of a tree it stores.
pub(crate) struct Interests {
    pub(super) context: Arc<SiteContext>,
    pub(super) trees: Arc<TreeTable>,
    pub(super) links: Arc<Links>,
}

impl Interests {
    pub(in crate::cluster) fn new(
        context: &Arc<SiteContext>,
        trees: &Arc<TreeTable>,
        links: &Arc<Links>,
    ) -> Self {
        Self { context: context.clone(), trees: trees.clone(), links: links.clone() }
    }

    /// Applies the interest of a tree in the configuration. It stays pending if it relies on a slow or silent peer.
    ///
    /// # Errors
    /// Returns `Conflict` if no other site is known to have the keys or streams that it would remove. Otherwise fails
    /// like [`hold`](Self::hold).
    pub(in crate::cluster) async fn hold_listed(
        self: &Arc<Self>,
        settings: &config::TreeConfig,
    ) -> Result<bool, Error> {
        let (Some(site_tree), Ok(wanted)) = (self.trees.get(&settings.name), settings.interest()) else {
            return self.hold(settings).await;
        };
        let (name, tree) = (site_tree.name(), site_tree.tree.clone());
        if site_tree.pending_settings().is_some_and(|earlier| earlier.interest != settings.interest) {
            self.forget_pending_interest(name);
        }
        let mut search = CopySearch::new(wanted, self.context.clock.last());
        // A confirmation by mail can take days, so it must not fail the reload.
        let has_mailboxes = !self.links.longest_mailbox_delay(&tree).is_zero();
        search.needs_confirmation = !has_mailboxes;
        search.counts_silent_peers = true;
        self.await_copies(&tree, &mut search)
            .await
            .inspect_err(|error| site_tree.note_interest_failure(error))?;
        if !search.removes_data {
            return self.hold(settings).await;
        }
        // A pending interest has been announced already.
        let mut announcement = Announcement(site_tree.pending_settings().is_none().then(|| tree.clone()));
        if announcement.0.is_some() {
            // If two sites do this at once, at least the later one hears of the other before its second check.
            announce(&tree, &settings.interest);
            sleep(self.links.timeout_for_all(REPORT_DELAY)).await;
            self.await_copies(&tree, &mut search).await?;
        }
        search.needs_confirmation = true;
        search.counts_silent_peers = false;
        if (has_mailboxes || search.silent_peers > 0)
            && let Err(error) = self.await_copies(&tree, &mut search).await
        {
            let has_widened = self.add_prefixes(&tree, &search.wanted).await?;
            let waiting = PendingInterest { settings: settings.clone(), reason: error.to_string() };
            *site_tree.pending_interest.lock() = Some(waiting);
            if announcement.0.take().is_some() {
                self.watch_pending_interest(name);
            }
            return Ok(has_widened);
        }
        self.hold(settings).await
    }

    /// Adds the new prefixes of an interest that has to wait, unless there are too many. Returns whether there were any.
    async fn add_prefixes(self: &Arc<Self>, tree: &Tree, wanted: &Interest) -> Result<bool, Error> {
        let held = tree.interest();
        let both = Interest::new([held.prefixes(), wanted.prefixes()].concat()).ok();
        let Some(both) = both.filter(|_| !held.includes(wanted)) else { return Ok(false) };
        let (name, interests) = (tree.identity().tree.clone(), self.clone());
        let what = format!("adding prefixes to {name}");
        self.context.tasks.finish(what, async move { interests.links.hold(&name, both).await }).await
    }

    /// Waits briefly until other sites are known to have what the new interest would remove.
    async fn await_copies(&self, tree: &Tree, search: &mut CopySearch) -> Result<(), Error> {
        let deadline = Instant::now() + CONFIRMATION_TIMEOUT;
        while let Err(missing) = self.search_copies(tree, search).await {
            if !missing.is_transient || Instant::now() >= deadline || self.links.members().is_empty() {
                return Err(missing.error);
            }
            sleep(CHECK_PAUSES.0).await;
        }
        Ok(())
    }

    async fn search_copies(&self, tree: &Tree, search: &mut CopySearch) -> Result<(), MissingCopy> {
        let (links, name) = (&self.links, &tree.identity().tree);
        search.run(tree, &links.peer_roles(name), &links.keys_readable_by_peers(name)).await
    }

    /// Narrows a tree that was just opened with its previous prefixes too, if that removes nothing. Otherwise the change
    /// waits for the other sites.
    pub(super) async fn narrow_opened(
        &self,
        site_tree: &SiteTree,
        settings: &config::TreeConfig,
        wanted: Interest,
    ) {
        let tree = &site_tree.tree;
        let mut search = CopySearch::new(wanted.clone(), self.context.clock.last());
        let narrowing = async {
            TreeHomes::check_interest(tree, &wanted)?;
            self.search_copies(tree, &mut search).await.map_err(|missing| missing.error)?;
            tree.hold(wanted).await
        };
        if let Err(error) = narrowing.await {
            announce(tree, &settings.interest);
            let pending = PendingInterest { settings: settings.clone(), reason: error.to_string() };
            *site_tree.pending_interest.lock() = Some(pending);
        }
    }

    /// Applies the interests that wait for other sites, at the end of a start. Those that take longer are left to tasks.
    pub(in crate::cluster) async fn apply_pending_interests(self: &Arc<Self>) {
        let pending = self.trees.open_where(|site_tree| site_tree.pending_settings().is_some());
        let settings: Vec<_> = pending.iter().filter_map(|site_tree| site_tree.pending_settings()).collect();
        let attempts: Vec<_> = settings.iter().map(|settings| self.hold_listed(settings)).collect();
        futures::future::join_all(attempts).await;
        for site_tree in &pending {
            self.watch_pending_interest(site_tree.name());
        }
    }

    /// Starts a task that applies a tree's pending interest as soon as that is safe, if it has one.
    pub(in crate::cluster) fn watch_pending_interest(self: &Arc<Self>, name: &TreeName) {
        let Some(settings) = self.trees.get(name.as_str()).and_then(|it| it.pending_settings()) else {
            return;
        };
        let Ok(wanted) = settings.interest() else { return };
        tracing::info!(
            tree = %name, %wanted,
            "the new interest waits until other sites have the keys that it removes"
        );
        let (weak, name) = (Arc::downgrade(self), name.clone());
        let mut search = CopySearch::new(wanted, self.context.clock.last());
        let (first, longest) = CHECK_PAUSES;
        let mut rounds = self.context.tasks.background_loop(first).with_backoff(first, longest);
        self.context.tasks.spawn_until_stopped(format!("interest of {name}"), async move {
            while let Some(interests) = rounds.next_round_with(&weak).await {
                let Err(error) = interests.try_pending_interest(&name, &mut search).await else {
                    return;
                };
                interests
                    .trees
                    .get(name.as_str())
                    .inspect(|site_tree| site_tree.note_interest_failure(&error));
                rounds.failed();
            }
        });
    }

    /// Succeeds once the tree has no pending interest.
    async fn try_pending_interest(
        self: &Arc<Self>,
        name: &TreeName,
        search: &mut CopySearch,
    ) -> Result<(), Error> {
        let _one = self.context.reloading.lock().await;
        let pending =
            self.trees.get(name.as_str()).and_then(|it| Some((it.tree.clone(), it.pending_settings()?)));
        let Some((tree, settings)) = pending else { return Ok(()) };
        if !settings.interest().is_ok_and(|wanted| wanted == search.wanted) {
            // A reload has replaced the interest, and has started another task for it.
            return Ok(());
        }
        self.search_copies(&tree, search).await.map_err(|missing| missing.error)?;
        self.hold(&settings).await.map(drop)
    }

    /// Ends the wait of a tree whose interest was not applied when it was opened.
    pub(in crate::cluster) fn forget_pending_interest(&self, name: &TreeName) {
        let Some(site_tree) = self.trees.get(name.as_str()) else { return };
        let was_pending = site_tree.pending_interest.lock().take().is_some();
        if was_pending {
            announce(&site_tree.tree, &[]);
        }
    }

    /// Returns a health problem for each tree whose configured interest is not applied yet.
    pub(in crate::cluster) fn unapplied_interests(&self) -> Vec<HealthProblem> {
        let describe = |site_tree: &Arc<SiteTree>| {
            let reason = site_tree.pending_interest.lock().as_ref()?.reason.clone();
            Some(
                causes::INTEREST_NOT_APPLIED
                    .problem(ProblemSubject::of_tree(site_tree.name()), &[("reason", &reason)]),
            )
        };
        self.trees.open().iter().filter_map(describe).collect()
    }

    /// Returns a health problem for each tree whose keys are being removed.
    pub(in crate::cluster) fn dropping(&self) -> Vec<HealthProblem> {
        let describe = |tree: &Tree| {
            let subject = ProblemSubject::of_tree(&tree.identity().tree);
            causes::DROPPING_KEYS.problem(subject, &[("interest", &tree.interest())])
        };
        self.trees.all().iter().filter(|tree| tree.is_dropping()).map(describe).collect()
    }

    /// Applies a tree's interest. Runs to completion even if the caller is gone, because links are paused until then.
    pub(in crate::cluster) async fn hold(self: &Arc<Self>, tree: &config::TreeConfig) -> Result<bool, Error> {
        let interest = tree
            .interest()
            .map_err(|error| Error::new(ErrorKind::Invalid, format!("interest of {}: {error}", tree.name)))?;
        let (name, interests) = (TreeName::new(&tree.name)?, self.clone());
        let what = format!("holding keys of {name}");
        let hold = async move {
            interests.links.hold(&name, interest).await.inspect(|_| interests.forget_pending_interest(&name))
        };
        self.context.tasks.finish(what, hold).await
    }
}
