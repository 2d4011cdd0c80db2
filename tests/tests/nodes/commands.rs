//! The operator commands of the random simulation. They run in the background, so they overlap and are cut by faults.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt, join_all};
use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::site::InitOptions;
use tidewire_cluster::{Cluster, Difference, Error, ErrorKind, Peer};
use tidewire_core::meta::MemMeta;
use tidewire_site::store::MemStore;
use tidewire_tests::nodes::{DiskFate, NODE_SITE, NODE_TREES, Opened, PEER_SITE, STORES};
use tokio::time::{sleep, timeout};

use super::clients::Client;
use super::invariants::check_takeover;
use super::ledger::{Event, Kind, Outcome, Scratch, SharedLedger, Term};
use super::run::Run;
use super::{SCRATCH, SECOND};

/// A command, which returns the event that its success counts as.
type Command = BoxFuture<'static, Result<Option<Event>, Error>>;

impl Run {
    /// Starts a command on a node that has the cluster open, which may have been deposed.
    pub(super) async fn random_command(&mut self) {
        // Without this wait, most commands of a run with many faults would find no owner.
        for _ in 0..4 {
            if self.world.owner().is_none() {
                self.pass(self.world.plan.lease / 2).await;
            }
        }
        let opened: Vec<Opened> = self.world.nodes.iter().filter_map(|node| node.opened()).collect();
        if opened.is_empty() {
            return self.audit();
        }
        let opened = self.pick(&opened.iter().collect::<Vec<_>>()).clone();
        let (cluster, tree) = (opened.cluster.clone(), self.pick(&NODE_TREES));
        let other_store = 1 - self.world.stores.live().map_or(0, |(at, _)| at);
        let (name, command): (&str, Command) = match self.world.random.below(27) {
            0..=2 => {
                let to = self.pick(&[None, None, Some("a"), Some("b"), Some("c")]);
                (
                    "handover",
                    async move { cluster.hand_over(to).await.map(|()| Some(Event::Handover)) }.boxed(),
                )
            }
            3..=6 => {
                let event = [Event::MoveBack, Event::Move][other_store];
                (
                    "move",
                    async move { cluster.move_store(STORES[other_store], None).await.map(|_| Some(event)) }
                        .boxed(),
                )
            }
            7..=9 => {
                // Reclaiming the store that is in use must be refused, or do no harm.
                let store = self.pick(&[other_store, other_store, 1 - other_store]);
                (
                    "reclaim",
                    async move { cluster.reclaim_store(STORES[store]).await.map(|_| Some(Event::Reclaim)) }
                        .boxed(),
                )
            }
            10 | 11 => (
                "snapshot",
                async move { cluster.snapshot(tree).await.map(|_| Some(Event::Snapshot)) }.boxed(),
            ),
            12 => ("gc", async move { cluster.gc(tree, false).await.map(|_| None) }.boxed()),
            13 => ("checkpoint", async move { cluster.checkpoint().await.map(|_| None) }.boxed()),
            14 => ("backup", back_up(cluster).boxed()),
            15 => ("reseed", async move { cluster.reseed(PEER_SITE, None).await.map(|_| None) }.boxed()),
            16 => {
                self.note("the peer asks for a seed");
                self.peer().reseed(NODE_SITE, None).await.expect("the peer stores its request");
                return;
            }
            17 => ("verify", verify(cluster, tree).boxed()),
            18..=21 => {
                ("tree", change_scratch_tree(cluster, self.term(&opened), self.ledger.clone()).boxed())
            }
            22 if self.ledger.lock().exports == 0 => return self.export_and_init().await,
            23 | 24 => ("burst", write_at_once(self.client(&opened)).boxed()),
            _ => return self.audit(),
        };
        self.issue(&opened, name, command);
        if self.world.random.chance(0.3) {
            let at = self.world.nodes.iter().position(|node| node.name() == opened.node);
            self.interrupt(at.expect("it is one of the nodes"), if name == "move" { 80 } else { 20 }).await;
        }
    }

    /// Runs a command until it ends or its node crashes. It may fail, but it must not hang.
    fn issue(&self, opened: &Opened, name: &str, command: Command) {
        let (ledger, name) = (self.ledger.clone(), format!("{name} on {}", opened.node));
        self.note(&name);
        opened.tasks.spawn(name.clone(), async move {
            let result = timeout(120 * SECOND, command).await;
            assert!(result.is_ok(), "{name} hangs");
            let (result, mut ledger) = (result.expect("checked above"), ledger.lock());
            match result {
                Ok(event) => {
                    ledger.note(&format!("  {name} is done"));
                    event.into_iter().for_each(|event| ledger.count(event));
                }
                Err(error) => ledger.note(&format!("  {name} has failed: {error}")),
            }
        });
    }

    /// Takes the site out of its store while the nodes are down, runs it as an ordinary server, and puts it back.
    pub(super) async fn export_and_init(&mut self) {
        self.note("== export");
        for node in &mut self.world.nodes {
            node.crash(DiskFate::Kept).await;
        }
        self.world.heal();
        // A late renewal of the lease would make the export believe that a node is still running.
        self.pass(4 * self.world.plan.lease).await;
        let (node, plan, meta) = (&self.world.nodes[0], &self.world.plan, Arc::new(MemMeta::new()));
        let mut ordinary = plan.config(None);
        // Without its peer, the site would stop waiting for the missing parts of that peer's batches.
        ordinary.peers.push(Peer { url: None, send: false, ..Peer::new(PEER_SITE, "") });
        let exported = node.builder().meta(meta.clone()).export_site(&ordinary.cluster.data_dir).await;
        exported.expect("the site is exported");
        assert!(self.world.stores.live().is_none(), "an exported site is still in its store");
        let cluster = node.builder_with(ordinary).meta(meta.clone()).open().await;
        let cluster = cluster.expect("an exported directory opens");
        let term = {
            let mut ledger = self.ledger.lock();
            ledger.exports += 1;
            let term = (ledger.exports, 0);
            check_takeover(&mut ledger, &cluster, term);
            term
        };
        let client = Client::new(&cluster, Some(term), &self.ledger, self.world.random.fork());
        for kind in [Kind::Condition, Kind::Put] {
            assert_eq!(client.write(kind).await.1, Outcome::Acknowledged, "an exported site accepts writes");
        }
        cluster.shutdown().await.expect("a clean stop");
        drop((client, cluster));
        // A new site needs an empty prefix, and its other nodes need empty directories.
        self.world.stores.0.iter().for_each(|store| store.restore(&MemStore::new()));
        let init = node.builder().meta(meta);
        init.init_site(InitOptions::default()).await.expect("the site is put back into the store");
        for node in &mut self.world.nodes[1..] {
            node.crash(DiskFate::Wiped).await;
        }
        self.ledger.lock().count(Event::Export);
        self.start_nodes();
    }
}

/// Sends so many writes that several slots are in flight, and writers wait for room in the log.
async fn write_at_once(client: Client) -> Result<Option<Event>, Error> {
    let mut writes = Vec::new();
    for index in 0..40 {
        let client = client.clone();
        writes.push(async move {
            sleep(Duration::from_millis(10 * index)).await;
            client.write(client.choose()).await
        });
    }
    join_all(writes).await;
    Ok(None)
}

pub(super) async fn back_up(cluster: Cluster) -> Result<Option<Event>, Error> {
    while cluster.backup("latest").await?["done"] != true {}
    Ok(Some(Event::Backup))
}

async fn verify(cluster: Cluster, tree: &str) -> Result<Option<Event>, Error> {
    let found = cluster.tree(tree).await?.verify(PEER_SITE).await?;
    let real: Vec<_> =
        found.differences.iter().filter(|key| key.difference != Some(Difference::DeadLetter)).collect();
    assert!(real.is_empty(), "verify finds differences: {real:?}");
    Ok((found.keys > 0).then_some(Event::Verify))
}

/// Deletes the scratch tree if it exists. Otherwise creates it, with a key that no earlier tree of that name had.
async fn change_scratch_tree(
    cluster: Cluster,
    term: Term,
    ledger: SharedLedger,
) -> Result<Option<Event>, Error> {
    let turn = ledger.lock().scratch_turn.clone();
    let _turn =
        turn.try_lock().map_err(|_| Error::new(ErrorKind::Busy, "the last change is still running"))?;
    let commands = ledger.lock().scratch.commands + 1;
    ledger.lock().scratch = Scratch { commands, known: None };
    let creates = cluster.find_tree(SCRATCH).is_none();
    if creates {
        let tree = cluster.create_tree(TreeConfig { partitions: 1, ..TreeConfig::new(SCRATCH) }).await?;
        tree.put(commands.to_string(), "").await?;
    } else {
        cluster.delete_tree(SCRATCH, true).await?;
    }
    ledger.lock().scratch.known = Some((term, creates));
    Ok(Some(if creates { Event::TreeCreated } else { Event::TreeDeleted }))
}
