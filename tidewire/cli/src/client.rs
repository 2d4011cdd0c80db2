//! `Client`, the blocking HTTP client that commands use to talk to a server.

mod admin;
mod connection;
mod gaps;
mod plaintext;
mod profile;

use std::io::{BufReader, ErrorKind, Read};
use std::path::Path;
use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use serde::Deserialize;
use tidewire_cluster::internal::plaintext_host;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_connectors::text_file;
use tidewire_connectors::tls::explain_failure;
use ureq::http::uri::Authority;
use ureq::http::{HeaderMap, Request, Response, Uri};
use ureq::{Agent, Body, RequestBuilder, Timeout};

pub use self::connection::Connection;
pub(crate) use self::connection::ServerAccess;
pub(crate) use self::gaps::GapLevel;
use self::gaps::Gaps;
pub(crate) use self::plaintext::PlaintextOption;
pub(crate) use self::profile::{Profile, ProfileSite};
use super::connector;
use super::replicas::ReplicaArgs;

/// The bytes to percent-encode. Dots are included, so that a key is never treated as a `.` or `..` path segment.
const KEPT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'~');
/// How long to wait for a connection.
const CONNECT: Duration = Duration::from_secs(5);
/// Larger values are sent with `Expect: 100-continue`. Otherwise a server that rejects the value would close the
/// connection during the upload, and its error message would be lost.
const ASK_FIRST: usize = 1024 * 1024;
/// How long a server may be silent: streams carry a keep-alive line every 15 s, a commit takes at most minutes.
const SILENCE: Duration = Duration::from_secs(60);

/// Returns whether `uri` consists of a host and, optionally, a valid port and the path under which a proxy serves the API.
fn is_address(uri: &Uri) -> bool {
    let port = |authority: &Authority| {
        let behind = authority.as_str().rsplit(']').next().unwrap_or_default();
        !behind.contains(':') || authority.port_u16().is_some_and(|port| port > 0)
    };
    // Commands add `/v1` themselves.
    !uri.path().split('/').any(|segment| segment == "v1")
        && uri.query().is_none()
        && uri.authority().is_some_and(port)
}

/// The response to a write.
#[derive(Debug)]
pub(crate) struct Written {
    pub(crate) version: String,
    pub(crate) token: String,
    /// The number of sites that have the write, if the request asked for replicas.
    pub(crate) replicas: Option<u16>,
}

type WriteResponse = (serde_json::Value, Result<(), CommandFailure>);

/// A client for the HTTP API of one server. It sends one request at a time.
#[derive(Debug)]
pub(crate) struct Client {
    agent: Agent,
    base: String,
    /// The name of the site, if the profile lists it.
    site: Option<String>,
    /// The sites to suggest if this one is down.
    other_sites: Vec<String>,
    /// A description of the proxy, for messages.
    proxy: Option<String>,
    authorization: Option<String>,
    plaintext: PlaintextOption,
    replicas: ReplicaArgs,
    gaps: Gaps,
}

impl Client {
    /// Checks the address and reads the token.
    pub(crate) fn new(connection: &Connection) -> Result<Self, CommandFailure> {
        Self::writer(connection, ReplicaArgs::default())
    }

    /// Like [`new`](Self::new), for a command that only writes. Each request fails unless it gets enough replicas.
    pub(crate) fn writer(connection: &Connection, replicas: ReplicaArgs) -> Result<Self, CommandFailure> {
        let client = Self::with_access(&connection.resolve()?, replicas)?;
        Ok(Self { other_sites: connection.default_sites()?.into_iter().skip(1).collect(), ..client })
    }

    pub(crate) fn with_access(access: &ServerAccess, replicas: ReplicaArgs) -> Result<Self, CommandFailure> {
        let base = access.url.trim_end_matches('/');
        let has_scheme = base.starts_with("http://") || base.starts_with("https://");
        let Some(uri) = base.parse::<Uri>().ok().filter(|uri| has_scheme && is_address(uri)) else {
            return Err(CommandFailure::usage(format!(
                "--url {base:?} is not a valid address; use http://HOST:PORT or https://HOST:PORT, without /v1"
            )));
        };
        let token = access.token_file.as_deref().map(read_token).transpose()?;
        let authorization = token.map(|token| format!("Bearer {token}"));
        let config = Agent::config_builder()
            .http_status_as_error(false)
            .max_redirects(0)
            .timeout_connect(Some(CONNECT))
            .timeout_per_read(Some(SILENCE + replicas.extra_time()?))
            .timeout_per_write(Some(SILENCE))
            .user_agent(concat!("tidewire/", env!("CARGO_PKG_VERSION")));
        let (agent, proxy) = connector::agent(config, &uri, access.ca.as_deref())?;
        let client = Self {
            agent,
            base: base.to_owned(),
            site: access.site.clone(),
            other_sites: Vec::new(),
            proxy,
            authorization,
            plaintext: access.plaintext,
            replicas,
            gaps: Gaps::default(),
        };
        // A user and a password in the URL are sent too, for a proxy in front of the server.
        if client.authorization.is_some()
            || uri.authority().is_some_and(|address| address.as_str().contains('@'))
        {
            client.check_may_send_secret()?;
        }
        Ok(client)
    }

    fn check_may_send_secret(&self) -> Result<(), CommandFailure> {
        plaintext_host(&self.base).map_or(Ok(()), |host| self.plaintext.check(host, "https"))
    }

    /// Fails if the server refuses the connection or stays silent. An error response or a bad certificate is an answer.
    fn check_running(&self) -> Result<(), CommandFailure> {
        let request = self.agent.get(self.query_url("/healthz", &[]));
        match request.config().timeout_per_read(Some(CONNECT)).build().call() {
            Ok(_) => Ok(()),
            Err(ureq::Error::Io(error)) if explain_failure(&error, "--ca").is_some() => Ok(()),
            failed => self.successful(failed).map(drop),
        }
    }

    /// Asks the server to answer reads even from a tree that it knows to be incomplete. The client must not write.
    pub(crate) fn allow_gaps(&mut self) {
        self.gaps.are_allowed = true;
    }

    /// Makes requests fail if the server marks their result as incomplete, with a reason of at least this level.
    pub(crate) fn refuse_gaps(&mut self, level: GapLevel) {
        self.gaps.refused = Some(level);
    }

    /// Sets a key, with an optional time to live. `condition` is the name and value of a precondition header.
    pub(crate) fn put(
        &self,
        tree: &str,
        key: &[u8],
        value: &[u8],
        ttl_seconds: Option<u64>,
        condition: Option<(&str, &str)>,
    ) -> Result<Written, CommandFailure> {
        let mut request = self.agent.put(self.key_url(tree, key));
        if let Some(seconds) = ttl_seconds {
            request = request.header("Tidewire-TTL", seconds.to_string());
        }
        if let Some((header, tag)) = condition {
            request = request.header(header, tag);
        }
        if value.len() > ASK_FIRST {
            request = request.header("Expect", "100-continue");
        }
        self.written(self.authorized(request).send(value))
    }

    pub(crate) fn delete_range(&self, tree: &str, from: &[u8], to: &[u8]) -> Result<Written, CommandFailure> {
        let url = self.query_url(&tree_path(tree, "keys"), &[("from", from), ("to", to)]);
        let request = self.agent.delete(url);
        self.written(self.authorized(request).call())
    }

    /// Deletes a key. `tag` is the value of the `If-Match` header.
    pub(crate) fn delete(
        &self,
        tree: &str,
        key: &[u8],
        tag: Option<&str>,
    ) -> Result<Written, CommandFailure> {
        let mut request = self.agent.delete(self.key_url(tree, key));
        if let Some(tag) = tag {
            request = request.header("If-Match", tag);
        }
        self.written(self.authorized(request).call())
    }

    /// Applies an operation to a merged value. Returns the JSON response, and whether enough replicas confirmed it.
    pub(crate) fn update(
        &self,
        tree: &str,
        key: &[u8],
        operation: &serde_json::Value,
    ) -> Result<WriteResponse, CommandFailure> {
        self.post_write(&key_path(tree, key), operation.to_string().as_bytes())
    }

    /// Posts a write in JSON. Returns the JSON response, and whether enough replicas confirmed it.
    pub(crate) fn post_write(&self, path: &str, body: &[u8]) -> Result<WriteResponse, CommandFailure> {
        let mut response = self.write_answer(self.send_json(path, body))?;
        let body = self.body(&mut response).map_err(|lost| lost.with("the write has happened"))?;
        let mut result: serde_json::Map<String, serde_json::Value> =
            serde_json::from_slice(&body).map_err(|error| self.not_understood(&error))?;
        result.remove("error");
        result.extend(written(&response).replicas.map(|replicas| ("replicas".to_owned(), replicas.into())));
        Ok((result.into(), self.replicas.check(response.headers())))
    }

    /// Returns the value of a key, and the headers that describe it.
    pub(crate) fn get(&self, tree: &str, key: &[u8]) -> Result<(Vec<u8>, HeaderMap), CommandFailure> {
        let request = self.agent.get(self.key_url(tree, key));
        let mut response = self.answer(self.authorized(request).call())?;
        let value = self.body(&mut response)?;
        Ok((value, response.into_parts().0.headers))
    }

    /// Sends a GET request and returns the JSON response. The values in `query` must not be encoded.
    pub(crate) fn json(
        &self,
        path: &str,
        query: &[(&str, &[u8])],
    ) -> Result<serde_json::Value, CommandFailure> {
        let request = self.agent.get(self.query_url(path, query));
        let mut response = self.answer(self.authorized(request).call())?;
        let body = self.body(&mut response)?;
        serde_json::from_slice(&body).map_err(|error| self.not_understood(&error))
    }

    /// Returns the status as the holder of another secret gets it, or `None` if the server refuses that secret.
    pub(crate) fn status_with(&self, secret: &str) -> Result<Option<serde_json::Value>, CommandFailure> {
        self.check_may_send_secret()?;
        let request = self.agent.get(self.query_url("/v1/status", &[]));
        let response = request.header("Authorization", format!("Bearer {secret}")).call();
        if response.as_ref().is_ok_and(|response| response.status() == 401) {
            return Ok(None);
        }
        let body = self.body(&mut self.answer(response)?)?;
        serde_json::from_slice(&body).map(Some).map_err(|error| self.not_understood(&error))
    }

    /// Posts a JSON body and returns the JSON response.
    pub(crate) fn post_json(&self, path: &str, body: &[u8]) -> Result<serde_json::Value, CommandFailure> {
        let mut response = self.answer(self.send_json(path, body))?;
        let body = self.body(&mut response)?;
        serde_json::from_slice(&body).map_err(|error| self.not_understood(&error))
    }

    /// Sends a POST request without a body and returns the JSON response. The values in `query` must not be encoded.
    pub(crate) fn post_query(
        &self,
        path: &str,
        query: &[(&str, &[u8])],
    ) -> Result<serde_json::Value, CommandFailure> {
        let request = self.agent.post(self.query_url(path, query));
        let body = self.body(&mut self.answer(self.authorized(request).send(Vec::<u8>::new()))?)?;
        serde_json::from_slice(&body).map_err(|error| self.not_understood(&error))
    }

    /// Sends a request with custom headers and returns the response's headers and body.
    pub(crate) fn exchange(
        &self,
        (method, path): (&str, &str),
        query: &[(&str, &[u8])],
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> Result<(HeaderMap, Vec<u8>), CommandFailure> {
        let mut request = Request::builder().method(method).uri(self.query_url(path, query));
        let authorization = self.authorization.as_deref().map(|value| ("Authorization", value));
        for (name, value) in authorization.into_iter().chain(headers.iter().copied()) {
            request = request.header(name, value);
        }
        let request =
            request.body(body.to_vec()).map_err(|error| CommandFailure::usage(error.to_string()))?;
        let mut response = self.answer(self.agent.run(request))?;
        Ok((response.headers().clone(), self.body(&mut response)?))
    }

    /// Returns a client for the same server that uses another access token.
    pub(crate) fn showing(&self, token: &str) -> Self {
        let (agent, base) = (self.agent.clone(), self.base.clone());
        let authorization = Some(format!("Bearer {token}"));
        Self {
            agent,
            base,
            site: self.site.clone(),
            other_sites: self.other_sites.clone(),
            proxy: self.proxy.clone(),
            authorization,
            plaintext: self.plaintext,
            replicas: self.replicas,
            gaps: Gaps::default(),
        }
    }

    /// Sends a GET request and returns a reader for the streaming response.
    pub(crate) fn stream(
        &self,
        path: &str,
        query: &[(&str, &[u8])],
    ) -> Result<impl std::io::BufRead + Send + use<>, CommandFailure> {
        let request = self.agent.get(self.query_url(path, query));
        let response = self.answer(self.authorized(request).call())?;
        Ok(BufReader::new(response.into_body().into_reader()))
    }

    /// Returns the error for a response that does not match the API.
    pub(crate) fn not_understood(&self, error: &dyn std::fmt::Display) -> CommandFailure {
        CommandFailure::server(format!(
            "{}: cannot parse the response: {error}; is it a tidewire server of this version?",
            self.base
        ))
    }

    /// Returns the error for a failed or broken connection.
    pub(crate) fn lost(&self, error: &dyn std::fmt::Display) -> CommandFailure {
        if let Some(site) = &self.site {
            let mut message = format!("{}: {error}", self.route());
            // A site that has shown a certificate is running.
            message += &if message.contains("peer certificate") {
                ".".to_owned()
            } else {
                format!("; is {site} running?")
            };
            if !self.other_sites.is_empty() {
                message += &format!(" To use another site, add --at {}", self.other_sites.join(" or --at "));
            }
            return CommandFailure::server(message);
        }
        let hint = if self.base.starts_with("https://") {
            "Check that it serves HTTPS with a certificate for that host from a CA in --ca"
        } else {
            "(--url)"
        };
        CommandFailure::server(format!(
            "{}: {error}; is `tidewire serve` running there? {hint}",
            self.route()
        ))
    }

    fn send_json(&self, path: &str, body: &[u8]) -> Result<Response<Body>, ureq::Error> {
        let mut request =
            self.agent.post(format!("{}{path}", self.base)).header("Content-Type", "application/json");
        if body.len() > ASK_FIRST {
            request = request.header("Expect", "100-continue");
        }
        self.authorized(request).send(body)
    }

    /// Returns the server's address, and the proxy if there is one.
    fn route(&self) -> String {
        self.proxy.as_ref().map_or_else(|| self.base.clone(), |proxy| format!("{} via {proxy}", self.base))
    }

    fn key_url(&self, tree: &str, key: &[u8]) -> String {
        format!("{}{}", self.base, key_path(tree, key))
    }

    fn query_url(&self, path: &str, query: &[(&str, &[u8])]) -> String {
        let query: Vec<String> =
            query.iter().map(|(name, value)| format!("{name}={}", encode(value))).collect();
        format!("{}{path}?{}", self.base, query.join("&")).trim_end_matches('?').to_owned()
    }

    fn authorized<B>(&self, mut request: RequestBuilder<B>) -> RequestBuilder<B> {
        if self.gaps.are_allowed {
            request = request.header("Tidewire-Allow-Incomplete", "true");
        }
        let request =
            self.replicas.headers().fold(request, |request, (name, value)| request.header(name, value));
        match &self.authorization {
            Some(authorization) => request.header("Authorization", authorization),
            None => request,
        }
    }

    fn written(&self, result: Result<Response<Body>, ureq::Error>) -> Result<Written, CommandFailure> {
        let response = self.write_answer(result)?;
        self.replicas.check(response.headers()).map(|()| written(&response))
    }

    /// Checks the status of a write. If the response is lost, the error notes that the write may have been applied.
    fn write_answer(
        &self,
        result: Result<Response<Body>, ureq::Error>,
    ) -> Result<Response<Body>, CommandFailure> {
        use ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
        let was_sent = match &result {
            Err(ureq::Error::Io(error)) => {
                matches!(error.kind(), BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof)
            }
            Err(ureq::Error::Timeout(step)) => !matches!(step, Timeout::Resolve | Timeout::Connect),
            _ => false,
        };
        self.successful(result)
            .map_err(|lost| if was_sent { lost.with("the write may have happened") } else { lost })
    }

    fn answer(&self, result: Result<Response<Body>, ureq::Error>) -> Result<Response<Body>, CommandFailure> {
        let response = self.successful(result)?;
        self.replicas.check(response.headers()).map(|()| response)
    }

    fn successful(
        &self,
        result: Result<Response<Body>, ureq::Error>,
    ) -> Result<Response<Body>, CommandFailure> {
        let mut response = result.map_err(|error| match error {
            ureq::Error::Http(_) | ureq::Error::BadUri(_) => {
                CommandFailure::usage(format!("{}: {error}", self.base))
            }
            ureq::Error::Io(error) => {
                self.lost(&explain_failure(&error, "--ca").unwrap_or_else(|| error.to_string()))
            }
            error => self.lost(&error),
        })?;
        let status = response.status().as_u16();
        // The caller reads the results of a write that lacks replicas, and then reports the shortfall.
        if response.status().is_success() || ReplicaArgs::is_shortfall(&response) {
            return self.gaps.check(response.headers()).map(|()| response);
        }
        let body = self.body(&mut response)?;
        let refused = serde_json::from_slice::<Refused>(&body);
        let operation = refused.as_ref().ok().and_then(|refused| refused.error.operation);
        let message = refused.map_or_else(
            |_| {
                let said = std::str::from_utf8(&body).ok().filter(|said| (1..=200).contains(&said.len()));
                let said = said.map_or_else(String::new, |said| format!(": {}", said.trim()));
                format!("responded with status {status}{said}; is it a tidewire server? (--url)")
            },
            |refused| refused.error.message,
        );
        Err(CommandFailure::status(status, format!("{}: {message}", self.base)).in_operation(operation))
    }

    fn body(&self, response: &mut Response<Body>) -> Result<Vec<u8>, CommandFailure> {
        let mut bytes = Vec::new();
        response.body_mut().as_reader().read_to_end(&mut bytes).map_err(|error| self.lost(&error))?;
        Ok(bytes)
    }
}

/// Sleeps for `millis` milliseconds.
pub(crate) fn wait(millis: u64) {
    #[expect(clippy::disallowed_methods, reason = "the command line has no runtime, and waits")]
    std::thread::sleep(Duration::from_millis(millis));
}

/// Reads the access token. A server's token file may contain several, of which this is the first.
pub(crate) fn read_token(path: &Path) -> Result<String, CommandFailure> {
    let unusable = |why: String| CommandFailure::usage(format!("--token-file {}: {why}", path.display()));
    let text = text_file::read(path).map_err(|error| unusable(format!("cannot be read: {error}")))?;
    let token = text.trim().lines().next().unwrap_or_default().trim();
    if !token.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic()) {
        return Err(unusable(
            "the token may contain only visible ASCII characters; copy it again".to_owned(),
        ));
    }
    Ok(token.to_owned())
}

/// Returns the API path of a tree's resource.
pub(crate) fn tree_path(tree: &str, resource: &str) -> String {
    format!("/v1/trees/{}/{resource}", encode(tree.as_bytes()))
}

fn key_path(tree: &str, key: &[u8]) -> String {
    tree_path(tree, &format!("keys/{}", encode(key)))
}

/// Encodes a name as one path segment.
pub(crate) fn segment(name: &str) -> String {
    encode(name.as_bytes())
}

pub(super) fn encode(bytes: &[u8]) -> String {
    percent_encode(bytes, KEPT).to_string()
}

fn written(response: &Response<Body>) -> Written {
    let header = |name: &str| {
        let value = response.headers().get(name).and_then(|value| value.to_str().ok());
        value.unwrap_or_default().to_owned()
    };
    let replicas = header("Tidewire-Replicas").parse().ok();
    Written { version: header("Tidewire-Version"), token: header("Tidewire-Token"), replicas }
}

#[derive(Deserialize)]
struct Refused {
    error: RefusedError,
}

#[derive(Deserialize)]
struct RefusedError {
    message: String,
    operation: Option<usize>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connection(url: &str) -> Connection {
        Connection { url: Some(url.to_owned()), ..Connection::default() }
    }

    #[test]
    fn keys_of_any_bytes_are_one_path_segment() {
        let client = Client::new(&connection("http://127.0.0.1:1/")).expect("an address");
        assert_eq!(client.key_url("t", b".."), "http://127.0.0.1:1/v1/trees/t/keys/%2E%2E");
        assert_eq!(client.key_url("t", b"a/b?c\xff"), "http://127.0.0.1:1/v1/trees/t/keys/a%2Fb%3Fc%FF");
        let url = client.query_url("/x", &[("prefix", b"a&b"), ("limit", b"5")]);
        assert_eq!(url, "http://127.0.0.1:1/x?prefix=a%26b&limit=5");
    }

    #[test]
    fn an_address_without_scheme_or_with_a_path_is_refused() {
        for url in ["127.0.0.1:7401", "https://h:1/v1", "http://h:1/v1", "http://a b:1", ""] {
            assert!(Client::new(&connection(url)).is_err(), "{url}");
        }
    }
}
