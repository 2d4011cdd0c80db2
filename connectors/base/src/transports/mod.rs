//! Implementations of [`Transport`](tidewire_core::transport::Transport), which carry frames between sites.

#[cfg(feature = "grpc")]
pub mod grpc;
mod peer_proxies;

#[doc(hidden)]
pub use peer_proxies::PeerProxies;
