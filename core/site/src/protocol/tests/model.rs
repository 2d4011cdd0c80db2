//! Random schedules of two or three nodes on two stores, with late requests, lost responses, pauses and crashes.
//!
//! Each node keeps one log of writes on top of the real protocol and the real clock. In a third of the runs, standbys
//! ignore the lease. Reads may then be stale, but everything else must still hold.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use tidewire_core::clock::HybridClock;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::random::Random;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::testing::Seeds;
use tokio::time::sleep;

use super::model_network::{DelayedStore, Delays};
use super::rig::{LEASE, TestNode, TestSite, ms};
use crate::protocol::{CheckpointRef, Claim, EntryId, Folder, Owner, Place, ProtocolConfig, Standby};
use crate::store::{FaultRates, Latency, Listing};

/// A clock reading and a random id.
type Write = [u64; 2];

fn encode(writes: &[Write]) -> Bytes {
    writes.iter().flatten().flat_map(|number| number.to_le_bytes()).collect()
}

fn decode(bytes: &[u8]) -> Vec<Write> {
    let number = |bytes: &[u8]| u64::from_le_bytes(bytes.try_into().unwrap());
    bytes.chunks(16).map(|write| [number(&write[..8]), number(&write[8..])]).collect()
}

/// The history that clients and peers have observed.
struct World {
    site: TestSite,
    random: Random,
    ignores_leases: bool,
    is_healed: Cell<bool>,
    /// The longest log that any owner has shown.
    shown: RefCell<Vec<Write>>,
    refused: RefCell<BTreeSet<Write>>,
    /// No write that is not yet shown has a reading at or below this one.
    closed: Cell<u64>,
    events: RefCell<BTreeMap<&'static str, u64>>,
}

impl World {
    fn count(&self, event: &'static str) {
        *self.events.borrow_mut().entry(event).or_default() += 1;
    }

    fn misbehaves(&self, probability: f64) -> bool {
        !self.is_healed.get() && self.random.chance(probability)
    }

    fn show(&self, log: &[Write]) {
        let mut shown = self.shown.borrow_mut();
        let common = shown.len().min(log.len());
        assert!(log[..common] == shown[..common], "the log has two histories");
        for write in &log[common..] {
            assert!(write[0] > self.closed.get(), "a closed timestamp was broken");
            assert!(!self.refused.borrow().contains(write), "a refused write appeared");
            shown.push(*write);
        }
    }

    fn is_current(&self, owner: &Owner) -> bool {
        let stored = self.site.descriptor(usize::from(owner.place().name() == "second"));
        stored.epoch == owner.epoch() && stored.moved.is_none()
    }
}

struct ModelNode<'a> {
    world: &'a World,
    node: TestNode,
    delays: Arc<Delays>,
}

impl<'a> ModelNode<'a> {
    fn new(world: &'a World, name: &str) -> Self {
        let (mut node, delays) = (world.site.node(name), Delays::new(world.random.fork()));
        for named in &mut node.config.stores {
            named.store = Arc::new(DelayedStore(named.store.clone(), delays.clone()));
        }
        node.clock.shift_wall(6_000 * (world.random.below(3) as i64 - 1));
        for faults in [&node.faults, &node.target_faults] {
            faults.set_delay(ms(2), ms(120));
            faults.set_listing(Listing::Lying);
            let late_by = ms(15_000);
            faults.set_rates(FaultRates {
                fail_before: 0.02,
                fail_after: 0.03,
                late: 0.04,
                hang: 0.02,
                late_by,
            });
        }
        Self { world, node, delays }
    }

    fn heal(&self) {
        self.delays.heal();
        self.node.faults.heal();
        self.node.target_faults.heal();
    }

    /// Starts the node again whenever it has crashed or resigned.
    async fn run(&self) {
        loop {
            let config = ProtocolConfig { tasks: Tasks::new(Threads::Inline), ..self.node.config.clone() };
            tokio::select! {
                biased;
                () = self.pause_until_crash() => self.world.count("crashes"),
                outcome = self.live(&config) => if let Err(error) = outcome {
                    assert_eq!(error.kind(), ErrorKind::Unavailable, "{error}");
                },
            }
            config.tasks.abort_and_join().await;
            assert_eq!(config.tasks.panics(), Vec::<String>::new());
            sleep(ms(1 + self.world.random.below(600))).await;
        }
    }

    async fn pause_until_crash(&self) {
        while !self.world.misbehaves(0.004) {
            if self.world.misbehaves(0.006) {
                self.delays.pause(self.world.random.below(16_000));
            }
            sleep(ms(200)).await;
        }
    }

    async fn live(&self, config: &ProtocolConfig) -> Result<(), Error> {
        let mut claim = self.stand_by(config).await?;
        let log = self.recover(&mut claim).await?;
        let owner = claim.seal().await?;
        self.world.count("takeovers");
        let is_complete = log.len() >= self.world.shown.borrow().len();
        assert!(is_complete || !self.world.is_current(&owner), "an acknowledged write was lost");
        self.world.show(&log);
        let run = Run {
            node: self,
            clock: self.node.open_clock(&owner).await,
            owner,
            log: RefCell::new(log),
            pending: RefCell::default(),
            next_slot: Cell::new(0),
            is_stopping: Cell::new(false),
        };
        run.serve().await
    }

    async fn stand_by(&self, config: &ProtocolConfig) -> Result<Claim, Error> {
        let mut standby = Standby::new(self.node.place(0), config.clone());
        loop {
            standby.poll().await?;
            if let Some(claim) = standby.claim().await? {
                return Ok(claim);
            }
            if self.world.ignores_leases && self.world.misbehaves(0.1) {
                self.node.clock.skip(LEASE);
            }
        }
    }

    async fn recover(&self, claim: &mut Claim) -> Result<Vec<Write>, Error> {
        let mut log = Vec::new();
        if let Some(CheckpointRef { object, .. }) = &claim.previous().checkpoint {
            let place = claim.place();
            match place.brief_retry().run(|| place.store().get(object)).await? {
                Some((bytes, _)) => log = decode(&bytes),
                None => return Err(claim.explain_missing(object).await),
            }
        }
        let mut reader = claim.journals();
        while let Some(slot) = reader.next().await? {
            log.extend(slot.entries.iter().flat_map(|entry| decode(entry)));
        }
        Ok(log)
    }
}

/// One ownership of a node.
struct Run<'a> {
    node: &'a ModelNode<'a>,
    owner: Owner,
    clock: HybridClock,
    log: RefCell<Vec<Write>>,
    pending: RefCell<VecDeque<(EntryId, Write)>>,
    /// The first slot that is not in `log`.
    next_slot: Cell<u64>,
    is_stopping: Cell<bool>,
}

impl Run<'_> {
    async fn serve(&self) -> Result<(), Error> {
        let outcome = tokio::select! {
            biased;
            outcome = self.apply() => outcome,
            outcome = self.maintain() => outcome,
            () = self.write() => Ok(()),
            () = self.read() => Ok(()),
        };
        self.owner.resign(Error::shutting_down());
        let (journal, pending) = (self.owner.journal(), self.pending.take());
        let unsent = pending.into_iter().filter(|(id, _)| !journal.was_sent(*id));
        self.node.world.refused.borrow_mut().extend(unsent.map(|(_, write)| write));
        outcome
    }

    async fn wait_up_to(&self, millis: u64) {
        sleep(ms(1 + self.node.world.random.below(millis))).await;
        self.node.delays.until_awake().await;
    }

    async fn apply(&self) -> Result<(), Error> {
        let (world, journal) = (self.node.world, self.owner.journal());
        loop {
            let slot = journal.confirmed().await?;
            assert_eq!(slot.number, self.next_slot.replace(slot.number + 1));
            for entry in &slot.entries {
                let (id, write) = self.pending.borrow_mut().pop_front().unwrap();
                assert_eq!(id, *entry);
                self.log.borrow_mut().push(write);
                world.count(if world.is_healed.get() { "writes after healing" } else { "writes" });
            }
            world.show(&self.log.borrow());
        }
    }

    async fn read(&self) {
        let world = self.node.world;
        loop {
            self.wait_up_to(200).await;
            if self.owner.lease().is_valid() && !world.ignores_leases {
                assert_eq!(self.log.borrow().len(), world.shown.borrow().len(), "a read was stale");
                world.count("reads");
            }
        }
    }

    async fn write(&self) {
        let (world, journal) = (self.node.world, self.owner.journal());
        loop {
            self.wait_up_to(300).await;
            if self.is_stopping.get() || self.clock.ready().await.is_err() || self.is_stopping.get() {
                continue;
            }
            let Ok(reading) = self.clock.tick() else { continue };
            let mut pending = self.pending.borrow_mut();
            if pending.is_empty() && world.random.chance(0.5) {
                world.closed.set(world.closed.get().max(reading.get()));
                continue;
            }
            if let Some(&(id, write)) = pending.back()
                && world.misbehaves(if journal.was_sent(id) { 0.005 } else { 0.1 })
                && journal.withdraw(&[id])
            {
                pending.pop_back();
                world.refused.borrow_mut().insert(write);
                world.count("withdrawals");
            }
            let write = [reading.get(), world.random.next_u64()];
            let Some(room) = journal.try_reserve(16) else { continue };
            if let Ok(id) = journal.submit(room, vec![encode(&[write])]) {
                pending.push_back((id, write));
            }
        }
    }

    async fn maintain(&self) -> Result<(), Error> {
        let world = self.node.world;
        loop {
            self.wait_up_to(4_000).await;
            if world.misbehaves(0.1) {
                return self.hand_over().await;
            } else if world.misbehaves(0.15) {
                self.relocate().await?;
            } else if world.random.chance(0.6) {
                self.checkpoint().await?;
            } else {
                self.collect().await;
            }
        }
    }

    /// Uploads the whole log, and returns the checkpoint with the first slot that it lacks.
    async fn upload(&self, place: &Place, epoch: u64) -> Result<(CheckpointRef, u64), Error> {
        let (bytes, first_slot) = (encode(&self.log.borrow()), self.next_slot.get());
        let object = place.fresh_name(Folder::Checkpoints, epoch, &self.node.world.random);
        place.brief_retry().run(|| place.store().put(&object, bytes.clone())).await?;
        Ok((CheckpointRef { object, store: place.store_ref() }, first_slot))
    }

    async fn checkpoint(&self) -> Result<(), Error> {
        let (place, former) = (self.owner.place(), self.owner.descriptor().checkpoint.clone());
        let (checkpoint, first_slot) = self.upload(&place, self.owner.epoch()).await?;
        let mut unused = self.owner.set_checkpoint(checkpoint, first_slot).await?;
        unused.extend(former.map(|former| former.object));
        self.node.world.count("checkpoints");
        delete(&place, &unused).await;
        Ok(())
    }

    async fn collect(&self) {
        let (place, descriptor) = (self.owner.place(), self.owner.descriptor());
        let listed = place.brief_retry().run(|| place.store().list("eu/", "")).await;
        let mut names = listed.unwrap_or_default();
        names.retain(|name| {
            place
                .epoch_of(name)
                .is_some_and(|epoch| epoch < descriptor.epoch && !descriptor.names_journal(epoch))
                && descriptor.checkpoint.as_ref().is_none_or(|checkpoint| checkpoint.object != *name)
        });
        delete(&place, &names).await;
    }

    async fn relocate(&self) -> Result<(), Error> {
        let target = self.node.node.place(usize::from(self.owner.place().name() == "first"));
        let hold = self.owner.hold().await?;
        // This lets `apply` take the slots that the hold has waited for.
        self.wait_up_to(10).await;
        let (checkpoint, _) = self.upload(&target, self.owner.epoch() + 1).await?;
        match hold.move_to(target, checkpoint).await {
            Ok(()) => self.node.world.count("moves"),
            // A deposed owner can find that its successor has already moved there.
            Err(error) if error.kind() == ErrorKind::Conflict => {
                assert!(!self.node.world.is_current(&self.owner))
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    async fn hand_over(&self) -> Result<(), Error> {
        let world = self.node.world;
        if world.random.chance(0.7) {
            self.is_stopping.set(true);
            self.clock.close().await?;
        }
        world.count("handovers");
        self.owner.release(world.random.chance(0.3).then(|| "b".to_owned())).await
    }
}

/// Deletes objects without waiting long. The requests still arrive later.
async fn delete(place: &Place, names: &[String]) {
    let deletes = join_all(names.iter().map(|name| place.store().delete(name)));
    let _best_effort = tokio::time::timeout(ms(200), deletes).await;
}

async fn run_schedule(seed: u64) -> BTreeMap<&'static str, u64> {
    let latency = if seed.is_multiple_of(2) { Latency::Bucket } else { Latency::Database };
    let site = TestSite::with(latency, seed).await;
    let world = World {
        random: site.random.fork(),
        site,
        ignores_leases: seed.is_multiple_of(3),
        is_healed: Cell::new(false),
        shown: RefCell::default(),
        refused: RefCell::default(),
        closed: Cell::new(0),
        events: RefCell::default(),
    };
    let names = &["a", "b", "c"][..2 + world.random.below(2) as usize];
    let nodes: Vec<_> = names.iter().map(|name| ModelNode::new(&world, name)).collect();
    let schedule = async {
        sleep(Duration::from_secs(90)).await;
        world.is_healed.set(true);
        nodes.iter().for_each(ModelNode::heal);
        for _ in 0..90 {
            sleep(Duration::from_secs(1)).await;
            if world.events.borrow().get("writes after healing").is_some_and(|writes| *writes >= 20) {
                return;
            }
        }
        panic!("no node accepts writes after the faults have ended");
    };
    tokio::select! {
        biased;
        () = schedule => {}
        _ = join_all(nodes.iter().map(ModelNode::run)) => {}
    }
    world.events.take()
}

fn run_seed(seed: u64) -> BTreeMap<&'static str, u64> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.unwrap().block_on(run_schedule(seed))
}

#[test]
fn the_protocol_keeps_its_promises_in_random_schedules() {
    let mut seeds = Seeds::fixed("the_protocol_keeps_its_promises_in_random_schedules", 20);
    let mut totals = BTreeMap::<_, u64>::new();
    while let Some(seed) = seeds.next() {
        let events = run_seed(seed);
        seeds.did(events.values().sum());
        for (event, count) in events {
            *totals.entry(event).or_default() += count;
        }
    }
    println!("{totals:?}");
    assert!(seeds.taken() < 10 || totals.len() == 9, "some kind of event never happened: {totals:?}");
}

#[test]
fn a_schedule_repeats_exactly() {
    assert_eq!(run_seed(3), run_seed(3));
}
