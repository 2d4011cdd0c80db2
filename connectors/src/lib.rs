//! Connectors: transports between clusters, and sinks to other systems, each behind a feature.
//!
//! Every connector implements a trait of `tidewire-core` and passes its conformance suite. The crate has no default
//! features.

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
#[cfg(feature = "tls")]
pub mod tls;
pub mod transports;

#[cfg(feature = "json")]
pub use format::json;
pub use invalid::InvalidSettings;
pub use key_prefixes::KeyPrefixes;
