//! [`SharedSink`]: an exactly-once sink that several sites have, and the checks of its destination.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::time::Duration;

use bytes::Bytes;
use tidewire_cluster::status::{SinkStatus, SinkTakeover};
use tidewire_cluster::{Error, SinkOptions, Tree, ValueType};
use tidewire_core::id::{ClusterId, Version};
use tidewire_core::record::Kind;
use tidewire_core::sink::{SinkFaults, TransactionalDestination};
use tidewire_core::tree::Change;
use tokio::time::{Instant, sleep};

use crate::site::{Site, TREE};
use crate::world::World;

/// A sink with an owner. All of its sites deliver to one transactional destination.
pub struct SharedSink {
    name: String,
    /// The options with which each site adds the sink.
    pub options: SinkOptions,
    /// The destination.
    pub destination: TransactionalDestination,
    /// The faults of the sink, on all sites together.
    pub faults: SinkFaults,
}

impl SharedSink {
    /// Creates a sink whose first owner is the site `owner`. No site has it yet.
    pub fn new(name: &str, owner: &str, min_replicas: usize) -> Self {
        let mut options = SinkOptions::default();
        options.settings.owner = Some(ClusterId::new(owner).expect("a valid name"));
        options.settings.min_replicas = min_replicas;
        let (destination, faults) = (TransactionalDestination::new(), SinkFaults::new());
        Self { name: name.to_owned(), options, destination, faults }
    }

    /// Makes the destination store one delete for each key that a range delete removes, as a Kafka topic does.
    #[must_use]
    pub fn without_ranges(self) -> Self {
        Self { destination: TransactionalDestination::without_ranges(), ..self }
    }

    /// Adds the sink to a site, unless the site is down or has it. Call this after every start.
    pub async fn add_to(&self, site: &Site) {
        let Some(cluster) = site.cluster().filter(|_| self.status(site).is_none()) else { return };
        let sink = self.faults.wrap(self.destination.sink());
        cluster.add_sink_with(TREE, &self.name, sink, self.options.clone()).await.expect("a new sink");
        let watched = (self.name.clone(), self.destination.clone());
        site.probe().lock().run.as_mut().expect("it runs").movable.sinks.push(watched);
    }

    /// Adds the sink to every running site that does not have it.
    pub async fn add_to_all(&self, world: &World) {
        for site in &world.sites {
            self.add_to(site).await;
        }
    }

    /// Runs `sinks takeover` on a running site.
    ///
    /// # Errors
    /// As `Cluster::take_over_sink`.
    pub async fn take_over(&self, site: &Site) -> Result<SinkTakeover, Error> {
        site.cluster().expect("it runs").take_over_sink(TREE, &self.name).await
    }

    /// Returns the status of the sink on a site, if the site runs and has it.
    pub fn status(&self, site: &Site) -> Option<SinkStatus> {
        // After a start, the sink is listed as removed until it is added again.
        let mut sinks = site.cluster()?.status().sinks.into_iter();
        sinks.find(|sink| sink.name == self.name && sink.state != "removed")
    }

    /// Returns the index of the highest owner that any running site knows, if that site runs and knows it too.
    pub fn owner(&self, world: &World) -> Option<usize> {
        let known = |site| self.status(site).map(|status| (status.owner_epoch, status.owner));
        let highest = world.sites.iter().filter_map(known).max()?;
        let is_named = |site: &Site| highest.1.as_deref() == Some(site.id().as_str());
        world.sites.iter().position(|site| is_named(site) && known(site).as_ref() == Some(&highest))
    }

    /// Fails if a change arrived twice, or an older version of a plain key arrived after a newer one.
    ///
    /// Snapshot rows may repeat a version. This check does not hold after `sinks reset`.
    pub fn demand_each_change_once(&self, seed: u64) {
        let mut dots = BTreeSet::new();
        let mut newest: BTreeMap<Bytes, Version> = BTreeMap::new();
        let mut ranges: Vec<Change> = Vec::new();
        for (at, change) in self.destination.changes().into_iter().enumerate() {
            let before = newest.get(&change.key).copied();
            if change.kind == Kind::Delete && change.dot.is_none() {
                let version = before.map_or(change.version, |version| version.max(change.version));
                newest.insert(change.key, version);
                continue;
            }
            let is_first = change.dot.is_none_or(|dot| dots.insert((dot, change.key.clone())));
            assert!(is_first, "seed {seed}: change {at} arrived twice: {:#?}", self.history(&change.key, at));
            if change.merged.is_some() {
                // Concurrent writes to a merged value all take effect, in any order.
                continue;
            }
            if change.kind == Kind::DeleteRange {
                ranges.push(change);
                continue;
            }
            let deleted =
                ranges.iter().filter(|range| contains(range, &change.key)).map(|range| range.version);
            let last = deleted.chain(before).max();
            let rises = last
                .is_none_or(|last| last < change.version || last == change.version && change.dot.is_none());
            assert!(rises, "seed {seed}: change {at} is not newer: {:#?}", self.history(&change.key, at));
            newest.insert(change.key, change.version);
        }
    }

    /// Describes the last changes that affect a key, from the change number `last` backwards.
    fn history(&self, key: &Bytes, last: usize) -> Vec<String> {
        let changes = self.destination.changes().into_iter().enumerate().take(last.saturating_add(1)).rev();
        let of_key = changes.filter(|(_, change)| change.key == *key || contains(change, key));
        of_key.take(6).map(|(at, change)| format!("{at}: {change:?}")).collect()
    }

    /// Returns the keys and values that the destination's changes leave, without those that expire.
    pub fn contents(&self) -> BTreeMap<Bytes, Bytes> {
        let mut latest: BTreeMap<Bytes, Change> = BTreeMap::new();
        for change in self.destination.changes() {
            match change.kind {
                Kind::Set => _ = latest.insert(change.key.clone(), change),
                Kind::DeleteRange => {
                    latest.retain(|key, set| !contains(&change, key) || set.version > change.version)
                }
                Kind::Delete | Kind::Mark => _ = latest.remove(&change.key),
            }
        }
        latest.into_values().filter(|set| set.deadline_ms.is_none()).map(|set| (set.key, set.value)).collect()
    }

    /// Returns whether the destination has the contents of `tree`.
    pub fn equals(&self, tree: &Tree) -> bool {
        self.contents() == lasting_values(tree)
    }

    /// Waits until the owner has caught up and the destination equals its tree. Writers must have stopped.
    pub async fn demand_equal(&self, world: &World) {
        let deadline = Instant::now() + Duration::from_secs(180);
        loop {
            sleep(Duration::from_millis(500)).await;
            let owner = self.owner(world).map(|at| &world.sites[at]);
            let caught_up =
                owner.filter(|site| self.status(site).is_some_and(|sink| sink.state == "caught_up"));
            let wanted = caught_up.and_then(Site::tree).map(|tree| lasting_values(&tree));
            if wanted.as_ref() == Some(&self.contents()) {
                return;
            }
            let sinks: Vec<_> = world.sites.iter().map(|site| self.status(site)).collect();
            let (seed, mut held, mut wanted) = (world.seed, self.contents(), wanted.unwrap_or_default());
            held.retain(|key, value| wanted.get(key) != Some(&*value) || wanted.remove(key).is_none());
            let history = || held.keys().chain(wanted.keys()).next().map(|key| self.history(key, usize::MAX));
            assert!(
                Instant::now() < deadline,
                "seed {seed}: only in the destination {held:?}, only in the tree {wanted:?}: {:#?} {sinks:#?}",
                history()
            );
        }
    }

    /// Waits until the destination equals the owner's tree, and checks that each change arrived once.
    pub async fn demand_complete(&self, world: &World) {
        self.demand_each_change_once(world.seed);
        self.demand_equal(world).await;
        self.demand_each_change_once(world.seed);
    }
}

fn contains(range: &Change, key: &Bytes) -> bool {
    range.key <= *key && range.end_key.as_ref().is_some_and(|end| key < end)
}

/// Returns the rows that a destination should have: one for each key without a deadline, or for each of its elements.
fn lasting_values(tree: &Tree) -> BTreeMap<Bytes, Bytes> {
    let mut values = BTreeMap::new();
    for row in tree.scan(b"", None, usize::MAX).into_iter().filter(|row| row.deadline_ms.is_none()) {
        match tree.view(|view| view.info(&row.key)).filter(|info| info.value_type.is_collection()) {
            Some(info) => values.extend(element_rows(tree, &row.key, info.value_type)),
            None => _ = values.insert(row.key, row.value),
        }
    }
    values
}

fn element_rows(tree: &Tree, key: &[u8], value_type: ValueType) -> Vec<(Bytes, Bytes)> {
    let hexadecimal = |name: &[u8]| {
        name.iter().fold(String::new(), |mut text, byte| {
            _ = write!(text, "{byte:02x}");
            text
        })
    };
    tree.view(|view| {
        let collection = view.collection(key, value_type).expect("it has this type");
        let rows = collection.range(0..collection.len()).map(|element| {
            let (name, value) = match value_type {
                ValueType::List => (hexadecimal(element.name()).into_bytes(), element.value().into_owned()),
                ValueType::SortedSet => (element.name().to_vec(), element.score().to_string().into_bytes()),
                _ => (element.name().to_vec(), element.value().into_owned()),
            };
            (Bytes::from([key, &b"\x1f"[..], &name[..]].concat()), Bytes::from(value))
        });
        rows.collect()
    })
}
