//! The schema of the configuration file: its sections and their settings, in the order of the example.
//!
//! The file check, the environment overrides, `config example` and `config show` all read this schema.

pub(crate) mod connectors;
mod streams;
mod value_kind;

use crate::config::Types;
use connectors::sink_keys;
use streams::{STREAM_RULES, STREAMS};
pub(crate) use value_kind::{ValueKind, did_you_mean};

/// One key of a section.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SettingSchema {
    pub(crate) name: &'static str,
    pub(crate) kind: ValueKind,
    pub(crate) required: bool,
    pub(crate) meaning: &'static str,
}

/// One section. A repeated one is written `[[name]]`; an open one has further keys that depend on its type.
#[derive(Debug)]
pub(crate) struct SectionSchema {
    pub(crate) name: &'static str,
    pub(crate) repeated: bool,
    pub(crate) open: bool,
    pub(crate) meaning: &'static str,
    pub(crate) keys: &'static [SettingSchema],
}

pub(crate) const fn key(name: &'static str, kind: ValueKind, meaning: &'static str) -> SettingSchema {
    SettingSchema { name, kind, required: false, meaning }
}

pub(crate) const fn required(name: &'static str, kind: ValueKind, meaning: &'static str) -> SettingSchema {
    SettingSchema { name, kind, required: true, meaning }
}

pub(crate) const fn section(
    name: &'static str,
    meaning: &'static str,
    keys: &'static [SettingSchema],
) -> SectionSchema {
    SectionSchema { name, repeated: false, open: false, meaning, keys }
}

/// The whole file.
pub(crate) const SECTIONS: &[SectionSchema] = &[
    section(
        "cluster",
        "The name of this cluster, and its data directory.",
        &[
            required("id", ValueKind::Text, "Required; never changes. [a-z0-9][a-z0-9_.-]{0,62}"),
            key(
                "data_dir",
                ValueKind::Text,
                "Everything that is kept; relative to where the server is started.",
            ),
            key("secrets_dir", ValueKind::Text, "The files that sinks added by command may name."),
        ],
    ),
    section(
        "listen",
        "Addresses, as IP:PORT. Port 0 picks a free one.",
        &[
            key("http", ValueKind::Address, "The HTTP API."),
            key("replication", ValueKind::Address, "Links from other clusters."),
            key("http_tls", ValueKind::Bool, "true: the HTTP API takes https alone."),
            key("certificate", ValueKind::Text, "What its clients are shown; default: that of [tls]."),
            key("key", ValueKind::Text, "The private key of that certificate."),
            key(
                "insecure_plaintext",
                ValueKind::Bool,
                "true allows addresses that other machines can reach, and peers to come, without TLS.",
            ),
            key(
                "token_file",
                ValueKind::Text,
                "File with the token that /v1 asks for (Authorization: Bearer); without it anybody may.",
            ),
            key("metrics_token", ValueKind::Bool, "true: /metrics asks for a token too."),
            key(
                "names",
                ValueKind::TextList,
                "Names beside localhost by which HTTP clients call this server, without a port.",
            ),
            key("cors_origins", ValueKind::TextList, "Web pages that may use the API; [\"*\"]: every page."),
        ],
    ),
    section(
        "tls",
        "Certificates for links, files in PEM: all three, or none. They are read again when they change.",
        &[
            key("certificate", ValueKind::Text, "Of this cluster, for server and client use."),
            key("key", ValueKind::Text, "Its private key."),
            key("ca", ValueKind::Text, "The authorities that issue the certificates of peers."),
            key(
                "max_connection_age",
                ValueKind::Duration,
                "How old a connection to a peer gets before a new one takes its place.",
            ),
        ],
    ),
    SectionSchema {
        name: "tokens",
        repeated: true,
        open: false,
        meaning: "A token for a part of the HTTP API, beside listen.token_file, which is for all of it. Repeat for each.",
        keys: &[
            required("name", ValueKind::Text, "Required; for people."),
            required(
                "file",
                ValueKind::Text,
                "Required: the file that holds it; of several lines each is valid.",
            ),
            key(
                "role",
                ValueKind::Choice(&["read", "write", "admin"]),
                "\"read\"; \"write\": that and writing; \"admin\": everything.",
            ),
            key("trees", ValueKind::TextList, "The trees that it is good for; empty: all."),
        ],
    },
    section(
        "limits",
        "Bounds. Sizes in B, KiB, MiB, GiB; durations in us, ms, s, m, h, d, also as in 1h30m.",
        &[
            key(
                "max_record_bytes",
                ValueKind::Size,
                "Key and value of one record; at most 16MiB. Above it: 413.",
            ),
            key(
                "max_clock_skew",
                ValueKind::Duration,
                "How far ahead of the clock here a peer's write may be.",
            ),
            key("commit_deadline", ValueKind::Duration, "How long a write may take to become durable."),
            key("drain_budget", ValueKind::Duration, "How long a stop may take to finish pending writes."),
            key(
                "relay_after",
                ValueKind::Duration,
                "How long a write may wait for another cluster's before peers that forward on demand are asked; 0s: never.",
            ),
            key(
                "range_delete_keys",
                ValueKind::Count { most: 10_000_000 },
                "Most keys that one range delete removes; above it: 413.",
            ),
            key(
                "lease_ttl",
                ValueKind::Duration,
                "How long a sink goes on though its lease cannot be renewed; 3s to 10m.",
            ),
            key(
                "max_memory_bytes",
                ValueKind::Size,
                "Memory of the process above which values get 503; 0B: no bound. Default: 90 % of what there is.",
            ),
        ],
    ),
    section(
        "log",
        "The write-ahead log of each tree.",
        &[
            key(
                "provider",
                ValueKind::Text,
                "\"files\", or a log provider of your own server; pinned when a tree is created.",
            ),
            key("segment_bytes_min", ValueKind::Size, "The first segment file; the next ones double."),
            key("segment_bytes_max", ValueKind::Size, "Where segment files stop doubling."),
            key(
                "pending_bytes",
                ValueKind::Size,
                "Bytes that may wait for the disk; at the bound writers wait.",
            ),
            key(
                "recent_bytes",
                ValueKind::Size,
                "Recent groups kept in memory for those that follow the log.",
            ),
            key(
                "linger",
                ValueKind::Duration,
                "Longest time that a group waits for more writes; at most 10ms.",
            ),
            key(
                "wal_retention",
                ValueKind::Duration,
                "Older entries go though a consumer needs them: a peer is seeded anew, a sink halts; 0s: off.",
            ),
            key(
                "wal_max_bytes",
                ValueKind::Size,
                "A log that retains more raises an alarm; nothing that is needed goes. 0B: off.",
            ),
        ],
    ),
    STREAMS,
    STREAM_RULES,
    section(
        "backup",
        "Backups of the running server.",
        &[key("dir", ValueKind::Text, "The directory below which `tidewire backup` writes; default: none.")],
    ),
    SectionSchema {
        name: "trees",
        repeated: true,
        open: false,
        meaning: "A tree that is created at start. Repeat for each.",
        keys: &[
            required("name", ValueKind::Text, "Required. [a-z0-9][a-z0-9_.-]{0,62}"),
            key("partitions", ValueKind::Count { most: 64 }, "1 to 64; pinned when the tree is created."),
            key(
                "merge",
                ValueKind::Choice(&["lww"]),
                "\"lww\": the last writer wins. Pinned when the tree is created.",
            ),
            key("consistency", ValueKind::Choice(&["causal", "eventual"]), "\"causal\" or \"eventual\"."),
            key(
                "canary",
                ValueKind::Duration,
                "How often the way to each peer is measured, also while nothing is written; 0s: never.",
            ),
            key(
                "on_stall",
                ValueKind::Choice(&["wait", "apply_after"]),
                "A write whose dependencies do not come: \"wait\", or \"apply_after\" shows it without them.",
            ),
            key("apply_after", ValueKind::Duration, "How long it waits where on_stall = \"apply_after\"."),
            key(
                "dead_letter_bytes",
                ValueKind::Size,
                "Records that can never be applied here, parked; \"0B\": refused instead.",
            ),
            key(
                "interest",
                ValueKind::TextList,
                "Key prefixes to hold; empty: all. Fewer drop the rest at the next start, more take a seed.",
            ),
            key("wal_retention", ValueKind::Duration, "As in [log], for this tree alone; default: that."),
            key("wal_max_bytes", ValueKind::Size, "As in [log], for this tree alone; default: that."),
        ],
    },
    section(
        "transports",
        "Transports of your own server, which peers can name. The settings of each stand in [transports.NAME].",
        &[],
    ),
    SectionSchema {
        name: "peers",
        repeated: true,
        open: false,
        meaning: "A cluster to exchange writes with. Clusters that are not listed are refused. Repeat for each.",
        keys: &[
            required("id", ValueKind::Text, "Required: the other cluster's cluster.id."),
            key(
                "url",
                ValueKind::Text,
                "Its listen.replication, as https://HOST:PORT, or http:// without TLS; may be missing when send = false.",
            ),
            key(
                "certificate",
                ValueKind::Text,
                "The name that its certificate must have; default: tidewire://cluster/ID, or the host of url.",
            ),
            key("send", ValueKind::Bool, "false: only receive from it."),
            key("receive", ValueKind::Bool, "false: only send to it; nothing waits for writes of it."),
            key("trees", ValueKind::TextList, "The trees to exchange; empty: all."),
            key(
                "forward",
                ValueKind::BoolOr(&["on_demand"]),
                "true: also ship what came from elsewhere, for peers that are not linked with each other; \"on_demand\": what the peer asks for.",
            ),
            key(
                "accept_forwarded",
                ValueKind::Bool,
                "false: take from it only what it wrote itself; it seeds no tree here.",
            ),
            key(
                "rights",
                ValueKind::Flags("tree", &["read", "write"]),
                "[{ tree = \"orders\", write = false }]: what it may do, and nothing else; none: everything.",
            ),
            key(
                "rate_limit",
                ValueKind::Size,
                "Bytes of pages a second to it, over all trees; 0B: no limit.",
            ),
            key(
                "compression",
                ValueKind::Choice(&["auto", "none", "zstd"]),
                "\"auto\": packs while the link is slow and pages shrink; \"none\", \"zstd\": never, always.",
            ),
            key(
                "transport",
                ValueKind::Text,
                "A transport of your own server; it may then come over that one without a certificate.",
            ),
        ],
    },
    SectionSchema {
        name: "sinks",
        repeated: true,
        open: true,
        meaning: "A destination that a tree feeds. The keys of its type stand beside these. Repeat for each.",
        keys: &[
            required(
                "name",
                ValueKind::Text,
                "Required; the position is kept under it. [a-z0-9][a-z0-9_.-]{0,62}",
            ),
            required("tree", ValueKind::Text, "Required: the tree that feeds it."),
            required("type", ValueKind::Text, "Required: the type of the sink."),
            key(
                "delivery",
                ValueKind::Choice(&["at_least_once", "exactly_once"]),
                "\"at_least_once\"; or \"exactly_once\", which kafka can.",
            ),
            key(
                "start",
                ValueKind::Choice(&["beginning", "now"]),
                "Where a new one begins: \"beginning\" of what the log retains, or \"now\".",
            ),
            key(
                "on_poison",
                ValueKind::Choice(&["stop", "dead_letter"]),
                "A record that the destination refuses: \"stop\", or \"dead_letter\" parks it and goes on.",
            ),
            key(
                "on_position_lost",
                ValueKind::Choice(&["stop", "resnapshot"]),
                "Another destination, or a log without the position: \"stop\", or \"resnapshot\" delivers all anew.",
            ),
            key("key_prefixes", ValueKind::TextList, "It gets the keys that begin so; []: all."),
        ],
    },
];

impl SectionSchema {
    pub(crate) fn named(name: &str) -> Option<&'static Self> {
        SECTIONS.iter().find(|section| section.name == name)
    }

    pub(crate) fn key(&self, name: &str) -> Option<&'static SettingSchema> {
        self.keys.iter().find(|key| key.name == name)
    }

    /// The keys that one table of this section may have: in an open one also those of the table's type. None: any.
    pub(crate) fn keys_of(&self, table: &toml::Table, types: &Types) -> Option<Vec<SettingSchema>> {
        let mut keys = self.keys.to_vec();
        let own = |name: &'static str, kind| SettingSchema { name, kind, required: false, meaning: "" };
        if let Some(kind) = table.get("type").and_then(toml::Value::as_str).filter(|_| self.open) {
            match types.plugin_sinks().find(|(name, _)| *name == kind) {
                Some((_, names)) => keys.extend(names?.iter().map(|name| own(name, ValueKind::Own))),
                None if sink_keys(kind).is_empty() => return None,
                None => keys.extend_from_slice(sink_keys(kind)),
            }
        }
        if self.name == "log" {
            keys.extend(types.plugin_logs().map(|(name, _)| own(name, ValueKind::Table)));
        }
        if self.name == "transports" {
            keys.extend(types.plugin_transports().map(|(name, _)| own(name, ValueKind::Table)));
        }
        Some(keys)
    }

    /// How the section's head is written.
    pub(crate) fn head(&self) -> String {
        if self.repeated { format!("[[{}]]", self.name) } else { format!("[{}]", self.name) }
    }
}
