//! [`Clients`]: the load on each site, which consists of writes, appends and a worker for the consumers.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::Scope;

use serde_json::{Value, json};
use tidewire_core::random::Random;

use super::super::super::api::Api;
use super::super::super::server::Server;
use super::super::super::{TREE, pause};
use super::{NAMES, wait_for};

/// The prefix of the only keys that several sites write concurrently.
pub(super) const SHARED: &str = "shared/";
/// The prefix of effects. Every attempt at an item writes a key of its own, whose value is the item.
pub(super) const EFFECTS: &str = "effect/";
/// The pause after each request, which leaves the servers enough processor time on a small machine.
const PACE_MILLIS: u64 = 30;
/// A worker gives the lease back after this many items, so that it moves between the sites.
const ITEMS_PER_LEASE: usize = 10;

/// The clients of all sites, and what they were promised. Failed requests are not repeated.
#[derive(Default)]
pub(super) struct Clients {
    is_stopped: AtomicBool,
    /// The writes that were acknowledged with two replicas.
    replicated: Mutex<BTreeMap<String, String>>,
    /// The acknowledged items, each with its stream.
    items: Mutex<Vec<(&'static str, String)>>,
    /// The acknowledged items that were appended after the retirement.
    later_items: Mutex<Vec<String>>,
    /// The number of items that each consumer has completed.
    completed: Mutex<BTreeMap<&'static str, usize>>,
}

/// Stops the clients, also when a check fails.
pub(super) struct Running<'a>(&'a Clients);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.is_stopped.store(true, Ordering::Relaxed);
    }
}

/// Returns a text that no other call returns.
fn unique(site: &str) -> String {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    format!("{site}-{}", NEXT.fetch_add(1, Ordering::Relaxed))
}

impl Clients {
    /// Makes each site the home of a stream and of its consumer.
    pub(super) fn create_streams(sites: &[Server]) {
        for site in sites {
            let (api, name) = (site.api(), site.id());
            // A new site creates no stream until it has caught up.
            wait_for("the stream is created", || match site.tidewire(&["streams", "create", name]) {
                (Some(0), _) => Ok(()),
                (_, output) => Err(output),
            });
            // The lease is short, so that a worker on the lost site does not hold up a consumer for long.
            let settings =
                json!({"type": "pull-wake", "streams": [name], "from": "beginning", "lease_ttl_ms": 3_000});
            let answer = api.send("PUT", &consumer_path(name), &[], &settings.to_string());
            assert!(matches!(answer, Ok((201, _))), "{answer:?}");
        }
    }

    pub(super) fn stop_when_dropped(&self) -> Running<'_> {
        Running(self)
    }

    /// Starts the clients of one site.
    pub(super) fn start<'scope>(
        &'scope self,
        scope: &'scope Scope<'scope, '_>,
        site: &Server,
        random: &Random,
    ) {
        let name = site.id();
        let (api, choices) = (site.api(), random.fork());
        self.repeat(scope, move |_| write_and_overwrite(&api, name, &choices));
        let api = site.api();
        self.repeat(scope, move |_| self.write_with_replicas(&api, name));
        let api = site.api();
        self.repeat(scope, move |stream| {
            let item = unique(name);
            if append(&api, stream, &item).is_ok() {
                self.items.lock().expect("no client panics").push((stream, item));
            }
            // Items come more slowly than the workers complete them, so a backlog drains quickly.
            pause(4 * PACE_MILLIS);
        });
        let api = site.api();
        self.repeat(scope, move |consumer| {
            let completed = work(&api, name, consumer);
            *self.completed.lock().expect("no client panics").entry(consumer).or_default() += completed;
        });
    }

    /// Calls `request` with each of the names in turn, on a thread of its own, until the clients are stopped.
    fn repeat<'scope>(
        &'scope self,
        scope: &'scope Scope<'scope, '_>,
        request: impl Fn(&'static str) + Send + 'scope,
    ) {
        scope.spawn(move || {
            for name in NAMES.into_iter().cycle().take_while(|_| !self.is_stopped.load(Ordering::Relaxed)) {
                request(name);
                pause(PACE_MILLIS);
            }
        });
    }

    fn write_with_replicas(&self, api: &Api, site: &str) {
        let value = unique(site);
        let key = format!("replicated/{value}");
        let answer =
            api.send("PUT", &format!("/v1/trees/{TREE}/keys/{key}"), &[("Tidewire-Replicas", "2")], &value);
        if matches!(answer, Ok((200, _))) {
            self.replicated.lock().expect("no client panics").insert(key, value);
        }
    }

    /// The writes that were acknowledged with two replicas so far.
    pub(super) fn replicated(&self) -> BTreeMap<String, String> {
        self.replicated.lock().expect("no client panics").clone()
    }

    /// How many of those writes were made on `site`.
    pub(super) fn replicated_by(&self, site: &str) -> usize {
        self.replicated
            .lock()
            .expect("no client panics")
            .values()
            .filter(|value| value.starts_with(site))
            .count()
    }

    pub(super) fn require_writes(&self, site: &str, enough: usize) -> Result<(), String> {
        let count = self.replicated_by(site);
        (count >= enough).then_some(()).ok_or_else(|| format!("{site} has {count} writes with two replicas"))
    }

    pub(super) fn has_worked_everywhere(&self) -> Result<(), String> {
        NAMES.into_iter().try_for_each(|name| {
            let completed = self.completed.lock().expect("no client panics").get(name).copied();
            if completed.unwrap_or_default() == 0 {
                return Err(format!("the consumer {name} has completed no item"));
            }
            self.require_writes(name, 1)
        })
    }

    /// Appends to every stream on every survivor, and waits for the effects of these items.
    pub(super) fn await_effects_of_new_items(&self, survivors: [&Server; 2]) {
        let mut items = Vec::new();
        for (site, stream) in survivors.into_iter().flat_map(|site| NAMES.map(|stream| (site, stream))) {
            // The other survivor learns of the failover through replication, which can take a moment.
            wait_for("every stream takes appends after the retirement", || {
                let item = unique(site.id());
                append(&site.api(), stream, &item)?;
                items.push(item);
                Ok(())
            });
        }
        let (api, path) = (survivors[0].api(), format!("/v1/trees/{TREE}/keys?prefix={EFFECTS}&limit=10000"));
        wait_for("new items have their effects", || {
            let page = api.json(&path).unwrap_or_default();
            let effects = page["entries"].as_array().map_or(&[][..], Vec::as_slice);
            let waiting =
                items.iter().find(|item| !effects.iter().any(|effect| effect["value"] == item.as_str()));
            waiting.map_or(Ok(()), |item| Err(format!("{item} has none")))
        });
        *self.later_items.lock().expect("no client panics") = items;
    }

    /// The acknowledged items, except for those that the lost site may have taken with it.
    pub(super) fn items_to_keep(&self, lost: &str) -> Vec<String> {
        let items = self.items.lock().expect("no client panics");
        let safe = items.iter().filter(|(stream, _)| *stream != lost).map(|(_, item)| item);
        safe.chain(self.later_items.lock().expect("no client panics").iter()).cloned().collect()
    }

    /// Processes the items that are left after the clients have stopped.
    pub(super) fn drain(site: &Server) {
        let api = site.api();
        for consumer in NAMES {
            wait_for("the consumer has no items left", || {
                while work(&api, site.id(), consumer) > 0 {}
                let answer = claim_answer(&api, site.id(), consumer)?;
                let is_idle = answer["next"].is_null() && answer["held_by"].is_null();
                is_idle.then_some(()).ok_or_else(|| answer.to_string())
            });
        }
    }
}

/// Overwrites a shared key, and a key that only this site writes.
fn write_and_overwrite(api: &Api, site: &str, random: &Random) {
    let keys = [format!("{SHARED}{}", random.below(5)), format!("own/{site}/{}", random.below(5))];
    api.wrote_batch(&keys.map(|key| (key, unique(site))));
}

fn append(api: &Api, stream: &str, item: &str) -> Result<(), String> {
    match api.send(
        "POST",
        &format!("/v1/stream/{stream}"),
        &[("Content-Type", "text/plain")],
        &format!("{item}\n"),
    ) {
        Ok((200 | 204, _)) => Ok(()),
        answer => Err(format!("{stream}: {answer:?}")),
    }
}

fn consumer_path(consumer: &str) -> String {
    format!("/v1/stream/__ds/subscriptions/{consumer}")
}

fn call(api: &Api, path: &str, headers: &[(&str, &str)], body: &Value) -> Result<Value, String> {
    match api.send("POST", path, headers, &body.to_string()) {
        Ok((200, answer)) => Ok(serde_json::from_str(&answer).expect("json")),
        answer => Err(format!("{path}: {answer:?}")),
    }
}

fn claim_answer(api: &Api, site: &str, consumer: &str) -> Result<Value, String> {
    let claim = json!({"worker": site, "wait_ms": 0, "item": true});
    call(api, &format!("{}/claim", consumer_path(consumer)), &[], &claim)
}

/// Claims a consumer and processes some items, each with one effect. Returns how many were acknowledged.
fn work(api: &Api, site: &str, consumer: &str) -> usize {
    let Ok(lease) = claim_answer(api, site, consumer) else { return 0 };
    let authorization = format!("Bearer {}", lease["token"].as_str().unwrap_or_default());
    let (path, mut next, mut completed) =
        (format!("{}/ack", consumer_path(consumer)), lease["next"].clone(), 0);
    while !next.is_null() {
        let is_last = completed + 1 == ITEMS_PER_LEASE;
        let item = next["value"].as_str().expect("the item is text").trim_end();
        let ack = json!({
            "wake_id": lease["wake_id"],
            "generation": lease["generation"],
            "acks": [{"stream": next["stream"], "offset": next["offset"]}],
            "ops": [{"op": "set", "key": format!("{EFFECTS}{}", unique(site)), "value": item}],
            "item": !is_last,
            "done": is_last,
        });
        let Ok(mut answer) = call(api, &path, &[("Authorization", &authorization)], &ack) else { break };
        (next, completed) = (answer["next"].take(), completed + 1);
    }
    completed
}
