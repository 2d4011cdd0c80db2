//! [`SinkGaps`]: what a destination lacks although its sink has caught up.
//!
//! Two things are never delivered from the log. One is the existing keys under a prefix that was added to `key_prefixes`.
//! The other is the deletes that a sink missed when it fell off the log, if the tree has forgotten them and the
//! destination cannot list its keys. A sink can also report a gap that it has found itself.
//!
//! The keys that share a row and the late writes that a sink has delivered are reported here too.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::cursors::consumer_of;
use tidewire_core::error::Error;
use tidewire_core::id::{Lsn, SinkInstance, TreeName};
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::sink::{Findings, Sink};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::{ELEMENT_SEPARATOR, Start, Tree};

use super::marks::ReportPace;
use super::selection::{Selection, patterns_in};
use super::{SinkKey, Sinks};
use crate::cluster::handle::Cluster;
use crate::status::{HealthProblem, ProblemSubject, problem_kinds};

/// How often the positions of sinks are compared with the start of their logs.
const CHECK_EVERY: Duration = Duration::from_secs(5);
/// The types of sink that cannot list the keys of their destination, although they are stateful.
const APPEND_ONLY: [&str; 2] = ["jsonl", "http"];

/// Returns the metadata key of the prefixes for which a destination is complete. It is absent for all keys.
fn prefixes_key((tree, sink): &SinkKey) -> String {
    keys::SINK_PREFIXES.of_pair(tree, sink)
}

/// Returns the metadata key that marks a destination that may have missed deletes.
fn deletes_key((tree, sink): &SinkKey) -> String {
    keys::SINK_MISSED_DELETES.of_pair(tree, sink)
}

/// Returns the metadata key that has the start of a key whose row is shared by two values.
fn shared_row_key((tree, sink): &SinkKey) -> String {
    keys::SINK_SHARED_ROW.of_pair(tree, sink)
}

fn store_prefixes(place: &SinkKey, prefixes: &[String]) -> MetaChange {
    if prefixes.is_empty() {
        return MetaChange::delete(prefixes_key(place));
    }
    MetaChange::put(prefixes_key(place), format!("prefixes = {}", toml::Value::from(prefixes.to_vec())))
}

fn stored_prefixes(stored: &[u8]) -> Option<Vec<String>> {
    let mut table: BTreeMap<String, Vec<String>> = toml::from_str(std::str::from_utf8(stored).ok()?).ok()?;
    table.remove("prefixes")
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
    lacking_deletes: BTreeSet<SinkKey>,
    /// The entries of `lacking_deletes` that are not stored yet.
    unstored_deletes: BTreeSet<SinkKey>,
    /// The sinks whose search for gaps has failed and must be repeated.
    unchecked: SmallMap<SinkKey, Selection>,
    /// The start of a key whose row is shared by two values, as printable text.
    shared_rows: SmallMap<SinkKey, String>,
    /// Whether each sink is append-only, which means that it cannot list the keys of its destination.
    append_only: SmallMap<SinkKey, bool>,
    /// The position of each append-only sink at the previous check.
    positions: SmallMap<SinkKey, (SinkInstance, Lsn)>,
}

impl SinkGaps {
    /// Notes whether a sink that is starting can list its keys.
    pub(super) fn note_started(&self, place: &SinkKey, sink: &mut dyn Sink) {
        let is_append_only = APPEND_ONLY.contains(&sink.kind()) || sink.stateful().is_none();
        self.known.lock().append_only.insert(place.clone(), is_append_only);
    }

    /// Forgets a removed sink.
    pub(super) fn forget(&self, place: &SinkKey) {
        self.unsaved_findings.lock().remove(place);
        let mut gaps = self.known.lock();
        gaps.lacking_keys.remove(place);
        gaps.unchecked.remove(place);
        gaps.unstored_deletes.remove(place);
        gaps.lacking_deletes.remove(place);
        gaps.positions.remove(place);
        gaps.shared_rows.remove(place);
        gaps.append_only.remove(place);
    }
}

impl Sinks {
    /// Finds the gaps of a sink that has just started with these prefixes. After a failure, the periodic check tries again.
    pub(super) async fn find_gaps(&self, tree: &Tree, place: &SinkKey, selection: Selection) {
        let (prefixes, start) = (selection.prefixes.clone(), selection.start);
        self.gaps.known.lock().unchecked.remove(place);
        let search = async {
            if self.meta.get(&deletes_key(place)).await?.is_some() {
                self.gaps.known.lock().lacking_deletes.insert(place.clone());
            }
            if let Some(stored) = self.meta.get(&shared_row_key(place)).await? {
                let text = String::from_utf8_lossy(&stored).into_owned();
                self.gaps.known.lock().shared_rows.insert(place.clone(), text);
            }
            let stored = self.meta.get(&prefixes_key(place)).await?;
            let complete = stored.as_deref().and_then(stored_prefixes).unwrap_or_default();
            // The owner of a sink answers for its destination, and `start = "now"` asks for no existing keys.
            let needs_keys =
                start == Start::Beginning && self.handle(&place.0, &place.1)?.check_owner().is_ok();
            if needs_keys && selection.adds_to(&complete, tree) {
                self.gaps.known.lock().lacking_keys.insert(place.clone(), prefixes);
                return Ok(());
            }
            self.gaps.known.lock().lacking_keys.remove(place);
            if complete != prefixes {
                self.meta.commit(vec![store_prefixes(place, &prefixes)]).await?;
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
        self.meta.commit(vec![store_prefixes(place, &prefixes)]).await?;
        self.gaps.known.lock().lacking_keys.remove(place);
        Ok(())
    }

    /// Stores that a sink has delivered a shared key. After a failure, the next call tries again.
    async fn note_shared_row(&self, place: &SinkKey) {
        let key = self.handle(&place.0, &place.1).ok().and_then(|handle| handle.findings().shared_key());
        let Some(key) = key.filter(|_| !self.gaps.known.lock().shared_rows.contains_key(place)) else {
            return;
        };
        // The rest names an element, which the sink may have to mask.
        let start = key.split_inclusive(|byte| *byte == ELEMENT_SEPARATOR).next().unwrap_or_default();
        let text = start.escape_ascii().to_string();
        if self.meta.commit(vec![MetaChange::put(shared_row_key(place), text.clone())]).await.is_ok() {
            self.gaps.known.lock().shared_rows.insert(place.clone(), text);
        }
    }

    /// Ends the reports of a sink's late writes, shared keys and risks.
    pub(super) async fn dismiss_findings(&self, place: &SinkKey) -> Result<(), Error> {
        self.update_findings(place, Findings::dismiss).await?;
        if self.gaps.known.lock().shared_rows.contains_key(place) {
            self.meta.commit(vec![MetaChange::delete(shared_row_key(place))]).await?;
            self.gaps.known.lock().shared_rows.remove(place);
        }
        Ok(())
    }

    /// Returns a health problem for each sink that has delivered a shared key, or lately a late write.
    pub(super) fn finding_problems(&self) -> Vec<HealthProblem> {
        let (running, mut problems) = (self.running.lock().clone(), Vec::new());
        for (place, handle) in &running {
            let (tree, name) = place;
            let subject = || ProblemSubject::of_tree(tree).sink(name);
            let accept = || format!("`tidewire sinks accept {name} --tree {tree}`");
            if let Some(origin) = handle.findings().reported_late_origin() {
                let description = format!(
                    "sink {name} ({tree}) has delivered a write of {origin} that is older than one of its \
                     resolved marks"
                );
                let advice = format!(
                    "recompute the time windows that the destination has closed; this ends after an hour, or with {}",
                    accept()
                );
                problems.push(
                    HealthProblem::new(problem_kinds::SINK_LATE_WRITES, subject(), description)
                        .with_advice(advice),
                );
            }
            let shared = self.gaps.known.lock().shared_rows.get(place).cloned();
            if let Some(start) = shared.filter(|_| handle.check_owner().is_ok()) {
                let description = format!(
                    "sink {name} ({tree}) has delivered a key that starts with \"{start}\" and shares its row with an \
                     element of a collection"
                );
                let advice = format!(
                    "move one of the two values to another key, correct the row with `tidewire sinks resend`, \
                     and run {}",
                    accept()
                );
                problems.push(
                    HealthProblem::new(problem_kinds::SINK_INCOMPLETE, subject(), description)
                        .with_advice(advice),
                );
            }
        }
        problems
    }

    /// Notes that the operator takes the destination as it is.
    pub(super) async fn accept_gaps(&self, place: &SinkKey) -> Result<(), Error> {
        self.settle_prefixes(place).await?;
        self.dismiss_findings(place).await?;
        self.gaps.known.lock().unstored_deletes.remove(place);
        if self.gaps.known.lock().lacking_deletes.contains(place) {
            self.meta.commit(vec![MetaChange::delete(deletes_key(place))]).await?;
        }
        let mut gaps = self.gaps.known.lock();
        gaps.lacking_deletes.remove(place);
        gaps.positions.remove(place);
        Ok(())
    }

    /// Returns a health problem for each gap of a sink that this site delivers.
    pub(super) fn gap_problems(&self) -> Vec<HealthProblem> {
        let (keys, deletes) = {
            let gaps = self.gaps.known.lock();
            (gaps.lacking_keys.clone(), gaps.lacking_deletes.clone())
        };
        let describe = |(tree, name): &SinkKey, cause: &str, remedy: &str| {
            self.handle(tree, name).ok()?.check_owner().ok()?;
            let (subject, description) =
                (ProblemSubject::of_tree(tree).sink(name), format!("sink {name} ({tree}) {cause}"));
            let advice = format!("{remedy} `tidewire sinks accept {name} --tree {tree}`");
            Some(HealthProblem::new(problem_kinds::SINK_INCOMPLETE, subject, description).with_advice(advice))
        };
        let of_keys = keys.iter().filter_map(|(place @ (tree, name), prefixes)| {
            if !patterns_in(prefixes).is_empty() {
                let cause = "has not delivered the earlier items of the streams that were added to it";
                return describe(place, cause, "deliver those streams with a sink of their own, or leave the items out with");
            }
            let remedy = format!(
                "deliver them with `tidewire sinks reset {name} --tree {tree} --to beginning`, or leave them out with"
            );
            describe(place, "has not delivered the existing keys that its key_prefixes used to exclude", &remedy)
        });
        let of_deletes = deletes.iter().filter_map(|place| {
            let cause = "fell off the log and may have missed deletes that the tree has forgotten";
            describe(
                place,
                cause,
                "once it has started over, remove the keys that the tree lacks from its destination, and run",
            )
        });
        let places: Vec<SinkKey> = self.running.lock().keys().cloned().collect();
        let reported = places.iter().filter_map(|place| {
            let (cause, remedy) = self.handle(&place.0, &place.1).ok()?.findings().gap()?;
            describe(place, &cause, &format!("{remedy}, or keep the destination as it is with"))
        });
        let notices = places.iter().flat_map(|place| self.notices_of(place));
        of_keys.chain(of_deletes).chain(reported).chain(notices).collect()
    }

    /// Returns the notices of a sink, if this site delivers it.
    fn notices_of(&self, (tree, name): &SinkKey) -> Vec<HealthProblem> {
        let handle = self.handle(tree, name).ok().filter(|handle| handle.check_owner().is_ok());
        let mut problems = Vec::new();
        for (kind, (cause, advice)) in handle.map(|handle| handle.findings().notices()).unwrap_or_default() {
            let kind = if kind == Findings::CANNOT_READ {
                problem_kinds::SINK_CANNOT_READ
            } else {
                problem_kinds::LOSS_CHECK_UNAVAILABLE
            };
            let subject = ProblemSubject::of_tree(tree).sink(name);
            problems.push(
                HealthProblem::new(kind, subject, format!("sink {name} ({tree}) {cause}"))
                    .with_advice(advice),
            );
        }
        problems
    }
}

impl Cluster {
    /// Starts the task that notices when an append-only destination misses deletes, and stores the findings of sinks.
    pub(super) fn watch_missed_deletes(&self) {
        let (inner, mut rounds) = (Arc::downgrade(&self.0), self.0.tasks.background_loop(CHECK_EVERY));
        self.0.tasks.spawn_until_stopped("check for missed deletes", async move {
            while let Some(cluster) = rounds.next_round_with(&inner).await.map(Cluster) {
                let places: Vec<SinkKey> = cluster.0.sinks.running.lock().keys().cloned().collect();
                for place in places {
                    let unchecked = cluster.0.sinks.gaps.known.lock().unchecked.remove(&place);
                    if let Some(selection) = unchecked
                        && let Some(tree) = cluster.find_tree(place.0.as_str())
                    {
                        cluster.0.sinks.find_gaps(&tree, &place, selection).await;
                    }
                    cluster.note_missed_deletes(&place).await;
                    cluster.0.sinks.note_shared_row(&place).await;
                }
                for tree in cluster.trees() {
                    cluster.0.sinks.share_findings(&tree, &cluster.0.links).await;
                }
            }
        });
    }

    /// Marks a sink that may have missed deletes. Call it before the sink's position is discarded.
    pub(super) async fn note_missed_deletes(&self, place: &SinkKey) {
        let sinks = &self.0.sinks;
        let delivers_keys = sinks
            .handle(&place.0, &place.1)
            .is_ok_and(|handle| handle.stream_items().is_none() && handle.check_owner().is_ok());
        let is_append_only = sinks.gaps.known.lock().append_only.get(place) == Some(&true);
        let position = (delivers_keys && is_append_only).then(|| self.oldest_position(place)).flatten();
        let is_new = position.is_some_and(|position| self.has_lost_deletes(&place.0, position))
            && sinks.gaps.known.lock().lacking_deletes.insert(place.clone());
        let is_unstored = sinks.gaps.known.lock().unstored_deletes.remove(place);
        if is_new || is_unstored {
            let stored = sinks.meta.commit(vec![MetaChange::put(deletes_key(place), "")]).await;
            if let Err(error) = stored {
                tracing::warn!(tree = %place.0, sink = %place.1, %error, "cannot store that a sink has missed deletes");
                sinks.gaps.known.lock().unstored_deletes.insert(place.clone());
            }
        }
    }

    /// Returns the stored position of a sink. If it has started over since the previous call, returns the one before.
    fn oldest_position(&self, place: &SinkKey) -> Option<Lsn> {
        let (cursors, consumer) = (self.0.links.cursors(&place.0).ok()?, consumer_of(&place.1));
        let instance = cursors.sink(&consumer)?.instance;
        let stored = cursors.consumers().into_iter().find(|known| known.name == consumer)?.stored;
        let positions = &mut self.0.sinks.gaps.known.lock().positions;
        let before = positions.remove(place).filter(|(earlier, _)| *earlier != instance);
        positions.extend(stored.map(|stored| (place.clone(), (instance, stored.lsn))));
        before.map(|(_, lsn)| lsn).or(stored.map(|stored| stored.lsn))
    }

    /// Returns whether deletes at or after `position` may be gone from both the log and the state of a tree.
    fn has_lost_deletes(&self, tree: &TreeName, position: Lsn) -> bool {
        // A sink at the first position has delivered nothing that could be deleted.
        let is_lost = |tree: Tree| position < tree.bounds().first && tree.has_forgotten_since(position);
        position > Lsn::ZERO && self.find_tree(tree.as_str()).is_some_and(is_lost)
    }
}
