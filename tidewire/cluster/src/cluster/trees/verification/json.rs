//! Builds the responses to the admin commands that compare and repair a tree.

use std::collections::BTreeMap;

use tidewire_connectors::format::json::text_or_base64;
use tidewire_core::causal::VersionVector;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::Version;
use tidewire_core::record::Interest;
use tidewire_core::tree::{Comparison, KeyDifference, KeyRepair, RepairOptions, RepairOutcome, Tree};

use super::Repairs;
use crate::admin::maintenance::{
    ComparedDigests, DifferingKey, KeyOutcome, LastWrite, TreeComparison, TreeRepair,
};
use crate::record_text::version_text;

impl Repairs {
    /// Compares a tree with a peer's copy.
    pub(crate) async fn verify_by_command(&self, tree: &str, peer: &str) -> Result<TreeComparison, Error> {
        let there_is_none =
            || Error::new(ErrorKind::NotFound, format!("no tree {tree:?} on {}", self.context.id()));
        let open = self.trees.find(tree).ok_or_else(there_is_none)?;
        let comparison = open.comparisons().verify_in_detail(peer).await?;
        let found = &comparison.verified;
        self.comparisons.record(tree, peer, found.differences.len(), super::uncompared(found));
        tracing::info!(
            tree,
            peer,
            keys = found.keys,
            differences = found.differences.len(),
            "compared with a peer"
        );
        Ok(shown(&open, peer, &comparison))
    }

    /// Repairs a tree with a peer's data.
    pub(crate) async fn repair_by_command(
        &self,
        tree: &str,
        peer: &str,
        options: &RepairOptions,
    ) -> Result<TreeRepair, Error> {
        let open = self.trees.find(tree).ok_or_else(|| self.trees.no_tree(tree))?;
        let report = self.repair(tree, peer, options).await?;
        let with_outcome = |key: &KeyRepair| KeyOutcome {
            found: shown_key(&open, &key.found, key.outcome == RepairOutcome::Refused),
            outcome: key.outcome.name().to_owned(),
        };
        Ok(TreeRepair {
            site: self.context.id().to_string(),
            tree: tree.to_owned(),
            peer: peer.to_owned(),
            dry_run: report.dry_run,
            compared: report.compared,
            repaired: report.count(RepairOutcome::Repaired) as u64,
            remaining: report.remaining() as u64,
            left_out: report.left_out,
            prefixes: prefixes(&report.interest),
            keys: report.keys.iter().map(with_outcome).collect(),
        })
    }
}

/// Returns the prefixes of the compared keys, or `None` if all keys were compared.
fn prefixes(interest: &Interest) -> Option<Vec<String>> {
    let prefixes = interest.prefixes().iter().map(|prefix| String::from_utf8_lossy(prefix).into_owned());
    (!interest.is_all()).then(|| prefixes.collect())
}

fn shown(tree: &Tree, peer: &str, comparison: &Comparison) -> TreeComparison {
    let (found, refused) = (&comparison.verified, &comparison.refused);
    let is_refused = |key: &KeyDifference| {
        let first = refused.partition_point(|other| other.key < key.key);
        refused[first..].iter().take_while(|other| other.key == key.key).any(|other| other == key)
    };
    let frontier = |frontier: &VersionVector| {
        let named = frontier.iter().map(|(origin, hlc)| (tree.origin_name(origin), hlc.to_string()));
        named.collect::<BTreeMap<_, _>>()
    };
    let keys = |keys: &[KeyDifference]| {
        keys.iter().map(|key| shown_key(tree, key, is_refused(key))).collect::<Vec<_>>()
    };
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
        prefixes: prefixes(comparison.interest()),
        here: frontier(&found.here),
        there: frontier(&found.there),
    }
}

fn shown_key(tree: &Tree, found: &KeyDifference, is_refused: bool) -> DifferingKey {
    let side =
        |(version, has_value): (Version, bool)| LastWrite { version: version_text(tree, version), has_value };
    let (key, key_base64) = text_or_base64(&found.key);
    DifferingKey {
        key: key.map(str::to_owned),
        key_base64,
        description: found.description.clone(),
        reason: found
            .difference
            .map(|difference| if is_refused { "refused" } else { difference.name() }.to_owned()),
        here: found.here.map(side),
        there: found.there.map(side),
    }
}
