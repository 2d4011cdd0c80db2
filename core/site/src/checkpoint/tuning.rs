//! [`Tuning`], the sizes and intervals of checkpoints and takeovers.

use std::time::Duration;

/// The sizes and intervals of checkpoints and takeovers. Tests make them small.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Tuning {
    /// The size of the journal at which a checkpoint starts. It limits the replay during a takeover.
    pub journal_bytes: u64,
    /// The number of slots at which a checkpoint starts. On a bucket, a takeover needs one request for each.
    pub journal_slots: u64,
    /// The size of the journal at which writes are rejected until a checkpoint succeeds.
    pub max_journal_bytes: u64,
    /// The number of slots at which writes are rejected until a checkpoint succeeds.
    pub max_journal_slots: u64,
    /// The largest piece that this node writes. A transfer keeps four pieces in memory.
    pub piece_bytes: u64,
    /// The number of short pieces at which those of a file are merged. It limits the requests of a download.
    pub short_pieces: usize,
    /// The interval at which the owner lists the store to find unused objects.
    pub collect_every: Duration,
    /// The interval at which a standby writes its note, and at which the owner reads the notes. In a database,
    /// it is at most a few seconds.
    pub note_every: Duration,
    /// How long a node leaves the cluster to other nodes after it has failed to open it.
    pub backoff: Duration,
    /// The disk space that must remain free after the download, so that the node can replay the journal.
    pub disk_reserve_bytes: u64,
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            journal_bytes: 64 << 20,
            journal_slots: 1_000,
            max_journal_bytes: 2 << 30,
            max_journal_slots: 100_000,
            piece_bytes: 8 << 20,
            short_pieces: 32,
            collect_every: Duration::from_mins(10),
            note_every: Duration::from_secs(30),
            backoff: Duration::from_secs(30),
            disk_reserve_bytes: 64 << 20,
        }
    }
}
