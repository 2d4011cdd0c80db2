//! The checks that a request must pass on this node before it is forwarded.
//!
//! The owner receives the client's own `Host`, `Origin` and token, and checks them again. A request therefore needs
//! the consent of both nodes, even if their settings differ.

use axum::http::request::Parts;
use axum::response::Response;
use tidewire_cluster::frontend::access::Caller;

use super::NodeApi;
use crate::access::authorize;
use crate::api::{asks_for_public_keys, check_target, preflight_of};
use crate::failure::RequestFailure;
use crate::path::Resource;
use crate::preconditions::host_of;
use crate::streams::may_show_a_claim;
use crate::ui::check_page;

/// A request that has passed.
pub(super) enum Admission {
    /// The response to a browser's preflight, which needs no owner.
    Preflight(Response),
    Request {
        /// The tree that the path names.
        tree: Option<String>,
        /// Whether only the owner can complete the check of the token.
        needs_token: bool,
    },
}

impl NodeApi {
    pub(super) fn admit(&self, parts: &Parts) -> Result<Admission, RequestFailure> {
        check_target(parts)?;
        let host = host_of(parts)?;
        if let Some(response) = preflight_of(parts, &self.config) {
            return Ok(Admission::Preflight(response));
        }
        check_page(parts, host.as_ref(), &self.config)?;

        let (path, tokens) = (parts.uri.path(), self.tokens.current().unwrap_or_default());
        let resource = Resource::parse(path);
        // Each cluster has its own default tree for streams, so a path without a tree stays in this cluster.
        let tree = resource
            .as_ref()
            .ok()
            .and_then(Resource::tree)
            .filter(|tree| !tree.is_empty())
            .map(str::to_owned);
        if asks_for_public_keys(parts) {
            return Ok(Admission::Request { tree, needs_token: false });
        }
        let caller = match self.config.guards(path).then(|| self.config.caller(&tokens, &parts.headers)) {
            None => Caller::Unrestricted,
            Some(Ok(caller)) => caller,
            // Only the owner has the key that signs claim tokens.
            Some(Err(_)) if matches!(&resource, Ok(Resource::Stream(_, path)) if may_show_a_claim(path, &parts.headers)) =>
            {
                return Ok(Admission::Request { tree, needs_token: true });
            }
            Some(Err(error)) => return Err(error.into()),
        };
        let resource = resource?;
        if resource.tree() == Some("") {
            caller.authorize(resource.role(&parts.method), None)?;
        } else {
            authorize(caller, &resource, &parts.method)?;
        }
        // The owner checks the trees in a body, and hides those that a limited token may not see.
        Ok(Admission::Request { tree, needs_token: caller.is_limited() })
    }
}
