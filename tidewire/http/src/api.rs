//! [`Api`]: routes each request to its handler and builds the response.

use std::sync::Arc;

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::http::header::{
    ALLOW, CACHE_CONTROL, CONTENT_SECURITY_POLICY, EXPECT, HeaderName, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use tidewire_cluster::Cluster;
use tidewire_cluster::frontend::accepted_tokens::AcceptedTokens;
use tidewire_cluster::frontend::access::{AccessToken, Caller};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tasks::Tasks;
use tidewire_core::tree::{Access, Tree};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use super::access::authorize;
use super::body::discard;
use super::browsers::UsualHost;
use super::changes::{acknowledge, changes_head};
use super::compression::PACKED_AT_ONCE;
use super::config::HttpConfig;
use super::cors;
use super::failure::{RequestFailure, allowed, invalid};
use super::incomplete::{INCOMPLETE, allows_incomplete};
use super::metrics::metrics_response;
use super::openapi::description;
use super::path::Resource;
use super::preconditions::{check_guarantees, check_write, host_of, special};
use super::query::Query;
use super::server::request_line::TruncatedTarget;
use super::streams::{PUBLIC_KEYS, is_reserved, serve_webhooks};
use super::ui::{Ui, check_page};

/// The header that controls which pages may embed a response.
const RESOURCE_POLICY: HeaderName = HeaderName::from_static("cross-origin-resource-policy");
/// The header that tells nginx whether it may hold back a response until its buffer is full.
const PROXY_BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");
/// The policy of every response except the dashboard's files. A browser that displays the response runs no scripts,
/// loads nothing, and does not give it this server's origin.
const INERT: HeaderValue = HeaderValue::from_static("sandbox; default-src 'none'");
/// The maximum total size of the request bodies being read or processed.
const BODY_BUDGET: usize = 64 * 1024 * 1024;
/// The maximum total size of the scan pages that clients have not read yet.
const PAGE_BUDGET: usize = 128 * 1024 * 1024;
/// The maximum number of scan pages built concurrently.
const PAGES_AT_ONCE: usize = 16;
/// The maximum number of concurrent deletes by condition. Each keeps a thread busy and collects up to a batch of keys.
const VALUE_SCANS_AT_ONCE: usize = 4;
/// The maximum number of open streams of conflicts. Each reads the whole log, and remembers up to 32 MiB of its keys.
const CONFLICT_READERS: usize = 8;
/// The budget is counted in pieces of this many bytes.
pub(super) const BUDGET_PIECE: usize = 1024;

/// The state that all connections share.
pub(super) struct Api {
    pub(super) site: Arc<Cluster>,
    pub(super) config: HttpConfig,
    /// Starts as `config.tokens`, and follows reloads.
    pub(super) tokens: Arc<AcceptedTokens>,
    pub(super) tasks: Tasks,
    /// Limits open streams to half of the connections, so that other requests always get through.
    pub(super) streams: Arc<Semaphore>,
    /// Limits the streams of conflicts.
    pub(super) conflict_readers: Arc<Semaphore>,
    /// Limits the reads and writes that wait for other sites to a quarter of the connections.
    pub(super) waits: Semaphore,
    /// Limits the scan pages that are built concurrently.
    pub(super) paging: Semaphore,
    pages: Arc<Semaphore>,
    /// Limits the deletes by condition that run concurrently.
    pub(super) value_scans: Semaphore,
    /// Allows one digest at a time, because a digest reads the whole tree and delays writes.
    pub(super) digests: Semaphore,
    /// Limits the responses that are compressed concurrently.
    pub(super) packers: Arc<Semaphore>,
    bodies: Arc<Semaphore>,
    usual_host: UsualHost,
    pub(super) ui: Ui,
}

impl Api {
    /// Creates the state for up to `connections` connections. `config.address` must be the bound address.
    pub(super) fn new(site: Arc<Cluster>, config: HttpConfig, tasks: Tasks, connections: usize) -> Self {
        let largest = config.max_record_bytes.max(config.max_batch_bytes);
        let budget = BODY_BUDGET.max(largest.saturating_mul(2)).div_ceil(BUDGET_PIECE);
        serve_webhooks(&site, &config, &tasks);
        Self {
            ui: Ui::start(&site, &tasks),
            tokens: Arc::new(AcceptedTokens::new(&config.tokens)),
            site,
            config,
            tasks,
            streams: Arc::new(Semaphore::new(connections.div_ceil(2))),
            conflict_readers: Arc::new(Semaphore::new(CONFLICT_READERS)),
            waits: Semaphore::new(connections.div_ceil(4)),
            paging: Semaphore::new(PAGES_AT_ONCE),
            pages: Arc::new(Semaphore::new(PAGE_BUDGET / BUDGET_PIECE)),
            value_scans: Semaphore::new(VALUE_SCANS_AT_ONCE),
            digests: Semaphore::new(1),
            packers: Arc::new(Semaphore::new(PACKED_AT_ONCE)),
            bodies: Arc::new(Semaphore::new(budget.min(Semaphore::MAX_PERMITS))),
            usual_host: UsualHost::default(),
        }
    }

    /// Takes a part of the budget for bodies.
    pub(super) fn hold(&self, bytes: usize) -> Result<OwnedSemaphorePermit, Error> {
        take(&self.bodies, bytes, "too many large requests are in progress; retry in a moment")
    }

    /// Takes a part of the budget for pages.
    pub(super) fn hold_page(&self, bytes: usize) -> Result<OwnedSemaphorePermit, Error> {
        take(
            &self.pages,
            bytes,
            "too many scan pages are waiting for clients to read them; retry in a moment",
        )
    }

    /// Answers a request, whatever it is.
    pub(super) async fn answer(&self, request: Request) -> Response {
        let (parts, mut body) = request.into_parts();
        let mut response = match self.route(&parts, &mut body).await {
            Ok(response) => response,
            Err(failure) => {
                // A client that sent `Expect` has not sent its body, so there is nothing to discard.
                if !parts.headers.contains_key(EXPECT) {
                    discard(body).await;
                }
                failure.into_response()
            }
        };
        let says_nothing = add_common_headers(&mut response, &parts, &self.config);
        tracing::debug!(method = %parts.method, status = response.status().as_u16(), "http request");
        if says_nothing { response } else { self.packed(&parts.headers, response) }
    }

    async fn route(&self, parts: &Parts, body: &mut Body) -> Result<Response, RequestFailure> {
        let (headers, query) = (&parts.headers, parts.uri.query());
        check_target(parts)?;
        let special = special(headers);
        if !self.usual_host.is_that_of(parts, special) {
            let host = host_of(parts)?;
            if let Some(answer) = preflight_of(parts, &self.config) {
                return Ok(answer);
            }
            check_page(parts, host.as_ref(), &self.config)?;
            self.usual_host.remember(parts, special);
        }
        let path = parts.uri.path();
        if asks_for_public_keys(parts) {
            return Ok(self.config.webhooks.public_keys());
        }
        let tokens = self.tokens.current();
        let caller = self.caller(tokens.as_deref().unwrap_or_default(), path, headers)?;
        let resource = self.resource(path)?;
        authorize(caller, &resource, &parts.method)?;
        if let Some(tree) =
            resource.tree().filter(|tree| caller.is_limited() && self.site.find_tree(tree).is_none())
        {
            return Err(self.missing_tree(tree, "").into());
        }
        let methods = resource.methods();
        if parts.method == Method::OPTIONS {
            return Ok((StatusCode::NO_CONTENT, [(ALLOW, allowed(methods))]).into_response());
        }
        if !is_among(&parts.method, methods) {
            return Err(RequestFailure::Method(methods));
        }
        if !parts.method.is_safe() {
            check_write(special, &resource)?;
            check_guarantees(special, &resource, &parts.method)?;
        }
        if matches!(resource, Resource::Key(..)) && query == Some("") {
            return Err(invalid("a '?' ends the key; encode a '?' in a key as %3F").into());
        }
        if matches!(
            resource,
            Resource::Key(..)
                | Resource::Batch(_)
                | Resource::DeleteWhere(_)
                | Resource::CrossTreeBatch
                | Resource::Digest(_)
                | Resource::Saturation(_)
        ) {
            Query::parse(query, &[])?;
        }
        if takes_no_body(&resource, &parts.method) && !body.is_end_stream() {
            Box::pin(self.refuse_body(body)).await?;
        }
        // Found before the read, because a site may catch up while it reads.
        let gaps = self.gaps(&resource, caller, parts);
        let began = is_timed(&resource, query).then(Instant::now);
        let result = self.respond(resource, caller, parts, special, body).await;
        if let Some(began) = began {
            self.site.latencies().api.record(began);
        }
        let mut response = result?;
        if let Some(gaps) = gaps {
            response.headers_mut().insert(INCOMPLETE, gaps);
        }
        Ok(response)
    }

    /// Answers a request that its caller may make.
    async fn respond(
        &self,
        resource: Resource,
        caller: Caller<'_>,
        parts: &Parts,
        special: &HeaderMap,
        body: &mut Body,
    ) -> Result<Response, RequestFailure> {
        let (headers, query) = (&parts.headers, parts.uri.query());
        // Reads of keys wait for their token themselves. Writes with a token have been refused.
        if !special.is_empty()
            && let Resource::Changes(tree)
            | Resource::Trace(tree)
            | Resource::Digest(tree)
            | Resource::Export(tree)
            | Resource::Streams(tree)
            | Resource::Stream(tree, _) = &resource
        {
            self.await_token(&self.tree(tree)?, special).await?;
        }
        if let Resource::Export(tree) | Resource::Streams(tree) | Resource::Stream(tree, _) = &resource
            && !(matches!(resource, Resource::Export(_)) && allows_incomplete(special))
        {
            self.tree(tree)?.admit(Access::Read).await?;
        }
        // HEAD is handled like GET, and the connection omits the body.
        Ok(match (resource, &parts.method) {
            (Resource::Root, _) => self.page(headers),
            (Resource::OpenApi, _) => description(headers),
            (Resource::Health, _) => "ok\n".into_response(),
            (Resource::Ready, _) => self.ready(query),
            (Resource::Metrics, _) => metrics_response(self.site.metrics(), headers),
            (Resource::Ui(resource), _) => self.ui(resource, caller, query),
            (Resource::Key(tree, key), &Method::PUT) => {
                self.put(&self.tree(&tree)?, key, special, body).await?
            }
            (Resource::Key(tree, key), &Method::DELETE) => {
                self.delete(&self.tree(&tree)?, key, special).await?
            }
            // The futures are boxed so that they do not enlarge that of every plain read and write.
            (Resource::Key(tree, key), &Method::POST) => {
                Box::pin(self.update(&self.tree(&tree)?, key, special, body)).await?
            }
            (Resource::Elements(tree, key), _) => {
                Box::pin(self.elements(self.tree(&tree)?, key, (special, query))).await?
            }
            (Resource::Key(tree, key), _) => self.get(&self.tree(&tree)?, &key, special).await?,
            (Resource::Keys(tree), &Method::DELETE) => {
                self.delete_range(&self.tree(&tree)?, special, query).await?
            }
            (Resource::DeleteWhere(tree), _) => {
                Box::pin(self.delete_where(&self.tree(&tree)?, special, body)).await?
            }
            (Resource::Keys(tree), _) => self.scan(self.tree(&tree)?, headers, query).await?,
            (Resource::Batch(tree), _) => self.batch(&self.tree(&tree)?, headers, body).await?,
            (Resource::Sagas(saga), _) => Box::pin(self.sagas(saga, caller, (headers, query), body)).await?,
            (Resource::CrossTreeBatch, _) => Box::pin(self.batch_across_trees(caller, headers, body)).await?,
            (Resource::Changes(tree), &Method::HEAD) => self.tree(&tree).and_then(|_| changes_head(query))?,
            (Resource::Changes(tree), _) => self.changes(&self.tree(&tree)?, caller, query).await?,
            (Resource::Reader(tree, name), _) => {
                acknowledge(&self.tree(&tree)?, &name, self.reader_user(caller), query).await?
            }
            (Resource::Admin(route), method) => self.admin(route, method, query, body).await?,
            (Resource::Streams(tree), _) => self.list_streams(&self.tree(&tree)?, query)?,
            (Resource::Stream(tree, path), _) => self.stream(&self.tree(&tree)?, &path, parts, body).await?,
            (Resource::Digest(tree), _) => self.digest(self.tree(&tree)?, headers).await?,
            (Resource::Saturation(tree), _) => self.saturation(&tree)?,
            (Resource::Trace(tree), _) => self.trace(&tree, query).await?,
            (Resource::Export(tree), _) => self.export(self.tree(&tree)?, query).await?,
            (Resource::Import(tree), _) => {
                self.import_replicated(&self.tree(&tree)?, (special, query), body).await?
            }
        })
    }

    /// Authenticates the request if its path requires a token. A worker's claim token is valid only for its lease.
    fn caller<'a>(
        &self,
        tokens: &'a [AccessToken],
        path: &str,
        headers: &HeaderMap,
    ) -> Result<Caller<'a>, Error> {
        let holds_lease = || match Resource::parse(path) {
            Ok(Resource::Stream(tree, path)) => self.shows_a_claim(&tree, &path, headers),
            _ => false,
        };
        if !self.config.guards(path) || self.config.asks_for_token() && holds_lease() {
            return Ok(Caller::Unrestricted);
        }
        self.config.caller(tokens, headers)
    }

    /// Parses a path, filling in the default tree for streams.
    fn resource(&self, path: &str) -> Result<Resource, Error> {
        Ok(match Resource::parse(path)? {
            Resource::Stream(tree, path) if tree.is_empty() => Resource::Stream(self.streams_tree()?, path),
            Resource::Streams(tree) if tree.is_empty() => Resource::Streams(self.streams_tree()?),
            other => other,
        })
    }

    /// Returns the tree that holds the streams under `/v1/stream`.
    pub(super) fn streams_tree(&self) -> Result<String, Error> {
        default_streams_tree(&self.site, &self.config)
    }

    pub(super) fn tree(&self, name: &str) -> Result<Tree, Error> {
        self.site.find_tree(name).ok_or_else(|| {
            let names: Vec<String> =
                self.site.trees().iter().map(|tree| tree.identity().tree.to_string()).collect();
            let said = match names.as_slice() {
                [] => "there are no trees".to_owned(),
                names => format!("the trees are: {}", names.join(", ")),
            };
            let advice = format!(
                "create it with `tidewire trees create {name}`, and add `--all` if other sites have it"
            );
            self.missing_tree(name, &format!("; {said}; {advice}"))
        })
    }

    /// Returns the error for a tree that is not open. `advice` is appended if the tree does not exist.
    pub(super) fn missing_tree(&self, name: &str, advice: &str) -> Error {
        self.site.damaged_trees().remove(name).unwrap_or_else(|| {
            Error::new(ErrorKind::NotFound, format!("no tree {name:?} on {}{advice}", self.site.id()))
        })
    }
}

/// Returns the tree of a site that holds the streams under `/v1/stream`.
pub(super) fn default_streams_tree(site: &Cluster, config: &HttpConfig) -> Result<String, Error> {
    if let Some(tree) = &config.streams_tree {
        return Ok(tree.clone());
    }
    match site.trees().as_slice() {
        [tree] if site.damaged_trees().is_empty() => Ok(tree.identity().tree.to_string()),
        _ => Err(Error::new(
            ErrorKind::NotFound,
            "cannot tell which tree has this stream; name one (--tree, or /v1/trees/TREE/streams), or \
                 set streams.tree",
        )),
    }
}

/// Adds the headers for browsers and proxies to a response. Returns `true` if the response has no content.
pub(super) fn add_common_headers(response: &mut Response, parts: &Parts, config: &HttpConfig) -> bool {
    // A successful write without a body has nothing that a browser could keep or show.
    let says_nothing =
        !parts.method.is_safe() && response.status().is_success() && response.body().is_end_stream();
    let is_live = response.body().size_hint().exact().is_none();
    let headers = response.headers_mut();
    if is_live {
        headers.insert(PROXY_BUFFERING, HeaderValue::from_static("no"));
    }
    if !says_nothing {
        headers.entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
        headers.insert(RESOURCE_POLICY, HeaderValue::from_static("same-origin"));
        headers.entry(CONTENT_SECURITY_POLICY).or_insert(INERT);
    }
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    cors::show(response, &parts.headers, config);
    says_nothing
}

/// Returns whether a request reads the keys that verify webhooks. It needs no token, so its tree is not looked up.
pub(super) fn asks_for_public_keys(parts: &Parts) -> bool {
    let path = parts.uri.path();
    path.ends_with(PUBLIC_KEYS)
        && matches!(parts.method, Method::GET | Method::HEAD)
        && matches!(Resource::parse(path), Ok(Resource::Stream(_, path)) if path == PUBLIC_KEYS)
}

/// Refuses a request whose URL the parser has truncated.
pub(super) fn check_target(parts: &Parts) -> Result<(), Error> {
    if parts.extensions.get::<TruncatedTarget>().is_some() {
        return Err(invalid("the URL contains a '#', which ends it; encode a '#' in a key as %23"));
    }
    Ok(())
}

/// Returns the response to a CORS preflight, or `None` if the request should be handled normally.
pub(super) fn preflight_of(parts: &Parts, config: &HttpConfig) -> Option<Response> {
    if parts.method != Method::OPTIONS {
        return None;
    }
    cors::preflight(parts, config).or_else(|| {
        let resource = Resource::parse(parts.uri.path()).ok();
        let methods = resource.filter(|resource| matches!(resource, Resource::Stream(..)))?.methods();
        let mut answer = Api::preflight();
        answer.headers_mut().insert(ALLOW, allowed(methods));
        Some(answer)
    })
}

/// Returns whether a request counts towards the latency in the status. Probes would dilute it, and long polls, claims and
/// work on a whole tree take long by design.
fn is_timed(resource: &Resource, query: Option<&str>) -> bool {
    match resource {
        Resource::Key(..)
        | Resource::Keys(_)
        | Resource::Elements(..)
        | Resource::Batch(_)
        | Resource::CrossTreeBatch
        | Resource::Sagas(_) => true,
        Resource::Stream(_, path) => {
            !is_reserved(path) && !query.unwrap_or_default().split('&').any(|part| part.starts_with("live="))
        }
        _ => false,
    }
}

/// Returns whether a request is a write whose handler reads no body. Admin commands check their own.
fn takes_no_body(resource: &Resource, method: &Method) -> bool {
    match resource {
        Resource::Admin(_) => false,
        Resource::Reader(..) => true,
        _ => method == Method::DELETE,
    }
}

/// Whether a list with commas names a method.
fn is_among(method: &Method, methods: &str) -> bool {
    let mut names = methods.as_bytes().split(|byte| matches!(byte, b',' | b' '));
    names.any(|name| name == method.as_str().as_bytes())
}

fn take(budget: &Arc<Semaphore>, bytes: usize, busy: &str) -> Result<OwnedSemaphorePermit, Error> {
    let pieces = u32::try_from(bytes.div_ceil(BUDGET_PIECE)).unwrap_or(u32::MAX);
    budget.clone().try_acquire_many_owned(pieces).map_err(|_| Error::new(ErrorKind::Busy, busy))
}
