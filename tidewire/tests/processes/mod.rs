//! Claims about real processes of the binary: real files, real sockets, real signals, on loopback.
//!
//! A plain run takes sizes that fit beside the other tests; `TIDEWIRE_ACCEPTANCE=full` takes the full ones. The seed of every
//! random choice is printed and can be given as `TIDEWIRE_SEED`; how processes interleave is the machine's business.
#![expect(clippy::print_stdout, reason = "a test that fails shows its seed and figures")]

mod accounting;
mod api;
mod at_rest;
mod backups;
mod batch_parts;
mod batches_across_trees;
mod calm;
mod causality;
mod certificates;
mod changes_by_prefix;
mod conditions;
mod connections;
mod consume_failures;
mod consumers;
mod container;
mod copies;
mod credential_reloads;
#[cfg(all(feature = "jsonl", feature = "http", feature = "kafka", feature = "postgres"))]
mod default_sinks;
mod delete_where;
mod demo;
mod dumped_collections;
mod dumped_streams;
mod dumps;
#[cfg(feature = "postgres")]
mod event_sinks;
#[cfg(feature = "postgres")]
mod exact_events;
mod file_size_limit;
#[cfg(all(feature = "postgres", feature = "avro"))]
mod from_debezium;
mod full_disk;
mod garbage;
mod guides;
#[cfg(all(feature = "postgres", feature = "avro"))]
mod hidden_columns;
mod homes;
mod https;
mod idle_trees;
mod incomplete_results;
mod input_files;
mod interest;
mod interrupted_batches;
#[cfg(feature = "kafka")]
mod kafka;
mod key_streams;
mod leaks;
mod letters;
mod limits;
mod load;
mod load_if_newer;
mod lost_files;
mod mailboxes;
mod memory;
mod merged_values;
mod mistakes;
mod nginx;
mod node_commands;
mod nodes;
mod paths;
mod peers;
mod pipes;
#[cfg(feature = "postgres")]
mod postgres_chain;
#[cfg(feature = "postgres")]
mod postgres_sink;
mod proxies;
mod readers;
mod redis_port;
mod relay;
mod released;
mod removed_sinks;
#[cfg(feature = "postgres")]
mod renamed_columns;
mod repair;
mod replays;
mod replicas;
mod replication;
mod requests;
mod retirement;
mod ring;
mod runbook;
mod sagas;
mod server;
mod setup;
mod signals;
#[cfg(feature = "kafka")]
mod sink_commands;
mod sink_fields;
mod sink_items;
mod sinks;
#[cfg(all(feature = "kafka", feature = "buckets", feature = "postgres"))]
mod site;
mod source_commands;
mod status_summary;
mod streams;
mod tokens;
mod transfers;
mod trees;
mod value_settings;
mod versions;
mod webhooks;

use std::time::{Duration, Instant};

use tidewire_core::random::Random;

/// The tree that is written to.
const TREE: &str = "t";

/// The size of a test: the small one, or the full one where the environment asks for it.
fn sized(plain: usize, full: usize) -> usize {
    if std::env::var("TIDEWIRE_ACCEPTANCE").is_ok_and(|wanted| wanted == "full") { full } else { plain }
}

/// The limit for something that should take at most `seconds`. Only a run at full size enforces that. Any other run
/// shares the processor with other tests, so its limit only detects a hang.
fn time_limit(seconds: usize) -> Duration {
    Duration::from_secs(sized(seconds.max(60), seconds) as u64)
}

/// The seed that the environment gives, or 1.
fn seed() -> u64 {
    std::env::var("TIDEWIRE_SEED").ok().map_or(1, |text| text.parse().expect("a number"))
}

/// The random choices of a test, from a seed that is printed.
fn random(claim: &str) -> Random {
    let seed = seed();
    println!("{claim}: TIDEWIRE_SEED={seed}");
    Random::from_seed(seed)
}

#[expect(clippy::disallowed_methods, reason = "real processes live in real time")]
fn now() -> Instant {
    Instant::now()
}

#[expect(clippy::disallowed_methods, reason = "real processes live in real time")]
fn pause(millis: u64) {
    std::thread::sleep(Duration::from_millis(millis));
}

/// Asks until there is an answer; fails with `what` after so many seconds.
fn eventually<T>(what: &str, seconds: u64, mut ask: impl FnMut() -> Option<T>) -> T {
    let deadline = now() + Duration::from_secs(seconds);
    loop {
        if let Some(answer) = ask() {
            return answer;
        }
        assert!(now() < deadline, "not within {seconds} s: {what}");
        pause(5);
    }
}
