//! The dashboard: a web page at `/` whose files are embedded in the binary, and the data that all open pages share.
//!
//! A page polls the status every two seconds, and the history less often. Both are cached for all pages: the status is
//! built at most once per second, and the history when a sample is added.

mod files;

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::response::Response;
use bytes::Bytes;
#[cfg(test)]
pub(super) use files::FILES;
use files::{PageFile, is_opened};
pub(super) use files::{asks_for_page, page};
use parking_lot::Mutex;
use tidewire_cluster::Cluster;
use tidewire_cluster::config::Role;
use tidewire_cluster::frontend::access::Caller;
use tidewire_cluster::status::Status;
use tidewire_core::error::Error;
use tidewire_core::tasks::Tasks;
use tokio::time::{Instant, MissedTickBehavior};

use super::api::Api;
use super::browsers;
use super::config::HttpConfig;
use super::json::{json_answer, json_body};
use super::query::Query;
use crate::history::{EVERY, History, Moment};

/// How old a shared status may be.
const RECENT: Duration = Duration::from_secs(1);
/// The number of edge sites up to which the history records their links.
const RECORDED_EDGES: usize = 10;

/// A file or data endpoint of the dashboard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum UiResource {
    /// A file of the page.
    File(PageFile),
    Status,
    /// The figures of the last hour.
    History,
}

impl UiResource {
    /// Looks up a file under `/ui/`.
    pub(super) fn file(name: &str) -> Option<Self> {
        PageFile::named(name).map(Self::File)
    }
}

/// Checks a request as [`browsers::check_page`] does, but lets anyone navigate to the dashboard.
///
/// # Errors
/// Returns `Refused` with a message that names the setting to change.
pub(super) fn check_page(parts: &Parts, host: Option<&Authority>, config: &HttpConfig) -> Result<(), Error> {
    if is_opened(parts) { Ok(()) } else { browsers::check_page(parts, host, config) }
}

/// A status, and its JSON for admins.
struct Taken {
    at: Instant,
    status: Status,
    json: OnceLock<Bytes>,
}

/// The part of a recent status that a page asks for.
struct StatusQuery {
    /// How many edge sites to include, or `None` for all.
    edges: Option<usize>,
    edge_offset: usize,
    edge_search: String,
}

impl StatusQuery {
    /// Returns `None` unless the query accepts a recent status.
    fn parse(query: Option<&str>) -> Option<Self> {
        let mut query = Query::parse(query, &["recent", "edges", "edge_offset", "edge_search"]).ok()?;
        let mut text = |name| query.take_text(name).ok().flatten().unwrap_or_default();
        (text("recent") == "true").then(|| Self {
            edges: text("edges").parse().ok(),
            edge_offset: text("edge_offset").parse().unwrap_or(0),
            edge_search: text("edge_search").to_lowercase(),
        })
    }
}

/// The cached data that all open pages share.
pub(super) struct Ui {
    status: Mutex<Option<Taken>>,
    history: Arc<Mutex<History>>,
    /// The history as JSON, and how many moments it had seen.
    written: Mutex<(u64, Bytes)>,
}

impl Ui {
    /// Starts sampling the status until the site stops.
    pub(super) fn start(site: &Arc<Cluster>, tasks: &Tasks) -> Self {
        let history = Arc::<Mutex<History>>::default();
        tasks.spawn("history of the status", take_figures(site.clone(), history.clone()));
        Self { status: Mutex::default(), history, written: Mutex::default() }
    }
}

tidewire_core::metrics! {
    /// The series of a tree that the history reads.
    struct TreeSeries by [tree] {
        /// Writes that conflicted with a concurrent write to the same key; one of the two lost.
        conflicts: Counter = "tidewire_conflicts",
    }
}

async fn take_figures(site: Arc<Cluster>, history: Arc<Mutex<History>>) {
    let stop = site.stop_token();
    let metrics = site.metrics();
    let mut ticks = tokio::time::interval(EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            _ = ticks.tick() => {}
        }
        let mut status = site.status();
        // The links of edge sites would leave no line for anything else.
        if status.edges.len() > RECORDED_EDGES {
            let edges: BTreeSet<&String> = status.edges.iter().map(|edge| &edge.id).collect();
            status.peers.retain(|link| !edges.contains(&link.id));
        }
        let moment = Moment {
            wall_ms: site.wall_millis(),
            status: &status,
            conflicts: &|tree| TreeSeries::new(metrics, [tree]).conflicts.get(),
            free_bytes: site.free_bytes(),
        };
        history.lock().take(&moment);
    }
}

impl Api {
    pub(super) fn ui(&self, resource: UiResource, caller: Caller<'_>, query: Option<&str>) -> Response {
        match resource {
            UiResource::File(file) => file.answer(),
            UiResource::Status => match StatusQuery::parse(query) {
                Some(query) => self.recent_status(caller, &query),
                None => self.status(caller),
            },
            UiResource::History => self.history(caller),
        }
    }

    /// The status as it was at most a second ago: callers who ask at about the same time get the same one.
    fn recent_status(&self, caller: Caller<'_>, query: &StatusQuery) -> Response {
        let mut shared = self.ui.status.lock();
        let fresh = shared.take().filter(|taken| taken.at.elapsed() < RECENT);
        let taken = shared.insert(fresh.unwrap_or_else(|| {
            let mut status = self.site.status();
            status.listen.http.get_or_insert_with(|| self.config.address.to_string());
            status.role = Some(Role::Admin);
            Taken { at: Instant::now(), status, json: OnceLock::new() }
        }));
        let is_admin = caller.role() == Role::Admin && !caller.is_limited();
        if is_admin && (query.edges.is_none() || taken.status.edges.is_empty()) {
            let encode = || serde_json::to_vec(&taken.status).expect("plain data always serializes").into();
            return json_body(taken.json.get_or_init(encode).clone());
        }
        let mut status = taken.status.clone();
        drop(shared);
        caller.narrow(&mut status);
        if let Some(limit) = query.edges {
            status.keep_page_of_edges(&query.edge_search, query.edge_offset, limit);
        }
        json_answer(&status)
    }

    /// The figures of the last hour.
    fn history(&self, caller: Caller<'_>) -> Response {
        let history = self.ui.history.lock();
        if caller.is_limited() {
            return json_answer(&history.report(Some(&|tree| caller.sees(tree))));
        }
        let mut written = self.ui.written.lock();
        if written.0 != history.taken() || written.1.is_empty() {
            let json = serde_json::to_vec(&history.report(None)).expect("numbers and text always serialize");
            *written = (history.taken(), json.into());
        }
        json_body(written.1.clone())
    }
}
