//! The course of the demo: starts the sites, causes the outages on a schedule, and waits for the sites to agree.

use std::io;
use std::path::Path;
use std::time::Duration;

use tidewire_cluster::local::{LocalSite, Probes, connect_all};
use tidewire_cluster::status::{Direction, Status};
use tidewire_core::causal::VersionVector;
use tidewire_core::error::Error;
use tidewire_core::tasks::{Tasks, Threads};
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::board::Board;
use super::failure::DemoFailure;
use super::site_loss::SiteLoss;
use super::stall::StallDetector;
use super::story::{self, StoryEvent};
use super::summary::{self, Measurements};
use super::table::{Progress, SiteRow, SiteState};
use super::topic::Topic;
use super::verdict::{Checks, counted};
use super::workload::{SHARED_KEYS, Write, fingerprint, writes};
use super::writers::Writers;

const NAMES: [&str; 3] = ["eu-west", "us-east", "ap-south"];
/// The two sites whose link is cut.
const CUT: [usize; 2] = [0, 1];
/// The site that is killed. It also feeds the Kafka topic.
const KILLED: usize = 2;

/// The schedule counts ticks instead of time, so it stretches when the machine is too busy to keep up.
const TICK: Duration = Duration::from_millis(100);
const CUT_AT: u64 = 25;
const HEAL_AT: u64 = 45;
const KILL_AT: u64 = 60;
const RESTART_AT: u64 = 70;
/// Ticks without progress before the demo gives up. This exceeds the longest pause between two retries of a link or sink.
const STALL_TICKS: u32 = 400;
/// Without a live table, a progress line is printed after this much silence.
const LONGEST_SILENCE: Duration = Duration::from_secs(15);

const CONFLICTS: &str = "tidewire_conflicts_total";
const REPLICATED: &str = "tidewire_applied_records_total";

/// Sites that are catching up after an outage.
struct Recovery {
    sites: &'static [usize],
    since: Instant,
    /// Covers every write that had been made when the outage ended.
    target: VersionVector,
}

struct Demo<'a> {
    board: &'a Board,
    sites: Vec<LocalSite>,
    states: [SiteState; 3],
    writers: [Writers; 3],
    topic: Option<Topic>,
    probes: Probes,
    tasks: Tasks,
    recoveries: Vec<Recovery>,
    /// The counters of the killed site, which start from zero when it restarts.
    conflicts_before_kill: u64,
    replicated_before_kill: u64,
    started: Instant,
    last_entry: Instant,
}

/// Plays the demo with its data in `dir`, and returns whether every check passed.
pub(super) async fn play(
    seed: u64,
    brokers: Option<&str>,
    dir: &Path,
    board: &Board,
) -> Result<bool, DemoFailure> {
    let topic = brokers.map(Topic::new).transpose()?;
    board.print(&story::introduction(dir))?;
    let started = Instant::now();
    let mut sites = Vec::new();
    for name in NAMES {
        sites.push(LocalSite::start(name, dir).await?);
    }
    connect_all(&sites).await?;
    let mut demo = Demo {
        board,
        sites,
        states: [SiteState::Running; 3],
        writers: Default::default(),
        topic,
        probes: Probes::default(),
        tasks: Tasks::new(Threads::Spawn),
        recoveries: Vec::new(),
        conflicts_before_kill: 0,
        replicated_before_kill: 0,
        started,
        last_entry: started,
    };
    let passed = demo.play(seed, dir).await?;
    demo.tasks.join().await;
    for site in &mut demo.sites {
        site.shutdown().await?;
    }
    board.print(&summary::conclusion(passed))?;
    Ok(passed)
}

impl Demo<'_> {
    async fn play(&mut self, seed: u64, dir: &Path) -> Result<bool, DemoFailure> {
        self.tell(&StoryEvent::SitesStarted { sites: NAMES })?;
        if let Some(topic) = self.topic.clone() {
            topic.feed_from(&self.sites[KILLED]).await?;
            self.tell(&StoryEvent::SinkStarted { site: NAMES[KILLED], topic: topic.name() })?;
        }

        let work: Vec<Vec<Write>> = NAMES.iter().map(|name| writes(seed, name)).collect();
        let fingerprint = fingerprint(work.iter().flatten());
        let total: u64 = work.iter().map(|work| work.len() as u64).sum();
        (0..NAMES.len()).for_each(|site| self.attach(site));
        self.tell(&StoryEvent::WritesStarted { total, shared_keys: SHARED_KEYS })?;
        let writing_since = Instant::now();
        for (writers, work) in self.writers.iter().zip(work) {
            writers.start(&self.tasks, &self.probes, work);
        }

        let mut checks = self.run_schedule(total).await?;
        let measurements = self.measure(seed, fingerprint, writing_since.elapsed());
        self.board.remove_table();
        if checks.passed() {
            self.tell(&StoryEvent::SitesAgree)?;
            let loss = SiteLoss { board: self.board, started: self.started, dir, sites: &mut self.sites };
            checks = loss.play(&checks).await?;
        }
        let mut topic_check = None;
        if let Some(topic) = self.topic.clone() {
            if checks.passed() {
                self.tell(&StoryEvent::SinkCaughtUp)?;
            }
            self.tell(&StoryEvent::ReadingTopic)?;
            topic_check = Some(topic.compare(&self.sites[KILLED]).await);
        }

        // The results of the sites are shown even if the topic could not be read.
        self.board.print(&summary::measured(&measurements))?;
        self.board.print(&summary::verified(&checks))?;
        let Some(topic_check) = topic_check.transpose()? else { return Ok(checks.passed()) };
        self.board.print(&[summary::topic_verified(&topic_check, NAMES[KILLED])])?;
        Ok(checks.passed() && topic_check.matches)
    }

    /// Causes the outages, then waits until the checks pass or the demo stalls.
    async fn run_schedule(&mut self, total: u64) -> Result<Checks, DemoFailure> {
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut stall = StallDetector::default();
        let (mut tick, mut writes_finished) = (0, false);
        loop {
            ticks.tick().await;
            match tick {
                CUT_AT => self.cut_link()?,
                HEAL_AT => self.restore_link()?,
                KILL_AT => self.kill_site().await?,
                RESTART_AT => self.restart_site().await?,
                _ => {}
            }
            self.finish_recoveries(false)?;
            let progress = self.progress();
            self.board.update_table(&progress);
            let (accepted, backlog) = (progress.writes(), progress.backlog());

            if accepted == total && !writes_finished {
                writes_finished = true;
                self.tell(&StoryEvent::WritesFinished { total })?;
            }
            // The checks read all data, so they wait until they have a chance to pass.
            if writes_finished && tick > RESTART_AT && backlog == 0 {
                let checks = Checks::of(&self.sites, accepted, total);
                if checks.passed() {
                    self.finish_recoveries(true)?;
                    return Ok(checks);
                }
            }
            if stall.observe(accepted, backlog) >= STALL_TICKS {
                self.tell(&StoryEvent::GaveUp { waited: TICK * STALL_TICKS })?;
                return Ok(Checks::of(&self.sites, accepted, total));
            }
            if !self.board.has_table() && self.last_entry.elapsed() >= LONGEST_SILENCE {
                self.tell(&StoryEvent::StillRunning { accepted, total, backlog })?;
            }
            tick += 1;
        }
    }

    fn cut_link(&mut self) -> Result<(), DemoFailure> {
        self.switch_link(LocalSite::cut)?;
        CUT.into_iter().for_each(|site| self.states[site] = SiteState::LinkCut);
        Ok(self.tell(&StoryEvent::LinkCut { sites: CUT.map(|site| NAMES[site]) })?)
    }

    fn restore_link(&mut self) -> Result<(), DemoFailure> {
        let progress = self.progress();
        self.switch_link(LocalSite::heal)?;
        self.start_recovery(&CUT);
        let behind = CUT.map(|site| progress.sites[site].behind);
        Ok(self.tell(&StoryEvent::LinkRestored { sites: CUT.map(|site| NAMES[site]), behind })?)
    }

    /// Cuts or restores the link at both of its ends.
    fn switch_link(&self, switch: fn(&LocalSite, &str) -> Result<(), Error>) -> Result<(), Error> {
        let [first, second] = CUT;
        switch(&self.sites[first], NAMES[second])?;
        switch(&self.sites[second], NAMES[first])
    }

    async fn kill_site(&mut self) -> io::Result<()> {
        self.writers[KILLED].set_tree(None);
        self.conflicts_before_kill = counted(&self.sites[KILLED..=KILLED], CONFLICTS);
        self.replicated_before_kill = counted(&self.sites[KILLED..=KILLED], REPLICATED);
        self.sites[KILLED].kill().await;
        self.states[KILLED] = SiteState::Down;
        self.tell(&StoryEvent::SiteKilled { site: NAMES[KILLED], has_sink: self.topic.is_some() })
    }

    async fn restart_site(&mut self) -> Result<(), DemoFailure> {
        let behind = self.progress().sites[KILLED].behind;
        self.sites[KILLED].open().await?;
        let site = &self.sites[KILLED];
        for other in self.sites.iter().filter(|other| other.name() != site.name()) {
            site.connect(&other.as_peer()).await?;
        }
        if let Some(topic) = &self.topic {
            topic.feed_from(site).await?;
        }
        self.attach(KILLED);
        self.start_recovery(&[KILLED]);
        let has_sink = self.topic.is_some();
        Ok(self.tell(&StoryEvent::SiteRestarted { site: NAMES[KILLED], behind, has_sink })?)
    }

    /// Points the writers and the latency probes at a site that has just started.
    fn attach(&self, site: usize) {
        let tree = self.sites[site].tree();
        if let Some(tree) = tree {
            self.probes.watch(&self.tasks, tree);
        }
        self.writers[site].set_tree(tree.cloned());
    }

    fn start_recovery(&mut self, sites: &'static [usize]) {
        let mut target = VersionVector::default();
        for tree in self.sites.iter().filter_map(LocalSite::tree) {
            target.join(&tree.frontier());
        }
        sites.iter().for_each(|&site| self.states[site] = SiteState::CatchingUp);
        self.recoveries.push(Recovery { sites, since: Instant::now(), target });
    }

    /// Reports the sites that have caught up. New writes keep arriving, so a backlog of zero would be the wrong test: a
    /// site has caught up when it has everything that was written before its outage ended, or when all sites agree.
    fn finish_recoveries(&mut self, sites_agree: bool) -> io::Result<()> {
        for recovery in std::mem::take(&mut self.recoveries) {
            let reached = |&site: &usize| {
                self.sites[site].tree().is_some_and(|tree| tree.frontier().covers(&recovery.target))
            };
            if sites_agree || recovery.sites.iter().all(reached) {
                recovery.sites.iter().for_each(|&site| self.states[site] = SiteState::Running);
                let names: Vec<&str> = recovery.sites.iter().map(|&site| NAMES[site]).collect();
                self.tell(&StoryEvent::CaughtUp { sites: &names, took: recovery.since.elapsed() })?;
            } else {
                self.recoveries.push(recovery);
            }
        }
        Ok(())
    }

    fn progress(&self) -> Progress {
        let statuses: Vec<Option<Status>> =
            self.sites.iter().map(|site| site.cluster().map(|cluster| cluster.status())).collect();
        let running = || statuses.iter().flatten();
        let row = |site: usize| {
            // The senders know how far a site is behind, even while it is down or cut off.
            let links = running().flat_map(|status| &status.peers);
            let incoming = links.filter(|link| link.direction == Direction::Send && link.id == NAMES[site]);
            SiteRow {
                name: NAMES[site],
                state: self.states[site],
                writes: self.writers[site].accepted(),
                behind: incoming.map(|link| link.lag.entries).sum(),
                keys: statuses[site]
                    .as_ref()
                    .map(|status| status.trees.iter().map(|tree| tree.entries).sum()),
            }
        };
        let sink = running().flat_map(|status| &status.sinks).next();
        Progress {
            sites: (0..NAMES.len()).map(row).collect(),
            sink_behind: sink.map(|sink| sink.lag.entries),
        }
    }

    fn measure(&self, seed: u64, fingerprint: u64, took: Duration) -> Measurements {
        let mut delays = self.probes.commit_to_visible();
        Measurements {
            seed,
            fingerprint,
            took,
            replicated: self.replicated_before_kill + counted(&self.sites, REPLICATED),
            conflicts: self.conflicts_before_kill + counted(&self.sites, CONFLICTS),
            median_delay: delays.quantile(0.5),
            p99_delay: delays.quantile(0.99),
            delay_samples: delays.len() as u64,
        }
    }

    fn tell(&mut self, event: &StoryEvent<'_>) -> io::Result<()> {
        self.last_entry = Instant::now();
        self.board.print(&[story::entry(self.started.elapsed(), event)])
    }
}
