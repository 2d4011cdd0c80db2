//! The transport between the sites of `demo` and `bench`.

use std::sync::Arc;

use tidewire_connectors::tls::TlsFiles;
use tidewire_core::error::Error;
use tidewire_core::transport::Transport;

/// Returns a gRPC transport that listens at `listen`.
#[cfg(feature = "grpc")]
pub fn loopback_transport(listen: &str, tls: Option<&TlsFiles>) -> Result<Arc<dyn Transport>, Error> {
    use tidewire_connectors::tls::Credentials;
    use tidewire_connectors::transports::grpc::{GrpcConfig, GrpcTransport};

    let config = GrpcConfig { listen: listen.to_owned(), ..GrpcConfig::default() };
    let mut transport = GrpcTransport::new(config)?;
    if let Some(files) = tls {
        transport = transport.with_tls(Arc::new(Credentials::read(files.clone())?), false);
    }
    Ok(Arc::new(transport))
}

/// Fails, because this build has no transport for local sites.
#[cfg(not(feature = "grpc"))]
pub fn loopback_transport(_: &str, _: Option<&TlsFiles>) -> Result<Arc<dyn Transport>, Error> {
    let message = "this command connects its sites over gRPC; build the server with the Cargo feature `grpc`";
    Err(Error::new(tidewire_core::error::ErrorKind::Invalid, message))
}
