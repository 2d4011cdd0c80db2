//! Compares three modeled sites, with independent links, deletes and reaping, while writes continue. A correct system
//! never shows a difference, and a lost write is found once writes have stopped. A repair that runs during the same
//! schedules changes no correct site, and removes the differences that a lost write has left.

use std::collections::BTreeMap;

use super::contributions::Mismatch;
use super::difference::{Difference, Shown, Side, Verdict, judge};
use super::repair::{Decision, Prefer, decide};
use crate::causal::VersionVector;
use crate::id::{Hlc, OriginTag, Version};
use crate::random::Random;

const SITES: usize = 3;
const KEYS: u64 = 4;

/// The last write of a key, and whether it set a value.
type State = BTreeMap<u64, (Version, bool)>;

struct World {
    random: Random,
    now: u64,
    clock: [u64; SITES],
    /// The own writes of each site: HLC, key, whether it sets a value.
    log: [Vec<(u64, u64, bool)>; SITES],
    /// How many writes of each origin a site has applied.
    got: [[usize; SITES]; SITES],
    frontier: [[u64; SITES]; SITES],
    state: [State; SITES],
    reaped: [u64; SITES],
    /// What a site waits for before it forgets more: the end of its log, and what was complete then.
    wait: [Option<(usize, u64)>; SITES],
    reading: [bool; SITES],
    /// The site that does not hear of another one.
    cut: Option<(usize, usize)>,
}

/// What a comparison knows of a site.
struct Listed {
    frontier: VersionVector,
    reaped: Hlc,
    rows: State,
}

fn pick(random: &Random, count: usize) -> usize {
    usize::try_from(random.below(count as u64)).expect("small")
}

impl World {
    fn new(seed: u64) -> Self {
        let random = Random::from_seed(seed);
        let cuts = [(0, 2), (1, 2), (0, 1), (1, 0)];
        let cut = random.chance(0.7).then(|| cuts[pick(&random, cuts.len())]);
        Self {
            random,
            now: 0,
            clock: [0; SITES],
            log: Default::default(),
            got: Default::default(),
            frontier: Default::default(),
            state: Default::default(),
            reaped: [0; SITES],
            wait: [None; SITES],
            reading: [false; SITES],
            cut,
        }
    }

    fn apply(&mut self, site: usize, origin: usize, (hlc, key, live): (u64, u64, bool)) {
        let version = Version { hlc: Hlc::new(hlc), origin: OriginTag::new(origin as u64) };
        let entry = self.state[site].entry(key).or_insert((version, live));
        if entry.0 < version {
            *entry = (version, live);
        }
    }

    fn write(&mut self, site: usize) {
        self.clock[site] += 1 + self.random.below(3);
        let record = (self.clock[site], self.random.below(KEYS), self.random.chance(0.5));
        self.log[site].push(record);
        self.got[site][site] += 1;
        self.frontier[site][site] = record.0;
        self.apply(site, site, record);
    }

    fn deliver(&mut self, site: usize, origin: usize, lose: bool) {
        let next = self.log[origin].get(self.got[site][origin]).copied();
        let closed = match next {
            Some(record) => {
                self.got[site][origin] += 1;
                if !lose {
                    self.apply(site, origin, record);
                }
                record.0
            }
            // It has caught up: a promise.
            None => self.clock[origin],
        };
        self.frontier[site][origin] = self.frontier[site][origin].max(closed);
        self.clock[site] = self.clock[site].max(closed);
    }

    fn reap(&mut self, site: usize) {
        self.frontier[site][site] = self.clock[site];
        let Some((end, complete)) = self.wait[site] else {
            let complete = self.frontier[site].into_iter().min().unwrap_or_default();
            self.wait[site] = Some((self.log[site].len(), complete));
            return;
        };
        if self.got.iter().all(|got| got[site] >= end) {
            self.wait[site] = None;
            if !self.reading[site] {
                self.reaped[site] = self.reaped[site].max(complete);
            }
        }
        let reaped = Hlc::new(self.reaped[site]);
        self.state[site].retain(|_, (version, live)| *live || version.hlc > reaped);
    }

    fn step(&mut self) {
        self.now += 1;
        let now = self.now;
        self.clock.iter_mut().for_each(|clock| *clock = now.max(*clock));
        let (site, origin) = (pick(&self.random, SITES), pick(&self.random, SITES));
        match self.random.below(100) {
            0..15 => self.write(site),
            15..60 if site != origin && self.cut != Some((site, origin)) => self.deliver(site, origin, false),
            _ => self.reap(site),
        }
    }

    fn steps(&mut self, most: u64) {
        (0..=self.random.below(most + 1)).for_each(|_| self.step());
    }

    fn list(&mut self, site: usize, steps: bool) -> Listed {
        let was_reading = std::mem::replace(&mut self.reading[site], true);
        let frontier = (0..).zip(self.frontier[site]);
        let frontier = frontier.map(|(origin, hlc)| (OriginTag::new(origin), Hlc::new(hlc))).collect();
        let (reaped, mut rows) = (Hlc::new(self.reaped[site]), State::new());
        for key in 0..KEYS {
            rows.extend(self.state[site].get(&key).map(|row| (key, *row)));
            for _ in 0..if steps { [0, 2, 20][pick(&self.random, 3)] } else { 0 } {
                self.step();
            }
        }
        self.reading[site] = was_reading;
        Listed { frontier, reaped, rows }
    }
}

fn compare(one: &Listed, two: &Listed, key: u64) -> Mismatch {
    let side = |listed: &'_ Listed, key| {
        let row: Option<&(Version, bool)> = listed.rows.get(&key);
        row.map(|(version, live)| Shown { version: *version, value: live.then_some(1), fades: false })
    };
    let [one, two] = [one, two].map(|listed| Side {
        shown: side(listed, key),
        frontier: &listed.frontier,
        claimed: &listed.frontier,
        reaped: listed.reaped,
        dropped: false,
    });
    Mismatch { verdict: judge(&one, &two), missing: Version::default(), shown: [one.shown, two.shown] }
}

fn found(one: &Listed, two: &Listed) -> Vec<u64> {
    let differs = |key: &u64| {
        matches!(
            compare(one, two, *key).verdict,
            Verdict::Found(Difference::Different | Difference::DeletedOrLost)
        )
    };
    (0..KEYS).filter(differs).collect()
}

/// Repairs site 1 from site 0 while all sites keep running. Returns the number of changed keys.
fn repair(world: &mut World, prefer: Option<Prefer>) -> usize {
    world.reading[1] = true;
    let here = world.list(1, true);
    let there = world.list(0, true);
    world.steps(40);
    let mut changed = 0;
    for key in 0..KEYS {
        let entry = match decide(&compare(&here, &there, key), false, prefer) {
            Some(Decision::TakeNewer | Decision::TakePreferred) => there.rows[&key],
            Some(Decision::Delete) => (here.rows[&key].0, false),
            Some(Decision::Leave(_)) | None => continue,
        };
        if world.state[1].get(&key).is_none_or(|(version, _)| *version <= entry.0) {
            world.state[1].insert(key, entry);
            changed += 1;
        }
    }
    world.reading[1] = false;
    changed
}

#[test]
fn a_model_of_three_sites_is_repaired_without_losing_a_write_or_a_delete() {
    let mut repaired = 0;
    for seed in 0..500 {
        let mut world = World::new(seed);
        world.steps(90);
        assert_eq!(repair(&mut world, Some(Prefer::There)), 0, "seed {seed}: a correct site was changed");

        world.cut = None;
        quiet(&mut world);
        world.write(0);
        world.deliver(1, 0, true);
        quiet(&mut world);
        repaired += repair(&mut world, Some(Prefer::There));
        // A key is skipped while a delete that may concern it is in transit, so it can take another run.
        for _ in 0..3 {
            quiet(&mut world);
            repaired += repair(&mut world, Some(Prefer::There));
        }
        quiet(&mut world);
        let values =
            |site: usize| world.state[site].iter().filter(|(_, (_, live))| *live).collect::<Vec<_>>();
        assert_eq!(values(1), values(2), "seed {seed}");
    }
    assert!(repaired > 20, "{repaired} keys were repaired");
}

fn quiet(world: &mut World) {
    for _ in 0..3 {
        for (site, origin) in (0..SITES).flat_map(|site| (0..SITES).map(move |origin| (site, origin))) {
            while site != origin && world.got[site][origin] < world.log[origin].len() {
                world.deliver(site, origin, false);
            }
            if site != origin {
                world.deliver(site, origin, false);
            }
        }
    }
    (0..2).for_each(|site| world.frontier[site][site] = world.clock[site]);
}

#[test]
fn a_model_of_three_sites_gives_no_false_alarm_and_loses_no_difference() {
    let mut lost = 0;
    for seed in 0..1_500 {
        let mut world = World::new(seed);
        world.steps(90);
        let one = world.list(0, true);
        world.steps(40);
        let two = world.list(1, true);
        assert!(found(&one, &two).is_empty(), "seed {seed}: a false alarm");

        // The record counts as applied at 1, and has no effect there.
        world.cut = None;
        world.write(0);
        while world.got[1][0] + 1 < world.log[0].len() {
            world.deliver(1, 0, false);
        }
        world.deliver(1, 0, true);
        quiet(&mut world);
        let (one, two) = (world.list(0, false), world.list(1, false));
        let value = |listed: &Listed, key| listed.rows.get(&key).filter(|(_, live)| *live).copied();
        let truth: Vec<u64> = (0..KEYS).filter(|key| value(&one, *key) != value(&two, *key)).collect();
        assert_eq!(found(&one, &two), truth, "seed {seed}");
        lost += truth.len();
    }
    assert!(lost > 250, "{lost} writes were lost");
}
