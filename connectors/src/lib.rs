//! Connectors for Tidewire: transports between sites, sinks that deliver changes to other systems, and stores.
//!
//! Each connector has a Cargo feature, and none is enabled by default. Every connector implements a trait from
//! `tidewire-core` and passes the conformance suite for that trait.
//!
//! The buckets and most mailboxes are defined here. The rest is re-exported from `tidewire-connectors-base`,
//! `tidewire-connectors-kafka` and `tidewire-connectors-postgres`, which are compiled separately.

#[cfg(feature = "kafka")]
pub mod kafka;
pub mod mailboxes;
mod missing_feature;
#[cfg(feature = "postgres")]
pub mod postgres;
pub mod stores;

pub use missing_feature::missing_feature;
#[cfg(feature = "json")]
pub use tidewire_connectors_base::event_sink;
#[cfg(feature = "http")]
pub use tidewire_connectors_base::http;
#[cfg(feature = "jsonl")]
pub use tidewire_connectors_base::jsonl;
// Like `accept` and `text_file`, `dial` and `proxy` are public only so that the `tidewire` crate can use them.
#[cfg(feature = "tls")]
#[doc(hidden)]
pub use tidewire_connectors_base::dial;
#[cfg(feature = "json")]
pub use tidewire_connectors_base::format;
#[cfg(feature = "tls")]
pub use tidewire_connectors_base::proxy;
#[cfg(feature = "tls")]
pub use tidewire_connectors_base::tls;
pub use tidewire_connectors_base::{InvalidSettings, KeyPrefixes, transports};
pub use tidewire_connectors_base::{accept, printable, settings, text_file};
