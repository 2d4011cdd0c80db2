//! `config`: prints an example, checks a file, and shows the effective settings.

use std::io::Write;
use std::path::PathBuf;

use clap::Subcommand;

use super::CommandFailure;
use super::file_checks::check_files;
use crate::config::{self, ConfigError, Types};

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Print a complete configuration file, with the default, unit and meaning of every setting
    Example,
    /// Check a configuration file, and print "ok" or one line per problem
    Check {
        /// The configuration file
        file: PathBuf,
    },
    /// Print the effective settings of a file and where each comes from
    Show {
        /// The configuration file
        file: PathBuf,
    },
}

pub(crate) fn run(command: &ConfigCommand, types: &Types, out: &mut dyn Write) -> Result<(), CommandFailure> {
    match command {
        ConfigCommand::Example => out.write_all(config::example_with(types).as_bytes())?,
        ConfigCommand::Check { file } => {
            let config = config::load_with(file, types)?;
            let mut findings = check_files(&config);
            // Opening a store reads its credentials, which may exist only on the server. It sends no request.
            let unopened = config.stores.keys().filter_map(|name| types.open_store(&config, name).err());
            findings.warnings.extend(unopened.map(|error| error.to_string()));
            ConfigError::unless_empty(findings.errors)
                .map_err(|error| error.in_file(file.display().to_string()))?;
            for warning in config.warnings().into_iter().chain(findings.warnings) {
                writeln!(out, "warning: {warning}")?;
            }
            writeln!(out, "ok")?;
        }
        ConfigCommand::Show { file } => out.write_all(config::show_with(file, types)?.as_bytes())?,
    }
    Ok(())
}
