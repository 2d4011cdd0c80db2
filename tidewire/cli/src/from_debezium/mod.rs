//! `config from-debezium`: prints the configuration that replaces a Debezium connector for PostgreSQL.
//!
//! This file does the I/O. Each of the others takes the options that it understands out of the connector's, and
//! `leftovers.rs` accounts for the rest, so that no option is dropped unnoticed.

mod columns;
mod converters;
mod database;
mod document;
mod files;
mod leftovers;
mod messages;
mod new_tables;
mod options;
mod outbox;
mod patterns;
mod producer;
mod publication;
mod release;
mod report;
mod routing;
mod security;
mod tables;
#[cfg(test)]
mod tests;
mod transforms;
mod translation;
mod unwrap;

use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use tidewire_cluster::terminal::CommandFailure;

use self::release::Release;

/// Far more than any connector needs. It stops the command from reading a wrong, huge file to its end.
const MAX_FILE_BYTES: u64 = 4 << 20;

#[derive(Debug, Args)]
pub struct FromDebeziumArgs {
    /// The connector as JSON, properties or Strimzi's YAML, or Debezium Server's properties, or - for standard input
    connector: PathBuf,
    /// The release of Debezium that runs the connector, such as 2.7, because defaults differ between releases
    #[arg(long, value_name = "VERSION")]
    release: Release,
    /// The properties of the Kafka Connect worker, or its Strimzi resource, for the brokers, security and converters
    #[arg(long, value_name = "FILE")]
    worker: Option<PathBuf>,
}

pub(crate) fn run(args: &FromDebeziumArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let (connector, included_worker) = read(&args.connector, |bytes| {
        let connector = files::connector(bytes)?;
        Ok((connector, args.worker.is_none().then(|| files::included_worker(bytes)).transpose()?))
    })?;
    let worker = args.worker.as_deref().map(|file| read(file, files::worker)).transpose()?;
    let worker = worker.or(included_worker).unwrap_or_default();
    let (configuration, report) = translation::translate(args.release, connector, worker);
    if let Some(configuration) = &configuration {
        out.write_all(configuration.as_bytes())?;
        out.flush()?;
    }
    write!(std::io::stderr(), "{report}")?;
    configuration.map(drop).ok_or_else(|| {
        let file = args.connector.display();
        CommandFailure::negative(format!(
            "{file}: no configuration was printed, because of the options above"
        ))
    })
}

fn read<T>(file: &Path, parse: impl Fn(&[u8]) -> Result<T, String>) -> Result<T, CommandFailure> {
    let failure = |cause: String| CommandFailure::usage(format!("{}: {cause}", file.display()));
    let mut bytes = Vec::new();
    let length = crate::input::open(file)
        .and_then(|(input, _)| input.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes))
        .map_err(|error| failure(format!("cannot be read: {error}")))?;
    if length as u64 > MAX_FILE_BYTES {
        return Err(failure(format!(
            "has more than {} MiB, so it is not a configuration",
            MAX_FILE_BYTES >> 20
        )));
    }
    let properties = parse(&bytes).map_err(failure)?;
    for name in files::repeated(&bytes) {
        let name = report::shown_name(&name);
        crate::warning::warn(&format!(
            "{}: {name} is set more than once, and only its last value counts",
            file.display()
        ));
    }
    Ok(properties)
}
