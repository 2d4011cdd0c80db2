//! Three sites set, delete, count and expire the same keys, while links are cut and sites restart, reap and are seeded.
//! After each step, every site must keep the promises in [`History`].

use std::collections::BTreeMap;
use std::time::Duration;

use tidewire_cluster::{Expiry, Transaction};
use tidewire_core::random::Random;
use tidewire_core::record::merged::visible_key;
use tidewire_tests::{World, forgetful, seeds, virtual_time};
use tokio::time::sleep;

use super::deadline_history::{Command, History, Origin, Seen, Shown, Write};
use super::{SECOND, enable_merged_values, pick, short_logs, started, wait_until};

const KEYS: usize = 32;
const LONGEST_TTL: u32 = 20;

struct Race {
    world: World,
    histories: BTreeMap<String, History>,
    transactions: u64,
}

/// The key in which each transaction of a site leaves its number.
fn marker(site: usize) -> Vec<u8> {
    format!("seen/{site}").into_bytes()
}

fn seen(view: &Transaction<'_>) -> Seen {
    [0, 1, 2].map(|site| {
        let number = view.get(&marker(site)).expect("a string");
        number.map_or(0, |number| u64::from_le_bytes(number[..].try_into().expect("a number")))
    })
}

impl Race {
    async fn start(world: World) -> Self {
        let mut world = started(world).await;
        enable_merged_values(&mut world).await;
        Self { world, histories: BTreeMap::new(), transactions: 0 }
    }

    async fn transact(&mut self, site: usize, key: &str, commands: Vec<Command>) {
        self.transactions += 1;
        let history = self.histories.entry(key.to_owned()).or_default();
        let (key, number, earlier) = (key.to_owned(), self.transactions, history.0.len());
        let tree = self.world.tree(site);
        let decided = tree.transact(move |transaction| {
            let (seen, mut writes) = (seen(transaction), Vec::new());
            for command in &commands {
                let origin = Origin { site, transaction: number, seen, index: earlier + writes.len() };
                writes.extend(Write::make(transaction, key.as_bytes(), *command, origin)?);
            }
            transaction.put(&marker(site), &number.to_le_bytes(), Expiry::Never)?;
            Ok(writes)
        });
        history.0.extend(decided.await.expect("written").value);
    }

    /// Checks the promises and the number of keys on each site, and returns what the sites show.
    async fn check(&self) -> Vec<Vec<Option<Shown>>> {
        let (seed, mut sites) = (self.world.seed, Vec::new());
        for site in 0..3 {
            let check = |view: &mut Transaction<'_>| {
                let (seen, mut all) = (seen(view), Vec::new());
                for (key, history) in &self.histories {
                    let shown = Shown::read(view, key.as_bytes());
                    let broken = history.broken_promise(seen, shown, view.now_ms());
                    assert_eq!(
                        broken, None,
                        "seed {seed}: site {site} shows {key} as {shown:?} at {seen:?}: {history:?}"
                    );
                    all.push(shown);
                }
                let mut count = 0;
                view.scan_keys(0, usize::MAX, &mut |_, _| count += 1);
                assert_eq!(view.key_count(), count, "seed {seed}: site {site}");
                all
            };
            sites.push(self.world.tree(site).fetch_view(check).await.expect("readable"));
        }
        sites
    }

    /// Lets all deadlines pass. The sites must then agree, and store nothing of the keys that are gone.
    async fn finish(mut self) {
        self.world.recover().await;
        for _ in 0..LONGEST_TTL + 10 {
            self.check().await;
            sleep(SECOND).await;
        }
        // After a restart or a seed, a removed total stays until its site writes again.
        for site in 0..3 {
            self.transact(site, "none", Vec::new()).await;
        }
        let is_clean = |site| {
            let tree = self.world.tree(site);
            tree.stored_keys().iter().all(|key| tree.get(visible_key(key)).is_some())
        };
        wait_until(&self.world, "no expired key is stored", || (0..3).all(is_clean)).await;
        self.world.recover().await;
        let shown = self.check().await;
        assert!(shown.iter().all(|site| *site == shown[0]), "seed {}: {shown:?}", self.world.seed);
    }
}

/// Picks a command for a key, whose number says which types it may have.
fn random_command(random: &Random, key: usize) -> Command {
    use Command::{Del, Expire, Incr, Sadd, Set, Srem};
    let (ttl, member) = (Some([1, 2, 6, LONGEST_TTL.into()][pick(random, 4)]), u8::from(random.chance(0.5)));
    let of_type: &[Command] = match key % 8 {
        0 => &[Set(None), Set(ttl)],
        1 => &[Incr; 3],
        2 | 3 => &[Sadd(member), Sadd(member), Sadd(member), Srem(member), Srem(member)],
        4 => &[Set(None), Set(ttl), Incr, Incr, Sadd(member), Sadd(member), Srem(member)],
        _ => &[Set(None), Set(ttl), Incr, Incr, Incr],
    };
    let all = [of_type, &[Del, Expire(None), Expire(ttl), Expire(ttl), Expire(ttl)]].concat();
    all[pick(random, all.len())]
}

async fn simulate(seed: u64) {
    let limits = if seed.is_multiple_of(2) { forgetful() } else { short_logs() };
    let mut race = Race::start(World::with_limits(seed, 3, &limits)).await;
    let random = race.world.random.fork();
    // With up to three commands in each round, a key stays within its 63 bits.
    for _ in 0..20 {
        let (world, at) = (&mut race.world, pick(&random, 3));
        let other = world.sites[(at + 1 + pick(&random, 2)) % 3].id().clone();
        match random.below(12) {
            0 | 1 => world.isolate(at),
            2 | 3 => world.network.cut_one_way(world.sites[at].id(), &other),
            4..=6 => world.network.heal_all(),
            7 => world.sites[at].clock.set_offset(random.below(1_000).cast_signed()),
            8 => world.kill_and_start(at).await,
            9 => _ = world.cluster(at).reseed(other.as_str(), None).await.expect("requested"),
            _ => {}
        }
        for key in (0..KEYS).filter(|_| random.chance(0.7)) {
            let commands = (0..[1, 1, 1, 2, 3][pick(&random, 5)]).map(|_| random_command(&random, key));
            // The first key of each family has only one writer.
            let site = if key < 6 { key % 3 } else { pick(&random, 3) };
            race.transact(site, &format!("k{key}"), commands.collect()).await;
        }
        sleep(Duration::from_millis([10, 300, 1_000, 3_000][pick(&random, 4)])).await;
        race.check().await;
    }
    race.finish().await;
}

#[test]
fn deadlines_keep_their_promises_in_random_races() {
    seeds(2).for_each(|seed| virtual_time(simulate(seed)));
}

/// Commands of the sites `a` and `b`, in three phases. The sites are cut off during a phase, and catch up after it. The
/// commands after a slash run once a deadline of 2 s has passed. Commands that are joined by a plus are one transaction.
const KNOWN_RACES: &[&str] = &[
    "a INCR; a EXPIRE 20 | a DEL; b INCR",
    "a SET 20 | a SET 20; b INCR",
    "a SET 20; a INCR; b SET 20",
    "a SADD 0; a EXPIRE 20 | a SREM 0; b SADD 1",
    "a SET; b DEL",
    "a INCR; a EXPIRE 20 | a SET + a EXPIRE 10; b INCR",
    "a SADD 0 | b EXPIRE 20; a DEL; a SADD 1; a EXPIRE",
    "a SET | a SET; b EXPIRE 20",
    "a SET 20 | a SET; b EXPIRE 10",
    "a SET; a EXPIRE 2",
    "a SET; a INCR | a EXPIRE 20; b SET 20",
    "b SET | a INCR; a EXPIRE 20; b DEL",
    "a INCR; a EXPIRE 20 | a EXPIRE 10; b INCR",
    "a INCR | a SET; b EXPIRE 20; a INCR",
    "a SET 20 | b INCR; a SET | a INCR",
    "a SET 20 | b INCR; b EXPIRE; a SET 20 | a INCR",
    "b SET 20; b INCR | b EXPIRE; a SET 20 | a INCR",
    "a SET | a EXPIRE 2; b SET / a INCR",
    "a SET; a EXPIRE 6; b INCR | | a EXPIRE 10",
];

fn parse(step: &str) -> Option<(usize, Command)> {
    let mut words = step.split_whitespace();
    let (site, name) = (usize::from(words.next()? == "b"), words.next()?);
    let number = words.next().map(|number| number.parse::<u8>().expect("a number"));
    let command = match (name, number) {
        ("SET", ttl) => Command::Set(ttl.map(u64::from)),
        ("EXPIRE", ttl) => Command::Expire(ttl.map(u64::from)),
        ("SADD", Some(member)) => Command::Sadd(member),
        ("SREM", Some(member)) => Command::Srem(member),
        ("INCR", None) => Command::Incr,
        ("DEL", None) => Command::Del,
        _ => unreachable!("cannot parse {step}"),
    };
    Some((site, command))
}

#[test]
fn deadlines_keep_their_promises_in_known_races() {
    virtual_time(async {
        let mut race = Race::start(World::with_limits(0, 3, &forgetful())).await;
        for phase in 0..3 {
            race.world.isolate(0);
            for (half, pause) in [3 * SECOND, Duration::ZERO].into_iter().enumerate() {
                for script in KNOWN_RACES {
                    let steps = script.split('|').nth(phase).and_then(|steps| steps.split('/').nth(half));
                    for step in steps.unwrap_or_default().split(';') {
                        let (sites, commands): (Vec<_>, Vec<_>) = step.split('+').filter_map(parse).unzip();
                        let Some(site) = sites.first() else { continue };
                        race.transact(*site, script, commands).await;
                        sleep(Duration::from_millis(2)).await;
                    }
                }
                sleep(pause).await;
            }
            race.world.recover().await;
            race.check().await;
        }
        race.finish().await;
    });
}
