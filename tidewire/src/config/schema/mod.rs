//! The schema of the configuration file: its sections and their settings, in the order of the example.
//!
//! The file check, the environment overrides, `config example` and `config show` all read this schema. The sections
//! are listed here, and their settings come from the declarations in [`sections`](super::sections).

pub(crate) mod connectors;
mod setting;
mod setting_type;
mod value_kind;

use std::sync::LazyLock;

use connectors::sink_keys;
pub(crate) use setting::SettingSchema;
use setting::in_example_order;
pub(crate) use value_kind::{ValueKind, did_you_mean};

use super::declaration::DeclaredSection;
use super::{
    BackupSettings, Identity, LimitSettings, Listen, LogSettings, Peer, SinkConfig, StreamRuleConfig,
    StreamSettings, TlsSettings, TokenConfig, TreeConfig, Types,
};

/// One section of the file.
#[derive(Debug)]
pub(crate) struct SectionSchema {
    pub(crate) name: &'static str,
    /// Whether it can appear several times, written as `[[name]]`.
    pub(crate) repeated: bool,
    /// Whether it has additional keys that depend on its `type`.
    pub(crate) open: bool,
    pub(crate) description: &'static str,
    pub(crate) keys: Vec<SettingSchema>,
}

fn single<T: DeclaredSection>(name: &'static str, description: &'static str) -> SectionSchema {
    SectionSchema { name, repeated: false, open: false, description, keys: in_example_order(T::schema()) }
}

fn repeated<T: DeclaredSection>(name: &'static str, description: &'static str) -> SectionSchema {
    SectionSchema { repeated: true, ..single::<T>(name, description) }
}

/// All sections of the file.
pub(crate) static SECTIONS: LazyLock<Vec<SectionSchema>> = LazyLock::new(|| {
    vec![
        single::<Identity>("cluster", "The name of this cluster, and its data directory."),
        single::<Listen>("listen", "Addresses, as IP:PORT. Port 0 picks a free one."),
        single::<TlsSettings>(
            "tls",
            "Certificates for links, files in PEM: all three, or none. They are read again when they change.",
        ),
        repeated::<TokenConfig>(
            "tokens",
            "A token for a part of the HTTP API, beside listen.token_file, which is for all of it. Repeat for each.",
        ),
        single::<LimitSettings>(
            "limits",
            "Bounds. Sizes in B, KiB, MiB, GiB; durations in us, ms, s, m, h, d, also as in 1h30m.",
        ),
        single::<LogSettings>("log", "The write-ahead log of each tree."),
        single::<StreamSettings>("streams", "Streams over HTTP."),
        repeated::<StreamRuleConfig>(
            "stream_rules",
            "What streams keep whose paths begin so; the longest prefix counts. Repeat for each.",
        ),
        single::<BackupSettings>("backup", "Backups of the running server."),
        repeated::<TreeConfig>("trees", "A tree that is created at start. Repeat for each."),
        SectionSchema {
            name: "transports",
            repeated: false,
            open: false,
            description: "Transports of your own server, which peers can name. The settings of each stand in [transports.NAME].",
            keys: Vec::new(),
        },
        repeated::<Peer>(
            "peers",
            "A cluster to exchange writes with. Clusters that are not listed are refused. Repeat for each.",
        ),
        SectionSchema {
            open: true,
            ..repeated::<SinkConfig>(
                "sinks",
                "A destination that a tree feeds. The keys of its type stand beside these. Repeat for each.",
            )
        },
    ]
});

impl SectionSchema {
    pub(crate) fn named(name: &str) -> Option<&'static Self> {
        SECTIONS.iter().find(|section| section.name == name)
    }

    pub(crate) fn key(&self, name: &str) -> Option<&SettingSchema> {
        self.keys.iter().find(|key| key.name == name)
    }

    /// The keys that one table of this section may have: in an open one also those of the table's type. None: any.
    pub(crate) fn keys_of(&self, table: &toml::Table, types: &Types) -> Option<Vec<SettingSchema>> {
        let mut keys = self.keys.clone();
        let plugin_setting = SettingSchema::of_plugin;
        if let Some(kind) = table.get("type").and_then(toml::Value::as_str).filter(|_| self.open) {
            match types.plugin_sinks().find(|(name, _)| *name == kind) {
                Some((_, names)) => {
                    keys.extend(names?.iter().map(|name| plugin_setting(name, ValueKind::Own)))
                }
                None if sink_keys(kind).is_empty() => return None,
                None => keys.extend_from_slice(sink_keys(kind)),
            }
        }
        if self.name == "log" {
            keys.extend(types.plugin_logs().map(|(name, _)| plugin_setting(name, ValueKind::Table)));
        }
        if self.name == "transports" {
            keys.extend(types.plugin_transports().map(|(name, _)| plugin_setting(name, ValueKind::Table)));
        }
        Some(keys)
    }

    /// How the section's head is written.
    pub(crate) fn head(&self) -> String {
        if self.repeated { format!("[[{}]]", self.name) } else { format!("[{}]", self.name) }
    }
}
