//! [`OldSeals`]: checks whether the seals and retirements in a restored backup still apply.
//!
//! A restored site does not wait for sealed peers. If one of them was readmitted after the backup, it may be the only site
//! with the later writes of this one, and new writes would reuse their offsets. So the site asks each sealed peer how many
//! of its writes that peer has. More than the backup contains means that the peer took part after the backup was taken.
//!
//! A sealed peer cannot readmit itself, so its answer only blocks writes until an operator resumes it or seals it again.
//! A peer that cannot be reached only causes a notice, because that is the normal state of a sealed site. The notice is
//! stored, and the same two commands end it, as does accepting it. There is no notice if all active peers report the
//! retirement that the backup knows, because the site has then not been readmitted since.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use tidewire_core::error::Error;
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::refusal::RefusalKind;
use tidewire_core::transport::wire;
use tidewire_core::transport::wire::frame::Body;
use tidewire_core::tree::{LogView, Tree};
use tokio::time::sleep;

use super::Recovery;
use crate::cluster::findings::{Accepting, FindingSource};
use crate::status::causes::losses;
use crate::status::{HealthProblem, ProblemSubject};

/// The delay before the sealed sites are asked. In that time an embedding program adds its peers, and the reports of the
/// other sites arrive, which may contain the readmission of a retired site.
const CHECK_DELAY: Duration = Duration::from_secs(3);

/// The sites that were sealed or retired when a restored site started.
#[derive(Debug)]
pub(super) struct OldSeals {
    /// The number of this site's own records in each tree at the start.
    records: SmallMap<TreeName, u64>,
    sites: BTreeSet<ClusterId>,
    /// The number of the last readmission of each site that was retired at the start.
    readmissions: SmallMap<ClusterId, u32>,
    /// Why the seal of a site may be outdated. This is kept if the site becomes unreachable again.
    doubts: SmallMap<ClusterId, String>,
    /// The sites that the last check could not ask.
    unasked: BTreeSet<ClusterId>,
    /// Whether the sites have been asked since the last wait for anything else.
    is_checked: bool,
}

impl OldSeals {
    /// Notes the seals and the extent of the backup. Call this before a seed can have been imported.
    pub(super) fn of(recovery: &Recovery) -> Self {
        let records = |tree: &Tree| (tree.identity().tree.clone(), tree.tails().covered());
        Self {
            records: recovery.trees.all().iter().map(records).collect(),
            sites: excluded_sites(recovery),
            readmissions: recovery.retirements.last_readmissions(),
            doubts: SmallMap::new(),
            unasked: BTreeSet::new(),
            is_checked: false,
        }
    }

    /// Describes the doubtful seals that an operator has neither lifted nor repeated.
    pub(super) fn waits(&mut self, recovery: &Recovery) -> Vec<String> {
        let (excluded, confirmed) = (excluded_sites(recovery), recovery.recovery_status.confirmed_seals());
        self.sites.retain(|site| excluded.contains(site) && !confirmed.contains(site));
        self.doubts.retain(|site, _| self.sites.contains(site));
        let describe = |(site, doubt): (&ClusterId, &String)| {
            format!(
                "{site} is sealed or retired in the backup, but {doubt}: run `tidewire peers resume {site}` here if \
                 it has been readmitted since, or `tidewire peers seal {site}` to continue without it"
            )
        };
        self.doubts.iter().map(describe).collect()
    }

    /// Returns whether to call [`check`](Self::check) now. `is_waiting` says whether anything else blocks writes. The
    /// check comes last, so that it finds sites that have started in the meantime.
    pub(super) fn is_check_due(&mut self, is_waiting: bool) -> bool {
        self.is_checked &= !is_waiting;
        !is_waiting && !self.is_checked && !self.sites.is_empty()
    }

    /// Asks the sealed sites which writes of this site they have.
    pub(super) async fn check(&mut self, recovery: &Recovery) {
        sleep(CHECK_DELAY).await;
        let calls: Vec<_> = self.sites.iter().map(|site| ask(recovery, site, &self.records)).collect();
        let answers = join_all(calls).await;
        self.unasked.clear();
        for (site, answer) in self.sites.iter().zip(answers) {
            let after = self.readmissions.get(site).copied().unwrap_or(0);
            match answer {
                SealAnswer::NoLaterWrites => {}
                // Only a tree is rejoining, so the seal does not come from a backup.
                SealAnswer::Unknown if recovery.recovery_status.lost.lock().are_others_intact => {}
                SealAnswer::Unknown if recovery.retirements.is_confirmed_by_all(site, after) => {}
                SealAnswer::Unknown => {
                    tracing::warn!(
                        %site,
                        "cannot ask a sealed or retired site for later writes; if it was readmitted after the backup, \
                         run `tidewire peers resume {site}` before clients write here"
                    );
                    self.unasked.insert(site.clone());
                }
                SealAnswer::Doubt(doubt) => {
                    tracing::warn!(%site, reason = %doubt, "a seal in the restored backup may be outdated");
                    self.doubts.insert(site.clone(), doubt);
                }
            }
        }
        self.is_checked = true;
    }

    /// Stores the sites that could not be asked. Call this before the restore ends, so that a crash cannot lose them.
    pub(super) async fn store_unasked(&self, recovery: &Recovery) -> Result<(), Error> {
        let unchecked = &recovery.recovery_status.unchecked_seals;
        let _turn = unchecked.turn.lock().await;
        let (excluded, confirmed) = (excluded_sites(recovery), recovery.recovery_status.confirmed_seals());
        for site in &self.unasked {
            if excluded.contains(site) && !confirmed.contains(site) {
                recovery
                    .context
                    .meta
                    .commit(vec![MetaChange::put(keys::UNCHECKED_SEAL.of(site), "1")])
                    .await?;
                unchecked.sites.lock().insert(site.clone());
            }
        }
        Ok(())
    }
}

impl FindingSource for Recovery {
    fn list(&self) -> Vec<HealthProblem> {
        let sites = self.recovery_status.unchecked_seals.sites.lock().clone();
        // An older release resumes a site without removing its entry.
        let excluded = sites.iter().filter(|site| excluded_sites(self).contains(*site));
        let seals =
            excluded.map(|site| losses::UNCHECKED_SEAL.problem(ProblemSubject::site().peer(site), &[]));
        seals.chain(self.recovery_status.dead_ends_where(true)).collect()
    }

    fn accept<'a>(&'a self, problem: &'a HealthProblem) -> Accepting<'a> {
        Box::pin(async move {
            if problem.subject.tree.is_some() {
                return Ok(self.accept_lost_writes(problem));
            }
            let site = ClusterId::new(problem.subject.peer.as_deref().unwrap_or_default())?;
            self.recovery_status
                .unchecked_seals
                .remove(self.context.meta.as_ref(), &site)
                .await
                .map(|()| true)
        })
    }
}

/// Returns the other sites that are sealed or retired here.
fn excluded_sites(recovery: &Recovery) -> BTreeSet<ClusterId> {
    let sealed = recovery.links.members().into_iter().filter(|peer| peer.sealed).map(|peer| peer.id);
    let retired = recovery.recovery_status.retirements().into_iter().map(|retired| retired.id);
    sealed
        .chain(retired)
        .filter_map(|id| ClusterId::new(id).ok())
        .filter(|id| id != recovery.context.id())
        .collect()
}

/// The result of asking a sealed site.
enum SealAnswer {
    NoLaterWrites,
    /// The site cannot be dialed, does not answer, or refuses all trees.
    Unknown,
    /// Why the site may have later writes.
    Doubt(String),
}

/// Asks whether `site` has writes of this site that the backup lacks.
async fn ask(recovery: &Recovery, site: &ClusterId, records: &SmallMap<TreeName, u64>) -> SealAnswer {
    let mut answer = SealAnswer::Unknown;
    for tree in recovery.trees.all() {
        let name = &tree.identity().tree;
        let Some(probe) = recovery.retirements.probe_of(site, &tree) else { continue };
        // A tree that has rejoined since the start has what the other peers have sent back.
        let in_backup = records.get(name).copied().unwrap_or_else(|| tree.tails().covered());
        let Some(reply) = probe.greet().await else { return SealAnswer::Unknown };
        match reply {
            Body::Welcome(welcome) if own_records(&welcome, &tree) > in_backup => {
                return SealAnswer::Doubt(format!("it has later writes from this site in tree {name}"));
            }
            Body::Welcome(_) => answer = SealAnswer::NoLaterWrites,
            Body::Refusal(refusal)
                if matches!(
                    RefusalKind::from_name(&refusal.kind),
                    Some(RefusalKind::Paused | RefusalKind::Busy)
                ) =>
            {
                return SealAnswer::Doubt(format!(
                    "it is running and may have later writes from this site ({})",
                    refusal.kind
                ));
            }
            _ => {}
        }
    }
    answer
}

/// Returns how many of this site's records a peer has received, whether or not it has applied them.
fn own_records(welcome: &wire::Welcome, tree: &Tree) -> u64 {
    let own = tree.identity().origin().get();
    let marks = welcome.watermarks.iter().filter(|marks| marks.origin == own);
    let applied =
        marks.flat_map(|marks| &marks.partitions).map(|mark| mark.next).fold(0, u64::saturating_add);
    applied.max(welcome.received)
}
