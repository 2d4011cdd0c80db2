//! `tidewire demo`: three sites in this process accept writes while a link is cut and one site is killed. Then another
//! is lost, retired and replaced. At the end, all must hold the same data.
//!
//! `script` and `site_loss` run the demo and `board` prints it. The text comes from pure functions in `story`, `table`
//! and `summary`.

mod board;
mod failure;
mod layout;
mod script;
mod site_loss;
mod stall;
mod story;
mod summary;
mod table;
#[cfg(feature = "kafka")]
mod topic;
#[cfg(not(feature = "kafka"))]
#[path = "no_topic.rs"]
mod topic;
mod verdict;
mod workload;
mod writers;

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use tidewire_cluster::local::runtime;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::random::Random;
use tokio::signal::unix::{Signal, SignalKind, signal};

use self::board::Board;
use self::failure::DemoFailure;
use self::layout::Paragraph;

/// How long background work, such as a request to Kafka, may delay the exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);

/// The arguments of `demo`.
#[derive(Debug, Args)]
#[command(after_help = "\
The sites run in this process and keep their data in a temporary directory, which is removed at
the end. To repeat the writes of a run, set TIDEWIRE_DEMO_SEED to the seed that it printed.

The exit code is 0 if every check passes and 1 if a check fails.")]
pub struct DemoArgs {
    /// Also send one site's changes to a new topic on these Kafka brokers
    #[arg(long, value_name = "BROKERS")]
    kafka: Option<String>,
}

/// Runs the demo and returns its exit code.
pub fn run(args: &DemoArgs) -> Result<ExitCode, CommandFailure> {
    let board = Board::new();
    let result = run_in_temporary_directory(args, &board);
    board.remove_table();
    result.or_else(|failure| failure.report(board.width()))
}

fn run_in_temporary_directory(args: &DemoArgs, board: &Board) -> Result<ExitCode, DemoFailure> {
    let seed = seed()?;
    let dir = tempfile::tempdir().map_err(|error| {
        let message = "cannot create a temporary directory; set TMPDIR to a writable directory";
        Error::new(ErrorKind::Unavailable, message).with_source(error)
    })?;
    let runtime = runtime()?;
    let result = runtime.block_on(play_until_signal(seed, args, dir.path(), board));
    // The tasks of the sites have to end before their directory is removed.
    runtime.shutdown_timeout(EXIT_TIMEOUT);
    result
}

/// Plays the demo. A signal ends it early, with the exit code that a shell reports for that signal.
async fn play_until_signal(
    seed: u64,
    args: &DemoArgs,
    dir: &Path,
    board: &Board,
) -> Result<ExitCode, DemoFailure> {
    let (mut interrupt, mut terminate) = (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?);
    // With a handler, a write beyond `ulimit -f` fails with an error instead of ending the process without a message.
    let _file_too_large = listen(SignalKind::from_raw(rustix::process::Signal::XFSZ.as_raw()))?;
    let code = tokio::select! {
        biased;
        _ = interrupt.recv() => 130,
        _ = terminate.recv() => 143,
        passed = script::play(seed, args.kafka.as_deref(), dir, board) => {
            return Ok(if passed? { ExitCode::SUCCESS } else { ExitCode::FAILURE });
        }
    };
    board.remove_table();
    // Ctrl-C also ends the reader of a pipe, and that must not change the exit code.
    let _closed = board.print(&[Paragraph::blank(), Paragraph::plain("The demo was interrupted.")]);
    Ok(ExitCode::from(code))
}

fn listen(kind: SignalKind) -> Result<Signal, Error> {
    signal(kind)
        .map_err(|error| Error::new(ErrorKind::Unavailable, "cannot listen for signals").with_source(error))
}

fn seed() -> Result<u64, Error> {
    let Ok(text) = std::env::var("TIDEWIRE_DEMO_SEED") else { return Ok(Random::from_os().below(1_000_000)) };
    text.parse().map_err(|_| {
        Error::new(ErrorKind::Invalid, format!("TIDEWIRE_DEMO_SEED is {text:?}; it must be a whole number"))
    })
}
