//! The `peers read-bundles` command, which recovers the writes in bundles that can no longer be applied.

use std::fmt::Display;
use std::io::Write;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use serde_json::{Value, json};
use tidewire_cluster::internal::{BundleReader, Secret};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::disk::{RealDisk, read_whole};
use tidewire_core::record::merged::{HiddenKey, MERGED_KEYS};
use tidewire_core::record::{Kind, RecordView};

/// The arguments of `peers read-bundles`.
#[derive(Debug, Args)]
pub struct ReadBundlesArgs {
    /// The files of the bundles, in the order of their names
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// The file with the secret of the mailbox
    #[arg(long, value_name = "FILE")]
    secret_file: PathBuf,
}

pub(super) fn read_bundles(args: &ReadBundlesArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let secret = Secret::new(read(&args.secret_file)?.trim_ascii());
    let mut reader = BundleReader::new(secret.map_err(|error| unreadable(&args.secret_file, &error))?);
    for file in &args.files {
        for block in reader.read(read(file)?).map_err(|error| unreadable(file, &error))? {
            for record in block.records() {
                if let Some(line) = line(&record.map_err(|error| unreadable(file, &error))?) {
                    writeln!(out, "{line}")?;
                }
            }
        }
    }
    reader.finish().map_err(|error| CommandFailure::usage(error.to_string()))
}

fn read(file: &Path) -> Result<Vec<u8>, CommandFailure> {
    read_whole(&RealDisk, file).map_err(|error| unreadable(file, &error))
}

fn unreadable(file: &Path, cause: &dyn Display) -> CommandFailure {
    CommandFailure::usage(format!("cannot read {}: {cause}", file.display()))
}

/// Describes a record, unless it is only a mark of the log.
fn line(record: &RecordView<'_>) -> Option<Value> {
    let op = match record.kind {
        Kind::Set => "set",
        Kind::Delete => "delete",
        Kind::DeleteRange => "delete_range",
        Kind::Mark => return None,
    };
    let mut line = json!({"op": op, "hlc_ms": record.hlc.millis()});
    let value = (record.kind == Kind::Set).then_some(record.value);
    for (name, bytes) in [("key", Some(record.key)), ("end_key", record.end_key), ("value", value)] {
        let Some(bytes) = bytes else { continue };
        match std::str::from_utf8(bytes) {
            Ok(text) => line[name] = text.into(),
            Err(_) => line[format!("{name}_base64")] = STANDARD.encode(bytes).into(),
        }
    }
    if let Some(deadline_ms) = record.deadline_ms {
        line["deadline_ms"] = deadline_ms.into();
    }
    // All reserved keys share this prefix. `load` refuses their lines, because the values are in the storage format.
    if record.key.starts_with(&MERGED_KEYS[..MERGED_KEYS.len() - 1]) {
        line["internal"] = true.into();
        if let Some(hidden) = HiddenKey::parse(record.key) {
            line["part_of"] = String::from_utf8_lossy(&hidden.key).into_owned().into();
        }
    }
    Some(line)
}
