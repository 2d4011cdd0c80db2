//! Three sites for the claims about streams, and [`Endured`]: the proof that they met cuts, kills, relays and seeds.

use std::time::Duration;

use tidewire_cluster::Tree;
use tidewire_core::limits::Limits;
use tokio::time::sleep;

use crate::appends::Items;
use crate::topology::Edge;
use crate::world::World;
use crate::{enough_seeds, forgetful, seeds, virtual_time};

/// For how long a log is kept for a site that is away.
const RETENTION: Duration = Duration::from_secs(2);

impl World {
    /// Three running sites whose logs forget within seconds. By the seed they are a mesh, a ring, or a chain with `b` in the middle.
    pub async fn of_three(seed: u64) -> Self {
        let limits = Limits { wal_retention: RETENTION, ..forgetful() };
        let relay = |(from, to)| Edge { from, to, forward: true };
        let mut world = match seed % 3 {
            0 => Self::with_limits(seed, 3, &limits),
            1 => Self::of_edges(seed, 3, &[(0, 1), (1, 2), (2, 0)].map(relay), &limits),
            _ => Self::of_edges(seed, 3, &[(0, 1), (1, 0), (1, 2), (2, 1)].map(relay), &limits),
        };
        world.start_all().await;
        // A new site creates no stream until it has caught up with its peers.
        sleep(Duration::from_secs(1)).await;
        world
    }

    /// Whether, in a world [of three](Self::of_three), what `a` writes reaches `c` through `b` alone.
    pub fn has_relays(&self) -> bool {
        !self.seed.is_multiple_of(3)
    }

    /// The tree of a site that runs.
    pub fn tree(&self, at: usize) -> Tree {
        self.sites[at].tree().expect("it runs")
    }

    /// Kills a site, and starts it with a sound disk.
    pub async fn kill_and_start(&mut self, at: usize) {
        self.faults[1] += 1;
        self.sites[at].crash().await;
        self.sites[at].faults.heal();
        self.start(at).await;
    }

    /// Ends every fault, and waits until all sites agree.
    pub async fn recover(&mut self) {
        self.heal().await;
        self.demand_convergence(Duration::from_secs(120)).await;
    }

    /// Has a site write and wait until logs have let go of what they hold now: a site that is cut off needs a seed then.
    pub async fn outlast_the_logs(&self, writer: usize) {
        for _ in 0..6 {
            for _ in 0..4 {
                // The log may still be failing; `Endured` counts the seeds that came of it.
                _ = self.tree(writer).put("filler", vec![0; 1_500]).await;
            }
            sleep(RETENTION / 3).await;
        }
    }
}

/// What the worlds of a claim went through.
#[derive(Debug, Default)]
pub struct Endured {
    cuts: u32,
    kills: u32,
    relayed_records: u64,
    reseeds: u64,
}

impl Endured {
    /// Adds a world [of three](World::of_three) whose sites run.
    pub fn add(&mut self, world: &World) {
        self.cuts += world.faults[0];
        self.kills += world.faults[1];
        self.reseeds += world.counters("tidewire_reseeds_total").iter().sum::<u64>();
        if world.has_relays() {
            self.relayed_records += world.sites[2].applied().get("a").copied().unwrap_or_default();
        }
    }

    /// Fails when one kind never occurred, unless only a few seeds were run.
    pub fn demand_all(&self) {
        println!("{self:?}");
        let has_all = self.cuts > 0 && self.kills > 0 && self.relayed_records > 0 && self.reseeds > 0;
        assert!(has_all || !enough_seeds(9), "too little happened: {self:?}");
    }
}

/// Runs a claim with each seed on three sites that agree on the stream `s` of `a`. It was written among random faults, and `b` or `c`
/// was away for so long that it needed a seed. The claim gets the answered items.
pub fn after_faults(claim: impl AsyncFn(&mut World, Items)) {
    let mut endured = Endured::default();
    for seed in seeds(12) {
        virtual_time(async {
            let (mut world, mut answered) = (World::of_three(seed).await, Items::new());
            for _ in 0..6 {
                try_to_append(&world, &mut answered).await;
                world.fault().await;
            }
            world.heal().await;
            world.isolate(1 + usize::from(world.random.chance(0.5)));
            try_to_append(&world, &mut answered).await;
            world.outlast_the_logs(0).await;
            world.recover().await;
            try_to_append(&world, &mut answered).await;
            world.recover().await;
            endured.add(&world);
            claim(&mut world, answered).await;
        });
    }
    endured.demand_all();
}

async fn try_to_append(world: &World, answered: &mut Items) {
    let Some(tree) = world.sites[0].tree() else { return };
    let item = world.random.next_u64().to_string();
    if let Ok(position) = tree.stream("s").append(item.clone()).await {
        assert_eq!(answered.insert(position, item.into()), None, "{position} was given twice");
    }
}
