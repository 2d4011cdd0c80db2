//! A site in memory, and nodes that each have their own clock and their own faults.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidewire_core::clock::HybridClock;
use tidewire_core::error::Error;
use tidewire_core::id::ClusterId;
use tidewire_core::limits::Limits;
use tidewire_core::random::Random;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::testing::TestClock;
use tokio::time::{Instant, timeout};

use crate::protocol::{
    CheckpointRef, Claim, Descriptor, EntryId, NodeInfo, Owner, Place, ProtocolConfig, Standby,
};
use crate::store::{FaultyStore, Latency, MemStore, NamedStore, Store, StoreFaults};

pub(super) const LEASE: Duration = Duration::from_secs(5);
pub(super) const DEADLINE: Duration = Duration::from_secs(15);
/// A time in 2027, at which the wall clocks start.
const START_MILLIS: i64 = 1_800_000_000_000;

pub(super) const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Two stores, the first of which holds a new cluster.
pub(super) struct TestSite {
    pub(super) stores: [MemStore; 2],
    pub(super) random: Random,
    origin: Instant,
}

impl TestSite {
    pub(super) async fn new() -> Self {
        Self::with(Latency::Bucket, 1).await
    }

    pub(super) async fn with(latency: Latency, seed: u64) -> Self {
        let stores = ["mem://first", "mem://second"].map(|at| MemStore::at(at).with_latency(latency));
        let site = Self { stores, random: Random::from_seed(seed), origin: Instant::now() };
        let place = site.place(0);
        place.create(&Descriptor::new(&place, &site.random)).await.unwrap();
        site
    }

    /// Returns the cluster's place in one store, without faults.
    pub(super) fn place(&self, index: usize) -> Place {
        place_in(named(index, Arc::new(self.stores[index].clone())))
    }

    pub(super) fn descriptor(&self, index: usize) -> Descriptor {
        Descriptor::decode(&self.stores[index].peek("eu/descriptor").unwrap()).unwrap()
    }

    pub(super) fn node(&self, name: &str) -> TestNode {
        let faulty =
            self.stores.clone().map(|store| FaultyStore::new(Arc::new(store), self.random.next_u64()));
        let clock = Arc::new(TestClock::since(self.origin, 0));
        clock.shift_wall(START_MILLIS);
        let node = NodeInfo {
            node: name.to_owned(),
            url: format!("http://{name}.test:7401"),
            lease_ms: LEASE.as_millis() as u64,
        };
        let config = ProtocolConfig {
            node,
            linger: None,
            limits: Limits { commit_deadline: DEADLINE, ..Limits::default() },
            stores: vec![named(0, Arc::new(faulty[0].clone())), named(1, Arc::new(faulty[1].clone()))],
            wall: clock.clone(),
            random: self.random.fork(),
            tasks: Tasks::new(Threads::Inline),
        };
        TestNode { config, clock, faults: faulty[0].faults(), target_faults: faulty[1].faults() }
    }
}

fn named(index: usize, store: Arc<dyn Store>) -> NamedStore {
    NamedStore { name: ["first", "second"][index].to_owned(), store }
}

pub(super) fn place_in(store: NamedStore) -> Place {
    Place::new(store, ClusterId::new("eu").unwrap())
}

pub(super) struct TestNode {
    pub(super) config: ProtocolConfig,
    pub(super) clock: Arc<TestClock>,
    /// The faults between this node and the first store.
    pub(super) faults: StoreFaults,
    /// The faults between this node and the second store.
    pub(super) target_faults: StoreFaults,
}

impl TestNode {
    pub(super) fn place(&self, index: usize) -> Place {
        place_in(self.config.stores[index].clone())
    }

    pub(super) fn standby(&self) -> Standby {
        Standby::new(self.place(0), self.config.clone())
    }

    /// Stands by until the node has claimed the cluster.
    pub(super) async fn claim(&self) -> Claim {
        self.claim_after(|| {}).await
    }

    /// Claims the cluster without waiting for the owner's lease.
    pub(super) async fn claim_early(&self) -> Claim {
        self.claim_after(|| self.clock.skip(LEASE)).await
    }

    async fn claim_after(&self, between_polls: impl Fn()) -> Claim {
        let mut standby = self.standby();
        let claimed = async {
            loop {
                standby.poll().await.unwrap();
                if let Some(claim) = standby.claim().await.unwrap() {
                    return claim;
                }
                between_polls();
            }
        };
        timeout(10 * LEASE, claimed).await.expect("the cluster becomes claimable")
    }

    pub(super) async fn own(&self) -> Owner {
        self.take_over().await.0
    }

    /// Takes over, and returns the entries that were replayed.
    pub(super) async fn take_over(&self) -> (Owner, Vec<String>) {
        open(self.claim().await).await
    }

    pub(super) async fn open_clock(&self, owner: &Owner) -> HybridClock {
        HybridClock::open(self.clock.clone(), owner.ceiling(), Duration::from_secs(30)).await.unwrap()
    }
}

/// Reads the old journals and seals them.
pub(super) async fn open(mut claim: Claim) -> (Owner, Vec<String>) {
    let entries = replay(&mut claim).await.unwrap();
    (claim.seal().await.unwrap(), entries)
}

pub(super) async fn replay(claim: &mut Claim) -> Result<Vec<String>, Error> {
    let (mut reader, mut entries) = (claim.journals(), Vec::new());
    while let Some(slot) = reader.next().await? {
        entries.extend(slot.entries.iter().map(|entry| String::from_utf8_lossy(entry).into_owned()));
    }
    Ok(entries)
}

pub(super) fn submit(owner: &Owner, entry: &str) -> EntryId {
    let journal = owner.journal();
    let room = journal.try_reserve(entry.len()).unwrap();
    journal.submit(room, vec![Bytes::from(entry.to_owned())]).unwrap()
}

/// Submits an entry, and returns the number of the slot that confirms it.
pub(super) async fn commit(owner: &Owner, entry: &str) -> u64 {
    let id = submit(owner, entry);
    let slot = owner.journal().confirmed().await.unwrap();
    assert_eq!(slot.entries, [id]);
    slot.number
}

pub(super) fn checkpoint_in(place: &Place) -> CheckpointRef {
    CheckpointRef { object: "eu/checkpoints/list".to_owned(), store: place.store_ref() }
}

/// Returns `true` if `work` is still running after `time`.
pub(super) async fn is_pending_for(time: Duration, work: impl Future) -> bool {
    timeout(time, work).await.is_err()
}
