//! The `bench` command: measures this machine and prints a table or JSON.
//!
//! Files are created in the current directory, so the results apply to that directory's disk.

mod batches;
#[cfg(feature = "kafka")]
mod brokers;
#[cfg(feature = "kafka")]
mod kafka_source;
mod live;
mod mailbox;
mod mesh;
#[cfg(feature = "postgres")]
mod postgres_sink;
mod recover;
mod replicas;
mod replicate;
mod shipping;
#[cfg(feature = "kafka")]
mod sink;
mod site;
mod streams;
mod two_syncs;
mod wal;

use std::fmt::Display;
use std::io::{Write as _, stderr, stdout};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use serde_json::{Value, json};
use tidewire_cli::certificates;
use tidewire_cluster::internal::{Types, load_with};
use tidewire_cluster::local::{Quartiles, runtime};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::error::{Error, ErrorKind};
use tokio::runtime::Runtime;

/// The arguments of `bench`.
#[derive(Debug, Args)]
pub struct BenchArgs {
    /// What to measure
    #[arg(value_enum)]
    pub(crate) what: Measurement,
    /// For `sink` and `kafka-source`: the Kafka brokers to use
    #[arg(long, conflicts_with = "mock")]
    pub(crate) brokers: Option<String>,
    /// For `sink`: deliver each change exactly once, using transactions
    #[arg(long, requires = "brokers")]
    pub(crate) exactly_once: bool,
    /// For `sink`: use the client library's mock cluster instead of real brokers
    #[arg(long)]
    pub(crate) mock: bool,
    /// For `sink`, `kafka-source`, `postgres-sink` and `mailbox`: the number of entries to deliver in each run
    #[arg(long, default_value_t = 500_000, value_parser = clap::value_parser!(u64).range(1_000..))]
    pub(crate) entries: u64,
    /// For `replicate`: only compare the throughput of a backlog with and without TLS, in alternating runs
    #[arg(long)]
    pub(crate) tls: bool,
    /// For `replicate`: only compare plain puts with puts that wait for a second replica, at round-trip times of 0 and
    /// 80 ms
    #[arg(long, conflicts_with = "tls")]
    pub(crate) replicas: bool,
    /// For `wal`: the numbers of concurrent writers, each of which gets one row
    #[arg(long, value_name = "N,...", value_delimiter = ',', default_value = "1,8,64,256")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=4_096))]
    pub(crate) writers: Vec<u16>,
    /// For `wal`: write for this long before each row, so that the log reuses its files as it does in production
    #[arg(long, value_name = "SECONDS", default_value_t = 0, value_parser = clap::value_parser!(u64).range(..=3_600))]
    pub(crate) warm_up: u64,
    /// For `site` and `postgres-sink`: the store to measure, from the configuration file
    #[arg(long, value_name = "NAME")]
    pub(crate) store: Option<String>,
    /// For `site` and `postgres-sink`: the configuration file
    #[arg(short, long, value_name = "FILE", default_value = "tidewire.toml")]
    pub(crate) config: PathBuf,
    /// Run each comparison once and skip the longer phases, for scripts that alternate between two builds
    #[arg(long)]
    pub(crate) quick: bool,
    /// Print JSON instead of a table
    #[arg(long)]
    pub(crate) json: bool,
}

/// What `bench` measures.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(crate) enum Measurement {
    /// Durable puts per second, by the number of writers
    Wal,
    /// Entries per second from one site to another, between two or three writing sites with and without causal order,
    /// and the processor time of shipping
    Replicate,
    /// Entries per second of a backlog through a directory, compared with gRPC in alternating runs
    Mailbox,
    /// Stream appends and conditional writes, compared with plain puts
    Streams,
    /// Batches across two trees compared with plain puts, and their effect on a third tree
    Batches,
    /// Time to open a tree of 1,000,000 entries by replay and from a snapshot, and the effect of a snapshot on
    /// concurrent writes
    Recover,
    /// A site in a store: writes compared with the local disk, requests, and the time of a takeover and a handover
    Site,
    /// Entries per second into Kafka, compared with a bare producer loop
    Sink,
    /// Messages per second from Kafka into a tree, compared with a bare consumer loop
    KafkaSource,
    /// Rows per second into PostgreSQL, compared with a bare loop of batched upserts
    PostgresSink,
}

/// Runs the selected benchmark and prints its results.
pub fn run(args: &BenchArgs, types: &Types) -> Result<ExitCode, CommandFailure> {
    warn_if_unoptimized();
    let dir = tempfile::tempdir_in(".").map_err(|error| {
        Error::new(ErrorKind::Unavailable, "cannot write to the current directory").with_source(error)
    })?;
    let runtime = runtime()?;
    match args.what {
        Measurement::Wal => {
            let warm_up = Duration::from_secs(args.warm_up);
            let rows = runtime.block_on(wal::measure(dir.path(), &args.writers, args.quick, warm_up))?;
            print(args.json, "wal", json!({"rows": rows}), wal::table(&rows))
        }
        Measurement::Replicate => measure_replication(args, &runtime, dir.path()),
        Measurement::Mailbox => {
            let results = runtime.block_on(mailbox::measure(dir.path(), args.entries, args.quick))?;
            print(args.json, "mailbox", json!(results), mailbox::table(&results))
        }
        Measurement::Streams => {
            let rows = runtime.block_on(streams::measure(dir.path(), args.quick))?;
            print(args.json, "streams", json!({"rows": rows}), streams::table(&rows))
        }
        Measurement::Batches => {
            let rows = runtime.block_on(batches::measure(dir.path(), args.quick))?;
            print(args.json, "batches", json!({"rows": rows}), batches::table(&rows))
        }
        Measurement::Recover => {
            let rows = runtime.block_on(recover::measure(dir.path(), args.quick))?;
            print(args.json, "recover", json!({"rows": rows}), recover::table(&rows))
        }
        Measurement::Site => measure_site(args, types, &runtime, dir.path()),
        #[cfg(feature = "postgres")]
        Measurement::PostgresSink => {
            const USAGE: &str =
                "bench postgres-sink needs --store NAME, a postgres store in the configuration file";
            let store = args.store.as_deref().ok_or_else(|| CommandFailure::usage(USAGE))?;
            let sink = postgres_sink::settings(&load_with(&args.config, types)?, store);
            let sink = sink.ok_or_else(|| CommandFailure::usage(USAGE))?;
            let rows =
                runtime.block_on(postgres_sink::measure(dir.path(), &sink, args.entries, args.quick))?;
            print(args.json, "postgres-sink", json!({"rows": rows}), postgres_sink::table(&rows))
        }
        #[cfg(feature = "kafka")]
        Measurement::Sink => {
            if args.brokers.is_none() && !args.mock {
                let said =
                    "bench sink needs --brokers HOST:PORT (scripts/kafka starts one), or --mock".to_owned();
                return Err(CommandFailure::usage(said));
            }
            let (brokers, exactly_once) = (args.brokers.clone(), args.exactly_once);
            let plan = sink::Plan { brokers, entries: args.entries, exactly_once };
            let figures = runtime.block_on(sink::measure(dir.path(), &plan))?;
            print(args.json, "sink", json!({"rows": figures}), sink::table(&figures))
        }
        #[cfg(feature = "kafka")]
        Measurement::KafkaSource => {
            let results = kafka_source::measure(args, &runtime, dir.path())?;
            print(args.json, "kafka-source", json!(results), kafka_source::table(&results))
        }
        #[cfg(not(feature = "kafka"))]
        Measurement::Sink | Measurement::KafkaSource => {
            Err(CommandFailure::usage(tidewire_connectors::missing_feature("Kafka client", "kafka")))
        }
        #[cfg(not(feature = "postgres"))]
        Measurement::PostgresSink => {
            Err(CommandFailure::usage(tidewire_connectors::missing_feature("PostgreSQL sink", "postgres")))
        }
    }
}

fn warn_if_unoptimized() {
    if env!("TIDEWIRE_OPT_LEVEL") == "0" {
        // A closed pipe must not stop the benchmark.
        let _closed = writeln!(
            stderr(),
            "tidewire: warning: this build is not optimized, so its figures are far too low; \
             measure with `cargo run --release -- bench`"
        );
    }
}

fn measure_replication(args: &BenchArgs, runtime: &Runtime, dir: &Path) -> Result<ExitCode, CommandFailure> {
    if args.replicas {
        let rows = runtime.block_on(replicas::measure(dir, args.quick))?;
        return print(args.json, "replicate", json!({"replicas": rows}), replicas::table(&rows));
    }
    if args.tls {
        let files = replicate::NAMES.map(|name| certificates::issue_for_tests(dir, name));
        let [sender, receiver] = files;
        let rows = runtime.block_on(replicate::beside_tls(dir, &[sender?, receiver?]))?;
        let ratio = replicate::cost_of_tls(&rows);
        let Quartiles { first, median, third } = ratio;
        let tables = format!(
            "{}\nTLS / without, turn by turn: {median:.3} ({first:.3} to {third:.3})\n",
            replicate::table(&rows)
        );
        return print(args.json, "replicate", json!({"rows": rows, "tls_ratio": ratio}), tables);
    }
    if args.quick {
        let rows = runtime.block_on(replicate::quickly(dir))?;
        return print(args.json, "replicate", json!({"rows": rows}), replicate::table(&rows));
    }
    let rows = runtime.block_on(replicate::measure(dir))?;
    let mesh = runtime.block_on(mesh::measure(dir))?;
    let shipping = runtime.block_on(shipping::measure(dir))?;
    let tables =
        format!("{}\n{}\n{}", replicate::table(&rows), mesh::table(&mesh), shipping::table(&shipping));
    print(args.json, "replicate", json!({"rows": rows, "mesh": mesh, "shipping": shipping}), tables)
}

fn measure_site(
    args: &BenchArgs,
    types: &Types,
    runtime: &Runtime,
    dir: &Path,
) -> Result<ExitCode, CommandFailure> {
    let usage = || CommandFailure::usage("bench site needs --store NAME, a store in the configuration file");
    let store = args.store.as_deref().ok_or_else(usage)?;
    let config = load_with(&args.config, types)?;
    let rows = site::measure(runtime, dir, (&config, types), store, args.quick)?;
    print(args.json, "site", json!({"rows": rows}), site::table(&rows))
}

fn print(
    json: bool,
    what: &str,
    mut figures: Value,
    tables: impl Display,
) -> Result<ExitCode, CommandFailure> {
    if json {
        let cores = std::thread::available_parallelism().map_or(0, usize::from);
        figures["bench"] = json!(what);
        figures["version"] = json!(env!("CARGO_PKG_VERSION"));
        figures["cores"] = json!(cores);
        writeln!(stdout(), "{figures}")?;
    } else {
        write!(stdout(), "{tables}")?;
    }
    Ok(ExitCode::SUCCESS)
}
