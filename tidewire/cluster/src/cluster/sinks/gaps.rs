//! [`SinkGaps`]: what a destination lacks although its sink has caught up.
//!
//! Two things are never delivered from the log. One is the existing keys or items that a wider selection adds, which follow
//! from the stored prefixes. The keys are sent separately, and the items are reported. The other is the deletes that a sink
//! missed when it fell off the log, if the tree has forgotten them and the destination cannot list its keys.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::cursors::consumer_of;
use tidewire_core::error::Error;
use tidewire_core::id::{Lsn, SinkInstance, TreeName};
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::sink::{Findings, Sink, causes, stored_promise_key};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::{Start, Tree};

use super::added_keys::{AddedKeys, added_ranges, dropped_prefixes, selects_again};
use super::marks::ReportPace;
use super::selection::{Selection, first_key_except, patterns_in};
use super::{SinkKey, Sinks};
use crate::cluster::findings::revision_of;
use crate::config::SinkType;
use crate::status::{HealthProblem, ProblemSubject};

/// How often the positions of sinks are compared with the start of their logs.
const CHECK_EVERY: Duration = Duration::from_secs(5);

/// Returns the metadata key of the prefixes for which a destination is complete. It is absent for all keys.
fn prefixes_key((tree, sink): &SinkKey) -> String {
    keys::SINK_PREFIXES.of_pair(tree, sink)
}

/// Returns the metadata key with which older releases marked a destination that may have missed deletes.
fn deletes_key((tree, sink): &SinkKey) -> String {
    keys::SINK_MISSED_DELETES.of_pair(tree, sink)
}

/// Returns the metadata key in which older releases stored the start of a key whose row is shared by two values.
fn shared_row_key((tree, sink): &SinkKey) -> String {
    keys::SINK_SHARED_ROW.of_pair(tree, sink)
}

fn store_prefixes(place: &SinkKey, prefixes: &[String], dropped: &[String]) -> MetaChange {
    if prefixes.is_empty() {
        return MetaChange::delete(prefixes_key(place));
    }
    let [prefixes, dropped] = [prefixes, dropped].map(|list| toml::Value::from(list.to_vec()));
    MetaChange::put(prefixes_key(place), format!("prefixes = {prefixes}\ndropped = {dropped}"))
}

/// Returns the prefixes for which a destination is complete, and those that its sink has selected only earlier.
fn stored_prefixes(stored: &[u8]) -> Option<(Vec<String>, Vec<String>)> {
    let mut table: BTreeMap<String, Vec<String>> = toml::from_str(std::str::from_utf8(stored).ok()?).ok()?;
    Some((table.remove("prefixes")?, table.remove("dropped").unwrap_or_default()))
}

/// The gaps of all sinks of a site.
#[derive(Default)]
pub(super) struct SinkGaps {
    known: Mutex<Gaps>,
    /// Held while findings are stored, so that those of a removed sink do not come back.
    pub(super) storing_findings: tokio::sync::Mutex<()>,
    /// Why the last attempt to store or share the findings of a sink failed.
    pub(super) unsaved_findings: Mutex<SmallMap<SinkKey, String>>,
    pub(super) report_paces: Mutex<SmallMap<TreeName, ReportPace>>,
}

#[derive(Default)]
struct Gaps {
    /// The current prefixes of each sink that lacks keys.
    lacking_keys: SmallMap<SinkKey, Vec<String>>,
    /// The sinks whose search for gaps has failed and must be repeated.
    unchecked: SmallMap<SinkKey, Selection>,
    /// Whether each sink is append-only, which means that it cannot list the keys of its destination.
    append_only: SmallMap<SinkKey, bool>,
    /// The position of each append-only sink at the previous check.
    positions: SmallMap<SinkKey, (SinkInstance, Lsn)>,
}

impl SinkGaps {
    /// Notes whether a sink that is starting can list its keys.
    pub(super) fn note_started(&self, place: &SinkKey, sink: &mut dyn Sink) {
        let is_append_only = SinkType::of(sink.kind()).is_some_and(|built_in| !built_in.lists_keys)
            || sink.stateful().is_none();
        self.known.lock().append_only.insert(place.clone(), is_append_only);
    }

    /// Forgets a removed sink.
    pub(super) fn forget(&self, place: &SinkKey) {
        self.unsaved_findings.lock().remove(place);
        let mut gaps = self.known.lock();
        gaps.lacking_keys.remove(place);
        gaps.unchecked.remove(place);
        gaps.positions.remove(place);
        gaps.append_only.remove(place);
    }
}

impl Sinks {
    /// Finds the gaps of a sink that has just started with these prefixes. After a failure, the periodic check tries again.
    pub(super) async fn find_gaps(&self, tree: &Tree, place: &SinkKey, selection: Selection) {
        let (prefixes, start) = (selection.prefixes.clone(), selection.start);
        self.gaps.known.lock().unchecked.remove(place);
        let search = async {
            self.migrate_gaps(place).await?;
            let stored = self.context.meta.get(&prefixes_key(place)).await?;
            let (complete, mut dropped) = stored.as_deref().and_then(stored_prefixes).unwrap_or_default();
            // The owner of a sink answers for its destination, and `start = "now"` asks for no existing keys.
            let is_owner = self.handle(&place.0, &place.1)?.check_owner().is_ok();
            if is_owner && selects_again(&dropped, &complete, &prefixes) {
                self.update_findings(place, |findings| findings.raise(&causes::RETURNED_PREFIXES, &[]))
                    .await?;
            }
            if selection.has_run && patterns_in(&prefixes).is_empty() {
                let mut stale = dropped_prefixes(&dropped, &complete, &prefixes);
                // Nothing can go stale under a prefix that has no keys.
                stale.retain(|prefix| {
                    dropped.contains(prefix) || first_key_except(tree, prefix.as_bytes(), &prefixes).is_some()
                });
                dropped = stale;
            }
            if is_owner && start == Start::Beginning && selection.adds_to(&complete, tree) {
                if patterns_in(&prefixes).is_empty() {
                    let added = AddedKeys {
                        sink: self.handle(&place.0, &place.1)?,
                        ranges: added_ranges(&complete, &prefixes),
                        meta: self.context.meta.clone(),
                        stored: (prefixes_key(place), stored),
                        completion: store_prefixes(place, &prefixes, &dropped),
                    };
                    tree.tasks().spawn_until_stopped("send the keys under added prefixes", added.send());
                }
                self.gaps.known.lock().lacking_keys.insert(place.clone(), prefixes);
                return Ok(());
            }
            self.gaps.known.lock().lacking_keys.remove(place);
            if complete != prefixes {
                self.context.meta.commit(vec![store_prefixes(place, &prefixes, &dropped)]).await?;
            }
            Ok::<_, Error>(())
        };
        let searched = search.await;
        if let Err(error) = searched {
            tracing::warn!(tree = %place.0, sink = %place.1, %error, "cannot check whether a destination is complete");
            self.gaps.known.lock().unchecked.insert(place.clone(), selection);
        }
    }

    /// Notes that the destination has the keys under all current prefixes, or that the operator does not want them.
    pub(super) async fn settle_prefixes(&self, place: &SinkKey) -> Result<(), Error> {
        let Some(prefixes) = self.gaps.known.lock().lacking_keys.get(place).cloned() else { return Ok(()) };
        self.context.meta.commit(vec![store_prefixes(place, &prefixes, &[])]).await?;
        self.gaps.known.lock().lacking_keys.remove(place);
        Ok(())
    }

    /// Loads the findings of a sink, and moves what older releases stored separately into them, in one transaction.
    async fn migrate_gaps(&self, place: &SinkKey) -> Result<(), Error> {
        let _one = self.gaps.storing_findings.lock().await;
        let Some(findings) = self.load_findings(place).await? else { return Ok(()) };
        let mut deletes = Vec::new();
        for (key, cause) in
            [(deletes_key(place), &causes::MISSED_DELETES), (shared_row_key(place), &causes::SHARED_ROW)]
        {
            if let Some(stored) = self.context.meta.get(&key).await? {
                findings.recall(cause, &[("start", &String::from_utf8_lossy(&stored))]);
                deletes.push(MetaChange::delete(key));
            }
        }
        if deletes.is_empty() {
            return Ok(());
        }
        findings.store_with(self.context.meta.as_ref(), stored_promise_key(&place.0, &place.1), deletes).await
    }

    /// Notes that the operator takes the destination as it is.
    pub(super) async fn accept_gaps(&self, place: &SinkKey) -> Result<(), Error> {
        self.settle_prefixes(place).await?;
        let end_all = |findings: &Findings| {
            findings.dismiss();
            findings.resolve(&causes::MISSED_DELETES);
        };
        self.update_findings(place, end_all).await?;
        self.gaps.known.lock().positions.remove(place);
        Ok(())
    }

    /// Describes the earlier stream items that a sink has not delivered, if there are any.
    pub(super) fn prefix_problem(&self, place: &SinkKey) -> Option<HealthProblem> {
        let prefixes = self.gaps.known.lock().lacking_keys.get(place).cloned()?;
        let subject = ProblemSubject::of_tree(&place.0).sink(&place.1);
        (!patterns_in(&prefixes).is_empty())
            .then(|| causes::ADDED_STREAMS.finding(subject, revision_of(&prefixes), &[]))
    }

    /// Starts the task that notices when an append-only destination misses deletes, and stores the findings of sinks.
    pub(in crate::cluster) fn watch_missed_deletes(self: &Arc<Self>) {
        let (weak, mut rounds) = (Arc::downgrade(self), self.context.tasks.background_loop(CHECK_EVERY));
        self.context.tasks.spawn_until_stopped("check for missed deletes", async move {
            while let Some(sinks) = rounds.next_round_with(&weak).await {
                let places: Vec<SinkKey> = sinks.running.lock().keys().cloned().collect();
                for place in places {
                    let unchecked = sinks.gaps.known.lock().unchecked.remove(&place);
                    if let Some(selection) = unchecked
                        && let Some(tree) = sinks.trees.find(place.0.as_str())
                    {
                        sinks.find_gaps(&tree, &place, selection).await;
                    }
                    // Sharing the findings stores them again, and reports a failure.
                    let _stored = sinks.note_missed_deletes(&place).await;
                }
                for tree in sinks.trees.all() {
                    sinks.share_findings(&tree).await;
                }
            }
        });
    }

    /// Marks a sink that may have missed deletes. Call it before the sink's position is discarded.
    pub(super) async fn note_missed_deletes(&self, place: &SinkKey) -> Result<(), Error> {
        let delivers_keys = self
            .handle(&place.0, &place.1)
            .is_ok_and(|handle| handle.stream_items().is_none() && handle.check_owner().is_ok());
        let is_append_only = self.gaps.known.lock().append_only.get(place) == Some(&true);
        let position = (delivers_keys && is_append_only).then(|| self.oldest_position(place)).flatten();
        let Some(position) = position.filter(|position| self.has_lost_deletes(&place.0, *position)) else {
            return Ok(());
        };
        self.update_findings(place, |findings| findings.raise_at(&causes::MISSED_DELETES, position.get()))
            .await
    }

    /// Returns the stored position of a sink. If it has started over since the previous call, returns the one before.
    fn oldest_position(&self, place: &SinkKey) -> Option<Lsn> {
        let (cursors, consumer) = (self.trees.cursors(&place.0).ok()?, consumer_of(&place.1));
        let instance = cursors.sink(&consumer)?.instance;
        let stored = cursors.consumers().into_iter().find(|known| known.name == consumer)?.stored;
        let positions = &mut self.gaps.known.lock().positions;
        let before = positions.remove(place).filter(|(earlier, _)| *earlier != instance);
        positions.extend(stored.map(|stored| (place.clone(), (instance, stored.lsn))));
        before.map(|(_, lsn)| lsn).or(stored.map(|stored| stored.lsn))
    }

    /// Returns whether deletes at or after `position` may be gone from both the log and the state of a tree.
    fn has_lost_deletes(&self, tree: &TreeName, position: Lsn) -> bool {
        // A sink at the first position has delivered nothing that could be deleted.
        let is_lost = |tree: Tree| position < tree.bounds().first && tree.has_forgotten_since(position);
        position > Lsn::ZERO && self.trees.find(tree.as_str()).is_some_and(is_lost)
    }
}
