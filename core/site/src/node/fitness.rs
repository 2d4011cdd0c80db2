//! How a node judges whether it is fit to own the site, and how an unfit or distant owner finds a successor.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidewire_core::clock::HybridClock;
use tidewire_core::id::Hlc;
use tokio::time::{Instant, sleep};

use super::context::NodeContext;
use super::notes::refresh_standbys;
use super::tenure::Tenure;
use super::view::StandbyNote;
use crate::checkpoint::check_room;
use crate::protocol::{Descriptor, FitnessFields};

/// The time between two judgements of an owner, and between its reads of the answers.
const TICK: Duration = Duration::from_secs(1);
/// How long an owner is unfit before it looks for a successor. Each automatic handover doubles this.
const FIRST_WAIT: Duration = Duration::from_secs(10);
/// The limit of that wait, and the time for which an owner must be fit to reset it.
const LONGEST_WAIT: Duration = Duration::from_hours(1);
/// The number of times that an owner reads the notes after asking for them.
const READS_PER_QUESTION: usize = 4;

/// The fields of a standby's note that say whether it should become the owner. Version 0.3 has none of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct StandbyFitness {
    /// The revision of the descriptor by which the node has judged itself.
    pub(super) revision: u64,
    /// Why the node is unfit, if it is.
    pub(super) unfit: Option<String>,
    /// Whether it has downloaded a whole checkpoint, and lacks at most what the latest one adds.
    pub(super) downloaded: bool,
    /// Whether its clock agrees with the site's time, as far as it knows.
    pub(super) clock_agrees: bool,
    /// Whether the node could not check the store against its mark. That does not make it unfit.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) skipped_check: bool,
    /// Its fastest recent read from a database. Only set in a note, and not in that of an older node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) round_trip_ms: Option<u64>,
}

/// What a node knows about its own fitness and that of its standbys.
#[derive(Debug, Default)]
pub(super) struct Fitness {
    /// The trees in the node's configuration file.
    pub(super) trees: BTreeSet<String>,
    pub(super) own: StandbyFitness,
    /// On the owner, the standing in each recent note.
    pub(super) standbys: BTreeMap<String, StandbyFitness>,
    /// On a standby, the site's time minus that of the local clock in milliseconds, or zero if they agree.
    pub(super) clock_correction: i64,
    /// On the owner, the site's time and the steady clock at the last judgement, in milliseconds.
    pub(super) judged_time: Option<(u64, u64)>,
}

impl Fitness {
    /// Forgets what the node knew as a standby, and returns its trees.
    pub(super) fn become_owner(&mut self) -> BTreeSet<String> {
        *self = Self { trees: self.trees.clone(), ..Self::default() };
        self.trees.clone()
    }
}

fn missing_trees(context: &NodeContext, fields: &FitnessFields) -> Option<String> {
    let own = &context.fitness.lock().trees;
    let tree = fields.configured_trees.iter().find(|tree| !own.contains(*tree))?;
    Some(format!(
        "its file lacks tree {tree}; add it, or send the owner SIGHUP once the tree is removed from the owner's file"
    ))
}

/// Returns why a standby is unfit. `clock_lead` is its saved verdict on its clock.
pub(super) async fn judge_standby(
    context: &NodeContext,
    fields: &FitnessFields,
    clock_lead: i64,
) -> Option<String> {
    let (config, tuning) = (&context.config, &context.config.tuning);
    let needed = tuning.disk_reserve_bytes.saturating_add(tuning.journal_bytes);
    let disk = check_room(&config.local_dir(&config.data_dir), needed).await.err();
    let clock = || {
        let side = if clock_lead > 0 { "ahead of" } else { "behind" };
        let seconds = clock_lead.unsigned_abs() / 1_000;
        (clock_lead != 0)
            .then(|| format!("its clock was {seconds} s {side} the owner's; correct the one that is wrong"))
    };
    disk.map(|error| error.to_string()).or_else(|| missing_trees(context, fields)).or_else(clock)
}

/// Returns why a standby must not claim the site even if no other node does.
///
/// The ceiling can never be lowered, so a short turn of a fast clock would cut the site off from its peers.
pub(super) fn find_bar(
    context: &NodeContext,
    descriptor: &Descriptor,
    fields: &FitnessFields,
    clock_lead: i64,
) -> Option<String> {
    let config = &context.config;
    let excess = config.wall.now_millis().saturating_sub(Hlc::new(descriptor.ceiling).millis());
    let is_barred = clock_lead > 0
        && fields.has_peers
        && Duration::from_millis(excess) > config.limits.max_clock_skew()
        && !context.accepts_clock.load(Ordering::Relaxed);
    is_barred.then(|| {
        format!(
            "its clock was {} s ahead of the owner's, so peers would refuse the site's writes; correct the clock, or \
             if it is right, restart this node with `tidewire serve --accept-clock`",
            clock_lead / 1_000
        )
    })
}

/// Returns why the owner is unfit, and publishes the site's time.
async fn judge_owner(tenure: &Tenure, clock: &HybridClock) -> Option<String> {
    let (context, config) = (&tenure.context, &tenure.context.config);
    let standby_agrees = context.fitness.lock().standbys.values().any(|standing| standing.clock_agrees);
    clock.set_standby_agrees(standby_agrees);
    let (time, wall) = (clock.shown_millis(), config.wall.now_millis());
    tenure.owner.set_time(time);
    context.fitness.lock().judged_time = Some((time, config.wall.steady_millis()));
    // A doubt that leaves the time as it is would hold on every standby that agrees with that time.
    let differs = Duration::from_millis(time.abs_diff(wall)) > config.limits.max_clock_skew();
    let disk = check_room(&tenure.dir, tenure.journaled.room_needed()).await.err();
    let doubt = || differs.then(|| "it does not trust its clock; correct it".to_owned());
    disk.map(|error| error.to_string())
        .or_else(|| missing_trees(context, &tenure.owner.fitness()))
        .or_else(doubt)
}

/// Judges the owner regularly, and returns a fit standby once the owner has been unfit or distant for long enough.
pub(super) async fn await_successor(
    tenure: &Tenure,
    clock: &HybridClock,
    has_peers: impl Fn() -> bool,
) -> String {
    let (context, owner) = (&tenure.context, &tenure.owner);
    let (mut since, mut was_fit, mut next_question) = (Instant::now(), true, Instant::now());
    loop {
        let (unfit, has_peers) = (judge_owner(tenure, clock).await, has_peers());
        if std::mem::replace(&mut was_fit, unfit.is_none()) != was_fit {
            (since, next_question) = (Instant::now(), Instant::now());
        }
        owner.change_fitness(|fields| {
            fields.has_peers = has_peers;
            if was_fit {
                fields.unfit = 0;
                fields.handovers = if since.elapsed() >= LONGEST_WAIT { 0 } else { fields.handovers };
            }
        });
        context.fitness.lock().own.unfit.clone_from(&unfit);
        let handovers = owner.fitness().handovers;
        let wait = FIRST_WAIT.saturating_mul(2_u32.saturating_pow(handovers)).min(LONGEST_WAIT);
        let is_closer = |note: &StandbyNote| is_worth_following(tenure, note, wait);
        let is_due =
            if was_fit { context.view.get().standbys.iter().any(is_closer) } else { since.elapsed() >= wait };
        if is_due && Instant::now() >= next_question {
            if let Some(successor) = ask_standbys(tenure, |note| !was_fit || is_closer(note)).await
                && (was_fit || judge_owner(tenure, clock).await.is_some())
            {
                if let Some(reason) = unfit {
                    tracing::warn!(reason, successor, "this node is unfit to own the site; handing it over");
                } else {
                    tracing::info!(successor, "another node is closer to the store; handing the site over");
                }
                // The handover may end like a crash, so it is counted beforehand.
                owner.change_fitness(|fields| fields.handovers = handovers.saturating_add(1));
                owner.announced().await;
                return successor;
            }
            next_question = Instant::now() + context.config.tuning.note_every;
        }
        sleep(TICK).await;
    }
}

/// Returns whether a handover to this standby would make writes faster, and change or interrupt nothing else.
fn is_worth_following(tenure: &Tenure, note: &StandbyNote, wait: Duration) -> bool {
    tenure.context.distances.lock().has_been_closer(&note.name, wait)
        && note.settings_checksum == tenure.context.settings_checksum()
        && note.version == env!("CARGO_PKG_VERSION")
        && note.url != tenure.context.config.url
        && tenure.checkpointer.moving.try_lock().is_ok()
}

/// Asks the standbys to judge themselves again, and returns a wanted one that answers that it can take over.
async fn ask_standbys(tenure: &Tenure, is_wanted: impl Fn(&StandbyNote) -> bool) -> Option<String> {
    let (context, owner) = (&tenure.context, &tenure.owner);
    let asked = owner.descriptor().revision.saturating_add(1);
    owner.change_fitness(|fields| fields.unfit = asked);
    owner.announced().await;
    for _ in 0..READS_PER_QUESTION {
        sleep(TICK).await;
        let mut notes = refresh_standbys(context, &owner.place(), &owner.descriptor()).await.ok()?;
        let standings = context.fitness.lock().standbys.clone();
        notes.retain(|note| {
            let is_fit = |standing: &StandbyFitness| {
                standing.revision >= asked && standing.unfit.is_none() && standing.downloaded
            };
            note.problem.is_none() && !note.has_namesake && standings.get(&note.name).is_some_and(is_fit)
        });
        let best = notes.into_iter().filter(&is_wanted).min_by_key(|note| {
            let distance = standings[&note.name].round_trip_ms.unwrap_or(u64::MAX);
            (note.settings_checksum != context.settings_checksum(), note.missing_bytes, distance)
        });
        // Only this node can repair the store.
        if let Some(best) = best.filter(|_| tenure.checkpointer.audit.lock().lost.is_empty()) {
            return Some(best.name);
        }
    }
    None
}
