//! [`Clients`]: the load on every node, and the [`Ledger`] of the responses.
//!
//! A write with an unknown outcome may take effect much later, for example when a paused node wakes and forwards it. So
//! no key is overwritten: each write has a key of its own, or increments a counter.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::Scope;

use parking_lot::Mutex;
use serde_json::json;

use super::super::api::{Answer, Api};
use super::super::pause;
use super::nodes::{Nodes, TREES};
use super::wait_for;

/// The pause after each request, which leaves the servers enough processor time on a small machine.
const PACE_MILLIS: u64 = 15;
/// Ends the clients even if nothing stops them.
const MAX_TURNS: u64 = 1_000_000;
/// The counter that batches within the first tree increment, and the prefix of the keys that they set.
const LOCAL: &str = "local";
/// The same for batches across both trees.
const ACROSS: &str = "across";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Acknowledged,
    Refused,
    Unknown,
}

/// The responses that the clients received.
#[derive(Default)]
pub(super) struct Ledger {
    /// The outcome of each write, by the key that it sets.
    writes: BTreeMap<String, Outcome>,
    latest_key: Option<String>,
    /// The number of acknowledged writes of each kind.
    counts: BTreeMap<&'static str, u64>,
    /// The highest value that a read has returned for each counter.
    highest_read: BTreeMap<&'static str, u64>,
    reads: u64,
    stale_reads: Vec<String>,
}

impl fmt::Display for Ledger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [refused, unknown] = [Outcome::Refused, Outcome::Unknown].map(|outcome| self.count(outcome));
        write!(
            f,
            "acknowledged {:?}, {refused} refused, {unknown} unknown, {} fresh reads",
            self.counts, self.reads
        )
    }
}

impl Ledger {
    fn count(&self, outcome: Outcome) -> usize {
        self.writes.values().filter(|known| **known == outcome).count()
    }

    pub(super) fn acknowledged(&self) -> usize {
        self.count(Outcome::Acknowledged)
    }

    /// Compares the final contents of both trees with the responses.
    pub(super) fn check(&self, [first, second]: &[BTreeMap<String, String>; 2]) {
        assert!(self.stale_reads.is_empty(), "stale reads: {:#?}", self.stale_reads);
        for (key, outcome) in &self.writes {
            let value = first.get(key);
            assert!(
                *outcome != Outcome::Acknowledged || value == Some(key),
                "the acknowledged write {key} is lost"
            );
            assert!(*outcome != Outcome::Refused || value.is_none(), "the refused write {key} took effect");
            assert!(
                !key.starts_with(ACROSS) || value == second.get(key),
                "the batch {key} is in only one tree"
            );
        }
        for (tree, counter) in [(first, LOCAL), (first, ACROSS), (second, ACROSS)] {
            let batches = tree.keys().filter(|key| key.starts_with(&format!("{counter}/"))).count() as u64;
            assert_eq!(tree[counter], batches.to_string(), "each batch increments {counter} once");
            assert!(self.highest_read[counter] <= batches, "a read of {counter} saw a write that was lost");
        }
    }
}

#[derive(Default)]
pub(super) struct Clients {
    is_stopped: AtomicBool,
    next_key: AtomicU64,
    ledger: Mutex<Ledger>,
}

/// Stops the clients when it is dropped, also by a panic.
pub(super) struct StopGuard<'a>(&'a Clients);

impl Drop for StopGuard<'_> {
    fn drop(&mut self) {
        self.0.is_stopped.store(true, Ordering::SeqCst);
    }
}

impl Clients {
    /// Starts three writers and a reader for each node, and a writer for the peer.
    pub(super) fn start<'scope>(
        &'scope self,
        scope: &'scope Scope<'scope, '_>,
        nodes: &Nodes,
    ) -> StopGuard<'scope> {
        let repeat = |api: Api, request: fn(&Self, &Api)| {
            scope.spawn(move || {
                for _ in (0..MAX_TURNS).take_while(|_| !self.is_stopped.load(Ordering::SeqCst)) {
                    request(self, &api);
                    pause(PACE_MILLIS);
                }
            });
        };
        for node in 0..3 {
            repeat(nodes.api(node), |clients, api| _ = clients.put(api));
            repeat(nodes.api(node), |clients, api| clients.increment(api, LOCAL));
            repeat(nodes.api(node), |clients, api| clients.increment(api, ACROSS));
            repeat(nodes.api(node), |clients, api| {
                clients.read_latest_key(api);
                clients.read_counter(api, LOCAL);
                clients.read_counter(api, ACROSS);
            });
        }
        repeat(nodes.peer.api(), |clients, api| {
            let key = clients.new_key("peer");
            clients.record("peer", &key, &api.put(&key, key.as_bytes()));
            pause(4 * PACE_MILLIS);
        });
        StopGuard(self)
    }

    pub(super) fn into_ledger(self) -> Ledger {
        self.ledger.into_inner()
    }

    /// Waits until every kind of request has succeeded a few more times.
    pub(super) fn await_progress(&self) {
        let progress = || {
            let ledger = self.ledger.lock();
            let [puts, local, across] =
                ["put", LOCAL, ACROSS].map(|kind| ledger.counts.get(kind).copied().unwrap_or(0));
            [puts, local, across, ledger.reads]
        };
        let before = progress();
        wait_for("every kind of request succeeds", || {
            let after = progress();
            let has_advanced = before.iter().zip(after).all(|(before, after)| after >= before + 6);
            has_advanced.then_some(()).ok_or_else(|| format!("from {before:?} to {after:?}"))
        });
    }

    fn new_key(&self, kind: &str) -> String {
        format!("{kind}/{}", self.next_key.fetch_add(1, Ordering::Relaxed))
    }

    /// Writes a new key, and returns whether that was acknowledged.
    pub(super) fn put(&self, api: &Api) -> bool {
        let key = self.new_key("put");
        self.record("put", &key, &api.put(&key, key.as_bytes()))
    }

    fn increment(&self, api: &Api, counter: &'static str) {
        let key = self.new_key(counter);
        let ops =
            json!([{"op": "increment", "key": counter, "by": 1}, {"op": "set", "key": key, "value": key}]);
        let (path, body) = if counter == ACROSS {
            ("/v1/batch".to_owned(), json!({"trees": {TREES[0]: {"ops": ops}, TREES[1]: {"ops": ops}}}))
        } else {
            (format!("/v1/trees/{}/batch", TREES[0]), json!({"atomic": true, "ops": ops}))
        };
        self.record(counter, &key, &api.send("POST", &path, &[], &body.to_string()));
    }

    fn record(&self, kind: &'static str, key: &str, response: &Answer) -> bool {
        let outcome = match response {
            Ok((200, _)) => Outcome::Acknowledged,
            Ok((504, _)) | Err(_) => Outcome::Unknown,
            Ok(_) => Outcome::Refused,
        };
        let mut ledger = self.ledger.lock();
        ledger.writes.insert(key.to_owned(), outcome);
        if outcome == Outcome::Acknowledged {
            *ledger.counts.entry(kind).or_default() += 1;
            // The peer's writes reach the site only later.
            if kind != "peer" {
                ledger.latest_key = Some(key.to_owned());
            }
        }
        outcome == Outcome::Acknowledged
    }

    /// Reads the key of the write that was acknowledged last, which must exist.
    pub(super) fn read_latest_key(&self, api: &Api) {
        let Some(key) = self.ledger.lock().latest_key.clone() else { return };
        match api.get(&key) {
            Ok((200, _)) => self.ledger.lock().reads += 1,
            Ok((404, body)) => self.ledger.lock().stale_reads.push(format!("{key} is missing: {body}")),
            _ => {}
        }
    }

    /// Reads a counter, which must include every increment that was acknowledged or read before.
    fn read_counter(&self, api: &Api, counter: &'static str) {
        let floor = {
            let ledger = self.ledger.lock();
            ledger.counts.get(counter).max(ledger.highest_read.get(counter)).copied().unwrap_or(0)
        };
        let value = match api.get(counter) {
            Ok((200, value)) => value.parse().expect("a number"),
            Ok((404, _)) => 0,
            _ => return,
        };
        let mut ledger = self.ledger.lock();
        ledger.reads += 1;
        let highest = ledger.highest_read.entry(counter).or_default();
        *highest = value.max(*highest);
        if value < floor {
            ledger.stale_reads.push(format!("{counter} was {value} after it had reached {floor}"));
        }
    }
}
