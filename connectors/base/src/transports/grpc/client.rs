//! The dialling side. Each link is a stream, and links to the same URL share a TCP connection.

use std::sync::Arc;

use tidewire_core::error::{LinkError, LinkErrorKind};
use tidewire_core::tasks::Tasks;
use tidewire_core::transport::Link;
use tidewire_core::transport::wire::REPLICATE;
use tokio::time::timeout;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::codegen::http::{HeaderMap, Uri};
use tonic::metadata::MetadataMap;
use tonic::transport::Endpoint;
use tonic::{Request, client::Grpc};

use super::accepted_stream::TlsTerms;
use super::codec::FrameCodec;
use super::compression::StreamBudget;
use super::config::{
    CONNECT_TIMEOUT, CONNECTION_WINDOW_BYTES, FRAME_BYTES, HEADER_BYTES, KEEP_ALIVE, STREAM_WINDOW_BYTES,
};
use super::connections::Connections;
use super::dialer::{Dialer, TlsLease, host_and_port, look_up_first_hop};
use super::error::from_status;
use super::halves::{Out, Side, link};
use super::pool::Dialled;
use crate::proxy::Proxy;

/// Opens a link to a URL such as `http://us-east.example:7400`. `proxy` is the peer's setting, and `lingering` owns
/// tasks that briefly outlive the link.
pub(super) async fn dial(
    url: &str,
    proxy: Option<&str>,
    message_bytes: usize,
    lingering: &Tasks,
    connections: &Connections,
    budget: &StreamBudget,
    tls: Option<&TlsTerms>,
) -> Result<Link, LinkError> {
    let uri = check(url, tls.is_some())?;
    let proxy = select_proxy(&uri, proxy)?;
    // Errors name the proxy, and a link shares only the connections that take the same way.
    let url = &match &proxy {
        Some(proxy) => format!("{url} via {proxy}"),
        None => url.to_owned(),
    };
    let mut is_new = false;
    let open = || {
        is_new = true;
        connect(uri.clone(), tls, proxy.clone(), lingering)
    };
    let seat = connections.seat(url, open).await?;
    // The lookup has a time limit of its own.
    if is_new && let Err(cause) = look_up_first_hop(&uri, proxy.as_ref()).await {
        let error = LinkError::new(LinkErrorKind::Unreachable, format!("{url}: {cause}"));
        seat.failed(&error);
        return Err(error);
    }
    let (out, frames) = Out::new(|message| message);
    let (mut request, mut headers) = (Request::new(frames), HeaderMap::new());
    let incoming = budget.offer(&mut headers);
    *request.metadata_mut() = MetadataMap::from_headers(headers);
    let mut client = Grpc::new(seat.channel())
        .max_decoding_message_size(message_bytes)
        .max_encoding_message_size(message_bytes);
    let answer = async {
        client.ready().await.map_err(|error| unreachable(url, &error))?;
        let path = PathAndQuery::from_static(REPLICATE);
        client.streaming(request, path, FrameCodec).await.map_err(|status| from_status(url, &status))
    };
    let answer = timeout(CONNECT_TIMEOUT, answer).await;
    let (metadata, frames, _) = match answer.map_err(|_| no_answer(url)).and_then(|answer| answer) {
        Ok(answer) => answer.into_parts(),
        Err(error) => {
            seat.failed(&error);
            return Err(error);
        }
    };
    seat.reached();
    let compression = (budget.accept(&metadata.into_headers()), incoming);
    let side = Side::Dialling(lingering.clone(), seat);
    Ok(link(url.clone(), out, frames, None, message_bytes, side, compression))
}

/// Validates the URL before connecting.
fn check(url: &str, has_certificate: bool) -> Result<Uri, LinkError> {
    let refuse = |why: &str| Err(LinkError::new(LinkErrorKind::Config, format!("peer url {url:?}: {why}")));
    let Ok(uri) = url.parse::<Uri>() else {
        return refuse("not a valid URL; use the form http://us-east.example:7400");
    };
    match uri.scheme_str() {
        Some("http") => {}
        Some("https") if has_certificate => {}
        Some("https") => return refuse("this site has no certificate; set the files in [tls]"),
        _ => return refuse("it must begin with https:// or http://"),
    }
    if uri.port_u16().is_none_or(|port| port == 0) {
        return refuse("it must name a port; peers listen on 7400 by default");
    }
    if !matches!(uri.path(), "" | "/") || uri.query().is_some() {
        return refuse("it must end after the port");
    }
    Ok(uri)
}

/// Returns the proxy that a peer's setting selects, or `None` to connect directly.
fn select_proxy(uri: &Uri, setting: Option<&str>) -> Result<Option<Proxy>, LinkError> {
    let ((host, port), is_secure) = (host_and_port(uri), uri.scheme_str() == Some("https"));
    Proxy::for_setting(setting, is_secure, host, port, |name| std::env::var(name).ok())
        .map_err(|message| LinkError::new(LinkErrorKind::Config, message))
}

/// A connection, which is made when its first stream is opened.
fn connect(uri: Uri, tls: Option<&TlsTerms>, proxy: Option<Proxy>, tasks: &Tasks) -> Dialled {
    let lease = tls.filter(|_| uri.scheme_str() == Some("https")).map(|terms| Arc::new(TlsLease::new(terms)));
    lease.iter().for_each(|lease| lease.end_when_replaceable(uri.clone(), proxy.clone(), tasks));
    let endpoint = Endpoint::from(uri)
        .connect_timeout(CONNECT_TIMEOUT)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES)
        .http2_max_header_list_size(HEADER_BYTES)
        .http2_keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE)
        .keep_alive_while_idle(true);
    (endpoint.connect_with_connector_lazy(Dialer { lease: lease.clone(), proxy }), lease)
}

fn no_answer(url: &str) -> LinkError {
    LinkError::new(LinkErrorKind::Unreachable, format!("{url}: no response within {CONNECT_TIMEOUT:?}"))
}

fn unreachable(url: &str, error: &tonic::transport::Error) -> LinkError {
    let mut cause: &dyn std::error::Error = error;
    while let Some(deeper) = cause.source() {
        cause = deeper;
    }
    LinkError::new(LinkErrorKind::Unreachable, format!("{url}: {cause}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_that_cannot_work_is_refused_with_the_reason() {
        for (url, reason) in [
            ("https://a:7400", "has no certificate"),
            ("a:7400", "must begin with https:// or http://"),
            ("ftp://a:7400", "must begin with https:// or http://"),
            ("http://a", "must name a port"),
            ("http://a:0", "must name a port"),
            ("http://a:7400/path", "end after the port"),
            ("no address at all", "not a valid URL"),
        ] {
            let error = check(url, false).expect_err(url);
            assert_eq!(error.kind(), LinkErrorKind::Config);
            assert!(error.to_string().contains(reason), "{error}");
        }
        for url in ["http://127.0.0.1:7400", "http://us-east.example:7400/", "http://[::1]:7400"] {
            check(url, false).expect(url);
        }
        check("https://a:7400", true).expect("a certificate is there");
    }
}
