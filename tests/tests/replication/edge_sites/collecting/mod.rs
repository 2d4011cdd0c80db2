//! The source of the type `trees`. Here the tree that every simulated site has is the hubs' `sales`, which no shop reads.

mod one_site;
mod random_steps;
mod shops;

use std::collections::BTreeMap;

use bytes::Bytes;
use tidewire_cluster::config::SourceConfig;
use tidewire_cluster::{Batch, Tree};
use tidewire_core::record::Kind;
use tidewire_tests::{SharedSink, World, stream_items};

use super::{MINUTE, SECOND, cluster, fleet_with, short_logs, tree, tree_of};

const SALES: &str = "t";
const SOURCE: &str = "collect";

fn source(into: &str, from: &str) -> SourceConfig {
    let mut source = SourceConfig::new(SOURCE, into, "trees");
    source.settings.insert("from".to_owned(), from.into());
    source
}

/// Returns the keys with a prefix, without it.
fn rows(tree: &Tree, prefix: &str) -> BTreeMap<String, Bytes> {
    let rows = tree.scan(b"", None, usize::MAX).into_iter();
    rows.filter_map(|row| Some((str::from_utf8(&row.key).ok()?.strip_prefix(prefix)?.to_owned(), row.value)))
        .collect()
}

/// Returns the items of a stream with their numbers, or none if it does not exist or cannot be read yet.
fn items(tree: &Tree, path: &str) -> Vec<(u64, Bytes)> {
    if !matches!(tree.stream(path).info(), Ok(Some(_))) {
        return Vec::new();
    }
    stream_items(tree, path).0.into_iter().map(|(position, item)| (position.number, item)).collect()
}

/// Returns the batch that a till writes.
fn sale(number: u64) -> Batch {
    let mut batch = Batch::new();
    batch.put(format!("sale-{number}"), "paid").increment("total", 1).append("receipts", number.to_string());
    batch
}

/// Hubs that collect their shops, with one sink for the keys and one for the streams. The first hub owns all three.
struct Chain {
    world: World,
    hubs: usize,
    keys: SharedSink,
    receipts: SharedSink,
}

impl Chain {
    async fn start(seed: u64, hubs: usize, shops: usize) -> Self {
        let mut world = fleet_with(seed, (hubs, shops), &short_logs(), false);
        let owner = (hubs > 1).then(|| "a".to_owned());
        let sinks = ["keys", "receipts"].map(|name| SharedSink::new(name, "a", hubs));
        let [mut keys, mut receipts] = sinks;
        receipts.options.settings.streams = vec!["*/receipts".to_owned()];
        keys.options.settings.owner.take_if(|_| hubs == 1);
        keys.destination.check_for_losses();
        receipts.destination.check_for_losses();
        for hub in &mut world.sites[..hubs] {
            let mut source = source(SALES, "shop-*");
            source.owner.clone_from(&owner);
            hub.sources = vec![source];
        }
        let mut chain = Self { world, hubs, keys, receipts };
        chain.start_all().await;
        tokio::time::sleep(20 * SECOND).await;
        chain
    }

    fn shops(&self) -> std::ops::Range<usize> {
        self.hubs..self.world.sites.len()
    }

    async fn start_site(&mut self, at: usize) {
        if !self.world.sites[at].is_up() {
            self.world.start(at).await;
        }
        for sink in [&self.keys, &self.receipts].into_iter().filter(|_| at < self.hubs) {
            sink.add_to(&self.world.sites[at]).await;
        }
    }

    async fn start_all(&mut self) {
        for at in 0..self.world.sites.len() {
            self.start_site(at).await;
        }
    }

    async fn sell(&self, shop: usize, numbers: std::ops::Range<u64>) {
        for number in numbers {
            tree_of(&self.world, shop, shop).commit(sale(number)).await.expect("sold");
        }
    }

    /// Returns the receipts of a shop in the destination, with their numbers.
    fn delivered_receipts(&self, shop: usize) -> Vec<(u64, Bytes)> {
        let path = format!("{}/receipts", self.world.sites[shop].id());
        let receipts = self.receipts.destination.changes().into_iter().filter_map(|change| {
            let (_, position) = change.stream_item().filter(|(of, _)| *of == path)?;
            Some((position.rsplit_once('_')?.1.parse().ok()?, change.value.clone()))
        });
        receipts.collect()
    }

    /// Describes the first difference between a shop and its copy on a hub.
    fn difference(&self) -> Option<String> {
        let mut pairs = self.shops().flat_map(|shop| (0..self.hubs).map(move |hub| (shop, hub)));
        pairs.find_map(|(shop, hub)| {
            let (own, sales) = (tree_of(&self.world, shop, shop), tree(&self.world, hub));
            let prefix = format!("{}/", self.world.sites[shop].id());
            let wanted = (rows(&own, ""), items(&own, "receipts"));
            let found = (rows(&sales, &prefix), items(&sales, &format!("{prefix}receipts")));
            (found != wanted).then(|| format!("hub {hub} has {found:?} of {prefix}, instead of {wanted:?}"))
        })
    }

    /// Waits until every hub has collected every shop.
    async fn demand_collected(&self) {
        let deadline = tokio::time::Instant::now() + 5 * MINUTE;
        while let Some(difference) = self.difference() {
            let states = (0..self.hubs).map(|hub| cluster(&self.world, hub));
            let states = Vec::from_iter(states.map(|hub| (hub.sources(), hub.problems())));
            assert!(tokio::time::Instant::now() < deadline, "{difference}: {states:#?}");
            tokio::time::sleep(SECOND).await;
        }
    }

    /// Waits until the destinations are complete, and checks that they got each sale and each receipt once, in order.
    async fn demand_delivered_once(&self) {
        self.demand_collected().await;
        let is_equal = || self.keys.equals(&tree(&self.world, 0));
        self.world.eventually(3 * MINUTE, SECOND, "the destination equals the tree", is_equal).await;
        tokio::time::sleep(30 * SECOND).await;
        let mut sales = self.keys.destination.changes();
        sales.retain(|change| change.kind == Kind::Set && change.value == "paid" && change.dot.is_some());
        sales.sort_by(|left, right| left.key.cmp(&right.key));
        let repeated = sales.windows(2).find(|pair| pair[0].key == pair[1].key);
        assert!(repeated.is_none(), "a sale arrived twice: {repeated:#?}");
        for shop in self.shops() {
            let statuses = Vec::from_iter(self.world.sites.iter().map(|site| self.receipts.status(site)));
            let written = items(&tree_of(&self.world, shop, shop), "receipts");
            assert_eq!(self.delivered_receipts(shop), written, "shop {shop}: {statuses:#?}");
        }
    }
}
