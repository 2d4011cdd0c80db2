//! The binary that `cargo demo` runs. It behaves like `tidewire demo`, but compiles sooner because it has no other commands.

use std::process::ExitCode;

use clap::Parser;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_demo::DemoArgs;

/// Run three local sites through a cut link, a crash and a lost site, and check their data
///
/// The lost site is retired and replaced. All sites must end up healthy and with the same data.
///
/// With --kafka, the topic is compared too.
#[derive(Debug, Parser)]
#[command(bin_name = "tidewire demo")]
struct CommandLine {
    #[command(flatten)]
    demo: DemoArgs,
}

fn main() -> ExitCode {
    run().unwrap_or_else(|failure| failure.into_exit_code())
}

fn run() -> Result<ExitCode, CommandFailure> {
    match CommandLine::try_parse() {
        Ok(line) => tidewire_demo::run(&line.demo),
        Err(error) if error.use_stderr() => Err(CommandFailure::of_command_line(&error.to_string())),
        Err(help) => {
            // A closed pipe is not an error.
            let _closed = help.print();
            Ok(ExitCode::SUCCESS)
        }
    }
}
