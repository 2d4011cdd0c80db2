//! The command line interface. Parses the arguments, runs the command, and reports a failure as one line and an exit
//! code.

#[cfg(test)]
mod catalogue;
mod help;
#[cfg(test)]
mod reference;

use std::io::Write;
use std::process::ExitCode;

use clap::error::ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use tidewire_cli::backup::{BackupArgs, RestoreArgs};
use tidewire_cli::batch::BatchArgs;
use tidewire_cli::certificates::CertificatesCommand;
use tidewire_cli::collect::GcArgs;
use tidewire_cli::config::ConfigCommand;
use tidewire_cli::consume::ConsumeArgs;
use tidewire_cli::consumers::ConsumersCommand;
use tidewire_cli::data::{DeleteArgs, KeyArgs, PutArgs, RangeArgs};
use tidewire_cli::delete_where::{DeleteWhereArgs, delete_where};
use tidewire_cli::dump::DumpArgs;
use tidewire_cli::file_size_limit::survive_file_size_limit;
use tidewire_cli::generate::GenerateCommand;
use tidewire_cli::import::{ImportArgs, import};
use tidewire_cli::letters::DeadLettersCommand;
use tidewire_cli::load::LoadArgs;
use tidewire_cli::merged::{
    self, ElementsCommand, ExpireArgs, FieldsCommand, IncrementArgs, ListsCommand, ScoresCommand, WriteArgs,
};
use tidewire_cli::nodes::NodesCommand;
use tidewire_cli::peers::PeersCommand;
use tidewire_cli::readers::ReadersCommand;
use tidewire_cli::sagas::SagasCommand;
use tidewire_cli::scan::ScanArgs;
use tidewire_cli::setup::{
    self, DoctorArgs, EdgesCommand, InitArgs, InviteArgs, PlaygroundArgs, TokensCommand,
};
use tidewire_cli::sinks::SinksCommand;
use tidewire_cli::site::SiteCommand;
use tidewire_cli::sources::SourcesCommand;
use tidewire_cli::stores::StoresCommand;
use tidewire_cli::streams::StreamsCommand;
use tidewire_cli::trees::TreesCommand;
use tidewire_cli::verify::VerifyArgs;
use tidewire_cli::wal::WalCommand;
use tidewire_cli::watch::WatchArgs;
use tidewire_cli::{
    backup, certificates, collect, config, consume, consumers, data, dump, generate, letters, load, peers,
    problems, readers, scan, sinks, status, streams, trees, verify, wal, watch,
};
use tidewire_cluster::internal::Types;
use tidewire_cluster::terminal::{CommandFailure, Printable};

use crate::serve::ServeArgs;

/// Replicate data between sites, and stream its changes to Kafka and other systems
#[derive(Debug, Parser)]
#[command(
    version,
    after_help = "Exit codes: 0 success, 1 negative result (such as not found, or a failed check), \
                  2 usage or configuration error, 3 server unreachable or failing."
)]
struct CommandLine {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run three local sites through a cut link, a crash and a lost site, and check their data
    ///
    /// The lost site is retired and replaced. All sites must end up healthy and with the same data.
    ///
    /// With --kafka, the topic is compared too.
    #[cfg(feature = "bench-demo")]
    Demo(tidewire_demo::DemoArgs),
    /// Run three local sites to try commands on, until Ctrl-C
    Playground(PlaygroundArgs),
    /// Write the configuration, certificates and tokens for several sites
    Init(InitArgs),
    /// Write the folder of a new site, and add it to the running sites
    Invite(InviteArgs),
    /// Compare all sites of the profile, and say how to fix what differs
    Doctor(DoctorArgs),
    /// Run the server for one site
    Serve(ServeArgs),
    /// Print an example configuration, check a file, or show its effective settings
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Create a certificate authority and issue certificates for links between sites
    #[command(subcommand)]
    Certificates(CertificatesCommand),
    /// Rotate the access tokens that `init` and `invite` have written
    #[command(subcommand)]
    Tokens(TokensCommand),
    /// Write a key
    Put(PutArgs),
    /// Print the value of a key
    Get(KeyArgs),
    /// Delete a key
    Delete(DeleteArgs),
    /// Delete all keys from FROM (inclusive) to TO (exclusive)
    ///
    /// For --prefix and --dry-run, use `delete-where`.
    DeleteRange(RangeArgs),
    /// Delete the keys of a prefix or range whose value, or a JSON field of it, matches
    DeleteWhere(DeleteWhereArgs),
    /// Write to several trees atomically, with the conditions and operations in a JSON file
    ///
    /// The file has the body of POST /v1/batch. Prints the version, then the tree, index and result of each operation on a
    /// merged value. Exits with 1 if a condition does not hold, and with 2 if the file is invalid.
    Batch(BatchArgs),
    /// Prepare writes, and commit or abort them later
    #[command(subcommand)]
    Sagas(SagasCommand),
    /// Print keys and values in key order
    Scan(ScanArgs),
    /// Add to a counter and print its value; the increments of all sites add up
    Increment(IncrementArgs),
    /// Set the time to live of a key, and keep its value
    ///
    /// Exits with 1 if the key does not exist.
    Expire(ExpireArgs),
    /// Remove the time to live of a key
    ///
    /// Exits with 1 if the key does not exist.
    Persist(WriteArgs),
    /// Change a set, or read the elements of any collection
    #[command(subcommand)]
    Elements(ElementsCommand),
    /// Write and read the fields of a map
    #[command(subcommand)]
    Fields(FieldsCommand),
    /// Write and read a sorted set
    #[command(subcommand)]
    Scores(ScoresCommand),
    /// Push, pop and read the items of a list
    #[command(subcommand)]
    Lists(ListsCommand),
    /// Export a tree to a JSON lines file that `load` can import
    Dump(DumpArgs),
    /// Import a JSON lines or CSV file into a tree
    Load(LoadArgs),
    /// Copy the keys of a Redis server to a site, or check whether they and its commands are supported
    Import(ImportArgs),
    /// Print changes as they happen, one line each
    ///
    /// If the connection is lost, it reconnects and resumes after the last change.
    Watch(WatchArgs),
    /// Show the last write of a key, and which sites, sinks and readers have it
    Trace(KeyArgs),
    /// Create, append to, read and manage streams
    #[command(subcommand)]
    Streams(StreamsCommand),
    /// Run a command for each item of a stream, in order, and store the progress
    Consume(ConsumeArgs),
    /// List and manage the consumers of streams
    #[command(subcommand)]
    Consumers(ConsumersCommand),
    /// Compare a tree with a peer's copy, without stopping writes, and list or repair the keys that differ
    Verify(VerifyArgs),
    /// Back up a running server, or check a backup
    Backup(BackupArgs),
    /// Create a data directory from a backup
    Restore(RestoreArgs),
    /// Test and manage stores, which are the buckets and databases that hold backups or a site's data
    #[command(subcommand)]
    Stores(StoresCommand),
    /// Show health and problems, then trees, peers and lag
    Status(status::StatusArgs),
    /// List the problems and notices of a site with their remedies, explain a cause, or accept a loss
    Problems(problems::ProblemsArgs),
    /// List, create, change and delete trees on a running server
    #[command(subcommand)]
    Trees(TreesCommand),
    /// List and manage the sites that the server replicates with
    #[command(subcommand)]
    Peers(PeersCommand),
    /// List and change the edge sites, such as shops, from their hubs
    #[command(subcommand)]
    Edges(EdgesCommand),
    /// Put a site into a store, so that it can run on several nodes, or take it out again
    #[command(subcommand)]
    Site(SiteCommand),
    /// List the nodes of a site, or hand the site over to another node
    #[command(subcommand)]
    Nodes(NodesCommand),
    /// List and manage sinks, which deliver changes to other systems
    #[command(subcommand)]
    Sinks(SinksCommand),
    /// List and manage sources, which bring the changes of other systems into a tree
    #[command(subcommand)]
    Sources(SourcesCommand),
    /// List and remove named readers, for which the log is retained
    #[command(subcommand)]
    Readers(ReadersCommand),
    /// Manage records that a tree cannot apply or that a sink's destination rejected
    #[command(subcommand)]
    DeadLetters(DeadLettersCommand),
    /// Inspect, verify or repair the write-ahead log of a stopped server
    ///
    /// After a crash, each of these commands first writes the acknowledged batches across trees from the file INTENTS to
    /// the logs, as the next start would.
    #[command(subcommand)]
    Wal(WalCommand),
    /// Trim a tree's log, remove obsolete tombstones, and report what holds the rest
    Gc(GcArgs),
    /// Run benchmarks on this machine
    #[cfg(feature = "bench-demo")]
    Bench(tidewire_benchmarks::BenchArgs),
    /// Generate shell completions or manual pages
    #[command(subcommand)]
    Generate(GenerateCommand),
}

/// Parses the process's arguments, runs the command, and returns its exit code.
pub fn main() -> ExitCode {
    main_with(&Types::default())
}

/// Like [`main`], but with the plugin types of a custom server.
pub(crate) fn main_with(types: &Types) -> ExitCode {
    let matches = help::with_groups(CommandLine::command()).try_get_matches();
    let parsed = matches.and_then(|matches| CommandLine::from_arg_matches(&matches));
    let command = match parsed {
        Ok(line) => line.command,
        Err(error) if error.kind() == DisplayHelpOnMissingArgumentOrSubcommand => {
            // Prints to stderr. A closed pipe is not an error.
            let _closed = error.print();
            return ExitCode::from(2);
        }
        Err(error) if error.use_stderr() => {
            return CommandFailure::of_command_line(&error.to_string()).into_exit_code();
        }
        Err(error) => {
            // Prints the help or version to stdout. A closed pipe is not an error.
            let _closed = error.print();
            return ExitCode::SUCCESS;
        }
    };
    // Not locked for the whole command: a sink of the server may write there.
    let mut out = std::io::stdout();
    run(command, types, &mut out).unwrap_or_else(CommandFailure::into_exit_code)
}

fn run(command: Command, types: &Types, out: &mut dyn Write) -> Result<ExitCode, CommandFailure> {
    survive_file_size_limit()?;
    let raw = out;
    let out: &mut dyn Write = &mut Printable(raw);
    match command {
        #[cfg(feature = "bench-demo")]
        Command::Demo(args) => return tidewire_demo::run(&args),
        Command::Serve(args) => return crate::serve::run(&args, types),
        #[cfg(feature = "bench-demo")]
        Command::Bench(args) => return tidewire_benchmarks::run(&args, types),
        // These commands write raw bytes for other programs. `get` checks for a terminal itself.
        Command::Generate(command) => generate::run(command, CommandLine::command(), raw)?,
        Command::Get(args) => data::get(args, raw)?,
        Command::Dump(args) => {
            crate::serve::raise_open_files();
            dump::dump(&args, types, crate::serve::start_private_api, raw)?;
        }
        Command::Config(command) => config::run(&command, types, out)?,
        Command::Certificates(command) => certificates::run(&command, out)?,
        Command::Playground(args) => setup::playground(&args, out)?,
        Command::Init(args) => setup::init(&args, out)?,
        Command::Invite(args) => setup::invite(&args, out)?,
        Command::Tokens(command) => setup::tokens(&command, out)?,
        Command::Doctor(args) => setup::doctor(&args, out)?,
        Command::Wal(command) => return wal::run(&command, out),
        Command::Stores(command) => return tidewire_cli::stores::run(&command, types, out),
        Command::Verify(args) => return verify::verify(&args, out),
        Command::Trace(args) => return tidewire_cli::trace::trace(&args, out),
        Command::Import(args) => return import(&args, out),
        Command::Put(args) => data::put(args, out)?,
        Command::Delete(args) => data::delete(args, out)?,
        Command::DeleteRange(args) => data::delete_range(args, out)?,
        Command::DeleteWhere(args) => delete_where(&args, out)?,
        Command::Sagas(command) => tidewire_cli::sagas::run(&command, out)?,
        Command::Batch(args) => tidewire_cli::batch::batch(&args, out)?,
        Command::Scan(args) => scan::scan(args, out)?,
        Command::Increment(args) => merged::increment(&args, out)?,
        Command::Expire(args) => merged::expire(&args, out)?,
        Command::Persist(args) => merged::persist(&args, out)?,
        Command::Elements(command) => merged::elements(&command, out)?,
        Command::Fields(command) => merged::fields(&command, out)?,
        Command::Scores(command) => merged::scores(&command, out)?,
        Command::Lists(command) => merged::lists(&command, out)?,
        Command::Load(args) => load::load(&args, out)?,
        Command::Watch(args) => watch::watch(&args, out)?,
        Command::Status(args) => status::status(&args, out)?,
        Command::Problems(args) => problems::run(&args, out)?,
        Command::Streams(command) => streams::run(&command, raw)?,
        Command::Consume(args) => consume::consume(&args)?,
        Command::Consumers(command) => consumers::run(&command, out)?,
        Command::Backup(args) => backup::backup(&args, types, out)?,
        Command::Restore(args) => backup::restore(&args, types, out)?,
        Command::Gc(args) => collect::gc(&args, out)?,
        Command::Trees(command) => trees::run(&command, out)?,
        Command::Peers(command) => peers::run(&command, out)?,
        Command::Edges(command) => setup::edges(&command, out)?,
        Command::Site(command) => tidewire_cli::site::run(&command, types, out)?,
        Command::Nodes(command) => tidewire_cli::nodes::run(&command, types, out)?,
        Command::Sinks(command) => sinks::sinks(&command, out)?,
        Command::Sources(command) => tidewire_cli::sources::run(&command, out)?,
        Command::Readers(command) => readers::run(&command, out)?,
        Command::DeadLetters(command) => letters::dead_letters(&command, out)?,
    }
    raw.flush()?;
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use clap_complete::Shell;

    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        CommandLine::command().debug_assert();
    }

    #[test]
    fn the_help_lists_every_command_once_in_its_group() {
        let line = CommandLine::command();
        let mut all: Vec<&str> = line.get_subcommands().map(clap::Command::get_name).collect();
        let mut grouped: Vec<&str> = help::GROUPS.iter().flat_map(|(_, names)| *names).copied().collect();
        grouped.retain(|name| cfg!(feature = "bench-demo") || !["bench", "demo"].contains(name));
        all.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(all, grouped);
        let text = help::with_groups(line.clone()).render_help().to_string();
        assert!(
            text.contains("\nKeys:\n  put ") && text.contains("--version") && text.contains("Exit codes"),
            "{text}"
        );
        assert!(all.iter().all(|name| text.matches(&format!("\n  {name} ")).count() == 1), "{text}");
    }

    #[test]
    fn a_wrong_command_is_answered_in_one_line_with_the_nearest_one() {
        let error = CommandLine::try_parse_from(["tidewire", "stat"]).expect_err("unknown");
        let line = CommandFailure::of_command_line(&error.to_string()).to_string();
        assert!(line.contains("stat") && line.contains("'status'") && !line.contains('\n'), "{line}");
        let missing = CommandLine::try_parse_from(["tidewire", "put", "t"]).expect_err("missing");
        let line = CommandFailure::of_command_line(&missing.to_string()).to_string();
        assert!(line.contains("<KEY>"), "{line}");
    }

    #[test]
    fn every_command_is_completed_by_each_shell() {
        for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
            let mut script = Vec::new();
            generate::run(GenerateCommand::Completions { shell }, CommandLine::command(), &mut script)
                .expect("written");
            let script = String::from_utf8(script).expect("text");
            for command in CommandLine::command().get_subcommands() {
                assert!(script.contains(command.get_name()), "{shell} lacks {}", command.get_name());
            }
        }
    }

    #[test]
    fn every_command_has_a_manual_page() {
        let folder = tempfile::tempdir().expect("a folder");
        let pages = |folder: PathBuf| {
            generate::run(GenerateCommand::Man { folder }, CommandLine::command(), &mut Vec::new())
        };
        pages(folder.path().to_owned()).expect("written");
        for command in CommandLine::command().get_subcommands() {
            let page = folder.path().join(format!("tidewire-{}.1", command.get_name()));
            assert!(page.is_file(), "{} is missing", page.display());
        }
        assert!(folder.path().join("tidewire-config-show.1").is_file());
        assert!(pages(folder.path().join("missing")).is_err());
    }

    #[test]
    fn a_prefix_or_the_name_of_a_consumer_may_start_with_a_hyphen() {
        for line in ["tidewire watch orders --prefix -x", "tidewire consumers show -x --tree orders"] {
            CommandLine::try_parse_from(line.split(' ')).expect(line);
        }
    }
}
