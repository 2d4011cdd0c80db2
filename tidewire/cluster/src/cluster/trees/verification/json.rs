//! Builds the responses to the admin commands that compare and repair a tree.

use std::collections::BTreeMap;

use tidewire_connectors::json::text_or_base64;
use tidewire_core::causal::VersionVector;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::Version;
use tidewire_core::tree::{KeyDifference, KeyRepair, RepairOptions, RepairOutcome, Tree, Verified};

use crate::admin::maintenance::{
    ComparedDigests, DifferingKey, KeyOutcome, LastWrite, TreeComparison, TreeRepair,
};
use crate::cluster::handle::Cluster;
use crate::record_text::version_text;

impl Cluster {
    /// Compares a tree with a peer's copy.
    pub(in crate::cluster) async fn verify_by_command(
        &self,
        tree: &str,
        peer: &str,
    ) -> Result<TreeComparison, Error> {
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

    /// Repairs a tree with a peer's data.
    pub(in crate::cluster) async fn repair_by_command(
        &self,
        tree: &str,
        peer: &str,
        options: &RepairOptions,
    ) -> Result<TreeRepair, Error> {
        let open = self.find_tree(tree).ok_or_else(|| self.no_tree(tree))?;
        let report = self.repair(tree, peer, options).await?;
        let with_outcome = |key: &KeyRepair| KeyOutcome {
            found: shown_key(&open, &key.found),
            outcome: key.outcome.name().to_owned(),
        };
        Ok(TreeRepair {
            site: self.id().to_string(),
            tree: tree.to_owned(),
            peer: peer.to_owned(),
            dry_run: report.dry_run,
            compared: report.compared,
            repaired: report.count(RepairOutcome::Repaired) as u64,
            remaining: report.remaining() as u64,
            left_out: report.left_out,
            keys: report.keys.iter().map(with_outcome).collect(),
        })
    }
}

fn shown(tree: &Tree, peer: &str, found: &Verified) -> TreeComparison {
    let frontier = |frontier: &VersionVector| {
        let named = frontier.iter().map(|(origin, hlc)| (tree.origin_name(origin), hlc.to_string()));
        named.collect::<BTreeMap<_, _>>()
    };
    let keys = |keys: &[KeyDifference]| keys.iter().map(|key| shown_key(tree, key)).collect::<Vec<_>>();
    TreeComparison {
        tree: tree.identity().tree.to_string(),
        peer: peer.to_owned(),
        keys: found.keys,
        digests: ComparedDigests {
            here: format!("{:032x}", found.digests.0),
            there: format!("{:032x}", found.digests.1),
        },
        differences: keys(&found.differences),
        on_their_way: keys(&found.on_their_way),
        left_out: found.left_out,
        complete: found.left_out == 0 && found.on_their_way.is_empty(),
        here: frontier(&found.here),
        there: frontier(&found.there),
    }
}

fn shown_key(tree: &Tree, found: &KeyDifference) -> DifferingKey {
    let side =
        |(version, has_value): (Version, bool)| LastWrite { version: version_text(tree, version), has_value };
    let (key, key_base64) = text_or_base64(&found.key);
    DifferingKey {
        key: key.map(str::to_owned),
        key_base64,
        description: found.description.clone(),
        reason: found.difference.map(|difference| difference.name().to_owned()),
        here: found.here.map(side),
        there: found.there.map(side),
    }
}
