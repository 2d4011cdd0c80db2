//! `config`: prints an example, checks a file, shows the effective settings, and translates a Debezium connector.

use std::io::Write;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use tidewire_cluster::config::ConfigError;
use tidewire_cluster::internal::{Members, Types, example_with, load_with, show_with};
use tidewire_cluster::terminal::CommandFailure;

use super::file_checks::check_files;
use super::from_debezium::{self, FromDebeziumArgs};

#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Print a complete configuration file, with the default, unit and meaning of every setting
    Example,
    /// Check a configuration file, and print "ok" or one line per problem
    Check(FileArgs),
    /// Print the effective settings of a file and where each comes from
    Show(FileArgs),
    /// Print the configuration that replaces a Debezium connector for PostgreSQL, or the options that prevent it
    FromDebezium(FromDebeziumArgs),
}

/// A configuration file, given with or without `-c`.
#[derive(Debug, Args)]
pub struct FileArgs {
    /// The configuration file
    #[arg(required_unless_present = "config")]
    file: Option<PathBuf>,
    /// Another way to give the file, as for other commands
    #[arg(short, long, value_name = "FILE", conflicts_with = "file")]
    config: Option<PathBuf>,
}

impl FileArgs {
    fn path(&self) -> &Path {
        self.file.as_deref().or(self.config.as_deref()).expect("clap requires one of them")
    }
}

pub fn run(command: &ConfigCommand, types: &Types, out: &mut dyn Write) -> Result<(), CommandFailure> {
    match command {
        ConfigCommand::Example => out.write_all(example_with(types).as_bytes())?,
        ConfigCommand::Check(args) => {
            let file = args.path();
            let config = load_with(file, types)?;
            let mut findings = check_files(&config);
            // Opening a store reads its credentials, which may exist only on the server. It sends no request.
            let unopened = config.stores.keys().filter_map(|name| types.open_store(&config, name).err());
            findings.warnings.extend(unopened.map(|error| error.to_string()));
            let secrets = config.peers.iter().filter(|peer| peer.mailbox.is_some());
            let unread = secrets.filter_map(|peer| types.mailbox_secret(peer).err());
            findings.warnings.extend(unread.map(|error| error.to_string()));
            findings.warnings.extend(config.event_warnings(&config.sinks, types));
            let damage = Members::read(&file.with_file_name(Members::FILE)).err();
            findings.warnings.extend(damage.map(|error| error.to_string()));
            ConfigError::unless_empty(findings.errors)
                .map_err(|error| error.in_file(file.display().to_string()))?;
            for warning in config.warnings().into_iter().chain(findings.warnings) {
                writeln!(out, "warning: {warning}")?;
            }
            writeln!(out, "ok")?;
        }
        ConfigCommand::Show(args) => out.write_all(show_with(args.path(), types)?.as_bytes())?,
        ConfigCommand::FromDebezium(args) => from_debezium::run(args, out)?,
    }
    Ok(())
}
