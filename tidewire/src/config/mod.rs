//! The configuration of a cluster: plain settings, their rules, and the file that holds them.
//!
//! [`ClusterConfig`] is for embedding and for the server alike. The server reads one from a TOML file with the
//! environment over it ([`load`]); an embedder builds one and the facade calls [`ClusterConfig::validate`]. Components
//! (disk, clock, transport) are never settings: they come through builders.

mod bounds;
mod credentials;
mod difference;
#[cfg(all(test, feature = "server"))]
mod every_setting;
#[cfg(feature = "server")]
mod file;
mod log_settings;
#[cfg(feature = "server")]
mod order_settings;
mod origins;
mod own_types;
mod peer_rules;
mod place;
#[cfg(feature = "server")]
mod print;
mod problem;
mod rights;
#[cfg(feature = "server")]
mod schema;
mod settings;
mod sink;
mod sink_files;
#[cfg(feature = "server")]
mod sink_schema;
#[cfg(feature = "server")]
mod sink_settings;
mod sink_types;
#[cfg(feature = "server")]
mod stream_schema;
mod stream_settings;
mod transport_settings;
#[cfg(feature = "server")]
mod tree_settings;
#[cfg(feature = "server")]
mod unclear;
mod validate;
#[cfg(feature = "server")]
mod value_kind;
#[cfg(all(test, feature = "server"))]
mod wrong_files;

pub use credentials::{Role, TlsSettings, TokenConfig};
pub(crate) use difference::needs_restart;
#[cfg(feature = "server")]
pub use file::load;
#[cfg(feature = "server")]
pub(crate) use file::load_with;
pub use log_settings::{LogSettings, ProviderSettings};
pub(crate) use own_types::Types;
pub(crate) use peer_rules::{certificate_names, mistakable};
#[cfg(feature = "server")]
pub use print::{example, show};
#[cfg(feature = "server")]
pub(crate) use print::{example_with, show_with};
pub use problem::{ConfigError, Problem};
pub use rights::TreeRight;
pub use settings::{
    BackupSettings, ClusterConfig, Consistency, Identity, LimitSettings, Listen, Merge, OnStall, Peer,
    TreeConfig,
};
pub(crate) use sink::TRANSACTION_WINDOW_BYTES;
pub use sink::{Delivery, OnPoison, OnPositionLost, SinkConfig, SinkStart};
#[cfg(feature = "server")]
pub(crate) use sink_settings::{sink_of, sink_with, with_secrets};
pub use stream_settings::{StreamRuleConfig, StreamSettings};
pub use tidewire_core::units::{ByteSize, HumanDuration};
pub use tidewire_shipper::{Compression, Forward};
pub use toml::Table;
#[cfg(feature = "server")]
pub(crate) use tree_settings::{tree_of, tree_with};
