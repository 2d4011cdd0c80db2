//! Integration tests of the gRPC transport and TLS, over real sockets.
#![allow(clippy::unwrap_used, clippy::panic, clippy::print_stdout, reason = "these are tests")]

#[cfg(feature = "grpc")]
#[path = "all/grpc.rs"]
mod grpc;
#[cfg(feature = "grpc")]
#[path = "all/grpc_compression.rs"]
mod grpc_compression;
#[cfg(feature = "grpc")]
#[path = "all/grpc_pending.rs"]
mod grpc_pending;
#[cfg(feature = "grpc")]
#[path = "all/tls.rs"]
mod tls;
