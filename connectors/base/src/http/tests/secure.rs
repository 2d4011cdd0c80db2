//! Tests delivery to receivers over TLS.

use std::sync::Arc;

use futures::FutureExt;
use rcgen::{CertificateParams, KeyPair};
use rustls::ServerConfig;
use rustls::pki_types::PrivateKeyDer;
use tidewire_core::disk::{RealDisk, write_atomically};
use tidewire_core::error::SinkErrorKind;
use tidewire_core::sink::{MemFeed, Sink};
use tidewire_core::tree::LogView;
use tokio_rustls::TlsAcceptor;

use super::super::{HttpConfig, HttpSink};
use super::receiver::{Receiver, context};
use crate::tls::cryptography;

#[tokio::test]
async fn a_receiver_under_tls_is_believed_if_the_settings_name_who_signed_its_certificate() {
    let key = KeyPair::generate().expect("a key");
    let certificate =
        CertificateParams::new(["localhost".to_owned()]).expect("a name").self_signed(&key).expect("signed");
    let folder = tempfile::tempdir().expect("a folder");
    let ca_file = folder.path().join("ca.crt");
    write_atomically(&RealDisk, &ca_file, certificate.pem().as_bytes()).expect("written");
    let server = ServerConfig::builder_with_provider(Arc::new(cryptography()))
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], PrivateKeyDer::Pkcs8(key.serialize_der().into()))
        .expect("a pair");
    let acceptor = TlsAcceptor::from(Arc::new(server));
    let receiver = Receiver::start_with(move |tcp| acceptor.accept(tcp).map(Result::ok).boxed()).await;
    let port = receiver.address.rsplit(':').next().expect("a port");
    let config = HttpConfig::new(format!("https://localhost:{port}/"));
    let log = MemFeed::sample();
    log.put("k", 1);
    let deliver = async |config| {
        let mut sink = HttpSink::new(config).expect("valid");
        sink.resume(&context(&log)).await?;
        sink.write(log.whole()).await?;
        sink.sync().await
    };
    let error = deliver(config.clone()).await.expect_err("nobody known signed it");
    assert_eq!((error.kind(), receiver.seen().len()), (SinkErrorKind::Destination, 0), "{error}");
    let known = HttpConfig { ca_file: Some(ca_file), ..config.clone() };
    assert_eq!(deliver(known).await.expect("delivered"), log.end());
    let missing = HttpConfig { ca_file: Some(folder.path().join("missing")), ..config };
    let error = deliver(missing).await.expect_err("no such file");
    assert!(error.kind() == SinkErrorKind::Config && error.to_string().contains("ca_file"), "{error}");
}
