//! Lets an edge site follow its hubs: it applies their settings and certificates, and reports how it is doing.
//!
//! One task works in rounds, and sleeps without a timer while nothing is due. No sale waits for it.

mod applied;
mod changes;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::meta::{StoredValue, keys};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::GateReason;
use tokio::time::{Instant, sleep};

use self::applied::{AppliedSettings, Layout};
use crate::cluster::Cluster;
use crate::cluster::peers::edge_sites::inbox::HubMessages;
use crate::cluster::peers::edge_sites::messages::{MAX_PROBLEMS, ReportedProblem};
use crate::config::{ClusterConfig, Dial, EdgeSettings, HubAddress, Peer};
use crate::status::causes::edges as causes;
use crate::status::{HealthProblem, ProblemSeverity, ProblemSubject};

/// How long a tree may be missing from the messages of all connected hubs. Another hub may be about to connect, or a change
/// may be reaching the hubs one after another.
const WITHDRAWAL_DELAY: Duration = Duration::from_secs(5);
/// How long a new address may fail before that is reported to the hubs. A new hub may still be starting.
const ADDRESS_PATIENCE: Duration = Duration::from_secs(30);
/// The shortest and the longest pause before unfinished work is tried again.
const RETRY_PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(30));

/// An edge site's state for the changes from its hubs.
#[derive(Default)]
pub(in crate::cluster) struct EdgeSite {
    /// The trees and peers of the configuration, before those changes.
    listed: Mutex<Layout>,
    applied: StoredValue<AppliedSettings>,
    /// The IDs of the problems in the report. Their descriptions count seconds, and would change it all the time.
    reported: Mutex<Vec<String>>,
}

/// The state that the task keeps between rounds.
#[derive(Default)]
struct Rounds {
    /// The settings in `members.toml`, until the first round has tried them.
    recorded: Option<EdgeSettings>,
    /// Since when there has been unfinished work.
    unfinished_since: Option<Instant>,
    /// Since when no connected hub has sent each tree.
    unsent_since: SmallMap<String, Instant>,
    /// Why the wanted address of a hub did not answer, and since when.
    address_failure: Option<(String, Instant)>,
}

impl Cluster {
    /// Applies the stored settings to the configuration. Must run before any tree opens.
    pub(in crate::cluster) async fn recall_edge_settings(&self) -> Result<(), Error> {
        let (context, applied) = (&self.0.context, &self.0.edge_site.applied);
        applied.load(context.meta.clone(), keys::EDGE_SETTINGS.key().to_owned()).await?;
        let mut config = ClusterConfig::clone(&context.config());
        self.keep_listed(&config);
        // A folder that was copied after a change may be the only one to know the current hubs. A site that has trees
        // leaves this to the first round, which can check them.
        if let Some(recorded) = self.0.recovery.recorded_edge_settings()
            && self.0.trees.stored_trees().is_empty()
            && recorded.number > applied.lock().settings.number
            && let Ok(next) = self.plan_edge_change(recorded).await
        {
            applied.update(|applied| *applied = next).await?;
        }
        if applied.lock().settings.number > 0 {
            config = self.with_edge_settings(config)?;
            context.set_config(config);
        }
        self.report_progress(None);
        Ok(())
    }

    pub(super) fn keep_listed(&self, config: &ClusterConfig) {
        if config.peers.iter().any(|peer| peer.dial == Dial::Out)
            || self.0.edge_site.applied.lock().settings.number > 0
        {
            *self.0.edge_site.listed.lock() =
                Layout { trees: config.trees.clone(), peers: config.peers.clone() };
        }
    }

    /// Returns a configuration as the settings from the hubs override it.
    pub(super) fn with_edge_settings(&self, mut config: ClusterConfig) -> Result<ClusterConfig, Error> {
        let applied = self.0.edge_site.applied.get();
        if applied.settings.number == 0 {
            return Ok(config);
        }
        let listed = Layout { trees: config.trees, peers: config.peers };
        Layout { trees: config.trees, peers: config.peers } = applied.layout(self.id().as_str(), &listed);
        config.validate_with(&self.0.context.types).map_err(|error| {
            Error::new(
                ErrorKind::Invalid,
                format!("the configuration does not fit the settings from the hubs: {error}"),
            )
        })
    }

    /// Starts the task. The trees must be open.
    pub(in crate::cluster) fn follow_hubs(&self) {
        self.close_withdrawn_trees(&self.0.edge_site.applied.get());
        let (site, mut inbox) = (Arc::downgrade(&self.0), self.0.links.hub_inbox.follow());
        let recorded = self.0.recovery.recorded_edge_settings();
        self.0.context.tasks.spawn_until_stopped("changes from hubs", async move {
            let mut rounds = Rounds { recorded, ..Rounds::default() };
            while let Some(cluster) = site.upgrade().map(Self) {
                let messages = inbox.get_and_mark_seen();
                let pause = Box::pin(cluster.edge_round(&messages, &mut rounds)).await;
                cluster.0.links.hub_inbox.mark_handled(messages);
                drop(cluster);
                tokio::select! { biased;
                    () = inbox.changed() => {}
                    () = sleep(pause.unwrap_or_default()), if pause.is_some() => {}
                }
            }
        });
    }

    /// Does whatever is due. Returns the pause before the next round, if one is needed without a new message.
    async fn edge_round(&self, messages: &HubMessages, rounds: &mut Rounds) -> Option<Duration> {
        if self.0.context.is_stopping() {
            return None;
        }
        let mut connected = messages.clone();
        connected.retain(|id, _| self.active_entry(id).is_some());
        let mut hubs = connected.clone();
        hubs.retain(|id, _| self.active_entry(id).is_some_and(|peer| peer.is_hub_of(self.id().as_str())));

        let refusal = self.follow_settings(&hubs, rounds).await.err().map(|error| error.to_string());
        let overdue =
            rounds.address_failure.as_ref().filter(|(_, since)| since.elapsed() >= ADDRESS_PATIENCE);
        let is_complete = self.report_progress(refusal.clone().or(overdue.map(|(reason, _)| reason.clone())));
        let mut renewals: BTreeSet<String> =
            hubs.values().map(|message| message.certificate.clone()).collect();
        let mut certificate_refusal = String::new();
        renewals.remove("");
        for certificate in renewals {
            if let Err(error) = self.0.certificates.install(&self.0.context.tasks, &certificate).await {
                certificate_refusal = error.to_string();
            }
        }
        if !hubs.is_empty() {
            self.0
                .links
                .hub_inbox
                .report(|report| report.certificate_refusal.clone_from(&certificate_refusal));
        }
        let withdrawal = self.note_withdrawn_trees(&connected, rounds).await;

        if is_complete && refusal.is_none() && certificate_refusal.is_empty() {
            rounds.unfinished_since = None;
            return withdrawal;
        }
        let waited = rounds.unfinished_since.get_or_insert_with(Instant::now).elapsed();
        withdrawal.into_iter().chain([(waited / 4).clamp(RETRY_PAUSES.0, RETRY_PAUSES.1)]).min()
    }

    fn is_retired(&self, site: &str) -> bool {
        ClusterId::new(site).is_ok_and(|site| self.0.recovery_status.succession(&site).is_some())
    }

    /// Returns the settings of a peer that is neither paused, sealed nor retired.
    fn active_entry(&self, id: &ClusterId) -> Option<Peer> {
        let roll = &self.0.links.state.lock().roll;
        let (_, peer, _) = roll.active().find(|(other, _, is_paused)| *other == id && !is_paused)?;
        self.0.recovery_status.succession(id).is_none().then(|| peer.clone())
    }

    async fn follow_settings(&self, hubs: &HubMessages, rounds: &mut Rounds) -> Result<(), Error> {
        // This comes first, or a wrong address in the next change could replace one that has only just begun to work.
        self.confirm_hubs(hubs, rounds).await?;
        let (mut offered, mut unreadable) =
            (Vec::from_iter(rounds.recorded.take().map(|it| (it, String::new()))), Ok(()));
        for (hub, message) in hubs.iter().filter(|(_, message)| !message.settings.is_empty()) {
            match toml::from_str::<EdgeSettings>(&message.settings) {
                Ok(settings) => offered.push((settings, hub.to_string())),
                Err(error) => {
                    let message = format!("this release cannot read the settings: {}", error.message());
                    unreadable = Err(Error::new(ErrorKind::Invalid, message));
                }
            }
        }
        let applied = self.0.edge_site.applied.get();
        // A retired hub may have been stolen, and may have sent a number that no other could exceed.
        let is_void = self.is_retired(&applied.sent_by);
        offered.retain(|(settings, hub)| {
            settings.number > applied.settings.number || is_void && !hub.is_empty()
        });
        if let Some((settings, hub)) = offered.into_iter().max_by_key(|(settings, _)| settings.number) {
            self.adopt_edge_settings(settings, hub).await?;
            rounds.address_failure = None;
        }
        self.remove_dropped_trees().await?;
        unreadable
    }

    /// Tries the addresses that have not answered yet, and gives up those that they replace.
    async fn confirm_hubs(&self, hubs: &HubMessages, rounds: &mut Rounds) -> Result<(), Error> {
        let (applied, listed) = (self.0.edge_site.applied.get(), self.0.edge_site.listed.lock().clone());
        let (mut next, mut failure) = (applied.clone(), None);
        let entry = |hub: &HubAddress| listed.entry_for(self.id().as_str(), hub);
        let wanted: Vec<Peer> = applied.settings.hubs.iter().filter_map(entry).collect();
        for hub in Vec::from_iter(applied.unconfirmed_hubs()) {
            let Some(peer) = entry(hub) else { continue };
            match self.0.links.probe_hub(&peer, &wanted).await {
                Ok(()) => next.confirm(hub),
                Err(error) => {
                    failure = Some(format!("{} does not answer at its new address: {error}", hub.id))
                }
            }
        }
        if next.keeps_former_hubs() {
            // A hub that has never answered may be a cancelled invitation.
            let joined = self.0.links.joined_peers();
            let is_gone = |hub: &str| self.is_retired(hub) || joined.iter().all(|peer| peer != hub);
            next.drop_former_hubs(|hub| hubs.keys().any(|id| id.as_str() == hub), is_gone);
        }
        let reason = "it keeps a former hub, until that one is retired and a wanted one accepts its calls";
        let stranded = || next.keeps_former_hubs().then(|| reason.to_owned());
        let since = rounds.address_failure.take().map_or_else(Instant::now, |(_, since)| since);
        rounds.address_failure = failure.or_else(stranded).map(|reason| (reason, since));
        if next == applied {
            return Ok(());
        }
        let _one = self.0.context.reloading.lock().await;
        self.switch_edge_settings(next).await
    }

    /// Tells the hubs how far the settings are applied, and returns whether they are completely.
    fn report_progress(&self, refusal: Option<String>) -> bool {
        let applied = self.0.edge_site.applied.get();
        let is_complete = applied.unconfirmed_hubs().next().is_none()
            && !applied.keeps_former_hubs()
            && applied.removing.is_empty();
        self.0.links.hub_inbox.report(|report| {
            report.applied_number = applied.settings.number.saturating_sub((!is_complete).into());
            report.settings_refusal = refusal.clone().unwrap_or_default();
        });
        is_complete
    }

    /// Stops serving the trees that no connected hub sends. Returns the time until that has to be checked again.
    async fn note_withdrawn_trees(&self, connected: &HubMessages, rounds: &mut Rounds) -> Option<Duration> {
        // `None` means that the connected hubs do not say, or that the line is down. The last finding then stands.
        let is_sent = |tree: &TreeName| {
            let senders = self.0.links.hubs_of_read_only_tree(tree);
            let said: Vec<_> = senders
                .iter()
                .filter_map(|hub| connected.get(hub))
                .map(|it| it.sends(tree.as_str()))
                .collect();
            let is_sent = senders.is_empty() || said.contains(&Some(true));
            (is_sent || !said.is_empty() && !said.contains(&None)).then_some(is_sent)
        };
        if connected.is_empty() {
            return None;
        }
        let (before, mut withdrawn) = (self.0.edge_site.applied.lock().withdrawn.clone(), BTreeSet::new());
        let mut earlier = std::mem::take(&mut rounds.unsent_since);
        for tree in self.trees() {
            let name = tree.identity().tree.to_string();
            let since = earlier.remove(&name).unwrap_or_else(Instant::now);
            match is_sent(&tree.identity().tree) {
                Some(true) => {}
                _ if before.contains(&name) => _ = withdrawn.insert(name),
                Some(false) if since.elapsed() >= WITHDRAWAL_DELAY => _ = withdrawn.insert(name),
                Some(false) => _ = rounds.unsent_since.insert(name, since),
                None => {}
            }
        }
        if withdrawn != before {
            let stored =
                self.0.edge_site.applied.update(|applied| applied.withdrawn.clone_from(&withdrawn)).await;
            // The gates change even if that cannot be stored.
            let mut applied = self.0.edge_site.applied.get();
            applied.withdrawn = withdrawn;
            self.close_withdrawn_trees(&applied);
            if stored.is_err() {
                return Some(RETRY_PAUSES.1);
            }
        }
        rounds.unsent_since.values().map(|since| WITHDRAWAL_DELAY.saturating_sub(since.elapsed())).min()
    }

    /// Closes the gates of the trees that are withdrawn or about to be removed, and opens the others.
    fn close_withdrawn_trees(&self, applied: &AppliedSettings) {
        for tree in self.trees() {
            let name = tree.identity().tree.as_str();
            let error = (applied.withdrawn.contains(name) || applied.removing.contains(name)).then(|| {
                let message =
                    format!("tree {name} is not served, because the hubs no longer send it to this site");
                Error::new(ErrorKind::Unavailable, message).needing_operator()
            });
            tree.set_gate(GateReason::Withdrawn, error);
        }
    }

    pub(in crate::cluster) fn withdrawn_trees(&self) -> Vec<HealthProblem> {
        let describe = |tree: &String| {
            causes::TREE_WITHDRAWN.problem(ProblemSubject::of_tree(tree), &[("site", self.id())])
        };
        self.0.edge_site.applied.lock().withdrawn.iter().map(describe).collect()
    }

    /// Puts the site's problems into its report, if they are others than before.
    pub(in crate::cluster) fn report_to_hubs(&self, mut problems: Vec<HealthProblem>) {
        // Each hub watches this site's certificate itself.
        problems.retain(|problem| {
            problem.severity > ProblemSeverity::Notice
                && !problem.is(crate::status::problem_kinds::CERTIFICATE_EXPIRING)
        });
        problems.sort_by_key(|problem| std::cmp::Reverse(problem.severity));
        problems.truncate(MAX_PROBLEMS);
        let ids: Vec<String> = problems.iter().map(|problem| problem.id.clone()).collect();
        if std::mem::replace(&mut *self.0.edge_site.reported.lock(), ids.clone()) == ids {
            return;
        }
        let describe = |problem: &HealthProblem| ReportedProblem {
            cause: problem.cause.clone().unwrap_or_default(),
            description: problem.description.clone(),
            peer: problem.subject.peer.clone().unwrap_or_default(),
        };
        self.0.links.hub_inbox.report(|report| report.problems = problems.iter().map(describe).collect());
    }
}
