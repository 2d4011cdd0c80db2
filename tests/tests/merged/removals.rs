//! Sites that are cut off from each other write the same keys, and a model predicts every read.
//!
//! The model keeps each write as a fact with its own number. A removal deletes the facts that its site has. When the
//! sites meet again, the facts that no site has deleted remain. Timestamps play no part in that.

use std::collections::{BTreeMap, BTreeSet};

use tidewire_cluster::{Tree, Version};
use tidewire_core::random::Random;
use tidewire_tests::{World, forgetful, seeds, virtual_time};
use tokio::time::sleep;

use super::edits::{Contents, Edit, contents};
use super::{SECOND, enable_merged_values, pick, short_logs, skew_clock, started};

/// In key order, so that a range delete can cover some of them.
const KEYS: [&str; 6] = ["counter", "fields", "list", "scores", "set", "totals"];

#[derive(Clone, Debug)]
struct Fact {
    number: u64,
    key: &'static str,
    element: String,
    value: String,
}

/// What one site has seen.
#[derive(Clone, Debug, Default)]
struct Model {
    /// The items of the list are in their order.
    facts: Vec<Fact>,
    removed: BTreeSet<u64>,
    /// The last put or delete of the counter's start value.
    start: (Version, Option<i64>),
}

impl Model {
    fn remove(&mut self, is_removed: impl Fn(&Fact) -> bool) {
        self.removed.extend(self.facts.extract_if(.., |fact| is_removed(fact)).map(|fact| fact.number));
    }

    fn apply(&mut self, key: &'static str, edit: &Edit, number: u64) {
        let fact = |element: &str, value: String| Fact { number, key, element: element.to_owned(), value };
        if let Edit::Add(name) | Edit::SetField(name, _) | Edit::SetScore(name, _) | Edit::Remove(name) = edit
        {
            self.remove(|fact| fact.key == key && fact.element == *name);
        }
        match edit {
            Edit::Increment(by) => self.facts.push(fact("", by.to_string())),
            Edit::IncrementField(field, by) => self.facts.push(fact(field, by.to_string())),
            Edit::Add(member) => self.facts.push(fact(member, String::new())),
            Edit::SetField(field, value) => self.facts.push(fact(field, value.clone())),
            Edit::SetScore(member, score) => self.facts.push(fact(member, score.to_string())),
            Edit::Push { value, at_front: true } => self.facts.insert(0, fact("", value.clone())),
            Edit::Push { value, at_front: false } => self.facts.push(fact("", value.clone())),
            Edit::Pop { at_front } => {
                let mut items = self.facts.iter().filter(|fact| fact.key == key).map(|fact| fact.number);
                let popped = if *at_front { items.next() } else { items.next_back() };
                self.remove(|fact| Some(fact.number) == popped);
            }
            Edit::Remove(_) => {}
            Edit::Delete | Edit::DeleteRange | Edit::Put(_) => self.remove(|fact| fact.key == key),
        }
    }

    /// Joins what the sites have seen. `list` gives the order of concurrent pushes, which the model leaves open.
    fn join(models: &[Self], list: &Contents) -> Self {
        let removed: BTreeSet<u64> = models.iter().flat_map(|model| model.removed.iter().copied()).collect();
        let place = |fact: &Fact| list.iter().position(|item| fact.key == "list" && item.1 == fact.value);
        for model in models {
            assert!(model.facts.iter().filter_map(place).is_sorted(), "{list:?} reorders {:?}", model.facts);
        }
        let all = models.iter().flat_map(|model| &model.facts).filter(|fact| !removed.contains(&fact.number));
        let facts: BTreeMap<_, _> = all.map(|fact| ((place(fact), fact.number), fact.clone())).collect();
        let start = models.iter().map(|model| model.start).max().unwrap_or_default();
        Self { facts: facts.into_values().collect(), removed, start }
    }

    /// Returns whether a site with this model may show `found` for `key`.
    fn allows(&self, key: &str, found: &Contents) -> bool {
        let facts = self.facts.iter().filter(|fact| fact.key == key);
        if key == "list" {
            return facts.map(|fact| &fact.value).eq(found.iter().map(|item| &item.1));
        }
        let mut elements: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for fact in facts {
            elements.entry(&fact.element).or_default().push(fact.value.clone());
        }
        if let ("counter", Some(start)) = (key, self.start.1) {
            elements.entry("").or_default().push(start.to_string());
        }
        let is_right = |(name, value): &(String, String)| {
            elements.get(name.as_str()).is_some_and(|values| match key {
                "counter" | "totals" => {
                    value.parse::<i64>() == values.iter().map(|by| by.parse::<i64>()).sum::<Result<i64, _>>()
                }
                // Of several concurrent values, one is visible.
                _ => values.contains(value),
            })
        };
        found.len() == elements.len() && found.iter().all(is_right)
    }

    fn check(&self, tree: &Tree, log: &[String]) {
        for key in KEYS {
            let (site, found) = (&tree.identity().cluster, contents(tree, key));
            let facts: Vec<_> = self.facts.iter().filter(|fact| fact.key == key).collect();
            assert!(
                self.allows(key, &found),
                "{key} on {site} is {found:?}, not {facts:?}:\n{}",
                log.join("\n")
            );
        }
    }
}

/// Returns a write to `key`. There are only two elements, so that sites add and remove the same ones.
fn random_edit(key: &str, number: u64, random: &Random) -> Edit {
    let (name, at_front) = (["x", "y"][pick(random, 2)].to_owned(), random.chance(0.5));
    let by = i64::try_from(random.below(2_000)).expect("small") - 500;
    match (key, random.below(10)) {
        (_, 0) => Edit::Delete,
        ("counter", 1 | 2) => Edit::Put(by.to_string()),
        ("counter", _) => Edit::Increment(by),
        ("list", 1..=3) => Edit::Pop { at_front },
        ("list", _) => Edit::Push { value: number.to_string(), at_front },
        (_, 1..=3) => Edit::Remove(name),
        ("set", _) => Edit::Add(name),
        ("scores", _) => Edit::SetScore(name, by as f64 / 4.0),
        ("fields", _) => Edit::SetField(name, number.to_string()),
        _ => Edit::IncrementField(name, by),
    }
}

/// Makes a random write on a site and in its model, and describes it.
async fn write(tree: &Tree, model: &mut Model, number: u64, random: &Random) -> String {
    if random.chance(0.03) {
        let end = KEYS[1 + pick(random, KEYS.len() - 1)];
        model.start = (tree.delete_range(KEYS[0], end).await.expect("deleted"), None);
        model.remove(|fact| fact.key < end);
        return format!("deletes the keys before {end}");
    }
    let key = KEYS[pick(random, KEYS.len())];
    let edit = random_edit(key, number, random);
    match (key, &edit) {
        ("counter", Edit::Delete) => model.start = (tree.delete(key).await.expect("deleted"), None),
        (_, Edit::Put(start)) => {
            model.start = (tree.put(key, start.clone()).await.expect("written"), start.parse().ok());
        }
        _ => edit.apply(tree, key).await.expect("written"),
    }
    model.apply(key, &edit, number);
    format!("{key}: {edit:?}")
}

async fn simulate(seed: u64) {
    let has_short_logs = seed % 2 == 1;
    let limits = if has_short_logs { short_logs() } else { forgetful() };
    let mut world = started(World::with_limits(seed, 3, &limits)).await;
    enable_merged_values(&mut world).await;
    let (mut joined, mut log) = (Model::default(), Vec::new());
    for _ in 0..3 {
        (0..3).for_each(|at| world.isolate(at));
        let mut models = vec![joined; 3];
        for _ in 0..40 {
            let at = pick(&world.random, 3);
            match world.random.below(20) {
                0 => world.kill_and_start(at).await,
                1..=3 => skew_clock(&world, at),
                4 => sleep(SECOND / 2).await,
                _ => {}
            }
            let step = write(&world.tree(at), &mut models[at], log.len() as u64, &world.random).await;
            log.push(format!("{} {step}", world.sites[at].id()));
            models[at].check(&world.tree(at), &log);
        }
        if has_short_logs {
            world.outlast_the_logs(pick(&world.random, 3)).await;
        }
        world.recover().await;
        // With some seeds, the removed contributions are reaped before the next writes.
        sleep(SECOND * u32::from(seed % 4 >= 2) * 3).await;
        log.push("the sites meet".to_owned());
        joined = Model::join(&models, &contents(&world.tree(0), "list"));
        let values = |at| KEYS.map(|key| contents(&world.tree(at), key));
        for at in 0..3 {
            joined.check(&world.tree(at), &log);
            assert_eq!(values(at), values(0), "seed {seed}: site {at} differs");
        }
    }
}

#[test]
fn a_removal_removes_what_its_site_had_seen() {
    seeds(3).for_each(|seed| virtual_time(simulate(seed)));
}
