//! Takes backups while transfers run, checks each of them, and restores one.

use std::collections::BTreeSet;

use tidewire_cluster::Error;
use tidewire_cluster::status::problem_kinds::BATCH_INCOMPLETE;
use tidewire_core::disk::MemDisk;
use tidewire_core::meta::MemMeta;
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
}

#[derive(Default)]
pub(super) struct Backups {
    running: [JoinSet<Result<Backup, Error>>; SITES],
    /// The last backup of each site that was checked.
    latest: [Option<Backup>; SITES],
    has_restored: bool,
}

impl Backups {
    /// Gives up waiting for the backups of a site.
    pub(super) async fn cancel(&mut self, at: usize) {
        self.running[at].shutdown().await;
    }
}

impl Run {
    pub(super) fn begin_backup(&mut self, at: usize) {
        let (backup, transfers) = (self.world.sites[at].take_backup(), self.ledger.lock().shown[at].clone());
        self.backups.running[at].spawn(async move { Ok(Backup { files: backup.await?, transfers }) });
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

    async fn check_backup(&mut self, at: usize, Backup { files, transfers }: Backup) {
        self.note(&format!("the backup of site {at} is complete"));
        let mut copy = self.world.sites[at].open_copy((files.0.copy(), files.1.copy())).await;
        let reader = Reader::new(format!("the backup of site {at}"), copy.cluster().expect("it runs"));
        let transfers = reader.audit(&mut self.ledger.lock(), &transfers);
        copy.crash().await;
        self.count(Occurrence::BackupChecked);
        self.backups.latest[at] = Some(Backup { files, transfers });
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
        self.kill_during_batch(at).await;
        self.pass(SECOND / 4).await;
        if !self.would_lose_parts(at) {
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

    /// A site that is restored from a partially seeded peer cannot tell that its batches are whole. The readers check that.
    pub(super) async fn accept_doubtful_batches(&self) {
        for site in self.world.sites.iter().filter(|_| self.backups.has_restored) {
            let Some(cluster) = site.cluster() else { continue };
            if cluster.problems().iter().any(|problem| problem.is(BATCH_INCOMPLETE)) {
                cluster.accept_loss(None).await.expect("accepted");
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
