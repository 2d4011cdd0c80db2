//! The steps of a run, and those among them that happen to sites and links.

use std::collections::BTreeSet;
use std::time::Duration;

use tidewire_cluster::Tree;
use tidewire_core::meta::{MetaChange, MetaStore};
use tokio::time::sleep;

use super::run::{Fate, Kept, PARTIAL, Run};
use super::{SECOND, SECOND_TREE, TREE};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Step {
    Cut,
    Heal,
    Delay,
    Crash,
    Restart,
    /// Leaves everything as it is for long enough that the stall watcher judges it.
    Wait,
    /// Ends the faults among the survivors, which then have to show each other's writes.
    Calm,
    Destroy,
    Strand,
    Return,
    Replace,
    Backup,
    Restore,
    Retire,
    Seal,
    Readmit,
    /// Runs `peers resume --complete` for the victim, and interrupts it if it takes long.
    CompleteReturn,
    PausePeer,
    ResumePeer,
    PauseSink,
    ResumeSink,
    PauseConsumer,
    ResumeConsumer,
    MoveStreams,
    MoveConsumer,
    FailOverStreams,
    FailOverConsumer,
    AppendRolledBack,
    TakeOverSink,
    Reseed,
    Gc,
    AcceptLoss,
    Verify,
    /// Damages a key, and repairs it from another site.
    Repair,
    Batch,
    /// Cuts the link of one tree, and writes a batch whose other part arrives.
    CutTree,
    PrepareSaga,
    CommitSaga,
    AbortSaga,
    ExpireSaga,
    /// Commits or aborts a saga that another site began.
    InheritSaga,
    DeleteWhere,
    CreateTree,
    DeleteTree,
    /// Moves the home of the scratch tree while a client writes to it.
    MoveTree,
    DumpAndLoad,
    ReloadLimits,
    KeyStream,
    SkipInStream,
    Reclaim,
    RetryForever,
    /// Creates a webhook subscription.
    Subscribe,
    Unsubscribe,
    AcceptSink,
}

/// Each step with its weight. A step that is not possible at the moment is drawn again.
const STEPS: [(Step, usize); 34] = [
    (Step::Cut, 4),
    (Step::Heal, 4),
    (Step::Delay, 2),
    (Step::Crash, 3),
    (Step::Restart, 8),
    (Step::Wait, 2),
    (Step::Calm, 2),
    (Step::Destroy, 6),
    (Step::Strand, 8),
    (Step::Return, 3),
    (Step::Replace, 4),
    (Step::Backup, 3),
    (Step::Restore, 2),
    (Step::Retire, 5),
    (Step::Seal, 6),
    (Step::Readmit, 4),
    (Step::CompleteReturn, 3),
    (Step::PausePeer, 2),
    (Step::ResumePeer, 6),
    (Step::PauseSink, 2),
    (Step::ResumeSink, 6),
    (Step::PauseConsumer, 2),
    (Step::ResumeConsumer, 6),
    (Step::MoveStreams, 10),
    (Step::MoveConsumer, 8),
    (Step::FailOverStreams, 12),
    (Step::FailOverConsumer, 12),
    (Step::AppendRolledBack, 2),
    (Step::TakeOverSink, 4),
    (Step::Reseed, 2),
    (Step::Gc, 2),
    (Step::AcceptLoss, 1),
    (Step::Verify, 2),
    (Step::Repair, 3),
];

/// The steps that concern trees and their contents, with their weights. One of them precedes each of the other steps.
const DATA_STEPS: [(Step, usize); 14] = [
    (Step::Batch, 8),
    (Step::CutTree, 2),
    (Step::PrepareSaga, 6),
    (Step::CommitSaga, 4),
    (Step::AbortSaga, 1),
    (Step::ExpireSaga, 1),
    (Step::InheritSaga, 6),
    (Step::DeleteWhere, 3),
    (Step::CreateTree, 2),
    (Step::DeleteTree, 2),
    (Step::MoveTree, 8),
    (Step::DumpAndLoad, 1),
    (Step::ReloadLimits, 2),
    (Step::KeyStream, 2),
];

pub(super) fn all_steps() -> impl Iterator<Item = Step> {
    STEPS.into_iter().chain(DATA_STEPS).map(|(step, _)| step)
}

impl Run {
    /// Takes one of the [`DATA_STEPS`]. Its writes are often still in progress when the next step begins.
    pub(super) async fn random_data_step(&mut self, excluded: &BTreeSet<Step>) {
        let allowed = DATA_STEPS.iter().filter(|(step, _)| !excluded.contains(step));
        let lots: Vec<Step> = allowed.flat_map(|(step, weight)| vec![*step; *weight]).collect();
        for _ in 0..10 {
            let sites = self.running(&self.full_members());
            let (Some(step), Some(at)) = (self.pick(&lots), self.pick(&sites)) else { return };
            let taken = match step {
                Step::Batch => self.write_pair(at),
                Step::CutTree => self.cut_tree(at),
                Step::DeleteWhere => self.delete_finished_jobs(at),
                Step::CreateTree | Step::DeleteTree => self.change_scratch_tree(step, at).await,
                Step::MoveTree => self.move_scratch_tree(at),
                Step::KeyStream => self.put_numbered_key(at),
                Step::DumpAndLoad => self.dump_and_load(at).await,
                Step::ReloadLimits => self.reload_limits(at).await,
                _ => self.saga_step(step, at),
            };
            if taken.is_some() {
                return sleep(Duration::from_millis(self.world.random.below(10))).await;
            }
        }
    }

    /// Takes a step. The pause after it is often shorter than a command takes, so that commands overlap.
    pub(super) async fn random_step(&mut self, excluded: &BTreeSet<Step>) {
        let allowed = STEPS.iter().filter(|(step, _)| !excluded.contains(step));
        // Steps that have not succeeded yet are preferred, so that a few seeds cover all of them.
        let succeeded = self.journal.succeeded();
        let factor = |step: &Step| if succeeded.contains(step) { 1 } else { 3 };
        let lots: Vec<Step> = allowed.flat_map(|(step, weight)| vec![*step; weight * factor(step)]).collect();
        for _ in 0..100 {
            let step = self.pick(&lots).expect("some steps are allowed");
            if self.take(step).await.is_some() {
                break;
            }
        }
        let longest = if self.world.random.chance(0.4) { 30 } else { 3_000 };
        self.pass(Duration::from_millis(1 + self.world.random.below(longest))).await;
    }

    /// Returns `None` if the step is not possible now.
    async fn take(&mut self, step: Step) -> Option<()> {
        let at = self.pick(&self.members)?;
        let other = self.pick(&self.members_except(at))?;
        let (here, there, is_up) = (self.id(at), self.id(other), self.world.sites[at].is_up());
        let mut text = String::new();
        match step {
            Step::Cut if self.world.random.chance(0.3) => {
                self.world.network.cut_one_way(&here, &there);
                text = format!("from {here} to {there}");
            }
            Step::Cut => {
                self.world.network.cut(&here, &there);
                text = format!("between {here} and {there}");
            }
            Step::Heal => self.heal_links(),
            Step::Delay => {
                let longest = Duration::from_millis(self.world.random.below(200));
                self.world.network.set_delay(&here, &there, longest / 2, longest);
                text = format!("between {here} and {there}: {longest:?}");
            }
            Step::Crash if is_up => {
                self.stop(at, self.world.random.chance(0.8)).await;
                if self.world.random.chance(0.5) {
                    self.start(at).await;
                }
            }
            Step::Restart if !is_up => self.start(at).await,
            Step::Wait if !self.has_waited && self.round.fate != Fate::Present => {
                self.has_waited = true;
                self.pass(66 * SECOND).await;
            }
            Step::Calm if self.round.restored.is_none() => self.check_survivors_keep_going().await,
            Step::Destroy if self.round.fate == Fate::Present => self.lose(Fate::Destroyed).await,
            Step::Strand if self.round.fate == Fate::Present => self.lose(Fate::Stranded).await,
            Step::Return if self.round.fate == Fate::Stranded => {
                self.round.fate = Fate::Returned;
                self.heal_links();
            }
            Step::Replace => return self.replace().await,
            Step::Backup if is_up && at != PARTIAL => {
                self.states[at].backup = Some(self.world.sites[at].backup());
                text = format!("of {here}");
            }
            Step::Restore => return self.restore(at).await,
            _ => return self.command(step),
        }
        self.done(step, &text);
        Some(())
    }

    pub(super) fn members_except(&self, at: usize) -> Vec<usize> {
        self.members.iter().copied().filter(|other| *other != at).collect()
    }

    /// Heals every link, except those of a stranded site.
    pub(super) fn heal_links(&self) {
        let stranded = (self.round.fate == Fate::Stranded).then_some(self.round.victim);
        let reachable = || self.members.iter().copied().filter(|at| Some(*at) != stranded);
        for (at, other) in reachable().flat_map(|at| reachable().map(move |other| (at, other))) {
            if at != other {
                self.world.network.heal(&self.id(at), &self.id(other));
                self.world.heal_tree(at, other, TREE);
                self.world.heal_tree(at, other, SECOND_TREE);
            }
        }
    }

    /// Cuts the victim's links one by one, so that the survivors have different amounts of its writes.
    async fn lose(&mut self, fate: Fate) {
        let (victim, id) = (self.round.victim, self.id(self.round.victim));
        let mut others = self.members_except(victim);
        while let Some(other) = self.pick(&others) {
            others.retain(|at| *at != other);
            self.world.network.cut(&id, &self.id(other));
            self.journal.note(&format!("{id} loses its link to {}", self.id(other)));
            if self.world.random.chance(0.8) {
                self.world.network.break_links(&id, &self.id(other));
            }
            self.pass(Duration::from_millis(self.world.random.below(2_000))).await;
        }
        if fate == Fate::Destroyed {
            self.stop(victim, true).await;
            self.members.retain(|at| *at != victim);
        }
        self.round.fate = fate;
        self.states[victim].was_lost = true;
        self.inherited = self.contents(&self.survivors());
    }

    /// Adds an empty site in place of a destroyed one, whether or not that one is retired yet.
    pub(super) async fn replace(&mut self) -> Option<()> {
        (self.round.fate == Fate::Destroyed && !self.round.is_replaced).then_some(())?;
        let new = self.next_spare;
        (self.next_spare, self.round.is_replaced) = (new + 1, true);
        self.introduce(new).await;
        self.start(new).await;
        self.done(Step::Replace, "");
        Some(())
    }

    /// Crashes a site and restores its last backup, which may be from an earlier round.
    async fn restore(&mut self, at: usize) -> Option<()> {
        self.observe();
        // The site gets its newer writes back from the survivors, so no other site may have more of them than they do.
        let most = |sites: &[usize]| {
            let (others, origin) = (sites.iter().filter(|other| **other != at), self.id(at).tag());
            let in_second_tree =
                |other: &usize| self.states[*other].second_records.get(&origin).copied().unwrap_or(0);
            (others.clone().map(|other| self.records(*other, at)).max(), others.map(in_second_tree).max())
        };
        let is_recoverable = most(&self.survivors()) == most(&self.members);
        (self.round.restored.is_none() && is_recoverable).then_some(())?;
        self.restore_backup(at).await
    }

    /// Restores a site's last backup without checking which sites have its newer writes.
    pub(super) async fn restore_backup(&mut self, at: usize) -> Option<()> {
        let backup = self.states[at].backup.take()?;
        if self.world.sites[at].is_up() {
            self.stop(at, true).await;
        }
        backup.1.commit(vec![MetaChange::put("restored", "1")]).await.expect("stored");
        self.world.sites[at].restore_alone(backup).await;
        self.round.restored = Some(at);
        self.states[at].was_restored = true;
        // The backup may lack the scratch tree, and the peers would refuse a new one with the same name.
        self.delete_scratch_tree().await;
        if at != self.round.victim {
            self.inherited = Kept::default();
        }
        self.release_promises_of(at);
        self.done(Step::Restore, &format!("of {}", self.id(at)));
        self.start(at).await;
        self.round.restored_letters =
            self.both_trees(at).iter().flat_map(Tree::dead_letters).map(|letter| letter.origin).collect();
        self.repeat_readmissions(at).await;
        Some(())
    }

    /// Readmits the sites that were sealed or retired when a restored backup was taken, as the manual advises.
    async fn repeat_readmissions(&self, at: usize) {
        let cluster = self.cluster(at);
        for other in self.members_except(at) {
            let id = self.id(other);
            let is_retired = cluster.retirements().iter().any(|retired| retired.id == id.as_str());
            let is_lost = other == self.round.victim && self.round.fate != Fate::Present;
            if (is_retired || self.has_sealed(at, other)) && !is_lost {
                let result = cluster.resume_peer(id.as_str()).await;
                self.journal.note(&format!("{} readmits {id} again: {result:?}", self.id(at)));
            }
        }
    }
}
