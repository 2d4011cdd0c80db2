//! Tests of [`History`].

use serde_json::{Value, json};

use super::*;

fn status(trees: &[(&str, u64)], peers: &[(&str, f64)]) -> Status {
    let tree = |(name, next): &(&str, u64)| {
        json!({"name": name, "partitions": 4, "entries": 0, "frontier": {}, "log": {"first": "0",
                "next": next.to_string(), "retained_bytes": 0, "physical_bytes": next * 100, "pinned_by": null}})
    };
    let peer = |(id, seconds): &(&str, f64)| {
        json!({"id": id, "tree": "t", "direction": "send", "state": "streaming", "reason": null,
                "lag": {"entries": 2, "bytes": 3, "seconds": seconds}, "last_ack": null})
    };
    let status = json!({"cluster": "a", "version": "1", "boot": "2", "uptime_seconds": 3, "listen": {},
            "health": {"state": "ok", "reasons": []}, "sinks": [],
            "trees": trees.iter().map(tree).collect::<Vec<_>>(), "peers": peers.iter().map(peer).collect::<Vec<_>>()});
    serde_json::from_value(status).expect("a status")
}

fn take(history: &mut History, status: &Status, free_bytes: u64) {
    let wall_ms = history.times_ms.back().map_or(1_000, |last| last + 10_000);
    let moment = Moment { wall_ms, status, conflicts: &|_| 7, free_bytes: Some(free_bytes) };
    history.take(&moment);
}

fn shown(history: &History) -> Value {
    serde_json::to_value(history.report(None)).expect("plain data")
}

#[test]
fn a_line_shows_levels_as_they_are_and_counts_by_what_came() {
    let mut history = History::default();
    take(&mut history, &status(&[("t", 5)], &[("b", 0.25), ("b", 1.5)]), 100);
    take(&mut history, &status(&[("t", 8)], &[("b", 2.0)]), 100);
    take(&mut history, &status(&[("t", 1)], &[]), 100);
    let shown = shown(&history);
    assert_eq!(shown["trees"][0]["records"], json!([null, 3, null]), "a log that began anew has no rate");
    assert_eq!(shown["trees"][0]["conflicts"], json!([null, 0, 0]));
    assert_eq!(shown["trees"][0]["log_bytes"], json!([500, 800, 100]));
    assert_eq!(shown["links"][0]["lag_seconds"], json!([1.5, 2, null]), "the slowest of its trees");
    assert_eq!(shown["links"][0]["lag_entries"], json!([4, 2, null]));
    assert_eq!(shown["times_ms"], json!([1_000, 11_000, 21_000]));
}

#[test]
fn an_hour_of_a_thousand_trees_takes_a_few_hundred_kilobytes() {
    let names: Vec<String> = (0..1_000).map(|at| format!("tree-{at}")).collect();
    let trees: Vec<(&str, u64)> = names.iter().zip(0..).map(|(name, at)| (name.as_str(), at)).collect();
    let status = status(&trees, &[("b", 1.0)]);
    let mut history = History::default();
    (0..MOMENTS + 5).for_each(|_| take(&mut history, &status, 1));
    assert_eq!((history.times_ms.len(), history.lines.len()), (MOMENTS, MOST_LINES));
    let points = history.lines.iter().flat_map(|line| &line.columns).map(|column| column.points.capacity());
    assert!(points.sum::<usize>() * size_of::<f32>() < 500_000);
    let shown = shown(&history);
    assert_eq!(shown["left_out"], 1_002 - MOST_LINES);
    assert_eq!(shown["links"][0]["peer"], "b", "links have a place before trees");
    assert!(
        shown["trees"].as_array().expect("a list").iter().any(|tree| tree["name"] == "tree-999"),
        "large ones"
    );
}

#[test]
fn a_tree_that_is_gone_gives_its_place_to_another_one() {
    let names: Vec<String> = (0..MOST_LINES - 1).map(|at| format!("tree-{at}")).collect();
    let mut trees: Vec<(&str, u64)> = names.iter().map(|name| (name.as_str(), 1)).collect();
    let mut history = History::default();
    take(&mut history, &status(&trees, &[]), 1);
    trees[3] = ("new", 1);
    take(&mut history, &status(&trees, &[]), 1);
    let shown = shown(&history);
    assert_eq!(shown["left_out"], 0);
    assert!(shown["trees"].as_array().expect("a list").iter().any(|tree| tree["name"] == "new"));
}

#[test]
fn the_disk_is_full_when_its_room_has_gone_at_the_rate_of_the_last_hour() {
    let mut history = History::default();
    let status = status(&[], &[]);
    (0..60).for_each(|at| take(&mut history, &status, 1_000 - at * 10));
    assert_eq!(history.full_in_seconds(), None, "too early to say");
    take(&mut history, &status, 400);
    assert_eq!(history.full_in_seconds(), Some(400), "10 bytes in 10 s");
    take(&mut history, &status, 999);
    assert_eq!(history.full_in_seconds(), None, "too far away to say");
    take(&mut history, &status, 2_000);
    assert_eq!(history.full_in_seconds(), None, "there is more room than before");
}

#[test]
fn who_sees_one_tree_sees_nothing_of_the_others() {
    let mut history = History::default();
    take(&mut history, &status(&[("t", 5), ("u", 5)], &[("b", 0.0)]), 100);
    let shown = serde_json::to_value(history.report(Some(&|tree| tree == "t"))).expect("plain data");
    assert_eq!((shown["trees"].as_array().map(Vec::len), &shown["trees"][0]["name"]), (Some(1), &json!("t")));
    assert_eq!((&shown["links"], &shown["free_bytes"]), (&json!([]), &Value::Null));
    assert_eq!(shown.get("all_trees"), None);
}

#[test]
fn a_later_link_or_a_much_larger_tree_displaces_the_smallest_tree() {
    let names: Vec<String> = (0..MOST_LINES).map(|at| format!("tree-{at}")).collect();
    let mut trees: Vec<(&str, u64)> = names.iter().zip(100..).map(|(name, at)| (name.as_str(), at)).collect();
    let mut history = History::default();
    let has_line = |history: &History, name: &str| {
        history.lines.iter().any(|line| line.subject == Subject::Tree(name.to_owned()))
    };
    take(&mut history, &status(&trees, &[]), 1);
    trees[0].1 = 150;
    take(&mut history, &status(&trees, &[]), 1);
    assert!(!has_line(&history, "tree-0"), "trees of similar size do not take turns");
    trees[0].1 = 1_000;
    take(&mut history, &status(&trees, &[("b", 1.0)]), 1);
    assert!(has_line(&history, "tree-0") && !has_line(&history, "tree-1") && !has_line(&history, "tree-2"));
    let shown = shown(&history);
    assert_eq!((&shown["links"][0]["peer"], &shown["left_out"]), (&json!("b"), &json!(2)));
}
