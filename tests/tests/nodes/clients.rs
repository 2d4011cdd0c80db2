//! The writers and readers that use each owner, and keep using it for a while after it has resigned.

use std::time::Duration;

use tidewire_cluster::{
    Batch, Cluster, Condition, Error, ErrorKind, MergeOperation, Peer, SinkOptions, Tree,
};
use tidewire_core::feed::{Cursor, FeedSource};
use tidewire_core::random::Random;
use tidewire_core::sink::TransactionalDestination;
use tidewire_core::tree::LogView;
use tidewire_tests::nodes::{NODE_TREES, PEER_SITE};
use tokio::time::{sleep, timeout};

use super::invariants::{a_read_is_fresh_on_every_node, a_tree_has_one_history};
use super::ledger::{Event, Kind, Outcome, SharedLedger, Term};
use super::{COUNTER, REGISTER, SECOND, SET, SINK, STREAM, marker, own_key};
use crate::merged::edits::text;

/// A client of one owner, or of the peer.
#[derive(Clone)]
pub(super) struct Client {
    pub(super) cluster: Cluster,
    pub(super) trees: [Tree; 2],
    /// The ownership, or `None` for the peer.
    pub(super) term: Option<Term>,
    pub(super) ledger: SharedLedger,
    pub(super) random: Random,
}

pub(super) fn both_trees(cluster: &Cluster) -> [Tree; 2] {
    NODE_TREES.map(|name| cluster.find_tree(name).expect("a configured tree is open"))
}

impl Client {
    pub(super) fn new(cluster: &Cluster, term: Option<Term>, ledger: &SharedLedger, random: Random) -> Self {
        Self { cluster: cluster.clone(), trees: both_trees(cluster), term, ledger: ledger.clone(), random }
    }

    /// Adds the peer and the sink, which a server would find in its configuration.
    pub(super) async fn connect(self, destination: TransactionalDestination, options: SinkOptions) {
        let fails =
            |result: Result<(), Error>| result.is_err_and(|error| error.kind() != ErrorKind::Conflict);
        while fails(self.cluster.add_peer(Peer::new(PEER_SITE, format!("mem://{PEER_SITE}"))).await) {
            sleep(SECOND).await;
        }
        while fails(
            self.cluster.add_sink_with(NODE_TREES[0], SINK, destination.sink(), options.clone()).await,
        ) {
            sleep(SECOND).await;
        }
    }

    /// Makes writes of all kinds, with pauses of up to `longest_pause`.
    pub(super) async fn keep_writing(self, longest_pause: Duration) {
        loop {
            sleep(longest_pause.mul_f64((1 + self.random.below(1_000)) as f64 / 1_000.0)).await;
            if self.ledger.lock().is_open {
                self.write(self.choose()).await;
            }
        }
    }

    pub(super) fn choose(&self) -> Kind {
        let is_node = self.term.is_some();
        match self.random.below(12) {
            0 => self.last_own_put().map_or(Kind::Put, Kind::Delete),
            1 | 2 if is_node => Kind::Condition,
            3 | 4 => Kind::Merge,
            5 | 6 => Kind::Pair,
            7 => Kind::Saga,
            8 if is_node => Kind::Append,
            _ => Kind::Put,
        }
    }

    /// Returns the last acknowledged put that this client's site has.
    fn last_own_put(&self) -> Option<usize> {
        let ledger = self.ledger.lock();
        let number = ledger.writes.iter().rposition(|write| {
            (write.kind, write.outcome) == (Kind::Put, Outcome::Acknowledged)
                && write.term.is_some() == self.term.is_some()
        })?;
        self.trees[0].get(own_key(number)).map(|_| number)
    }

    /// Makes one write, records it, and returns its number and outcome.
    pub(super) async fn write(&self, kind: Kind) -> (usize, Outcome) {
        let number = self.ledger.lock().begin(kind, self.term);
        let result = timeout(120 * SECOND, self.send(kind, number)).await;
        assert!(result.is_ok(), "write {number} hangs");
        let mut ledger = self.ledger.lock();
        ledger.end(number, &result.expect("checked above"));
        (number, ledger.writes[number].outcome)
    }

    async fn send(&self, kind: Kind, number: usize) -> Result<(), Error> {
        let (tree, mut batch) = (&self.trees[0], Batch::new());
        batch.put(marker(number), "");
        match kind {
            Kind::Put => {
                let padding = usize::try_from(self.random.below(300)).expect("small");
                batch.put(own_key(number), "x".repeat(padding));
                batch.put(format!("shared/{}", self.random.below(3)), number.to_string());
            }
            Kind::Delete(put) => _ = batch.delete(own_key(put)).delete("shared/0"),
            Kind::Condition => {
                let seen = text(tree, REGISTER);
                let next = seen.as_ref().map_or(0, |seen| seen.parse::<u64>().expect("a number")) + 1;
                let condition = seen.map_or(Condition::Absent, |seen| Condition::Value(seen.into()));
                batch.require(REGISTER, condition).put(REGISTER, next.to_string());
            }
            Kind::Merge => {
                batch.increment(COUNTER, i64::try_from(number).expect("small"));
                batch.merge(SET, MergeOperation::Add(vec![number.to_string().into()]));
            }
            Kind::Pair => {
                return self.cluster.batch(NODE_TREES.map(|name| (name, batch.clone()))).await.map(drop);
            }
            Kind::Saga => return self.run_saga(number, batch).await,
            Kind::Append => {
                let position = tree.stream(STREAM).append(number.to_string()).await?;
                self.ledger.lock().writes[number].position = Some(position);
                return Ok(());
            }
        }
        tree.commit(batch).await.map(drop)
    }

    async fn run_saga(&self, number: usize, batch: Batch) -> Result<(), Error> {
        // Whatever became of a step, a saga that is never committed writes nothing.
        let abandoned = |error: Error| Error::new(error.kind(), format!("not committed: {error}"));
        let saga = self.cluster.saga(&format!("saga-{number}"), 10 * SECOND).await.map_err(abandoned)?;
        for tree in NODE_TREES {
            saga.prepare(tree, [(tree, batch.clone())]).await.map_err(abandoned)?;
        }
        if self.random.chance(0.2) {
            saga.abort().await.map_err(abandoned)?;
            return Err(Error::new(ErrorKind::Conflict, "aborted"));
        }
        saga.commit().await.map(drop)
    }

    /// Keeps reading the write that any node has acknowledged last.
    pub(super) async fn keep_reading(self) {
        loop {
            sleep(Duration::from_millis(1 + self.random.below(200))).await;
            let Some(number) = self.ledger.lock().newest else { continue };
            match self.trees[0].fetch(marker(number)).await {
                Ok(found) => {
                    a_read_is_fresh_on_every_node(&mut self.ledger.lock(), self.term, number, found.is_some())
                }
                Err(_) => self.ledger.lock().count(Event::RefusedRead),
            }
        }
    }

    /// Reads the log of a tree from its first retained position, and compares it with what other owners have shown.
    pub(super) async fn follow_log(self, index: usize) {
        let (tree, term) = (&self.trees[index], self.term.expect("only nodes are followed"));
        loop {
            let mut reader = tree.feed(Cursor { lsn: tree.size().log.first, ..tree.end() });
            while let Ok(batch) = reader.next().await {
                let log = &mut self.ledger.lock().logs[index];
                for group in batch.groups() {
                    group.blocks().iter().for_each(|block| a_tree_has_one_history(log, tree, block));
                    log.ends.insert(term, group.next_lsn());
                }
            }
            // The log was trimmed under the reader, or the tree has stopped.
            sleep(SECOND).await;
        }
    }
}
