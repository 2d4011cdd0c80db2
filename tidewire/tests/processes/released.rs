//! Data directories that released versions left open with this one, hold what they held, and go on.
//!
//! A folder of `tests/released` is named after a version. It has the folders of two servers, `eu.tar.gz` and `us.tar.gz`,
//! and in `data.json` what both showed before they stopped. Before a version is released, its own folder is written by
//! `TIDEWIRE_RELEASE=NAME cargo test -p tidewire --test all released:: -- --ignored`, and committed.
//!
//! The servers run at the time of the recording ([`clock`]), so nothing in the data expires.
#![expect(clippy::disallowed_methods, reason = "reads and writes files beside real processes")]

mod clock;
mod contents;
mod features;
mod pair;
mod runtime;
mod streams;

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::eventually;
use super::server::Server;
use clock::RecordedClock;
use pair::Pair;

/// The one release whose data has no streams, and nothing of [`runtime`].
const WITHOUT_STREAMS: &str = "d916295";

fn released() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released")
}

/// The folder of each release.
fn releases() -> Vec<PathBuf> {
    let paths = std::fs::read_dir(released()).expect("a folder").map(|entry| entry.expect("an entry").path());
    let folders: Vec<PathBuf> = paths.filter(|path| path.is_dir()).collect();
    assert!(!folders.is_empty(), "no release is recorded");
    folders
}

#[test]
#[ignore = "needs faketime: scripts/test all"]
fn what_released_versions_left_opens_as_it_was_and_goes_on() {
    releases().iter().for_each(|folder| opens_as_it_was_and_goes_on(folder));
}

#[test]
#[ignore = "needs faketime: scripts/test all"]
fn what_this_version_leaves_opens_as_it_was_and_goes_on() {
    let scratch = tempfile::tempdir().expect("a directory");
    let folder = match std::env::var("TIDEWIRE_RELEASE") {
        Ok(name) => released().join(name),
        Err(_) => scratch.path().to_owned(),
    };
    std::fs::create_dir_all(&folder).expect("created");
    let mut pair = Pair::new();
    pair.start();
    contents::write(&pair);
    pair.stop();
    // What is packed went through a stop and a start.
    pair.start();
    let facts = json!({
        "eu": pair::facts(&pair.eu),
        "us": pair::facts(&pair.us),
        "streams": streams::stream_facts(&pair.eu),
        "consumers": streams::consumer_facts(&pair.eu),
    });
    pair.stop();
    pair.pack(&folder);
    RecordedClock::record(&folder);
    let text = serde_json::to_string_pretty(&facts).expect("json");
    std::fs::write(folder.join("data.json"), text + "\n").expect("written");
    drop(pair); // the files have moved
    opens_as_it_was_and_goes_on(&folder);
}

#[test]
#[ignore = "needs faketime: scripts/test all"]
fn the_values_of_released_versions_move_to_disk_and_back() {
    for folder in releases() {
        let name = folder.file_name().expect("a folder").to_string_lossy();
        let (was, mut pair) = (recorded_facts(&folder), Pair::unpack(&folder, &RecordedClock::of(&folder)));
        // The second start loads a snapshot with references.
        for storage in ["disk", "disk", "memory"] {
            pair.store_values(storage);
            pair.start();
            for site in [&pair.eu, &pair.us] {
                eventually(&format!("the values of {name} are in {storage}"), 60, || {
                    let files = site.api().json("/v1/status")?["values"]["orders"]["files"].as_u64();
                    ((files > Some(0)) == (storage == "disk")).then_some(())
                });
                assert_eq!(site.api().admin("POST", "/v1/admin/trees/orders/snapshot").0, 200);
            }
            assert_unchanged(&name, &pair, &was);
            pair.stop();
        }
    }
}

fn recorded_facts(folder: &Path) -> Value {
    let facts = std::fs::read(folder.join("data.json")).expect("the facts are there");
    serde_json::from_slice(&facts).expect("json")
}

fn assert_unchanged(name: &str, pair: &Pair, was: &Value) {
    let mut found = Vec::new();
    for site in [&pair.eu, &pair.us] {
        differences(site.id(), &was[site.id()], &pair::facts(site), &mut found);
    }
    if name != WITHOUT_STREAMS {
        for site in [&pair.eu, &pair.us] {
            let at = format!("{}/streams", site.id());
            differences(&at, &was["streams"], &streams::stream_facts(site), &mut found);
        }
        differences("consumers", &was["consumers"], &streams::consumer_facts(&pair.eu), &mut found);
    }
    assert!(found.is_empty(), "{name}: {} facts differ:\n{}", found.len(), found.join("\n"));
}

fn opens_as_it_was_and_goes_on(folder: &Path) {
    let name = folder.file_name().expect("a folder").to_string_lossy();
    let was = recorded_facts(folder);
    let clock = RecordedClock::of(folder);
    let mut pair = Pair::unpack(folder, &clock);
    let delivered = pair.lines("done").len();
    pair.start();
    assert_unchanged(&name, &pair, &was);
    let has_streams = name != WITHOUT_STREAMS;

    // Links and sinks go on where they were.
    let (eu, us) = (pair.eu.api().on("orders"), pair.us.api().on("orders"));
    assert!(eu.wrote("new", "from eu") && us.wrote("new-too", "from us"), "{name} takes no writes");
    eventually("new writes arrive", 60, || us.value("new").and(eu.value("new-too")));
    let resting = pair.lines("rests").len();
    let (code, said) = pair.eu.tidewire(&["sinks", "resume", "rests"]);
    assert_eq!(code, Some(0), "{name}: {said}");
    eventually("both sinks have written what is new", 60, || {
        let ends = |sink| pair.lines(sink).iter().any(|line| line["key"] == "new-too");
        (ends("done") && ends("rests")).then_some(())
    });
    if has_streams {
        streams::resume(&pair, &was["streams"]);
        runtime::resume(&pair);
    }
    pair.stop();
    // Older releases sent no delete for the value that had expired, so one may follow now.
    let is_expiry = |line: &&Value| {
        ["a-second", "gone-soon"].iter().any(|key| line["key"] == *key)
            && line["op"] == "delete"
            && line["dot"].is_null()
    };
    let lines = pair.lines("done").split_off(delivered);
    let more = Vec::from_iter(lines.iter().filter(|line| !is_expiry(line)));
    assert_eq!(more.len(), 2, "{name}: a sink lost its position, and wrote these for two changes: {more:?}");
    let rest = pair.lines("rests").split_off(resting);
    let has = |key: &str| rest.iter().any(|line| line["key"] == key);
    assert!(!has("mark"), "{name}: the sink that was paused began anew");
    let missing: Vec<String> = contents::late_keys().filter(|key| !has(key)).collect();
    assert!(missing.is_empty(), "{name}: the sink that was paused has left out {missing:?}");
    if has_streams {
        backup_holds_what_the_server_held(&name, &runtime::restore(&pair.eu, &clock), &was);
    }
}

fn backup_holds_what_the_server_held(name: &str, restored: &Server, was: &Value) {
    let mut found = Vec::new();
    let is = pair::facts(restored);
    for (tree, was) in was["eu"]["trees"].as_object().expect("trees") {
        differences(&format!("{tree}/scan"), &was["scan"], &is["trees"][tree]["scan"], &mut found);
    }
    differences("streams", &was["streams"], &streams::stream_facts(restored), &mut found);
    differences("consumers", &was["consumers"], &streams::consumer_facts(restored), &mut found);
    assert!(found.is_empty(), "{name}: {} facts differ after a restore:\n{}", found.len(), found.join("\n"));
}

/// Each fact that is no longer what it was. What is shown now and was not then is no difference, but for rows.
fn differences(at: &str, was: &Value, is: &Value, found: &mut Vec<String>) {
    let number = |value: &Value| value.as_str().and_then(|text| text.parse::<u64>().ok());
    match (was, is) {
        (Value::Object(was), Value::Object(is)) => {
            for (name, was) in was {
                differences(&format!("{at}/{name}"), was, is.get(name).unwrap_or(&Value::Null), found);
            }
            let new = is.keys().filter(|name| at.ends_with("/scan") && !was.contains_key(*name));
            found.extend(new.map(|name| format!("{at}/{name} was not there")));
        }
        (Value::Array(was), Value::Array(is)) if was.len() == is.len() => {
            for (number, (was, is)) in was.iter().zip(is).enumerate() {
                differences(&format!("{at}/{number}"), was, is, found);
            }
        }
        // A position that was given out is never given out again.
        _ if at.ends_with("/next") && number(is) >= number(was) => {}
        // A snapshot is written before a clean stop too.
        _ if at.ends_with("/snapshot") && was == false => {}
        _ if was == is => {}
        _ => {
            let short = |value: &Value| value.to_string().chars().take(120).collect::<String>();
            found.push(format!("{at} was {}, is {}", short(was), short(is)));
        }
    }
}

#[test]
fn facts_that_differ_are_named_one_by_one() {
    let of = |text: &str| serde_json::from_str::<Value>(text).expect("json");
    let was = of(
        r#"{"scan": {"a": ["MQ==", "1@eu"], "b": ["", "2@eu"]}, "next": "9", "sinks": ["x"], "digest": "d"}"#,
    );
    let is = of(
        r#"{"scan": {"a": ["MQ==", "3@eu"], "c": []}, "next": "8", "sinks": [], "digest": "d", "more": 1}"#,
    );
    let mut found = Vec::new();
    differences("", &was, &is, &mut found);
    let places: Vec<&str> = found.iter().map(|text| text.split(' ').next().expect("a place")).collect();
    assert_eq!(places, ["/next", "/scan/a/1", "/scan/b", "/scan/c", "/sinks"], "{found:#?}");
    let mut found = Vec::new();
    differences("", &was, &was, &mut found);
    assert!(found.is_empty(), "{found:?}");
}
