//! Takes backups while transfers run, checks each of them, and restores one.

use std::collections::{BTreeMap, BTreeSet};

use tidewire_cluster::{Error, Tree};
use tidewire_core::disk::MemDisk;
use tidewire_core::id::{Hlc, OriginTag, TreeTag};
use tidewire_core::meta::MemMeta;
use tidewire_core::tree::{ChangeView, LogView};
use tokio::task::JoinSet;

use super::checks::{Reader, Shown};
use super::clients::is_temporary;
use super::ledger::{Occurrence, Outcome};
use super::run::{Run, Shape};
use super::{SECOND, SITES, pick};

struct Backup {
    files: (MemDisk, MemMeta),
    /// The transfers that it is known to contain.
    transfers: BTreeSet<usize>,
    /// The newest write of its site in each tree, once it has been checked.
    kept: BTreeMap<TreeTag, Hlc>,
}

#[derive(Default)]
pub(super) struct Backups {
    running: [JoinSet<Result<Backup, Error>>; SITES],
    /// The last backup of each site that was checked.
    latest: [Option<Backup>; SITES],
    has_restored: bool,
    /// The restored site, until it has caught up.
    catching_up: Option<usize>,
    /// For the restored site, a tree and a partner tree.
    evidence: BTreeMap<(OriginTag, TreeTag, TreeTag), BatchEvidence>,
}

/// What the peers can tell a restored site about its batches across a tree and a partner tree.
struct BatchEvidence {
    /// The site's newest write in the tree, in the backup and on the lost disk.
    kept: Hlc,
    written: Hlc,
    /// How far a peer has got in the tree without waiting for the partner.
    ahead: Hlc,
    /// The newest write and the newest heartbeat that a peer has in the partner.
    held: Hlc,
    closed: Hlc,
    /// The seed number of the tree on each peer, at the time of the restore.
    seeds: BTreeMap<OriginTag, u64>,
}

impl BatchEvidence {
    fn is_inconclusive(&self) -> bool {
        self.ahead > self.kept && self.ahead.min(self.written) > self.held.max(self.closed)
    }
}

fn newest_write(tree: &Tree, origin: OriginTag) -> Hlc {
    let watermarks = LogView::standing(tree).progress.watermarks;
    watermarks
        .origin(origin)
        .and_then(|marks| marks.iter().map(|(_, mark)| mark.hlc).max())
        .unwrap_or_default()
}

impl Backups {
    /// A peer that restarts during the restore forgets the heartbeats that it had received.
    pub(super) fn note_start(&mut self, at: usize) {
        if self.catching_up.is_some_and(|restored| restored != at) {
            self.evidence.values_mut().for_each(|evidence| evidence.closed = Hlc::ZERO);
        }
    }

    /// Gives up waiting for the backups of a site.
    pub(super) async fn cancel(&mut self, at: usize) {
        self.running[at].shutdown().await;
    }
}

impl Run {
    pub(super) fn begin_backup(&mut self, at: usize) {
        let (backup, transfers) = (self.world.sites[at].take_backup(), self.ledger.lock().shown[at].clone());
        self.backups.running[at]
            .spawn(async move { Ok(Backup { files: backup.await?, transfers, kept: BTreeMap::new() }) });
    }

    /// Follows the advice of health if two backups in a row have met a seed or a fault.
    pub(super) fn repeat_failed_backups(&mut self) {
        for at in 0..SITES {
            let problems = self.world.cluster(at).problems();
            let has_failed =
                problems.iter().any(|problem| problem.cause.as_deref() == Some("backup.failing"));
            if has_failed && self.backups.running[at].is_empty() {
                self.begin_backup(at);
            }
        }
    }

    /// Opens each new backup on its own. It must have only whole batches, and all that its site showed when it began.
    pub(super) async fn check_finished_backups(&mut self) {
        for at in 0..SITES {
            while let Some(ended) = self.backups.running[at].try_join_next() {
                match ended.expect("a backup can be unpacked") {
                    Ok(backup) => self.check_backup(at, backup).await,
                    Err(error) => {
                        self.note(&format!("the backup of site {at} failed: {error}"));
                        assert!(is_temporary(&error), "the backup of site {at} failed: {error:?}");
                    }
                }
            }
        }
    }

    async fn check_backup(&mut self, at: usize, Backup { files, transfers, .. }: Backup) {
        self.note(&format!("the backup of site {at} is complete"));
        let mut copy = self.world.sites[at].open_copy((files.0.copy(), files.1.copy())).await;
        let reader = Reader::new(format!("the backup of site {at}"), copy.cluster().expect("it runs"));
        let transfers = reader.audit(&mut self.ledger.lock(), &transfers);
        let newest = |tree: &Tree| (tree.identity().tree.tag(), newest_write(tree, tree.identity().origin()));
        let kept = reader.trees().iter().map(newest).collect();
        copy.crash().await;
        self.count(Occurrence::BackupChecked);
        self.backups.latest[at] = Some(Backup { files, transfers, kept });
    }

    /// Kills a site, and replaces its disk with its last backup. That happens once in a run.
    pub(super) async fn try_restore(&mut self) {
        let candidates: Vec<usize> = (0..SITES).filter(|at| self.backups.latest[*at].is_some()).collect();
        let Some(&at) = candidates.get(pick(&self.world.random, candidates.len())) else { return };
        // A restored site gets its later writes from the peer that it sends to, which in a ring has no link back.
        if self.backups.has_restored || self.shape == Shape::Ring {
            return;
        }
        self.start_all().await;
        let lost = self.reader(at).trees().to_vec();
        self.kill_during_batch(at).await;
        let origin = self.world.sites[at].id().tag();
        let written: Vec<_> =
            lost.into_iter().map(|tree| (tree.identity().tree.tag(), newest_write(&tree, origin))).collect();
        self.pass(SECOND / 4).await;
        if !self.would_lose_parts(at) {
            self.note_unconfirmed_trees(at, &written);
            self.restore(at).await;
        }
        self.start(at).await;
    }

    /// Returns whether a seed has carried a part of a site's batch to a peer ahead of the others, or may be doing so. If
    /// the site's disk were lost now, that batch might be whole nowhere, which health would report.
    fn would_lose_parts(&self, at: usize) -> bool {
        let mut ledger = self.ledger.lock();
        let own: Vec<usize> =
            (0..ledger.transfers.len()).filter(|number| ledger.transfers[*number].origin == at).collect();
        (0..SITES).filter(|other| *other != at).map(|other| self.reader(other)).any(|reader| {
            reader.trees().iter().any(|tree| tree.seed_wish().is_some())
                || own.iter().any(|number| reader.check(&mut ledger, *number) == Shown::Part)
        })
    }

    /// Returns the copies of a tree on all running sites but `origin`.
    fn copies_on_peers(&self, origin: OriginTag, tag: TreeTag) -> Vec<Tree> {
        let peers = (0..SITES)
            .filter(|at| self.world.sites[*at].is_up() && self.world.sites[*at].id().tag() != origin);
        let trees = peers.flat_map(|at| self.reader(at).trees().to_vec());
        trees.filter(|tree| tree.identity().tree.tag() == tag).collect()
    }

    /// `written` has the newest write in each tree of the site that is about to be restored.
    fn note_unconfirmed_trees(&mut self, at: usize, written: &[(TreeTag, Hlc)]) {
        let origin = self.world.sites[at].id().tag();
        for (partner, _) in written {
            let copies = self.copies_on_peers(origin, *partner);
            let held = copies.iter().map(|copy| newest_write(copy, origin)).max().unwrap_or_default();
            let closed =
                copies.iter().map(|copy| copy.partners().applied_up_to(origin)).max().unwrap_or_default();
            for &(tree, written) in written.iter().filter(|(tree, _)| tree != partner) {
                let kept = self.backups.latest[at].as_ref().expect("the site has a backup").kept[&tree];
                let evidence =
                    BatchEvidence { kept, written, ahead: Hlc::ZERO, held, closed, seeds: BTreeMap::new() };
                self.backups.evidence.insert((origin, tree, *partner), evidence);
            }
        }
        self.backups.catching_up = Some(at);
        self.watch_restore();
    }

    /// Records how far the peers are ahead, until the restored site has caught up.
    pub(super) fn watch_restore(&mut self) {
        let Some(at) = self.backups.catching_up else { return };
        let mut all = std::mem::take(&mut self.backups.evidence);
        for (&(origin, tree, partner), evidence) in &mut all {
            for copy in self.copies_on_peers(origin, tree) {
                let seed = ChangeView::seeded(&copy).get();
                // The mark of a new seed may have come and gone since the last call.
                let is_reseeded = *evidence.seeds.entry(copy.identity().origin()).or_insert(seed) != seed;
                let parts = copy
                    .partners()
                    .lone_parts()
                    .into_iter()
                    .filter(|part| (part.0, part.1) == (origin, partner));
                evidence.ahead = parts
                    .map(|part| part.2)
                    .filter(|up_to| *up_to != Hlc::MAX)
                    .chain(copy.partially_seeded().map(|mark| mark.get(origin)))
                    .chain(is_reseeded.then(|| newest_write(&copy, origin)))
                    .fold(evidence.ahead, Ord::max);
            }
        }
        self.backups.evidence = all;
        if self.world.sites[at].is_up() && !self.reader(at).trees().iter().any(LogView::is_catching_up) {
            self.backups.catching_up = None;
        }
    }

    /// Accepts the one doubt that a restored site cannot resolve: a peer got a tree's writes without waiting for another
    /// tree, in which no peer had come as far. Any other report fails the run, and the readers still demand whole batches.
    pub(super) async fn accept_unconfirmed_batches(&self) {
        for at in (0..SITES).filter(|_| self.backups.has_restored) {
            let reader = self.reader(at);
            for tree in reader.trees() {
                let tag = tree.identity().tree.tag();
                for (origin, partner, up_to) in tree.partners().lone_parts() {
                    let evidence = self.backups.evidence.get(&(origin, tag, partner));
                    if up_to == Hlc::MAX && evidence.is_some_and(BatchEvidence::is_inconclusive) {
                        tree.partners().forget_lone_part(origin, partner, up_to);
                        tree.partners().store_lone_parts().await.expect("stored");
                    }
                }
            }
        }
    }

    async fn restore(&mut self, at: usize) {
        self.note(&format!("site {at} is restored"));
        let backup = self.backups.latest[at].take().expect("the site has a backup");
        self.world.sites[at].restore_backup(backup.files).await;
        self.backups.has_restored = true;
        // The site's transfers must still survive if the backup or a peer has them. The others are lost with its disk.
        let mut ledger = self.ledger.lock();
        for other in (0..SITES).filter(|other| *other != at) {
            self.reader(other).look(&mut ledger, other);
        }
        let forgotten: Vec<usize> = ledger.shown[at].difference(&backup.transfers).copied().collect();
        ledger.shown[at] = backup.transfers;
        for number in forgotten {
            ledger.awaited[at].insert(number);
            let is_on_peer = ledger.shown.iter().any(|shown| shown.contains(&number));
            let transfer = &mut ledger.transfers[number];
            if transfer.origin == at && !is_on_peer {
                transfer.outcome = Outcome::Unknown;
            } else if transfer.origin == at && transfer.trees.len() > 1 {
                ledger.count(Occurrence::BatchRecoveredFromPeer);
            }
        }
        ledger.sagas[at].values_mut().for_each(|saga| saga.may_be_incomplete = true);
        ledger.count(Occurrence::Restore);
    }
}
