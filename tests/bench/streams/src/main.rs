//! Appends to streams, beside others on this machine. See ../../README.md.

mod activity;
#[path = "../../../../tidewire/bench/src/wal/bare.rs"]
mod bare;
mod bare_http;
mod client;
#[path = "../../replication/src/failure.rs"]
mod failure;
#[path = "../../../../tidewire/cluster/src/local/quartiles.rs"]
mod figures;
mod latencies;
#[path = "../../replication/src/machine.rs"]
mod machine;
#[path = "../../replication/src/ports.rs"]
mod ports;
#[path = "../../../../tidewire/cluster/src/local/quantile.rs"]
#[allow(dead_code, reason = "the benchmarks use one of its definitions")]
mod quantile;
mod report;
mod rounds;
#[path = "../../replication/src/service.rs"]
mod service;
mod system;
mod wire;
#[path = "../../replication/src/workload.rs"]
#[allow(dead_code, reason = "nothing is read back here")]
mod workload;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::{Parser, ValueEnum};
use tokio::signal::unix::{SignalKind, signal};

use crate::failure::Outcome;
use crate::report::Report;
use crate::rounds::{Plan, cases};
use crate::system::{Kit, System};
use crate::workload::Workload;

/// That of `tidewire`, for the bare HTTP server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Bytes of an item.
const ITEM: usize = 256;

/// Synced appends to streams of Tidewire, beside its puts, Redis Streams and NATS JetStream.
#[derive(Debug, Parser)]
#[command(version)]
struct Args {
    /// Whom to measure; everybody by default. What is missing on this machine is named and left out
    #[arg(long, value_enum, value_delimiter = ',')]
    systems: Vec<System>,
    /// How many streams are appended to
    #[arg(long, value_delimiter = ',', default_values_t = [1, 1_000], value_parser = clap::value_parser!(u64).range(1..=100_000))]
    streams: Vec<u64>,
    /// How many clients append at once
    #[arg(long, value_delimiter = ',', default_values_t = [1, 64], value_parser = clients)]
    clients: Vec<usize>,
    /// How many rounds count
    #[arg(long, default_value_t = 7)]
    pairs: usize,
    /// Seconds of one system with one number of streams and clients, in each round
    #[arg(long, default_value_t = 2.0, value_parser = seconds)]
    seconds: f64,
    /// The program that is measured
    #[arg(long, alias = "tidewire", default_value = "../../target/dist/tidewire")]
    binary: PathBuf,
    /// The NATS server, if it is not on the PATH
    #[arg(long)]
    nats_server: Option<PathBuf>,
    /// The first of two ports of loopback for the servers; any that are free by default
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=65_534))]
    port: Option<u16>,
    /// Where the files lie: its disk is measured. A directory in it is made and removed
    #[arg(long, default_value = "/var/tmp")]
    dir: PathBuf,
    /// Writes everything as JSON to this file
    #[arg(long)]
    json: Option<PathBuf>,
    /// Writes the tables to this file too
    #[arg(long)]
    markdown: Option<PathBuf>,
    /// Is the bare HTTP server, on this port; what the program starts for itself
    #[arg(long, hide = true)]
    serve: Option<u16>,
}

fn clients(text: &str) -> Result<usize, String> {
    let clients = text.parse().ok().filter(|clients| (1..=500).contains(clients));
    clients.ok_or_else(|| "a number from 1 to 500".to_owned())
}

fn seconds(text: &str) -> Result<f64, String> {
    let seconds = text.parse().ok().filter(|seconds| (0.1..=600.0).contains(seconds));
    seconds.ok_or_else(|| "a number from 0.1 to 600".to_owned())
}

fn main() -> Outcome<()> {
    let args = Args::parse();
    match args.serve {
        Some(port) => bare_http::serve(port),
        None => run_until_stopped(args),
    }
}

// One thread for the clients of everybody.
#[tokio::main(flavor = "current_thread")]
async fn run_until_stopped(args: Args) -> Outcome<()> {
    let mut terminated = signal(SignalKind::terminate())?;
    // Whatever ends first: the server and its files go with what owns them.
    tokio::select! {
        biased;
        _ = terminated.recv() => Err("terminated".into()),
        _ = tokio::signal::ctrl_c() => Err("interrupted".into()),
        done = run(&args) => done,
    }
}

async fn run(args: &Args) -> Outcome<()> {
    let dir = tempfile::Builder::new().prefix("tidewire-bench-").tempdir_in(&args.dir)?;
    let kit = Kit {
        tidewire: std::path::absolute(&args.binary)?,
        nats_server: args.nats_server.as_ref().map(std::path::absolute).transpose()?,
        dir: std::path::absolute(dir.path())?,
        port: args.port,
    };
    let machine = machine::machine();
    let (mut systems, mut left_out) = (Vec::new(), Vec::new());
    for system in if args.systems.is_empty() { System::value_variants() } else { &args.systems } {
        match system.missing(&kit) {
            None => systems.push(*system),
            Some(missing) => left_out.push(format!("{} is left out: {missing}", system.name())),
        }
    }
    for line in &left_out {
        eprintln!("{line}");
    }
    let cases = cases(&args.streams, &args.clients);
    let plan = Plan { pairs: args.pairs, lasting: Duration::from_secs_f64(args.seconds), cases };
    let sides = plan.run(&kit, &systems, &Arc::new(Workload::new(ITEM, 1))).await?;
    let report = Report::new(machine, left_out, args.seconds, &plan.cases, &sides);
    let markdown = report.markdown();
    print!("{markdown}");
    if let Some(path) = &args.json {
        std::fs::write(path, serde_json::to_string_pretty(&report)?)?;
    }
    if let Some(path) = &args.markdown {
        std::fs::write(path, markdown)?;
    }
    Ok(())
}
