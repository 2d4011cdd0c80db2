//! What the connectors of Tidewire share, and the connectors that need no large library: message formats, TLS, the gRPC
//! transport, and the HTTP and JSON lines sinks.
//!
//! This crate is a part of `tidewire-connectors`, which re-exports it. It knows nothing of Kafka, PostgreSQL or stores.

// Public only so that the `tidewire` crate can use it.
#[doc(hidden)]
pub mod accept;
#[cfg(feature = "tls")]
#[doc(hidden)]
pub mod dial;
#[cfg(feature = "json")]
#[doc(hidden)]
pub mod event_sink;
#[cfg(feature = "json")]
pub mod format;
#[cfg(feature = "http")]
pub mod http;
#[doc(hidden)]
pub mod internal;
mod invalid;
#[cfg(feature = "jsonl")]
pub mod jsonl;
mod key_prefixes;
mod lineage;
mod newest_write;
// Like `accept`, `proxy` and `text_file` are public only for the other crates of Tidewire.
#[doc(hidden)]
pub mod printable;
#[cfg(feature = "tls")]
#[doc(hidden)]
pub mod proxy;
#[cfg(feature = "tls")]
mod request;
#[cfg(any(feature = "jsonl", feature = "http"))]
mod resolved;
#[cfg(feature = "tls")]
mod route;
#[doc(hidden)]
pub mod settings;
#[cfg(feature = "json")]
mod tables;
#[doc(hidden)]
pub mod text_file;
#[cfg(feature = "tls")]
pub mod tls;
pub mod transports;

pub use invalid::InvalidSettings;
pub use key_prefixes::KeyPrefixes;
