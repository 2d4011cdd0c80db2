//! Handles the requests that reach an owner but concern trees of the other clusters in `site.clusters`.

use axum::http::Method;
use axum::response::Response;
use serde::Deserialize;
use tidewire_cluster::admin::AdminRequest;
use tidewire_cluster::admin::trees::{CreateTree, RejoinTree};
use tidewire_cluster::config::Role;
use tidewire_cluster::forwarding::ClusterRoute;
use tidewire_core::error::{Error, ErrorKind};

use super::NodeApi;
use super::gate::Admission;
use super::request::{AttemptFailure, RequestBody, RoutedRequest};
use crate::admin::COMMAND_BYTES;
use crate::api::Api;
use crate::failure::{RequestFailure, in_tree, invalid};
use crate::keys::batch::parts::parse_step;
use crate::path::Resource;
use crate::sagas::SagaResource;

/// A request may go from a standby to its owner, and from there to the owner of another cluster.
const MAX_HOPS: u8 = 2;

/// The part of the body of `POST /v1/admin/trees` that matters here.
#[derive(Deserialize)]
struct NewTree {
    name: String,
}

impl NodeApi {
    /// Forwards or refuses a request that concerns another cluster. Returns `None` for any other request, including an
    /// invalid one, which the own cluster then answers.
    pub(super) async fn try_other_clusters(
        &self,
        api: &Api,
        request: &mut RoutedRequest,
    ) -> Result<Option<Response>, AttemptFailure> {
        let Ok(resource) = Resource::parse(request.parts.uri.path()) else { return Ok(None) };
        let lacks_tree =
            resource.tree().is_some_and(|tree| !tree.is_empty() && api.site.find_tree(tree).is_none());
        let creates_tree = matches!(&resource, Resource::Admin(route) if
                route.leads_to(CreateTree::ENDPOINT) || route.leads_to(RejoinTree::ENDPOINT));
        let has_trees_in_body = request.parts.method == Method::POST
            && (creates_tree
                || matches!(resource, Resource::CrossTreeBatch | Resource::Sagas(SagaResource::Prepare(_))));
        if !lacks_tree && !has_trees_in_body {
            return Ok(None);
        }
        // A client without rights must neither cause requests to the store nor learn where a tree is.
        let Admission::Request { tree, needs_token } = self.admit(&request.parts)? else { return Ok(None) };
        let home = match (resource, tree) {
            (Resource::Admin(route), _) if creates_tree => {
                return Ok(self.check_new_tree(api, request, route.argument("tree")).await.map(|()| None)?);
            }
            (_, Some(tree)) => self.home_of_tree(&tree).await?,
            (Resource::CrossTreeBatch, _) => self.home_of_batch(api, request).await?,
            _ => match self.home_of_batch(api, request).await? {
                Some(home) => return Err(saga_elsewhere(home).into()),
                None => None,
            },
        };
        match home {
            Some(home) if request.hops() < MAX_HOPS => {
                self.forward(home, request, needs_token).await.map(Some)
            }
            _ => Ok(None),
        }
    }

    /// Returns the other cluster that has a tree. While a cluster is missing, this reports an unknown tree itself,
    /// because the usual advice to create the tree could lead to a duplicate.
    async fn home_of_tree(&self, tree: &str) -> Result<Option<&ClusterRoute>, Error> {
        let home = self.routes.find_home(tree).await?;
        match self.node.missing_clusters().first() {
            Some(missing) if home.is_none() => {
                Err(Error::new(ErrorKind::NotFound, format!("no tree {tree:?} in this site, and {missing}")))
            }
            _ => Ok(home),
        }
    }

    /// Refuses to create a tree that another cluster has.
    async fn check_new_tree(
        &self,
        api: &Api,
        request: &mut RoutedRequest,
        in_path: Option<&str>,
    ) -> Result<(), RequestFailure> {
        receive(api, request, COMMAND_BYTES, "the limit for an admin command").await?;
        let in_body = serde_json::from_slice(request.body.bytes()).ok().map(|NewTree { name }| name);
        let Some(name) = in_path.map(str::to_owned).or(in_body) else { return Ok(()) };
        if api.site.find_tree(&name).is_some() {
            return Ok(());
        }
        let Some(home) = self.routes.current_home(&name).await? else { return Ok(()) };
        let message = format!(
            "the tree {name} already exists in the cluster {} of this site, and every node answers for it; choose \
             another name",
            home.id()
        );
        Err(Error::new(ErrorKind::Conflict, message).into())
    }

    /// Returns the other cluster that has all trees of a batch.
    ///
    /// # Errors
    /// Returns `Invalid` if the trees are in different clusters.
    async fn home_of_batch(
        &self,
        api: &Api,
        request: &mut RoutedRequest,
    ) -> Result<Option<&ClusterRoute>, RequestFailure> {
        receive(api, request, api.config.max_batch_bytes, "the limit for a batch").await?;
        let unpacked = api.receive_batch(&request.parts.headers, &mut request.body.take()).await?;
        let tree_names = move || {
            parse_step(&unpacked.bytes).map(|parts| parts.into_iter().map(|part| part.tree).collect())
        };
        let Ok(trees): Result<Vec<String>, Error> = api.tasks.blocking(tree_names).await? else {
            return Ok(None);
        };

        let tokens = self.tokens.current().unwrap_or_default();
        let caller = self.config.caller(&tokens, &request.parts.headers)?;
        for tree in &trees {
            caller.authorize(Role::Write, Some(tree)).map_err(|error| in_tree(tree, &error))?;
        }
        let mut first: Option<(&str, &ClusterRoute)> = None;
        for tree in &trees {
            let home = match api.site.find_tree(tree) {
                Some(_) => Some(self.routes.own()),
                None => self.routes.find_home(tree).await?,
            };
            let Some(home) = home else {
                let message = format!("no cluster of this site has a tree {tree:?}");
                return Err(in_tree(tree, &Error::new(ErrorKind::NotFound, message)).into());
            };
            let (first_tree, first_home) = *first.get_or_insert((tree, home));
            if first_home.id() != home.id() {
                return Err(invalid(format!(
                    "nothing was written, because a batch or saga cannot span clusters: the tree {first_tree} is in \
                     {}, and the tree {tree} is in {}; write to them separately, or keep both in one cluster",
                    first_home.id(),
                    home.id()
                ))
                .into());
            }
        }
        Ok(first.map(|(_, home)| home).filter(|home| home.id() != self.routes.own().id()))
    }
}

/// Reads the whole body into memory, so that it can be both inspected and passed on.
async fn receive(
    api: &Api,
    request: &mut RoutedRequest,
    limit: usize,
    bound: &str,
) -> Result<(), RequestFailure> {
    if !request.body.is_replayable() {
        let mut body = request.body.take();
        match api.receive(&mut body, limit, bound).await {
            Ok(received) => request.body = RequestBody::Received(received),
            Err(failure) => {
                request.body = RequestBody::Unread(body);
                return Err(failure);
            }
        }
    }
    Ok(())
}

/// A saga is committed and aborted by its name alone, so all of its requests must go to the cluster of its trees.
fn saga_elsewhere(home: &ClusterRoute) -> Error {
    let id = home.id();
    invalid(format!(
        "the trees of this saga are in the cluster {id}; send all requests of the saga to a node of {id}"
    ))
}
