//! Measures a backlog from one site to another through a directory and over gRPC, in alternating runs.

use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;
use tidewire_core::tree::Batch;

use serde::Serialize;
use tidewire_cli::Table;
use tidewire_cluster::config::{MailboxConfig, Peer};
use tidewire_cluster::local::{LocalSite, Quartiles, connect_all};
use tidewire_core::disk::{Disk, RealDisk, remove_all, write_atomically};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tasks::{Tasks, Threads};
use tokio::time::Instant;

use super::replicate::{BATCH, NAMES, PATIENCE, arrive, sets};

const ROUNDS: usize = 15;
/// The `interval` of the mailboxes. The default of a second would be longer than a whole run.
const INTERVAL: Duration = Duration::from_millis(10);

/// The results of all rounds.
#[derive(Debug, Serialize)]
pub(super) struct MailboxComparison {
    entries: u64,
    rounds: usize,
    grpc_entries_per_second: Quartiles,
    directory_entries_per_second: Quartiles,
    /// The rate through the directory divided by the rate over gRPC, computed for each round.
    ratio: Quartiles,
}

pub(super) async fn measure(dir: &Path, entries: u64, quick: bool) -> Result<MailboxComparison, Error> {
    let rounds = if quick { 1 } else { ROUNDS };
    let (mut grpc, mut directory) = (Vec::new(), Vec::new());
    for round in 0..rounds {
        // Each side goes first in every other round, so that neither always finds a warm machine.
        for by_mailbox in [round % 2 == 0, round % 2 == 1] {
            let dir = dir.join(format!("{round}-{by_mailbox}"));
            let rate = run(&dir, entries, by_mailbox).await?;
            let rates = if by_mailbox { &mut directory } else { &mut grpc };
            rates.push(rate);
            remove_all(&RealDisk, &Tasks::new(Threads::Inline), &dir).map_err(file_error)?;
        }
    }
    Ok(MailboxComparison {
        entries,
        rounds,
        ratio: Quartiles::of(directory.iter().zip(&grpc).map(|(directory, grpc)| directory / grpc)),
        grpc_entries_per_second: Quartiles::of(grpc),
        directory_entries_per_second: Quartiles::of(directory),
    })
}

/// Returns the entries per second between two new sites, from adding the peers until the last entry is visible.
async fn run(dir: &Path, entries: u64, by_mailbox: bool) -> Result<f64, Error> {
    let [sender, receiver] = NAMES;
    let mut sites = [LocalSite::start(sender, dir).await?, LocalSite::start(receiver, dir).await?];
    let (Some(from), Some(to)) = (sites[0].tree(), sites[1].tree()) else {
        return Err(Error::shutting_down());
    };
    for first in (0..entries.div_ceil(BATCH)).map(|batch| batch * BATCH) {
        from.commit_strictly(Batch::from_iter(sets(first, BATCH.min(entries - first)))).await?;
    }
    let peers = [mailbox_peer(dir, sender, receiver)?, mailbox_peer(dir, receiver, sender)?];
    let began = Instant::now();
    if by_mailbox {
        for (site, peer) in sites.iter().zip(&peers) {
            site.connect(peer).await?;
        }
    } else {
        connect_all(&sites).await?;
    }
    arrive(to, entries, began + PATIENCE).await?;
    let rate = entries as f64 / began.elapsed().as_secs_f64();
    for site in &mut sites {
        site.shutdown().await?;
    }
    Ok(rate)
}

/// Returns the settings with which `own` reaches `other`, and creates the files that they name.
fn mailbox_peer(dir: &Path, own: &str, other: &str) -> Result<Peer, Error> {
    let [outbox, inbox] = [other, own].map(|site| dir.join(format!("to-{site}")));
    let secret = dir.join("secret");
    RealDisk.create_dir_all(&outbox).map_err(file_error)?;
    write_atomically(&RealDisk, &secret, b"the secret of a benchmark that nobody else reads")
        .map_err(file_error)?;
    let mailbox = MailboxConfig {
        send: Some(outbox.display().to_string()),
        receive: Some(inbox.display().to_string()),
        secret_file: Some(secret),
        interval: Some(INTERVAL.into()),
        ..MailboxConfig::new("dir")
    };
    Ok(Peer::by_mailbox(other, mailbox))
}

fn file_error(error: std::io::Error) -> Error {
    Error::new(ErrorKind::Unavailable, "cannot write to the current directory").with_source(error)
}

/// Formats the results as a table.
pub(super) fn table(results: &MailboxComparison) -> String {
    let mut table = Table::new(["BACKLOG", "ENTRIES", "ROUNDS", "ENTRIES/S", "QUARTILES"]);
    let rows =
        [("gRPC", results.grpc_entries_per_second), ("directory", results.directory_entries_per_second)];
    for (name, Quartiles { first, median, third }) in rows {
        table.row([
            name.to_owned(),
            results.entries.to_string(),
            results.rounds.to_string(),
            format!("{median:.0}"),
            format!("{first:.0} to {third:.0}"),
        ]);
    }
    let (mut text, Quartiles { first, median, third }) = (table.to_string(), results.ratio);
    let _ = writeln!(text, "\ndirectory / gRPC, round by round: {median:.3} ({first:.3} to {third:.3})");
    text
}
