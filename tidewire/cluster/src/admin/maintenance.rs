//! The admin commands that compare, repair, trim and back up data.

use std::collections::BTreeMap;

use tidewire_core::error::Error;
use tidewire_core::tree::{Prefer, RepairOptions, SnapshotReport};

use super::Parameter;
use super::endpoint::commands;
use super::parameter::invalid;
use super::schema::responses;
use super::trees::TREE;
use crate::collected::Collected;

commands! {
    /// Compare the tree with a peer's copy
    VerifyTree: Post "/v1/trees/{tree}/verify", Read, TreeScoped, Slow, IgnoresBody, ExactPath {
        tree: String = TREE,
        peer: String = Parameter::query("The ID of the peer to compare with.")
            .example("us-east")
            .if_missing("peer is missing; set it to the id of the site to compare with"),
    } -> TreeComparison, "The keys that differ, and how far each site had replicated."
    => |site| site.parts().repairs.verify_by_command(&tree, &peer).await?;

    /// Write a snapshot of a tree
    WriteSnapshot: Post "/v1/admin/trees/{tree}/snapshot", Admin, TreeScoped, IgnoresBody, ExactPath {
        tree: String = TREE,
    } -> WrittenSnapshot, "The snapshot is durable."
    => |site| {
        let SnapshotReport { snapshot, path, took, .. } = site.snapshot(&tree).await?;
        WrittenSnapshot {
            tree,
            number: snapshot.number,
            covered: snapshot.covered.to_string(),
            entries: snapshot.entries,
            bytes: snapshot.bytes,
            path: path.display().to_string(),
            seconds: took.as_secs_f64(),
        }
    };

    /// Trim the log of a tree
    Collect: Post "/v1/admin/trees/{tree}/gc", Admin, TreeScoped, IgnoresBody, ExactPath {
        tree: String = TREE,
        dry_run: bool = Parameter::query("If true, returns the report without trimming the log.")
            .example("true"),
    } -> Collected,
        "The report of the log collector: how much was trimmed, what retains the rest, the position of each \
         reader, the stable frontier of each origin, and the limits by age and by size."
    => |site| Collected::from(&site.gc(&tree, dry_run).await?);

    /// Repair the keys that are wrong on this site, using a peer's copy
    RepairTree: Post "/v1/admin/trees/{tree}/repair", Admin, TreeScoped, Slow, IgnoresBody, ExactPath {
        tree: String = TREE,
        peer: String = Parameter::query("The ID of the peer to copy from.")
            .example("us-east")
            .if_missing("peer is missing; set it to the id of the site to compare with"),
        dry_run: bool = Parameter::query("If true, returns the report without changing anything."),
        prefer: Option<String> = Parameter::query(
            "The site that is right about keys that are corrupt, or either deleted or lost. By default, such \
             keys are only reported.",
        ).schema(r#"{"type": "string", "enum": ["here", "there"]}"#),
        force: bool = Parameter::query("Allows changing more than 1,000 keys."),
    } -> TreeRepair,
        "The keys that differed, each with the outcome of its repair, and the numbers of repaired and remaining keys."
    let prefer = prefer.as_deref().map(preferred_site).transpose()?;
    => |site| site.parts().repairs.repair_by_command(&tree, &peer, &RepairOptions { dry_run, prefer, force }).await?;

    /// Write a backup of the running node
    WriteBackup: Post "/v1/admin/backup", Admin, IgnoresBody, ExactPath {
        name: Option<String> = Parameter::query(
            "The name of the backup in backup.dir or backup.store. By default, it gets a name with the date and \
             time, and the last seven such backups are kept.",
        ).example("first"),
    } -> BackupProgress,
        "The location of the backup. If the backup takes more than 20 s, done is false and the backup continues. \
         Repeat the request until done is true."
    => |site| site.request_backup(name.as_deref()).await?;
}

fn preferred_site(name: &str) -> Result<Prefer, Error> {
    match name {
        "here" => Ok(Prefer::Here),
        "there" => Ok(Prefer::There),
        other => Err(invalid(format!("prefer must be here or there, not {other:?}"))),
    }
}

responses! {
    /// The result of comparing a tree with a peer's copy.
    pub struct TreeComparison {
        /// The name of the tree.
        #[serde(default)]
        pub tree: String,
        /// The ID of the peer.
        #[serde(default)]
        pub peer: String,
        /// The number of keys that were compared.
        pub keys: u64,
        /// The digests of both copies.
        #[serde(default)]
        pub digests: ComparedDigests,
        /// The keys that differ.
        pub differences: Vec<DifferingKey>,
        /// The keys that could not be compared, because a write is still being replicated.
        pub on_their_way: Vec<DifferingKey>,
        /// The approximate number of further keys that could not be compared.
        pub left_out: u64,
        /// Whether every key was compared.
        #[serde(default)]
        pub complete: bool,
        /// The prefixes of the keys that both sites store. No other keys were compared. Absent if both store all keys.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub prefixes: Option<Vec<String>>,
        /// The frontier of this site, by origin.
        #[serde(default)]
        pub here: BTreeMap<String, String>,
        /// The frontier of the peer, by origin.
        #[serde(default)]
        pub there: BTreeMap<String, String>,
    }

    /// The digests of two copies of a tree.
    pub struct ComparedDigests {
        /// The digest of this site, in hexadecimal.
        pub here: String,
        /// The digest of the peer, in hexadecimal.
        pub there: String,
    }

    /// A key that is not the same on two sites.
    pub struct DifferingKey {
        /// The key, if it is valid UTF-8.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub key: Option<String>,
        /// The key in base64, if it is not valid UTF-8.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub key_base64: Option<String>,
        /// What an internal key stands for, such as an item of a stream.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub description: Option<String>,
        /// How the copies differ. Absent while a write is still being replicated.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub reason: Option<String>,
        /// The last write on this site, or null if there is none.
        pub here: Option<LastWrite>,
        /// The last write on the peer, or null if there is none.
        pub there: Option<LastWrite>,
    }

    /// The last write of a key on one site.
    pub struct LastWrite {
        /// The version of the write.
        pub version: String,
        /// Whether the key has a value.
        pub has_value: bool,
    }

    /// The result of a repair, or the expected result of a dry run.
    pub struct TreeRepair {
        /// The ID of the site that was repaired.
        pub site: String,
        /// The name of the tree.
        #[serde(default)]
        pub tree: String,
        /// The ID of the peer.
        #[serde(default)]
        pub peer: String,
        /// Whether this was a dry run.
        pub dry_run: bool,
        /// The number of keys that were compared.
        pub compared: u64,
        /// The number of keys that were repaired.
        pub repaired: u64,
        /// The number of keys that still differ.
        pub remaining: u64,
        /// The approximate number of further keys that did not fit into this run.
        pub left_out: u64,
        /// The prefixes of the keys that both sites store. No other keys were compared. Absent if both store all keys.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub prefixes: Option<Vec<String>>,
        /// The keys that differed.
        pub keys: Vec<KeyOutcome>,
    }

    /// What a repair did about one key.
    pub struct KeyOutcome {
        /// The key and its last writes.
        #[serde(flatten)]
        pub found: DifferingKey,
        /// The outcome, such as `repaired` or `needs_preference`.
        pub outcome: String,
    }

    /// A snapshot that is durable.
    pub struct WrittenSnapshot {
        /// The name of the tree.
        pub tree: String,
        /// The number of the snapshot.
        pub number: u64,
        /// The position from which the log is replayed after loading the snapshot.
        pub covered: String,
        /// The number of entries.
        pub entries: u64,
        /// The size in bytes.
        pub bytes: u64,
        /// The location of the snapshot.
        pub path: String,
        /// How long writing took.
        pub seconds: f64,
    }

    /// A backup that is complete or still being written.
    pub struct BackupProgress {
        /// The name of the backup. A generated name is empty until the backup is complete.
        #[serde(default)]
        pub name: String,
        /// Whether the backup is complete. The optional fields are present only then.
        pub done: bool,
        /// Whether the request was treated as the repetition of an earlier one.
        #[serde(default)]
        pub resumed: bool,
        /// The location of the backup.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub path: Option<String>,
        /// The number of files.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub files: Option<usize>,
        /// The total size of the files.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub bytes: Option<u64>,
        /// The number of bytes that the previous backup did not have.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub copied_bytes: Option<u64>,
        /// How long the backup took.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub seconds: Option<f64>,
        /// The trees that have files on the site, but are not in the backup because they are not open.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub omitted_trees: Vec<String>,
    }
}
