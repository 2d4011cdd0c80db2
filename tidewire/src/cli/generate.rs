//! The `generate` command: creates shell completions and manual pages from the command definitions.

use std::io::Write;
use std::path::PathBuf;

use clap::Subcommand;
use clap_complete::Shell;

use super::CommandFailure;

#[derive(Debug, Subcommand)]
pub(crate) enum GenerateCommand {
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

pub(crate) fn run(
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

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::super::command::CommandLine;
    use super::*;

    #[test]
    fn every_command_is_completed_by_each_shell() {
        for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
            let mut script = Vec::new();
            run(GenerateCommand::Completions { shell }, CommandLine::command(), &mut script)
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
        let pages =
            |folder: PathBuf| run(GenerateCommand::Man { folder }, CommandLine::command(), &mut Vec::new());
        pages(folder.path().to_owned()).expect("written");
        for command in CommandLine::command().get_subcommands() {
            let page = folder.path().join(format!("tidewire-{}.1", command.get_name()));
            assert!(page.is_file(), "{} is missing", page.display());
        }
        assert!(folder.path().join("tidewire-config-show.1").is_file());
        assert!(pages(folder.path().join("missing")).is_err());
    }
}
