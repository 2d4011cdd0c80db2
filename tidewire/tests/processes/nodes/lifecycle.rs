//! Starting, reloading, handing over and stopping a node.

use std::sync::atomic::{AtomicBool, Ordering};

use super::exchange::call;
use super::{SharedStore, await_log, await_takeovers, edit, hand_over, with_config};
use crate::processes::api::Api;
use crate::processes::{eventually, now};

/// Increments a counter until `stop` is set, and returns how often. Every request must succeed.
fn count_until(api: &Api, key: &str, stop: &AtomicBool) -> u64 {
    let (mut count, started) = (0, now());
    while !stop.load(Ordering::Relaxed) && started.elapsed().as_secs() < 40 {
        let (status, body) =
            api.post(&format!("/v1/trees/t/keys/{key}"), &[], r#"{"op":"increment","by":1}"#);
        assert_eq!(status, 200, "{body}");
        count += 1;
        assert_eq!(api.get(key).expect("a response"), (200, count.to_string()));
    }
    count
}

#[test]
fn no_request_fails_or_is_repeated_during_handovers() {
    let store = SharedStore::new();
    let [mut a, b] = store.pair("");
    let (stop_a, stop_b) = (AtomicBool::new(false), AtomicBool::new(false));
    let (api_a, api_b) = (a.api(), b.api());
    eventually("the owner knows the standby", 30, || {
        a.tidewire(&["nodes", "list", "--json"]).1.contains("\"b\"").then_some(())
    });
    std::thread::scope(|scope| {
        let at_a = scope.spawn(|| count_until(&api_a, "a", &stop_a));
        let at_b = scope.spawn(|| count_until(&api_b, "b", &stop_b));
        hand_over(&b);
        await_takeovers(&b, 1);
        call(&a, "GET /readyz?owner", &[], "").check(503, "standby");
        let (code, output) = b.tidewire(&["nodes", "handover", "--to", "a"]);
        assert_eq!(code, Some(0), "{output}");
        await_takeovers(&a, 2);
        stop_a.store(true, Ordering::Relaxed);
        let count_a = at_a.join().expect("every request succeeds");

        a.terminate();
        assert!(a.ended(20).success());
        await_takeovers(&b, 2);
        stop_b.store(true, Ordering::Relaxed);
        let count_b = at_b.join().expect("every request succeeds");
        assert!(count_a > 0 && count_b > 0);
        assert_eq!(
            ["a", "b"].map(|key| b.api().value(key)),
            [count_a, count_b].map(|count| Some(count.to_string()))
        );
    });
}

#[test]
fn a_former_owner_frees_the_memory_of_its_trees() {
    let store = SharedStore::new();
    let [a, b] = store.pair("");
    let (empty, api, value) = (a.resident_kib(), a.api(), "x".repeat(1_000_000));
    for number in 0..60 {
        assert!(api.wrote(&format!("k{number}"), &value));
    }
    assert!(a.resident_kib() > empty + 55_000);
    hand_over(&a);
    await_takeovers(&b, 1);
    eventually("the memory is freed", 20, || (a.resident_kib() < empty + 40_000).then_some(()));
    assert!(api.value("k59") == Some(value));
}

#[test]
fn a_standby_takes_over_with_the_settings_of_its_last_reload() {
    let store = SharedStore::new();
    let [mut owner, standby] = store.pair("");
    edit(&standby, "[[trees]]\n", "[[trees]]\nname = \"added\"\n[[trees]]\n");
    standby.hang_up();
    await_log(&standby, "configuration read again", 1);
    edit(&standby, "[limits]", "[limits");
    standby.hang_up();
    await_log(&standby, "the configuration is not valid", 1);
    owner.terminate();
    assert!(owner.ended(20).success());
    call(&standby, "PUT /v1/trees/added/keys/k", &[], "v").check(200, "@eu");
    call(&standby, "GET /v1/status", &[], "").check(200, "the configuration is not valid");
}

#[test]
fn a_store_without_the_site_is_an_error_that_names_the_command() {
    let store = SharedStore::new();
    let (code, output) = with_config(&store.node("eu", "a", ""), &["serve"]);
    assert!(code != Some(0) && output.contains("site init"), "{code:?}: {output}");
}

#[test]
fn a_node_waits_for_a_store_that_is_away_at_the_start() {
    let store = SharedStore::new();
    let mut node = store.node("eu", "a", "");
    assert_eq!(with_config(&node, &["site", "init"]).0, Some(0));
    store.away_during(|| {
        node.start();
        call(&node, "GET /healthz", &[], "").check(200, "ok");
        eventually("readiness names the problem", 20, || {
            let readiness = call(&node, "GET /readyz", &[], "").check(503, "");
            (readiness.body.contains("shared") && readiness.body.contains("\"kind\":\"takeover_failing\""))
                .then_some(())
        });
    });
    await_takeovers(&node, 1);
    assert!(node.api().wrote("k", "v"));
}
