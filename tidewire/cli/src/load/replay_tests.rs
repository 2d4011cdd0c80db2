//! Tests which writes the lines of a change feed become.

use serde_json::{Value, json};

use super::entry::parse;
use super::replay::FeedReplay;

const NOW_MS: u64 = 1_000;

/// Builds a change from words such as `set key=k type=map element=a`.
fn change(words: &str) -> Value {
    let (op, fields) = words.split_once(' ').unwrap();
    let mut line = json!({"op": op, "version": "5@a", "dot": "a/0/0", "cursor": "c1-4893393b9fd90136-1"});
    for (name, value) in fields.split(' ').map(|field| field.split_once('=').unwrap()) {
        line[name] = if value == "none" { Value::Null } else { value.into() };
    }
    if op == "set" {
        line["value"] = "".into();
    }
    line
}

/// Returns the writes in short, and the problem at the end of the input.
fn replay(max_bytes: usize, changes: &[&str]) -> (String, String) {
    let (mut replay, mut written) = (FeedReplay::new(max_bytes), Vec::new());
    for (number, words) in (1..).zip(changes) {
        let line = parse(change(words).to_string().as_bytes()).expect(words);
        let writes = match replay.apply(number, line, NOW_MS) {
            Ok(writes) => writes,
            Err(problem) => return (written.join(" "), problem),
        };
        let ranges = writes.deleted_ranges.iter();
        written.extend(ranges.map(|(from, to)| format!("-[{},{})", from.escape_ascii(), to.escape_ascii())));
        written.extend(writes.lines.iter().map(|line| {
            let json = serde_json::to_value(line).unwrap();
            let sign = if json["op"] == "set" { "+" } else { "-" };
            let name = line.element_bytes().unwrap_or_else(|| line.key_bytes());
            format!("{sign}{}:{}", json["type"].as_str().unwrap_or("plain"), name.escape_ascii())
        }));
    }
    (written.join(" "), replay.final_problem().unwrap_or_default())
}

#[track_caller]
fn check(changes: &[&str], writes: &str, problem: &str) {
    let found = replay(1 << 20, changes);
    assert!(
        found.0 == writes && found.1.contains(problem) && found.1.is_empty() == problem.is_empty(),
        "{found:?}"
    );
}

const FIELD: &str = "set key=k type=map element=a";
const NO_FIELD: &str = "delete key=k type=map element=a";
const MEMBER: &str = "set key=k type=set element=x";
const NO_MEMBER: &str = "delete key=k type=set element=x";
const PLAIN: &str = "set key=k";

#[test]
fn a_hidden_type_is_written_only_when_it_becomes_visible() {
    check(&[FIELD, MEMBER, PLAIN], "+map:a", "");
    check(&[FIELD, MEMBER, NO_MEMBER, NO_FIELD], "+map:a -set:x -map:a", "");
    check(&[FIELD, PLAIN, MEMBER, NO_FIELD], "+map:a -map:a +set:x", "");
    check(&[FIELD, "set key=k type=counter deadline_ms=2000"], "+map:a +map:k", "");
    check(&[FIELD, PLAIN, NO_FIELD], "+map:a -map:a +plain:k", "");
    check(&[FIELD, PLAIN, "delete key=k type=map", NO_FIELD], "+map:a -map:k -map:a", "");
    check(&[FIELD, "set key=k type=set element=a"], "+map:a -map:a +set:a", "");
    check(&[FIELD, "delete key=k type=set element=a"], "+map:a -map:a", "");
    check(&[FIELD, "delete_range key=a end_key=z", PLAIN], "+map:a -[a,z) +plain:k", "");
    check(&[FIELD, "set key=k type=set element=x cursor=none"], "+map:a +set:x", "");
    check(&[FIELD, "set key=k dot=none"], "+map:a", "several types");
}

#[test]
fn a_replaced_type_that_becomes_visible_again_fails_the_load() {
    check(&[MEMBER, FIELD, NO_FIELD], "+set:x +map:a -map:a", "lacks a part of the key \"k\"");
    check(&[PLAIN, FIELD, NO_FIELD], "+plain:k +map:a -map:a", "lacks a part");
    check(&[MEMBER, FIELD, NO_FIELD, NO_MEMBER], "+set:x +map:a -map:a -set:x", "");
    check(&["set key=k deadline_ms=1", FIELD, NO_FIELD], "+plain:k +map:a -map:a", "");
}

#[test]
fn a_deadline_that_is_extended_too_late_fails_the_load() {
    let (expired, extended) =
        (format!("{MEMBER} collection_deadline_ms=1"), "set key=k type=set deadline_ms=2000");
    check(&[&expired, extended], "+set:x +set:k", "deadline");
    check(&[&expired, extended, NO_MEMBER], "+set:x +set:k -set:x", "");
    check(&[&expired, "set key=k type=set deadline_ms=2"], "+set:x +set:k", "");
}

#[test]
fn a_type_that_becomes_visible_gets_the_current_deadline() {
    for (change_of_deadline, expected) in
        [("set key=k type=map deadline_ms=3000", Some(3000)), ("delete key=k type=map", None)]
    {
        for member in [MEMBER, "set key=k type=set element=x collection_deadline_ms=2000"] {
            let (mut replay, mut written) = (FeedReplay::new(1 << 20), Vec::new());
            for (number, words) in (1..).zip([FIELD, member, change_of_deadline, NO_FIELD]) {
                let line = parse(change(words).to_string().as_bytes()).expect(words);
                written.extend(replay.apply(number, line, NOW_MS).expect(words).lines);
            }
            let last = written.last().unwrap();
            assert_eq!((last.element_bytes(), last.deadline()), (Some(b"x".to_vec()), expected));
        }
    }
}

#[test]
fn a_hidden_value_that_may_stand_for_a_deadline_fails_the_load() {
    let again = "set key=k version=6@a";
    check(&[FIELD, PLAIN, again], "+map:a", "may lack its deadline");
    check(&[PLAIN, FIELD, again, MEMBER], "+plain:k +map:a", "may lack its deadline");
    check(&[FIELD, PLAIN, PLAIN], "+map:a", "");
    check(&[FIELD, PLAIN, again, FIELD], "+map:a +map:a", "");
    check(&[FIELD, PLAIN, again, NO_FIELD], "+map:a -map:a +plain:k", "");
    check(&[FIELD, PLAIN, again, "delete key=k type=map"], "+map:a -map:k", "");
}

#[test]
fn a_range_delete_spares_newer_writes() {
    let (older, newer) = ("set key=b version=4@a", "set key=c version=6@b");
    let range = "delete_range key=a end_key=z";
    check(&[older, newer, range], r"+plain:b +plain:c -[a,c) -[c\x00,z)", "");
    check(&[newer, "delete_range key=c end_key=z"], r"+plain:c -[c\x00,z)", "");
    check(&[newer, "delete key=c version=7@b", range], "+plain:c -plain:c -[a,z)", "");
    check(&[newer, "delete_range key=a end_key=z dot=none"], "+plain:c -[a,z)", "");
    assert!(replay(50, &[newer, range]).1.contains("too many"));
    assert_eq!(replay(50, &[older, range]).1, "");
}

#[test]
fn a_gap_between_snapshot_rows_removes_forgotten_elements() {
    let gap = "delete_range key=k\0 end_key=z dot=none";
    check(&["set key=k type=map dot=none", gap], r"+map:k -[k\x00,z) -plain:k", "");
    check(&[FIELD, "set key=k dot=none", gap], r"+map:a -[k\x00,z) -plain:k +plain:k", "");
    check(&["set key=k dot=none", gap], r"+plain:k -[k\x00,z)", "");
}

#[test]
fn an_input_must_not_end_before_its_furthest_change() {
    let later = "set key=k cursor=c1-4893393b9fd90136-2";
    check(&[PLAIN, later, PLAIN], "+plain:k +plain:k +plain:k", "older than line 2");
    check(&[PLAIN, later, "set key=k version=999999@a"], "+plain:k +plain:k +plain:k", "");
    check(&[later, PLAIN, later], "+plain:k +plain:k +plain:k", "");
    check(&[later, "set key=k cursor=c1-1111111111111111-1"], "+plain:k +plain:k", "");
}
