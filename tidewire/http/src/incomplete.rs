//! The response header that marks a result which may lack data that other sites have.

use std::collections::BTreeSet;

use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use tidewire_cluster::frontend::access::Caller;

use super::api::Api;
use super::keys::scanned_prefix;
use super::path::Resource;
use super::sagas::SagaResource;

pub(super) const INCOMPLETE: HeaderName = HeaderName::from_static("tidewire-incomplete");

/// Returns whether a read asks for the data of a tree even if that is known to be incomplete, as a rescue does.
pub(super) fn allows_incomplete(headers: &HeaderMap) -> bool {
    headers.get("tidewire-allow-incomplete").is_some_and(|value| value == "true")
}

/// The admin routes whose lists cover all trees.
pub(super) const SITE_LISTS: [&str; 5] =
    ["/v1/admin/peers", "/v1/admin/readers", "/v1/admin/sinks", "/v1/admin/sources", "/v1/admin/trees"];

impl Api {
    /// Returns the value of the header for a request that covers many keys, streams or trees, if its result may lack some.
    pub(super) fn gaps(&self, resource: &Resource, caller: Caller<'_>, parts: &Parts) -> Option<HeaderValue> {
        let (tree, prefix) = match resource {
            Resource::Keys(tree) if parts.method.is_safe() => (tree, Some(scanned_prefix(parts.uri.query()))),
            Resource::Export(tree) | Resource::Digest(tree) => (tree, Some(Vec::new())),
            Resource::Streams(tree) | Resource::DeleteWhere(tree) => (tree, None),
            // A backup restores this site, so the keys outside its interest are not missing from it.
            Resource::Admin(_) if parts.uri.path() == "/v1/admin/backup" => {
                return header_of(
                    self.site.trees().iter().flat_map(|tree| self.site.gaps_of(tree)).collect(),
                );
            }
            Resource::Sagas(SagaResource::List) => return self.damage_header(caller),
            Resource::Admin(_) if parts.method.is_safe() && SITE_LISTS.contains(&parts.uri.path()) => {
                return self.damage_header(caller);
            }
            _ => return None,
        };
        let tree = self.site.find_tree(tree)?;
        let is_partial = prefix.is_some_and(|prefix| !tree.interest().contains(&prefix));
        header_of(self.site.gaps_of(&tree).into_iter().chain(is_partial.then_some("interest")).collect())
    }

    /// Names the damaged trees that the caller has access to.
    fn damage_header(&self, caller: Caller<'_>) -> Option<HeaderValue> {
        let damaged = self.site.damaged_trees().into_keys().filter(|tree| caller.sees(tree));
        let reasons: Vec<String> = damaged.map(|tree| format!("tree_damaged={tree}")).collect();
        header_of(reasons.iter().map(String::as_str).collect())
    }
}

fn header_of(gaps: BTreeSet<&str>) -> Option<HeaderValue> {
    let names = Vec::from_iter(gaps).join(", ");
    HeaderValue::from_str(&names).ok().filter(|names| !names.is_empty())
}
