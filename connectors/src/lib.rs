//! Connectors for Tidewire: transports between sites, sinks that deliver changes to other systems, and stores.
//!
//! Each connector has a Cargo feature, and none is enabled by default. Every connector implements a trait from
//! `tidewire-core` and passes the conformance suite for that trait.

// Public only so that the `tidewire` crate can use it.
#[doc(hidden)]
pub mod accept;
#[cfg(feature = "json")]
pub mod format;
#[cfg(feature = "http")]
pub mod http;
mod invalid;
#[cfg(feature = "jsonl")]
pub mod jsonl;
#[cfg(feature = "kafka")]
pub mod kafka;
mod key_prefixes;
pub mod mailboxes;
#[cfg(any(feature = "kafka", feature = "postgres"))]
mod newest_write;
#[cfg(feature = "postgres")]
pub mod postgres;
// Like `accept`, `proxy` and `text_file` are public only for the `tidewire` crate.
#[cfg(feature = "tls")]
#[doc(hidden)]
pub mod proxy;
#[cfg(any(feature = "jsonl", feature = "http"))]
mod resolved;
pub mod stores;
#[doc(hidden)]
pub mod text_file;
#[cfg(feature = "tls")]
pub mod tls;
pub mod transports;

#[cfg(feature = "json")]
pub use format::json;
pub use invalid::InvalidSettings;
pub use key_prefixes::KeyPrefixes;
