//! [`Transport`]: the HTTP client for buckets.
//!
//! It follows no redirects, and uses a proxy only if the settings ask for one. Unless the credentials come from the
//! machine's identity, it refuses to contact any server but the store's endpoint.

use std::time::Duration;

use async_trait::async_trait;
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderValue, PROXY_AUTHORIZATION, USER_AGENT};
use hyper::{StatusCode, Uri};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::{Connected, capture_connection};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpRequestBody, HttpResponse, HttpService,
};
use tidewire_connectors_base::internal::{root_cause, time_limit};
use tidewire_site::store::StoreErrorKind;
use tokio::time::timeout;

use super::dialer::{Dialer, Origin};
use super::failure::Failure;
use super::machine::Machine;
use crate::stores::config::StoreConfig;

/// Shorter than any server's own limit, so that no request is sent on a connection that the server is closing.
const IDLE_TIMEOUT: Duration = Duration::from_secs(4);
/// Far above the largest object that Tidewire writes. It bounds the memory that a wrong response can take.
const MAX_RESPONSE_BYTES: usize = 1 << 30;

/// Sends the requests of one store over a pool of connections. Cheap to clone.
#[derive(Clone, Debug)]
pub(in crate::stores) struct Transport {
    client: Client<Dialer, HttpRequestBody>,
    dialer: Dialer,
    timeout: Duration,
}

impl Transport {
    pub(in crate::stores) fn new(
        endpoint: &str,
        config: &StoreConfig,
        machine: &Machine,
    ) -> Result<Self, String> {
        let uri: Uri = endpoint.parse().map_err(|error| format!("endpoint is not a valid URL: {error}"))?;
        if uri.port().is_none()
            && uri.authority().is_some_and(|authority| authority.as_str() != authority.host())
        {
            return Err("endpoint has an invalid port".to_owned());
        }
        let dialer = Dialer::new(Origin::of(&uri), config, &machine.variables)?;
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_TIMEOUT)
            .build(dialer.clone());
        Ok(Self { client, dialer, timeout: config.timeout.get() })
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

/// Recognizes the placeholder page of a proxy, which would otherwise pass for an object, a write or an empty listing.
/// The type alone does not show it, because some stores label their XML as HTML.
fn is_web_page(headers: &HeaderMap, body: &[u8]) -> bool {
    headers.get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"text/html"))
        && body.trim_ascii_start().starts_with(b"<")
        && body
            .windows(5)
            .take(256)
            .any(|text| text.eq_ignore_ascii_case(b"<html") || text.eq_ignore_ascii_case(b"html>"))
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
        let route =
            self.dialer.route(&origin).map_err(|reason| Failure::Other(StoreErrorKind::Invalid, reason))?;
        let unavailable = |cause: String| {
            let via = route.proxy().map_or(String::new(), |proxy| format!(" via {proxy}"));
            Failure::Other(
                StoreErrorKind::Unavailable,
                format!("the request to {origin}{via} failed: {cause}"),
            )
        };
        let login = route.forwarding_proxy().and_then(|proxy| proxy.authorization.as_deref());
        if let Some(login) = login.and_then(|login| HeaderValue::from_bytes(login).ok()) {
            request.headers_mut().insert(PROXY_AUTHORIZATION, login);
        }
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
        if head.status.is_success() && is_web_page(&head.headers, &body) {
            Err(unavailable("the response is a web page; if this persists, check endpoint".to_owned()).into())
        } else if head.status.is_success() {
            Ok(HttpResponse::from_parts(head, body.into()))
        } else if head.status == StatusCode::PROXY_AUTHENTICATION_REQUIRED {
            Err(unavailable(format!("the proxy responded with status {}", head.status)).into())
        } else if origin == *self.dialer.endpoint {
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
