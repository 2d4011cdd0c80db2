//! [`Transport`]: the HTTP client for buckets.
//!
//! It follows no redirects and ignores proxy variables. Unless the credentials come from the machine's identity, it
//! refuses to contact any server but the store's endpoint.

use std::io;
use std::task::{Context, Poll};
use std::time::Duration;

use async_trait::async_trait;
use futures::future::BoxFuture;
use http_body_util::BodyExt;
use hyper::Uri;
use hyper::body::{Body, Incoming};
use hyper::header::{HeaderValue, USER_AGENT};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::{Connected, Connection, capture_connection};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpRequestBody, HttpResponse, HttpService,
};
use tidewire_connectors_base::internal::{root_cause, time_limit};
use tidewire_site::store::StoreErrorKind;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::failure::Failure;
use crate::stores::config::{CredentialSource, StoreConfig};
use crate::tls::TlsClient;

/// Shorter than any server's own limit, so that no request is sent on a connection that the server is closing.
const IDLE_TIMEOUT: Duration = Duration::from_secs(4);
/// Far above the largest object that Tidewire writes. It bounds the memory that a wrong response can take.
const MAX_RESPONSE_BYTES: usize = 1 << 30;

/// The scheme, host and port of a URL.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Origin {
    is_secure: bool,
    host: String,
    port: u16,
}

impl Origin {
    fn of(uri: &Uri) -> Self {
        let is_secure = uri.scheme_str() == Some("https");
        let host = uri.host().unwrap_or_default().to_ascii_lowercase();
        Self { is_secure, host, port: uri.port_u16().unwrap_or(if is_secure { 443 } else { 80 }) }
    }
}

impl std::fmt::Display for Origin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// Sends the requests of one store over a pool of connections. Cheap to clone.
#[derive(Clone, Debug)]
pub(in crate::stores) struct Transport {
    client: Client<Dialer, HttpRequestBody>,
    endpoint: Origin,
    may_contact_others: bool,
    timeout: Duration,
}

impl Transport {
    pub(in crate::stores) fn new(endpoint: &str, config: &StoreConfig) -> Result<Self, String> {
        let uri: Uri = endpoint.parse().map_err(|error| format!("endpoint is not a valid URL: {error}"))?;
        if uri.port().is_none()
            && uri.authority().is_some_and(|authority| authority.as_str() != authority.host())
        {
            return Err("endpoint has an invalid port".to_owned());
        }
        let endpoint = Origin::of(&uri);
        let may_contact_others = config.credentials == Some(CredentialSource::Machine);
        let trusting = |ca_file| TlsClient::trusting(ca_file).map_err(|error| format!("ca_file {error}"));
        let dialer = Dialer {
            endpoint: endpoint.clone(),
            endpoint_tls: endpoint.is_secure.then(|| trusting(config.ca_file.as_deref())).transpose()?,
            identity_tls: may_contact_others.then(|| trusting(None)).transpose()?,
            timeout: config.timeout.get(),
        };
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_TIMEOUT)
            .build(dialer);
        Ok(Self { client, endpoint, may_contact_others, timeout: config.timeout.get() })
    }

    /// Reads a whole body. It may take any time, as long as it does not stall.
    async fn read_body(&self, mut body: Incoming) -> Result<Vec<u8>, String> {
        let expected = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
        let mut bytes = Vec::with_capacity(expected.min(MAX_RESPONSE_BYTES));
        while let Some(frame) =
            timeout(self.timeout, body.frame()).await.map_err(|_| "the response stalled")?
        {
            if let Some(data) = frame.map_err(|error| root_cause(&error))?.data_ref() {
                bytes.extend_from_slice(data);
            }
            if bytes.len() > MAX_RESPONSE_BYTES {
                return Err("the response is larger than 1 GiB".to_owned());
            }
        }
        Ok(bytes)
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let origin = Origin::of(request.uri());
        if origin != self.endpoint && !self.may_contact_others {
            let message = format!("refusing to contact {origin}, because the store is at {}", self.endpoint);
            return Err(Failure::Other(StoreErrorKind::Invalid, message).into());
        }
        let unavailable = |cause: String| {
            Failure::Other(StoreErrorKind::Unavailable, format!("the request to {origin} failed: {cause}"))
        };
        let agent = HeaderValue::from_static(concat!("tidewire/", env!("CARGO_PKG_VERSION")));
        request.headers_mut().entry(USER_AGENT).or_insert(agent);
        let sent_bytes = request.body().content_length();
        let (limit, connection) = (time_limit(self.timeout, sent_bytes), capture_connection(&mut request));
        let response = timeout(limit, self.client.request(request))
            .await
            .map_err(|_| unavailable(format!("no response within {} s", limit.as_secs())))?
            .map_err(|error| unavailable(root_cause(&error)))?;
        let (head, body) = response.into_parts();
        // MinIO closes the connection without notice after it rejects a write, which would fail the next request.
        if sent_bytes > 0 && !head.status.is_success() {
            connection.connection_metadata().iter().for_each(Connected::poison);
        }
        let body = self.read_body(body).await.map_err(unavailable)?;
        if head.status.is_success() {
            Ok(HttpResponse::from_parts(head, body.into()))
        } else if origin == self.endpoint {
            Err(Failure::from_response(head.status, &body).into())
        } else {
            let kind = if head.status.is_client_error() {
                StoreErrorKind::Denied
            } else {
                StoreErrorKind::Unavailable
            };
            Err(Failure::Other(kind, format!("cannot get credentials from {origin}: status {}", head.status))
                .into())
        }
    }
}

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

impl Connection for Box<dyn Stream> {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

/// Opens direct connections for the pool.
#[derive(Clone, Debug)]
struct Dialer {
    endpoint: Origin,
    endpoint_tls: Option<TlsClient>,
    /// For the cloud's token services, to which `ca_file` does not apply.
    identity_tls: Option<TlsClient>,
    timeout: Duration,
}

impl tower_service::Service<Uri> for Dialer {
    type Response = TokioIo<Box<dyn Stream>>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let origin = Origin::of(&uri);
        let tls = if origin == self.endpoint { self.endpoint_tls.clone() } else { self.identity_tls.clone() };
        let connect = async move {
            let tcp = TcpStream::connect((origin.host.trim_matches(['[', ']']), origin.port)).await?;
            tcp.set_nodelay(true)?;
            let stream: Box<dyn Stream> = match tls {
                _ if !origin.is_secure => Box::new(tcp),
                Some(tls) => Box::new(tls.connect(&origin.host, tcp).await?),
                None => return Err(io::Error::other("TLS is not set up for this host")),
            };
            Ok(TokioIo::new(stream))
        };
        // The pool may finish a connection in the background, so this needs a limit of its own.
        let limit = self.timeout;
        Box::pin(async move { timeout(limit, connect).await? })
    }
}
