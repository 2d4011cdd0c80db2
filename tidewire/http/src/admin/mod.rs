//! Serves the admin commands as their declarations describe them. The submodules add the endpoints for digests, exports
//! and imports.

mod digest;
pub(crate) mod transfer;

use axum::body::Body;
use axum::http::Method;
use axum::response::Response;
use tidewire_cluster::admin::{self, Endpoint, Location, Route};
use tidewire_core::error::{Error, ErrorKind};

use super::api::Api;
use super::body::{ReceivedBody, check_no_options};
use super::failure::{RequestFailure, invalid};
use super::json::json_answer;
use super::query::Query;

/// The maximum size of an admin command's body.
pub(super) const COMMAND_BYTES: usize = 64 * 1024;

/// Converts a request method to the method of a declaration, if there is one.
pub(super) fn declared_method(method: &Method) -> Option<admin::Method> {
    match *method {
        Method::GET | Method::HEAD => Some(admin::Method::Get),
        Method::POST => Some(admin::Method::Post),
        Method::DELETE => Some(admin::Method::Delete),
        _ => None,
    }
}

/// Returns the methods that a route supports, in addition to `OPTIONS`.
pub(super) fn methods(route: &Route) -> &'static str {
    let methods = [admin::Method::Get, admin::Method::Post, admin::Method::Delete];
    match methods.map(|method| route.endpoint(method).is_some()) {
        [true, true, true] => "GET, HEAD, POST, DELETE",
        [true, true, false] => "GET, HEAD, POST",
        [true, false, true] => "GET, HEAD, DELETE",
        [true, false, false] => "GET, HEAD",
        [false, true, true] => "POST, DELETE",
        [false, true, false] => "POST",
        [false, false, _] => "DELETE",
    }
}

impl Api {
    pub(super) async fn admin(
        &self,
        route: Route,
        method: &Method,
        query: Option<&str>,
        body: &mut Body,
    ) -> Result<Response, RequestFailure> {
        let endpoint = declared_method(method).and_then(|method| route.endpoint(method));
        let endpoint = endpoint.ok_or_else(|| RequestFailure::Method(methods(&route)))?;
        let known: Vec<&str> =
            endpoint.parameters_in(Location::Query).map(|parameter| parameter.name).collect();
        let mut query = Query::parse(query, &known)?;
        let received = self.receive_command(endpoint, body).await?;
        let arguments = endpoint.parameters.iter().map(|parameter| match parameter.location {
            Location::Path => route.argument(parameter.name).map(Vec::from),
            Location::Query => query.take(parameter.name),
            Location::Body => received.as_ref().map(|received| received.bytes.to_vec()),
        });
        let arguments: Vec<Option<Vec<u8>>> = arguments.collect();
        let named =
            endpoint.parameters.iter().zip(&arguments).find(|(parameter, _)| parameter.name == "tree");
        let searches_trees = named.is_some_and(|(_, tree)| tree.is_none());
        let named = named.and_then(|(_, tree)| String::from_utf8(tree.clone()?).ok());
        let response = endpoint.call(&self.site, arguments)?;
        if self.site.is_isolated() && endpoint.method != admin::Method::Get {
            let message = "this site was started with --isolated, and accepts only admin commands that list or show \
                           something; run the command on the real site";
            return Err(Error::new(ErrorKind::Conflict, message).into());
        }
        if let Some(tree) = route.tree() {
            // This error lists the trees that do exist.
            self.tree(tree)?;
        }
        let response = response.await.map_err(|error| {
            // Commands do not find a damaged tree, or anything in it.
            match named {
                _ if error.kind() != ErrorKind::NotFound => error,
                Some(tree) => self.site.damaged_trees().remove(&tree).unwrap_or(error),
                None if searches_trees => self.with_unsearched_trees(error),
                None => error,
            }
        })?;
        Ok(json_answer(&response))
    }

    /// Adds the damaged trees to the error of a command that has looked for something in all trees.
    fn with_unsearched_trees(&self, error: Error) -> Error {
        self.site.damaged_trees().keys().fold(error, |error, tree| {
            error.reworded(format!("{error}; tree {tree} is damaged, and was not searched"))
        })
    }

    /// Reads the body of a command, and refuses it if the command takes none.
    async fn receive_command(
        &self,
        endpoint: &Endpoint,
        body: &mut Body,
    ) -> Result<Option<ReceivedBody>, RequestFailure> {
        let received = self.receive(body, COMMAND_BYTES, "the limit for an admin command").await?;
        if endpoint.ignores_body() {
            check_no_options(&received.bytes)?;
            return Ok(None);
        }
        if endpoint.parameters_in(Location::Body).next().is_none() && !received.bytes.is_empty() {
            let message =
                "this command takes no body; pass its arguments in the path and the query parameters";
            return Err(invalid(message).into());
        }
        Ok(Some(received))
    }
}
