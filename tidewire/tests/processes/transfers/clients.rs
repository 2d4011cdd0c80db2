//! The writer and the reader of each site, and [`Progress`], which they share with the test.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use serde_json::{Map, Value, json};
use tidewire_core::random::Random;

use super::super::api::Api;
use super::super::pause;
use super::sites::partially_seeded;
use super::{MARKERS, SITES, TREES};

/// Ends the clients even if nothing stops them.
const MAX_TURNS: u64 = 1_000_000;

#[derive(Default)]
pub(super) struct Progress {
    has_stopped: AtomicBool,
    /// The markers of the transfers that each site has acknowledged, in order.
    acknowledged: [Mutex<Vec<String>>; 3],
    /// The markers of the transfers that must not happen.
    refused: Mutex<Vec<String>>,
    /// How often each site was killed.
    pub(super) kills: [AtomicU64; 3],
    batches: AtomicU64,
    sagas: AtomicU64,
    /// For each site, how often its reader saw a count that had changed and compared it with the other tree.
    comparisons: [AtomicU64; 3],
}

/// Stops all clients when it is dropped, also by a panic.
pub(super) struct StopGuard<'a>(&'a Progress);

impl Drop for StopGuard<'_> {
    fn drop(&mut self) {
        self.0.has_stopped.store(true, Ordering::SeqCst);
    }
}

impl Progress {
    pub(super) fn stop_when_dropped(&self) -> StopGuard<'_> {
        StopGuard(self)
    }

    pub(super) fn is_running(&self) -> bool {
        !self.has_stopped.load(Ordering::SeqCst)
    }

    pub(super) fn acknowledged(&self, at: usize) -> Vec<String> {
        self.acknowledged[at].lock().expect("no thread panics").clone()
    }

    pub(super) fn refused(&self) -> Vec<String> {
        self.refused.lock().expect("no thread panics").clone()
    }

    /// Forgets the last transfers of a site that was killed, for as long as `is_lost` holds.
    pub(super) fn forget_last(&self, at: usize, is_lost: impl Fn(&str) -> bool) {
        let mut acknowledged = self.acknowledged[at].lock().expect("no thread panics");
        while acknowledged.pop_if(|marker| is_lost(marker)).is_some() {}
    }

    pub(super) fn demand_coverage(&self) {
        let load = |count: &AtomicU64| count.load(Ordering::SeqCst);
        let (batches, sagas, comparisons) =
            (load(&self.batches), load(&self.sagas), self.comparisons.each_ref().map(load));
        let refused = self.refused().len();
        println!(
            "{batches} batches, {sagas} sagas, {refused} refused or aborted, {comparisons:?} comparisons"
        );
        assert!(batches > 0 && sagas > 0 && refused > 0 && !comparisons.contains(&0), "too little happened");
    }
}

/// Returns the parts of a transfer by tree. Each part increments an account, or sets it if it still has the balance
/// that was read. Returns `None` if the server does not answer.
fn plan(apis: &[Api; 2], site: &str, marker: &str, random: &Random) -> Option<Map<String, Value>> {
    let (amount, mut parts) = (i64::try_from(random.below(2_000)).expect("small") - 1_000, Map::new());
    for ((api, tree), amount) in apis.iter().zip(TREES).zip([-amount, amount]) {
        let key = format!("account/{site}");
        let (conditions, entry) = if random.chance(0.5) {
            (json!([]), json!({"op": "increment", "key": format!("counter/{site}"), "by": amount}))
        } else {
            let (condition, before) = match api.get(&key).ok()? {
                (200, value) => {
                    (json!({"key": key, "value": value}), value.parse::<i64>().expect("a number"))
                }
                (404, _) => (json!({"key": key, "absent": true}), 0),
                _ => return None,
            };
            (json!([condition]), json!({"op": "set", "key": key, "value": (before + amount).to_string()}))
        };
        let operations = [
            entry,
            json!({"op": "set", "key": marker, "value": amount.to_string()}),
            json!({"op": "increment", "key": format!("count/{site}"), "by": 1}),
        ];
        parts.insert(tree.to_owned(), json!({"if": conditions, "ops": operations}));
    }
    Some(parts)
}

/// Posts a request, and returns the status, or `None` if it is not known whether the request took effect.
fn post(api: &Api, path: &str, body: &str) -> Option<u16> {
    let (status, answer) = api.send("POST", path, &[], body).ok()?;
    // A restore may have lost a saga.
    assert!([200, 404, 409, 412, 429, 503, 504].contains(&status), "{path}: {status} {answer}");
    (status != 504).then_some(status)
}

/// Prepares a saga with a step for each tree, and commits or aborts it. Returns whether the transfer happened, if known.
fn run_saga(api: &Api, name: &str, parts: Map<String, Value>, commits: bool) -> Option<bool> {
    for (tree, part) in parts {
        let path = format!("/v1/sagas/{name}/prepare?step={tree}&timeout=10m");
        if post(api, &path, &json!({"trees": {tree: part}}).to_string()) != Some(200) {
            return Some(false);
        }
    }
    if !commits {
        post(api, &format!("/v1/sagas/{name}/abort"), "");
        return Some(false);
    }
    post(api, &format!("/v1/sagas/{name}/commit?steps=2"), "").map(|status| status == 200)
}

/// Makes transfers between the accounts of one site.
pub(super) fn write(port: u16, at: usize, progress: &Progress, random: &Random) {
    let (_guard, apis) = (progress.stop_when_dropped(), TREES.map(|tree| Api::new(port).on(tree)));
    for turn in (0..MAX_TURNS).take_while(|_| progress.is_running()) {
        pause(5 + random.below(20));
        let (marker, kills) =
            (format!("{MARKERS}{}/{turn}", SITES[at]), progress.kills[at].load(Ordering::SeqCst));
        let Some(parts) = plan(&apis, SITES[at], &marker, random) else { continue };
        let (count, happened) = if turn % 3 == 0 {
            (&progress.sagas, run_saga(&apis[0], &format!("transfer-{turn}"), parts, turn % 12 != 3))
        } else {
            let status = post(&apis[0], "/v1/batch", &json!({"trees": parts}).to_string());
            (&progress.batches, status.map(|status| status == 200))
        };
        match happened {
            Some(true) => {
                count.fetch_add(1, Ordering::SeqCst);
                let mut acknowledged = progress.acknowledged[at].lock().expect("no thread panics");
                // After a kill, the test may already have decided which transfers are lost with the disk.
                if progress.kills[at].load(Ordering::SeqCst) == kills {
                    acknowledged.push(marker);
                }
            }
            Some(false) => progress.refused.lock().expect("no thread panics").push(marker),
            None => {}
        }
    }
}

/// Returns the number of transfers of `site` in a tree, or `None` if the server does not answer.
fn count(api: &Api, site: &str) -> Option<u64> {
    match api.get(&format!("count/{site}")).ok()? {
        (200, value) => Some(value.parse().expect("a number")),
        (404, _) => Some(0),
        _ => None,
    }
}

/// Reads each site's count of transfers in one tree and then in the other, in both orders. The second is never smaller,
/// unless the first tree is partially seeded.
pub(super) fn read(port: u16, at: usize, progress: &Progress) {
    let (_guard, apis) = (progress.stop_when_dropped(), TREES.map(|tree| Api::new(port).on(tree)));
    let seeds = || Some((partially_seeded(&apis[0])?, apis[0].counter("tidewire_reseeds_total")?));
    let mut last = [0; 3];
    for _ in (0..MAX_TURNS).take_while(|_| progress.is_running()) {
        pause(5);
        let kills = progress.kills[at].load(Ordering::SeqCst);
        let Some(before) = seeds() else { continue };
        for (origin, first) in (0..24).map(|turn| (turn % 3, turn % 2)) {
            let read = |tree: usize| count(&apis[tree], SITES[origin]);
            let (Some(seen), Some(found)) = (read(first), read(1 - first)) else { break };
            if std::mem::replace(&mut last[origin], seen) != seen {
                progress.comparisons[at].fetch_add(1, Ordering::SeqCst);
            }
            if found < seen {
                let after = seeds();
                let was_seeded =
                    before.0[first] || after.is_some_and(|after| after.0[first] || after.1 > before.1);
                assert!(
                    was_seeded || progress.kills[at].load(Ordering::SeqCst) != kills,
                    "{} showed {seen} transfers of {} in {}, and then only {found} in the other tree",
                    SITES[at],
                    SITES[origin],
                    TREES[first]
                );
            }
        }
    }
}
