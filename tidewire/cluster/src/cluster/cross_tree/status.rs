//! Describes what batches across trees are waiting for, for the status and for health.

use std::time::Duration;

use tidewire_core::health::Facts;
use tidewire_core::id::{Hlc, OriginTag, TreeName};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::Tree;

use super::Batches;
use crate::cluster::findings::{Accepting, FindingSource, revision_of};
use crate::status::causes::losses;
use crate::status::{HealthProblem, HeldPartStatus, ProblemSubject};

/// The batches of one origin that a tree has shown before `partner` had its parts.
pub(in crate::cluster) struct LonePart {
    tree: Tree,
    origin: OriginTag,
    partner: TreeName,
    up_to: Hlc,
    /// Whether `partner` still lacks them.
    is_missing: bool,
}

impl LonePart {
    fn problem(&self) -> HealthProblem {
        let (name, site) = (&self.tree.identity().tree, self.tree.origin_name(self.origin));
        let cause = if self.up_to == Hlc::MAX {
            "its log was cut or replaced".to_owned()
        } else {
            format!("the writes of {site} no longer arrive")
        };
        let (subject, revision) = (
            ProblemSubject::of_tree(name).origin(site),
            revision_of((self.partner.as_str(), self.up_to.get())),
        );
        losses::SPLIT_BATCH.finding(subject, revision, &[("partner", &self.partner), ("reason", &cause)])
    }
}

impl FindingSource for Batches {
    fn list(&self) -> Vec<HealthProblem> {
        self.lone_parts().iter().filter(|part| part.is_missing).map(LonePart::problem).collect()
    }

    fn accept<'a>(&'a self, problem: &'a HealthProblem) -> Accepting<'a> {
        Box::pin(async move {
            let seen = self.lone_parts().into_iter().find(|part| part.problem().id == problem.id);
            let Some(LonePart { tree, origin, partner, up_to, .. }) = seen else { return Ok(false) };
            tree.partners().forget_lone_part(origin, partner.tag(), up_to);
            tree.partners()
                .store_lone_parts()
                .await
                .inspect_err(|_| tree.partners().note_lone_part(origin, partner.tag(), up_to))?;
            Ok(true)
        })
    }
}

impl Batches {
    /// Describes a batch that cannot be finished, and keeps its trees from accepting writes.
    pub(in crate::cluster) fn stuck_batch(&self) -> Option<HealthProblem> {
        let status = self.context.coordinator.status();
        let (waited, error) = status.stuck?;
        let trees = status.closed_trees.iter().map(TreeName::as_str).collect::<Vec<_>>().join(", ");
        let cause = if trees.is_empty() { &losses::BATCHES_PAUSED } else { &losses::BATCH_STUCK };
        let facts: Facts<'_> = &[("trees", &trees), ("seconds", &waited.as_secs()), ("error", &error)];
        Some(cause.problem(ProblemSubject::site(), facts).lasting(waited))
    }

    /// Returns the cause if `tree` is one of the trees of such a batch.
    pub(in crate::cluster) fn stuck_batch_of(&self, tree: &Tree) -> Option<String> {
        let status = tree.has_cross_tree_feature().then(|| self.context.coordinator.status())?;
        let (_, cause) = status.stuck?;
        status.closed_trees.contains(&tree.identity().tree).then(|| cause.to_string())
    }

    /// Returns the trees that lack writes of `origin` which may complete batches that a seed has brought. Each has the HLC
    /// up to which it needs them.
    pub(in crate::cluster) fn trees_behind_seeds(&self, origin: OriginTag) -> SmallMap<TreeName, Hlc> {
        let (trees, mut behind) = (self.trees.all(), SmallMap::<TreeName, Hlc>::new());
        for seeded in &trees {
            let Some(needed) = seeded.partners().seeded_ahead().map(|ahead| ahead.get(origin)) else {
                continue;
            };
            let mut sharing = seeded.partners().trees();
            sharing.insert(seeded.identity().tree.tag());
            for tree in trees.iter().filter(|tree| tree.partners().applied_up_to(origin) < needed) {
                let name = &tree.identity().tree;
                if sharing.contains(&name.tag()) {
                    let highest = behind.entry(name.clone()).or_default();
                    *highest = needed.max(*highest);
                }
            }
        }
        behind
    }

    /// Describes each tree in which a seed may have brought half of a batch. Until the rest arrives, the seed is unfinished.
    pub(in crate::cluster) fn incomplete_batches(&self) -> Vec<HealthProblem> {
        let describe = |tree: &Tree| {
            // A seed that is being imported has its own problem.
            let ahead = tree.partners().seeded_ahead().filter(|_| tree.seed_wish().is_none())?;
            let origins: Vec<String> = ahead.iter().map(|(origin, _)| tree.origin_name(origin)).collect();
            let (name, origins) = (&tree.identity().tree, origins.join(", "));
            Some(losses::AWAITING_BATCHES.problem(ProblemSubject::of_tree(name), &[("origins", &origins)]))
        };
        self.trees.all().iter().filter_map(describe).collect()
    }

    /// Returns the lone parts of all trees whose rest has arrived, or no longer can.
    pub(in crate::cluster) fn lone_parts(&self) -> Vec<LonePart> {
        let (trees, mut parts) = (self.trees.all(), Vec::new());
        for tree in &trees {
            for (origin, tag, up_to) in tree.partners().lone_parts() {
                // The end of a restore settles these.
                if origin == tree.identity().origin() && up_to != Hlc::MAX {
                    continue;
                }
                let partner = trees.iter().find(|partner| partner.identity().tree.tag() == tag);
                // While the site starts, some peers are not admitted yet.
                let Some(partner) = partner.filter(|partner| partner.members().is_some()) else { continue };
                let name = &partner.identity().tree;
                let applier = self.trees.applier(name);
                let is_missing = partner.partners().applied_up_to(origin) < up_to;
                // No write completes a batch that was cut on its own site.
                if is_missing
                    && up_to != Hlc::MAX
                    && applier.is_none_or(|applier| applier.expects_writes_of(origin))
                {
                    continue;
                }
                parts.push(LonePart { tree: tree.clone(), origin, partner: name.clone(), up_to, is_missing });
            }
        }
        parts
    }

    /// Forgets the lone parts whose rest had arrived when a clean shutdown began, and is durable by now.
    pub(in crate::cluster) async fn forget_lone_parts(&self, parts: Vec<LonePart>) {
        for part in parts.iter().filter(|part| !part.is_missing) {
            part.tree.partners().forget_lone_part(part.origin, part.partner.tag(), part.up_to);
        }
        let trees = self.trees.all();
        let storing = futures::future::join_all(trees.iter().map(|tree| tree.partners().store_lone_parts()));
        // If this fails, the next shutdown forgets them.
        let _stored = tokio::time::timeout(self.context.limits.commit_deadline(), storing).await;
    }

    /// Returns the received writes of `tree` that wait for another tree.
    pub(in crate::cluster) fn held_parts(&self, tree: &Tree) -> Vec<HeldPartStatus> {
        let applier = self.trees.applier(&tree.identity().tree);
        let statuses =
            applier.into_iter().flat_map(|applier| applier.held_parts()).map(|held| HeldPartStatus {
                origin: tree.origin_name(held.origin),
                partner: held.partner.to_string(),
                hlc: held.until.to_string(),
                bytes: held.bytes,
                waited_seconds: held.seconds as u64,
            });
        statuses.collect()
    }
}

/// Describes a tree that has been partially seeded for a long time.
pub(in crate::cluster) fn long_partial_seed(tree: &Tree, waited: Duration) -> Option<HealthProblem> {
    let origins: Vec<String> =
        tree.partially_seeded()?.iter().map(|(origin, _)| tree.origin_name(origin)).collect();
    let partners: Vec<String> =
        tree.partners().trees().into_iter().map(|partner| tree.tree_name(partner)).collect();
    let name = &tree.identity().tree;
    let facts: Facts<'_> = &[
        ("seconds", &waited.as_secs()),
        ("partners", &partners.join(", ")),
        ("origins", &origins.join(", ")),
    ];
    Some(losses::PARTIALLY_SEEDED.problem(ProblemSubject::of_tree(name), facts).lasting(waited))
}
