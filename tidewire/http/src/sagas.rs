//! The endpoints under `/v1/sagas`.

use std::time::Duration;

use axum::body::Body;
use axum::http::HeaderMap;
use axum::response::Response;
use serde_json::{Map, Value, json};
use tidewire_cluster::Cluster;
use tidewire_cluster::frontend::access::Caller;
use tidewire_cluster::record_text::version_text;
use tidewire_core::error::Error;
use tidewire_core::id::Version;
use tidewire_core::tree::{PreparedWrite, Saga, SagaInfo, SagaState, Tree};
use tidewire_core::units::HumanDuration;

use super::api::Api;
use super::failure::{RequestFailure, in_saga, invalid};
use super::json::{insert_bytes, json_answer};
use super::keys::batch::parts::parse_step;
use super::query::Query;

const DEFAULT_STEP: &str = "main";
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

/// What a path under `/v1/sagas` names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum SagaResource {
    List,
    Show(String),
    Prepare(String),
    Commit(String),
    Abort(String),
}

impl SagaResource {
    /// Parses the decoded segments after `/v1/sagas/`.
    pub(super) fn parse(segments: &[String]) -> Option<Self> {
        let (name, action) = segments.split_first()?;
        let resource = match action {
            [] => Self::Show,
            [action] if action == "prepare" => Self::Prepare,
            [action] if action == "commit" => Self::Commit,
            [action] if action == "abort" => Self::Abort,
            _ => return None,
        };
        Some(resource(name.clone()))
    }

    pub(super) fn is_write(&self) -> bool {
        !matches!(self, Self::List | Self::Show(_))
    }
}

impl Api {
    /// Answers a request whose role has been checked. The caller's right to each tree of the saga is checked here.
    pub(super) async fn sagas(
        &self,
        resource: SagaResource,
        caller: Caller<'_>,
        (headers, query): (&HeaderMap, Option<&str>),
        body: &mut Body,
    ) -> Result<Response, RequestFailure> {
        Ok(match resource {
            SagaResource::List => self.list_sagas(caller, query).await?,
            SagaResource::Show(name) => self.show_saga(&name, caller, query).await?,
            SagaResource::Prepare(name) => self.prepare_saga(&name, caller, (headers, query), body).await?,
            SagaResource::Commit(name) => {
                self.refuse_options_in(body).await?;
                let mut query = Query::parse(query, &["site", "steps"])?;
                let steps = query.take_text("steps")?.map(|steps| steps.parse::<usize>()).transpose();
                let steps = steps.map_err(|_| invalid("steps must be the number of prepared steps"))?;
                let saga = self.find_saga(&name, caller, &mut query)?;
                let wanted = self.replica_wait_all(&self.trees_of(&saga.info()?), headers)?;
                let info = match steps {
                    Some(steps) => saga.commit_steps(steps).await.map_err(in_saga)?,
                    None => saga.commit().await.map_err(in_saga)?,
                };
                let (writes, response) = self.saga_changed(&info);
                self.confirm_all(wanted, &writes, response).await
            }
            SagaResource::Abort(name) => {
                self.refuse_options_in(body).await?;
                let saga = self.find_saga(&name, caller, &mut Query::parse(query, &["site"])?)?;
                let wanted = self.replica_wait_all(&self.trees_of(&saga.info()?), headers)?;
                let info = saga.abort().await.map_err(in_saga)?;
                let (writes, response) = self.saga_changed(&info);
                self.confirm_all(wanted, &writes, response).await
            }
        })
    }

    /// Refuses a body such as `{"steps":3}`, so that a client does not rely on a check that was never made.
    async fn refuse_options_in(&self, body: &mut Body) -> Result<(), RequestFailure> {
        let received = self.receive(body, self.config.max_batch_bytes, "the limit for a batch").await?;
        if matches!(received.bytes.trim_ascii(), b"" | b"{}") {
            return Ok(());
        }
        Err(invalid(
            "the saga was not changed, because this request takes no body; put its options in the query",
        )
        .into())
    }

    async fn show_saga(
        &self,
        name: &str,
        caller: Caller<'_>,
        query: Option<&str>,
    ) -> Result<Response, Error> {
        let mut query = Query::parse(query, &["site", "writes"])?;
        let with_writes = query.take_flag("writes")?;
        let saga = self.find_saga(name, caller, &mut query)?;
        let info = saga.info()?;
        let mut answer = saga_json(&self.site, &info, self.site.saga_host().now_ms());
        if with_writes && info.state == SagaState::Open {
            let _place = self.paging.acquire().await.map_err(|_| Error::shutting_down())?;
            let writes = self.tasks.blocking(move || saga.prepared_writes()).await??;
            answer["writes"] = writes.into_iter().map(write_json).collect();
        }
        Ok(json_answer(&answer))
    }

    async fn list_sagas(&self, caller: Caller<'_>, query: Option<&str>) -> Result<Response, Error> {
        Query::parse(query, &[])?;
        let (host, site, allowed) = (self.site.saga_host(), self.site.clone(), allowed_trees(caller));
        let list = move || {
            let (now_ms, mut sagas) = (host.now_ms(), Saga::list(&host.trees()));
            sagas.retain(|saga| allowed.is_empty() || saga.trees.iter().all(|tree| allowed.contains(tree)));
            let sagas: Vec<Value> = sagas.iter().map(|saga| saga_json(&site, saga, now_ms)).collect();
            json_answer(&json!({"sagas": sagas}))
        };
        // A list may sort new keys and take much memory, like a page of a scan.
        let _place = self.paging.acquire().await.map_err(|_| Error::shutting_down())?;
        self.tasks.blocking(list).await
    }

    async fn prepare_saga(
        &self,
        name: &str,
        caller: Caller<'_>,
        (headers, query): (&HeaderMap, Option<&str>),
        body: &mut Body,
    ) -> Result<Response, RequestFailure> {
        let mut query = Query::parse(query, &["step", "timeout"])?;
        let step = query.take_text("step")?.unwrap_or_else(|| DEFAULT_STEP.to_owned());
        let timeout = query.take_text("timeout")?.map(|timeout| timeout.parse::<HumanDuration>()).transpose();
        let timeout = timeout.map_err(|error| invalid(format!("timeout: {error}")))?;
        let timeout = timeout.map_or(DEFAULT_TIMEOUT, HumanDuration::get);
        let received = self.receive_batch(headers, body).await?;
        let bytes = received.bytes.clone();
        let parts = self.tasks.blocking(move || parse_step(&bytes)).await??;
        let names: Vec<&str> = parts.iter().map(|part| part.tree.as_str()).collect();
        let wanted = self.replica_wait_all(&self.writable_trees(caller, &names)?, headers)?;
        let saga = Saga::begin(self.site.saga_host(), name, timeout)?.limited_to(allowed_trees(caller));
        let parts: Vec<_> = parts.into_iter().map(|part| (part.tree, part.batch)).collect();
        let info = saga.prepare(&step, parts).await.map_err(in_saga)?;
        // Release the budget for bodies before waiting.
        drop(received);
        let (writes, response) = self.saga_changed(&info);
        Ok(self.confirm_all(wanted, &writes, response).await)
    }

    fn find_saga(&self, name: &str, caller: Caller<'_>, query: &mut Query) -> Result<Saga, Error> {
        let site = query.take_text("site")?;
        Ok(Saga::find(self.site.saga_host(), name, site.as_deref())?.limited_to(allowed_trees(caller)))
    }

    fn trees_of(&self, saga: &SagaInfo) -> Vec<Tree> {
        saga.trees.iter().filter_map(|name| self.site.find_tree(name)).collect()
    }

    /// Returns the writes of a change, one for each tree, and the response to it.
    fn saga_changed(&self, saga: &SagaInfo) -> (Vec<(Tree, Version)>, Response) {
        let writes: Vec<_> = self.trees_of(saga).into_iter().map(|tree| (tree, saga.version)).collect();
        let tokens = writes.iter().map(|(tree, version)| {
            (tree.identity().tree.to_string(), Value::from(tree.token(*version).to_string()))
        });
        let mut answer = saga_json(&self.site, saga, self.site.saga_host().now_ms());
        answer["tokens"] = tokens.collect::<Map<String, Value>>().into();
        (writes, json_answer(&answer))
    }
}

/// Returns the trees to which a caller is limited, or none if it may use all.
fn allowed_trees(caller: Caller<'_>) -> Vec<String> {
    match caller {
        Caller::Unrestricted => Vec::new(),
        Caller::Token(token) => token.trees.clone(),
    }
}

fn write_json(PreparedWrite { step, tree, key, op, summary }: PreparedWrite) -> Value {
    let fields = [("step", step), ("tree", tree), ("op", op.to_owned()), ("summary", summary)];
    let mut json: Map<String, Value> =
        fields.into_iter().map(|(name, text)| (name.to_owned(), text.into())).collect();
    insert_bytes(&mut json, "key", &key);
    json.into()
}

fn saga_json(site: &Cluster, saga: &SagaInfo, now_ms: u64) -> Value {
    let tree = saga.trees.iter().find_map(|name| site.find_tree(name));
    let mut json = json!({
        "name": saga.name,
        "site": saga.site,
        "state": saga.state.name(),
        "deadline_ms": saga.deadline_ms.to_string(),
        "steps": saga.steps,
        "trees": saga.trees,
        "version": tree.map(|tree| version_text(&tree, saga.version)),
    });
    if saga.state == SagaState::Open {
        json["remaining_ms"] = saga.deadline_ms.saturating_sub(now_ms).into();
    }
    json
}
