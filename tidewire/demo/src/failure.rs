//! [`DemoFailure`]: an error that ends the demo early, reported within the width of its other output.

use std::io::{self, Write};
use std::process::ExitCode;

use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::error::Error;

use super::layout::{Paragraph, render};

/// Why the demo could not run to its end.
#[derive(Debug)]
pub(super) enum DemoFailure {
    /// A setting, a site or Kafka failed. The message may quote long paths and addresses.
    Run(Error),
    /// Standard output could not be written.
    Output(io::Error),
}

impl DemoFailure {
    /// Prints a wrapped message on standard error. Output errors are left to the command line, which knows that a closed
    /// pipe is not a failure.
    pub(super) fn report(self, width: usize) -> Result<ExitCode, CommandFailure> {
        match self {
            Self::Run(error) => {
                let message = render(&[Paragraph::labelled("tidewire: ", error.to_string())], width);
                let _closed = io::stderr().write_all(message.as_bytes());
                Ok(ExitCode::from(error.exit_code()))
            }
            Self::Output(error) => Err(error.into()),
        }
    }
}

impl From<Error> for DemoFailure {
    fn from(error: Error) -> Self {
        Self::Run(error)
    }
}

impl From<io::Error> for DemoFailure {
    fn from(error: io::Error) -> Self {
        Self::Output(error)
    }
}
