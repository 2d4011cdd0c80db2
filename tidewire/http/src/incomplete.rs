//! The response header that marks a result which may lack data that other sites have.

use std::collections::BTreeSet;

use axum::http::request::Parts;
use axum::http::{HeaderName, HeaderValue};

use super::api::Api;
use super::keys::scanned_prefix;
use super::path::Resource;

pub(super) const INCOMPLETE: HeaderName = HeaderName::from_static("tidewire-incomplete");

impl Api {
    /// Returns the value of the header for a request that covers many keys or streams, if its result may lack some.
    pub(super) fn gaps(&self, resource: &Resource, parts: &Parts) -> Option<HeaderValue> {
        let (tree, prefix) = match resource {
            Resource::Keys(tree) if parts.method.is_safe() => (tree, Some(scanned_prefix(parts.uri.query()))),
            Resource::Export(tree) | Resource::Digest(tree) => (tree, Some(Vec::new())),
            Resource::Streams(tree) | Resource::DeleteWhere(tree) => (tree, None),
            // A backup restores this site, so the keys outside its interest are not missing from it.
            Resource::Admin(_) if parts.uri.path() == "/v1/admin/backup" => {
                return header_of(self.site.trees().iter().flat_map(|tree| self.site.gaps(tree)).collect());
            }
            _ => return None,
        };
        let tree = self.site.find_tree(tree)?;
        let is_partial = prefix.is_some_and(|prefix| !tree.interest().contains(&prefix));
        header_of(self.site.gaps(&tree).into_iter().chain(is_partial.then_some("interest")).collect())
    }
}

fn header_of(gaps: BTreeSet<&str>) -> Option<HeaderValue> {
    let names = Vec::from_iter(gaps).join(", ");
    HeaderValue::from_str(&names).ok().filter(|names| !names.is_empty())
}
