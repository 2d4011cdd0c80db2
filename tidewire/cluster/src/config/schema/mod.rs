//! The schema of the configuration file: its sections and their settings, in the order of the example.
//!
//! The file check, the environment overrides, `config example` and `config show` all read this schema. The sections
//! are listed here, and their settings come from the declarations in [`sections`](super::sections).

pub(crate) mod connectors;
mod kind_probe;
mod setting;
pub(crate) mod stores;
mod value_kind;

use std::sync::LazyLock;

use connectors::{sink_keys, source_keys, with_event_keys};
pub(crate) use setting::SettingSchema;
use setting::settings_of;
pub(crate) use tidewire_connectors::settings::did_you_mean;
pub(crate) use value_kind::ValueKind;

use super::declaration::DeclaredSection;
use super::{
    BackupSettings, Identity, LimitSettings, Listen, LogSettings, Peer, RedisSettings, SinkConfig,
    SiteSettings, SourceConfig, StreamRuleConfig, StreamSettings, TlsSettings, TokenConfig, TreeConfig,
    Types,
};

/// One section of the file.
#[derive(Debug)]
pub(crate) struct SectionSchema {
    pub(crate) name: &'static str,
    /// Whether it can appear several times, written as `[[name]]`.
    pub(crate) repeated: bool,
    /// Whether leaving it out turns a feature off, so that its required keys are needed only if it is present.
    pub(crate) optional: bool,
    /// Whether it has additional keys that depend on its `type`.
    pub(crate) open: bool,
    pub(crate) description: &'static str,
    pub(crate) keys: Vec<SettingSchema>,
}

fn single<T: DeclaredSection>(name: &'static str, description: &'static str) -> SectionSchema {
    SectionSchema {
        name,
        repeated: false,
        optional: false,
        open: false,
        description,
        keys: settings_of::<T>(),
    }
}

fn repeated<T: DeclaredSection>(name: &'static str, description: &'static str) -> SectionSchema {
    SectionSchema { repeated: true, ..single::<T>(name, description) }
}

/// All sections of the file.
pub(crate) static SECTIONS: LazyLock<Vec<SectionSchema>> = LazyLock::new(|| {
    vec![
        single::<Identity>("cluster", "The name of this site, and its directories."),
        single::<Listen>(
            "listen",
            "The addresses to listen on, as IP:PORT, and access to the HTTP API. Port 0 picks a free port.",
        ),
        single::<TlsSettings>(
            "tls",
            "TLS for replication links. Set all three PEM files or none. They are reloaded when they change.",
        ),
        repeated::<TokenConfig>(
            "tokens",
            "A token with limited access to the HTTP API (listen.token_file grants full access). Repeat for each \
             token.",
        ),
        single::<LimitSettings>(
            "limits",
            "Limits. Sizes use B, KiB, MiB or GiB. Durations use us, ms, s, m, h or d, and can be combined: 1h30m.",
        ),
        single::<LogSettings>("log", "The write-ahead log of each tree."),
        single::<StreamSettings>("streams", "Streams over HTTP."),
        repeated::<StreamRuleConfig>(
            "stream_rules",
            "A rule that trims old stream items. Only the longest matching prefix applies. Repeat for each rule.",
        ),
        single::<RedisSettings>("redis", "The Redis port, which listen.redis turns on."),
        SectionSchema {
            name: "stores",
            repeated: false,
            optional: false,
            open: false,
            description: "A bucket or a database for backups or for the data of a site. Repeat with another NAME.",
            keys: Vec::new(),
        },
        single::<BackupSettings>("backup", "Backups of the running node."),
        SectionSchema {
            optional: true,
            ..single::<SiteSettings>(
                "site",
                "Keeps the data in a store, so that several nodes can run this site. Run `tidewire site init` once.",
            )
        },
        repeated::<TreeConfig>(
            "trees",
            "A tree, which is a named set of keys and values. It is created if it is missing. Repeat for each tree.",
        ),
        SectionSchema {
            name: "transports",
            repeated: false,
            optional: false,
            open: false,
            description: "Custom transports that peers can use. The settings of each go in [transports.NAME].",
            keys: Vec::new(),
        },
        repeated::<Peer>(
            "peers",
            "Another site to replicate with. Connections from unknown sites are refused. Repeat for each peer.",
        ),
        SectionSchema {
            open: true,
            ..repeated::<SinkConfig>(
                "sinks",
                "A sink, which delivers a tree's changes to another system. Add the keys for its type. Repeat for \
                 each sink.",
            )
        },
        SectionSchema {
            open: true,
            ..repeated::<SourceConfig>(
                "sources",
                "A source, which brings another system's changes into a tree. Add the keys for its type. Repeat for \
                 each source.",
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

    /// Returns the keys of one table of this section, without those that a plugin reads instead.
    pub(crate) fn common_keys(&self, table: &toml::Table, types: &Types) -> Vec<SettingSchema> {
        let kept = if self.name == "sinks" { types.keys_kept_by_plugin(table) } else { Vec::new() };
        self.keys.iter().filter(|key| !kept.contains(&key.name)).cloned().collect()
    }

    /// Returns the keys that one table of this section may have, including those of its `type` in an open section.
    /// Returns `None` if any key is accepted.
    pub(crate) fn keys_of(&self, table: &toml::Table, types: &Types) -> Option<Vec<SettingSchema>> {
        if self.name == "stores" {
            // The keys are the names of stores. Validation checks the settings of each.
            return None;
        }
        let mut keys = self.common_keys(table, types);
        let plugin_setting = SettingSchema::of_plugin;
        if let Some(kind) = table.get("type").and_then(toml::Value::as_str).filter(|_| self.open) {
            let (plugin, built_in) = match self.name {
                "sources" => (types.plugin_sources().find(|(name, _)| *name == kind), source_keys(kind)),
                _ => (types.plugin_sinks().find(|(name, _)| *name == kind), sink_keys(kind)),
            };
            match plugin {
                Some((_, names)) => {
                    keys.extend(names?.iter().map(|name| plugin_setting(name, ValueKind::Own)));
                    if self.name == "sinks" && types.can_wrap(kind) {
                        keys = with_event_keys(keys);
                    }
                }
                None if built_in.is_empty() => return None,
                None => keys.extend_from_slice(built_in),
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

    /// Returns the section header as it is written in the file.
    pub(crate) fn head(&self) -> String {
        match self.name {
            "stores" => "[stores.NAME]".to_owned(),
            name if self.repeated => format!("[[{name}]]"),
            name => format!("[{name}]"),
        }
    }
}
