//! Formats the result of a comparison or a repair as JSON.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tidewire_connectors::json::text_or_base64;
use tidewire_core::causal::VersionVector;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::Version;
use tidewire_core::tree::{KeyDifference, KeyRepair, RepairOptions, RepairOutcome, Tree, Verified};

use crate::cluster::handle::Cluster;
use crate::record_text::version_text;

impl Cluster {
    /// Compares a tree with a peer's copy and returns the result as JSON.
    pub(in crate::cluster) async fn verify_as_json(&self, tree: &str, peer: &str) -> Result<Value, Error> {
        let there_is_none = || Error::new(ErrorKind::NotFound, format!("no tree {tree:?} on {}", self.id()));
        let open = self.find_tree(tree).ok_or_else(there_is_none)?;
        let found = open.verify(peer).await?;
        self.0.comparisons.record(tree, peer, found.differences.len(), found.left_out);
        tracing::info!(
            tree,
            peer,
            keys = found.keys,
            differences = found.differences.len(),
            "compared with a peer"
        );
        Ok(shown(&open, peer, &found))
    }

    /// Repairs a tree with a peer's data and returns the report as JSON.
    pub(in crate::cluster) async fn repair_as_json(
        &self,
        tree: &str,
        peer: &str,
        options: &RepairOptions,
    ) -> Result<Value, Error> {
        let open = self.find_tree(tree).ok_or_else(|| self.no_tree(tree))?;
        let report = self.repair(tree, peer, options).await?;
        let with_outcome = |key: &KeyRepair| {
            let mut shown = shown_key(&open, &key.found);
            shown["outcome"] = key.outcome.name().into();
            shown
        };
        Ok(json!({
            "site": self.id().as_str(),
            "tree": tree,
            "peer": peer,
            "dry_run": report.dry_run,
            "compared": report.compared,
            "repaired": report.count(RepairOutcome::Repaired),
            "remaining": report.remaining(),
            "left_out": report.left_out,
            "keys": report.keys.iter().map(with_outcome).collect::<Vec<_>>(),
        }))
    }
}

fn shown(tree: &Tree, peer: &str, found: &Verified) -> Value {
    let frontier = |frontier: &VersionVector| {
        let named = frontier.iter().map(|(origin, hlc)| (tree.origin_name(origin), hlc.to_string()));
        named.collect::<BTreeMap<_, _>>()
    };
    let keys = |keys: &[KeyDifference]| keys.iter().map(|key| shown_key(tree, key)).collect::<Vec<_>>();
    json!({
        "tree": tree.identity().tree.to_string(),
        "peer": peer,
        "keys": found.keys,
        "digests": {"here": format!("{:032x}", found.digests.0), "there": format!("{:032x}", found.digests.1)},
        "differences": keys(&found.differences),
        "on_their_way": keys(&found.on_their_way),
        "left_out": found.left_out,
        "complete": found.left_out == 0 && found.on_their_way.is_empty(),
        "here": frontier(&found.here),
        "there": frontier(&found.there),
    })
}

fn shown_key(tree: &Tree, found: &KeyDifference) -> Value {
    let side = |side: Option<(Version, bool)>| {
        side.map(
            |(version, has_value)| json!({"version": version_text(tree, version), "has_value": has_value}),
        )
    };
    let mut shown = json!({"here": side(found.here), "there": side(found.there)});
    if let Some(difference) = found.difference {
        shown["reason"] = difference.name().into();
    }
    if let Some(description) = &found.description {
        shown["description"] = description.as_str().into();
    }
    match text_or_base64(&found.key) {
        (Some(key), _) => shown["key"] = key.into(),
        (None, encoded) => shown["key_base64"] = encoded.into(),
    }
    shown
}
