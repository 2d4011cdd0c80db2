//! The steps that are operator commands. Each runs in the background until it ends or its site stops.

use std::fmt::Debug;

use tidewire_cluster::retirement::{RetireOptions, RetirementState, ReturnMode};
use tidewire_cluster::{ConsumerState, Error, KeyDifference};
use tokio::time::{Instant, timeout};

use super::repairs::is_unexpected;
use super::run::{Fate, Run};
use super::steps::Step;
use super::{CONSUMER, SECOND, SINK, TREE};
use crate::streams::consumer_failover::STREAMS;

impl Run {
    /// Starts a command on a site. `worked` tells from its result whether it did something. A command may be refused or
    /// fail, but it must not hang.
    pub(super) fn issue<T: Debug + Send + 'static>(
        &mut self,
        (step, at, arguments): (Step, usize, &str),
        worked: fn(&T) -> bool,
        command: impl Future<Output = Result<T, Error>> + Send + 'static,
    ) {
        let (journal, name) = (self.journal.clone(), format!("{step:?} {arguments} on {}", self.id(at)));
        journal.note(&name);
        self.has_excluded_site |= matches!(step, Step::Seal | Step::Retire);
        self.states[at].commands.spawn(async move {
            let result = timeout(120 * SECOND, command).await;
            assert!(result.is_ok(), "{name} hangs");
            let outcome = match result.expect("checked above") {
                Ok(outcome) => {
                    if worked(&outcome) {
                        journal.succeed(step);
                    }
                    format!("{outcome:?}")
                }
                Err(error) => format!("failed: {error}"),
            };
            journal.note(&format!("    {name}: {outcome:.300}"));
        });
    }

    /// Returns `None` if the step is not a command that makes sense now.
    pub(super) fn command(&mut self, step: Step) -> Option<()> {
        let at = self.pick(&self.running(&self.full_members()))?;
        let others: Vec<usize> = self.full_members().into_iter().filter(|other| *other != at).collect();
        let other = self.pick(&others)?;
        let (cluster, tree, peer) = (self.cluster(at), self.world.tree(at), self.id(other).to_string());
        let (of_peer, plain, to) = ((step, at, peer.as_str()), (step, at, ""), peer.clone());
        match step {
            Step::Retire | Step::Seal | Step::Readmit => return self.change_membership(step),
            Step::CompleteReturn if matches!(self.round.fate, Fate::Stranded | Fate::Returned) => {
                self.complete_return(at)
            }
            Step::FailOverStreams | Step::FailOverConsumer => return self.fail_over(step),
            Step::MoveStreams | Step::MoveConsumer => return self.move_home(step, at, other),
            Step::PausePeer => self.issue(of_peer, |_| true, async move { cluster.pause_peer(&to).await }),
            Step::ResumePeer => {
                let paused = cluster.peers().into_iter().find(|peer| peer.paused && !peer.sealed)?.id;
                // Resuming the victim would also readmit it.
                (paused != self.id(self.round.victim).as_str() || self.round.fate == Fate::Present)
                    .then_some(())?;
                let to = paused.clone();
                self.issue(
                    (step, at, paused.as_str()),
                    |_| true,
                    async move { cluster.resume_peer(&to).await },
                );
            }
            Step::PauseSink => {
                self.states[at].has_paused_sink = true;
                self.issue(plain, |_| true, async move { cluster.pause_sink(TREE, SINK).await });
            }
            Step::ResumeSink => {
                self.has_paused_sink(at).then_some(())?;
                self.issue(plain, |_| true, async move { cluster.resume_sink(TREE, SINK).await });
            }
            Step::PauseConsumer => {
                self.issue(
                    plain,
                    |_| true,
                    async move { tree.consumer(CONSUMER).pause("maintenance").await },
                );
            }
            Step::ResumeConsumer => {
                matches!(tree.consumer(CONSUMER).info().ok()??.state, ConsumerState::Paused(_))
                    .then_some(())?;
                self.issue(plain, |_| true, async move { tree.consumer(CONSUMER).resume().await });
            }
            Step::AppendRolledBack => self.append_rolled_back(at, self.pick(&STREAMS)?),
            Step::TakeOverSink => self.take_over_sink(at),
            Step::Reseed => self.reseed(at, other),
            Step::Gc => self.issue(plain, |_| true, async move { cluster.gc(TREE, false).await.map(drop) }),
            Step::AcceptLoss => {
                self.issue(plain, |_| true, async move { cluster.accept_loss(None).await.map(drop) });
            }
            Step::Verify => self.verify(at, other),
            Step::Repair => self.repair(at, other),
            _ => return None,
        }
        Some(())
    }

    fn change_membership(&mut self, step: Step) -> Option<()> {
        (self.round.fate != Fate::Present).then_some(())?;
        let (survivors, victim) = (self.running(&self.survivors()), self.round.victim);
        let at = self.pick(&survivors)?;
        let accepts_loss = self.world.random.chance(0.4);
        match step {
            Step::Retire if self.is_careful => self.retire(at, self.round.heir, false),
            Step::Retire => self.retire(at, self.pick(&self.survivors())?, accepts_loss),
            Step::Seal => {
                (!self.has_sealed(at, victim) || self.world.random.chance(0.1)).then_some(())?;
                for at in if self.world.random.chance(0.7) { survivors } else { vec![at] } {
                    let (cluster, id) = (self.cluster(at), self.id(victim));
                    self.issue((step, at, ""), |_| true, async move { cluster.seal_peer(id.as_str()).await });
                }
            }
            _ => {
                let is_out = self.has_sealed(at, victim) || self.knows_retirement(at);
                (is_out && self.round.fate != Fate::Destroyed).then_some(())?;
                self.readmit(at);
            }
        }
        Some(())
    }

    /// Returns whether a site has accepted a notice that retires the victim.
    pub(super) fn knows_retirement(&self, at: usize) -> bool {
        let victim = self.id(self.round.victim);
        self.cluster(at).retirements().iter().any(|retired| retired.id == victim.as_str())
    }

    pub(super) fn retire(&mut self, at: usize, heir: usize, accept_loss: bool) {
        self.round.has_failover = true;
        self.round.has_rivals |= heir != self.round.heir || accept_loss && !self.is_careful;
        let (cluster, victim) = (self.cluster(at), self.id(self.round.victim));
        let options = RetireOptions { heir: Some(self.id(heir).to_string()), dry_run: false, accept_loss };
        let arguments = format!("with heir {}, accept_loss {accept_loss}", self.id(heir));
        let command = async move {
            let report = cluster.retire_peers(&[victim.as_str()], &options).await?;
            Ok::<_, Error>((report.state, report.obstacles, report.warnings))
        };
        self.issue(
            (Step::Retire, at, arguments.as_str()),
            |report| report.0 == RetirementState::Complete,
            command,
        );
    }

    pub(super) fn complete_return(&mut self, at: usize) {
        let (cluster, victim) = (self.cluster(at), self.id(self.round.victim));
        let command = async move {
            let (began, mut mode, mut done) = (Instant::now(), ReturnMode::Begin, Vec::new());
            loop {
                let report = cluster.complete_return(victim.as_str(), mode).await?;
                done.extend(report.done);
                if mode == ReturnMode::Begin && report.state == RetirementState::Blocked {
                    // The operator gives up the victim's open sagas.
                    cluster.resume_peer(victim.as_str()).await?;
                }
                if report.state != RetirementState::InProgress || began.elapsed() > 20 * SECOND {
                    return Ok::<_, Error>((report.state, done, report.obstacles, report.waiting));
                }
                mode = ReturnMode::Continue;
            }
        };
        self.issue((Step::CompleteReturn, at, ""), |report| report.0 == RetirementState::Complete, command);
    }

    pub(super) fn readmit(&mut self, at: usize) {
        let (cluster, victim) = (self.cluster(at), self.id(self.round.victim));
        self.issue(
            (Step::Readmit, at, ""),
            |_| true,
            async move { cluster.resume_peer(victim.as_str()).await },
        );
    }

    fn fail_over(&mut self, step: Step) -> Option<()> {
        let (victim, heir, survivors) = (self.round.victim, self.round.heir, self.survivors());
        let at = if self.is_careful { heir } else { self.pick(&survivors)? };
        self.has_sealed(at, victim).then_some(())?;
        self.observe();
        let is_level = |other: &usize| {
            self.has_sealed(*other, victim) && self.records(*other, victim) <= self.records(at, victim)
        };
        let is_safe = at == heir && survivors.iter().all(is_level);
        let (cluster, tree, lost) = (self.cluster(at), self.world.tree(at), self.id(victim));
        let path = self.pick(&STREAMS)?;
        let home = match step {
            Step::FailOverStreams => tree.stream(path).local_info().ok()??.home,
            _ => tree.consumer(CONSUMER).info().ok()??.home,
        };
        (home == lost.as_str() && (is_safe || !self.is_careful)).then_some(())?;
        self.round.has_failover = true;
        self.round.has_rivals |= !is_safe;
        if step == Step::FailOverConsumer {
            let command = async move { cluster.take_consumer_over(TREE, CONSUMER).await };
            self.issue((step, at, ""), |is_taken| *is_taken, command);
        } else {
            let command = async move {
                let streams = cluster.take_streams_over(TREE, path).await?;
                Ok::<_, Error>((streams, cluster.take_consumers_over(TREE, path).await?))
            };
            self.issue((step, at, path), |taken| !taken.0.is_empty(), command);
        }
        Some(())
    }

    /// Moves a stream, or all streams with their consumer, or the consumer alone.
    fn move_home(&mut self, step: Step, at: usize, other: usize) -> Option<()> {
        let (cluster, tree, to) = (self.cluster(at), self.world.tree(at), self.id(other).to_string());
        let path = self.pick(&STREAMS)?;
        let home = match step {
            Step::MoveStreams => tree.stream(path).local_info().ok()??.home,
            _ => tree.consumer(CONSUMER).info().ok()??.home,
        };
        let is_outdated = at == self.round.victim && self.round.fate != Fate::Present
            || self.round.restored == Some(at) && self.states[at].was_lost;
        let makes_rival = is_outdated && other != self.round.heir;
        (home == self.id(at).as_str() && !(makes_rival && self.is_careful)).then_some(())?;
        self.round.has_rivals |= makes_rival;
        let prefix = if self.world.random.chance(0.3) { "of/" } else { path };
        if step == Step::MoveConsumer {
            let arguments = format!("to {to}");
            let command = async move { cluster.move_consumer(TREE, CONSUMER, &to).await };
            self.issue((step, at, arguments.as_str()), |is_moved| *is_moved, command);
        } else {
            let arguments = format!("{prefix} to {to}");
            let command = async move {
                let streams = cluster.move_streams(TREE, prefix, &to).await?;
                Ok::<_, Error>((streams, cluster.move_consumers(TREE, prefix, &to).await?))
            };
            self.issue((step, at, arguments.as_str()), |moved| !moved.0.is_empty(), command);
        }
        Some(())
    }

    pub(super) fn append_rolled_back(&mut self, at: usize, path: &'static str) {
        let stream = self.world.tree(at).stream(path);
        let command = async move { stream.append_left_out().await.map(|positions| positions.len()) };
        self.issue((Step::AppendRolledBack, at, path), |count| *count > 0, command);
    }

    fn take_over_sink(&mut self, at: usize) {
        let cluster = self.cluster(at);
        let command = async move { cluster.take_over_sink(TREE, SINK).await };
        self.issue((Step::TakeOverSink, at, ""), |taken| taken.former_owner.is_some(), command);
    }

    pub(super) fn reseed(&mut self, at: usize, from: usize) {
        let (cluster, from) = (self.cluster(at), self.id(from));
        let arguments = format!("from {from}");
        let command = async move { cluster.reseed(from.as_str(), None).await };
        self.issue((Step::Reseed, at, arguments.as_str()), |_| true, command);
    }

    fn verify(&mut self, at: usize, other: usize) {
        let (tree, peer, differences) = (self.world.tree(at), self.id(other), self.differences.clone());
        let arguments = format!("against {peer}");
        let command = async move {
            let found = tree.verify(peer.as_str()).await?;
            let is_real = |key: &&KeyDifference| is_unexpected(key);
            differences.lock().extend(found.differences.iter().filter(is_real).map(|key| format!("{key:?}")));
            Ok::<_, Error>((found.keys, found.differences.len()))
        };
        self.issue((Step::Verify, at, arguments.as_str()), |found| found.0 > 0, command);
    }
}
