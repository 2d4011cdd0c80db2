//! The configuration of a site: the settings, their validation, and the TOML file that holds them.
//!
//! The server and programs that embed Tidewire both use [`ClusterConfig`]. The server reads it with [`load`], from a
//! TOML file and the environment. An embedding program builds it in code, and [`ClusterConfig::validate`] is called
//! when the cluster opens. Components such as the disk, the clock and the transport are not settings; pass them to a
//! builder instead.

#[cfg(feature = "server")]
pub(crate) mod admin;
mod built_in_sources;
mod declaration;
mod difference;
mod edge_settings;
#[cfg(any(feature = "server", feature = "jsonl", feature = "http"))]
mod event_sinks;
#[cfg(feature = "server")]
pub(crate) mod file;
#[cfg(feature = "server")]
mod former_locations;
pub(crate) mod hosts;
#[cfg_attr(
    not(feature = "server"),
    allow(dead_code, reason = "only the settings of sinks are ignored without a file")
)]
mod ignored_settings;
mod mailboxes;
pub(crate) mod members;
pub(crate) mod plugins;
#[cfg(feature = "server")]
pub(crate) mod print;
mod problem;
#[cfg(feature = "server")]
mod relative_paths;
mod reloading;
#[cfg(feature = "server")]
mod schema;
pub(crate) mod sections;
mod serde_names;
#[cfg(any(feature = "grpc", feature = "server"))]
mod sink_files;
mod sink_types;
mod stores;
#[cfg(all(test, feature = "server"))]
mod tests;
#[cfg(feature = "server")]
mod unreadable_sections;
pub(crate) mod validation;

#[cfg(feature = "server")]
pub(crate) use admin::peer::{check_empty_lists, mailbox_of_command, peer_with};
#[cfg(feature = "server")]
pub(crate) use admin::sink::{sink_of, sink_with, with_secrets};
#[cfg(feature = "server")]
pub(crate) use admin::tree::{tree_of, tree_with};
pub(crate) use difference::needs_restart;
pub use edge_settings::{EdgeSettings, HubAddress};
#[cfg(feature = "server")]
pub use file::load;
pub(crate) use plugins::Types;
#[cfg(feature = "server")]
pub use print::{example, show};
pub use problem::{ConfigError, Problem};
pub use reloading::restart_reason;
pub use sections::cluster::{BackupSettings, ClusterConfig, Identity};
pub use sections::credentials::{Role, TlsSettings, TokenConfig};
pub use sections::limits::LimitSettings;
pub use sections::listen::Listen;
pub use sections::log::{LogSettings, ProviderSettings};
pub(crate) use sections::mailbox::MAILBOX_TRANSPORT;
pub use sections::mailbox::MailboxConfig;
pub use sections::peer::{Dial, Peer};
pub use sections::peer_rights::TreeRight;
pub use sections::redis::RedisSettings;
pub(crate) use sections::sink::TRANSACTION_WINDOW_BYTES;
pub use sections::sink::{Delivery, OnPoison, OnPositionLost, SinkConfig, SinkStart};
pub use sections::site::SiteSettings;
pub use sections::source::SourceConfig;
pub use sections::streams::{StreamRuleConfig, StreamSettings};
pub use sections::tree::{Consistency, Merge, OnStall, TreeConfig, ValueStorage};
#[cfg(any(feature = "grpc", feature = "server"))]
pub(crate) use sink_files::SinkFiles;
pub(crate) use sink_types::SinkType;
use tidewire_connectors::settings::bounds;
pub use tidewire_core::units::{ByteSize, HumanDuration};
pub use tidewire_shipper::{Compression, Forward};
pub use toml::Table;
pub(crate) use validation::mailboxes::shared_address;
pub(crate) use validation::peers::{certificate_names, crowding, mistakable};
pub(crate) use validation::transports::NO_GRPC;
