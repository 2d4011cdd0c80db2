//! The `generate` command: creates shell completions and manual pages from the command definitions.

use std::io::Write;
use std::path::PathBuf;

use clap::Subcommand;
use clap_complete::Shell;
use tidewire_cluster::terminal::CommandFailure;

#[derive(Debug, Subcommand)]
pub enum GenerateCommand {
    /// Print a shell completion script
    Completions {
        /// The shell to generate the script for
        shell: Shell,
    },
    /// Write a manual page for each command
    Man {
        /// The directory for the pages, which must exist
        folder: PathBuf,
    },
}

pub fn run(
    command: GenerateCommand,
    mut definition: clap::Command,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    match command {
        GenerateCommand::Completions { shell } => {
            // Into memory first: the generator panics when the reader of a pipe is gone.
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut definition, "tidewire", &mut script);
            out.write_all(&script)?;
        }
        GenerateCommand::Man { folder } => clap_mangen::generate_to(definition, &folder)
            .map_err(|error| CommandFailure::usage(format!("{}: {error}", folder.display())))?,
    }
    Ok(())
}
