//! [`Leases`] and [`Lease`]: ensure that each sink has one active runner, and give that runner an epoch for fencing.
//!
//! All leases of a metadata store share one epoch counter, so an epoch is never reused, even after a lease is deleted.
//! A lease is a record under `lease/`. A write that depends on the lease has that record as a condition, and fails once
//! another lease has been granted.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, timeout};

use super::restored_log::RestoredLog;
use crate::error::{MetaError, MetaErrorKind};
use crate::id::{BootId, Epoch, SinkName, TreeName};
use crate::limits::Limits;
use crate::meta::{MetaChange, MetaStore, keys};

/// The next epoch, shared by all leases of a store.
const NEXT_EPOCH: &str = keys::LEASE_EPOCH.key();

/// Whether another process that holds a lease can still be alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Others {
    /// This process has exclusive access to the store, so it takes over the leases of other processes immediately.
    Gone,
    /// Another process may be alive, so its lease is taken over only after a full TTL without a renewal.
    MayLive,
}

/// Grants leases that are recorded in a metadata store. Cheap to clone.
#[derive(Clone)]
pub struct Leases {
    meta: Arc<dyn MetaStore>,
    boot: BootId,
    others: Others,
    limits: Arc<Limits>,
}

impl Leases {
    /// Creates the leases for the process `boot`. A lease that is not renewed for `ttl` can be taken over.
    pub fn new(meta: Arc<dyn MetaStore>, boot: BootId, others: Others, ttl: Duration) -> Self {
        Self::with_limits(meta, boot, others, Limits { lease_ttl: ttl, ..Limits::default() })
    }

    /// Like [`new`](Self::new), with a TTL that follows reloads of `limits`. With [`Others::MayLive`], the TTL must
    /// not be lowered, because other processes renew their leases at the pace of their own.
    pub fn with_limits(meta: Arc<dyn MetaStore>, boot: BootId, others: Others, limits: Limits) -> Self {
        Self { meta, boot, others, limits: Arc::new(limits) }
    }

    /// Waits until the lease of a sink is free, and acquires it.
    ///
    /// If the future is dropped, the lease may already have been granted. It then becomes free after the TTL.
    ///
    /// # Errors
    /// Fails if the metadata store fails.
    pub async fn acquire(&self, tree: &TreeName, sink: &SinkName) -> Result<Lease, MetaError> {
        let (key, beat_key) = (keys::LEASE.of_pair(tree, sink), keys::LEASE_BEAT.of_pair(tree, sink));
        let mut seen: Option<(Option<Bytes>, Option<Bytes>, Instant)> = None;
        loop {
            let (held, beat) = (self.meta.get(&key).await?, self.meta.get(&beat_key).await?);
            if let Some(record) = &held
                && (self.others == Others::MayLive || self.is_ours(record))
            {
                let since = match &seen {
                    Some((record, sign, since)) if *record == held && *sign == beat => *since,
                    _ => Instant::now(),
                };
                seen = Some((held.clone(), beat, since));
                let (reloads, ttl) = (self.limits.follow(), self.limits.lease_ttl());
                if since.elapsed() < ttl {
                    let _reloaded = timeout(ttl / 5, reloads.changed()).await;
                    continue;
                }
            }
            if let Some(lease) = self.grant(&key, &beat_key, held).await? {
                return Ok(lease);
            }
        }
    }

    /// Returns the store that holds the leases.
    pub(crate) fn meta(&self) -> Arc<dyn MetaStore> {
        self.meta.clone()
    }

    /// Returns the restored end of the log, if the sink has not run since a restore.
    pub(super) async fn restored_log(
        &self,
        tree: &TreeName,
        sink: &SinkName,
    ) -> Result<Option<RestoredLog>, MetaError> {
        RestoredLog::find(&self.meta, tree, sink).await
    }

    /// Takes the lease if it is still as it was seen.
    async fn grant(
        &self,
        key: &str,
        beat_key: &str,
        held: Option<Bytes>,
    ) -> Result<Option<Lease>, MetaError> {
        let next = self.meta.get(NEXT_EPOCH).await?;
        let epoch = match &next {
            Some(text) => {
                std::str::from_utf8(text).ok().and_then(|text| text.parse().ok()).ok_or_else(|| {
                    MetaError::new(MetaErrorKind::Corrupt, format!("{NEXT_EPOCH} is not a number"))
                })?
            }
            None => 1_u64,
        };
        let record = Bytes::from(format!("{epoch} {:016x}", self.boot.get()));
        let changes = vec![
            MetaChange::expect(NEXT_EPOCH, next),
            MetaChange::put(NEXT_EPOCH, (epoch + 1).to_string()),
            MetaChange::expect(key, held),
            MetaChange::put(key, record.clone()),
            MetaChange::delete(beat_key),
        ];
        match self.meta.commit(changes).await {
            Ok(()) => Ok(Some(Lease {
                meta: self.meta.clone(),
                key: key.to_owned(),
                beat_key: beat_key.to_owned(),
                record,
                epoch: Epoch::new(epoch),
                shows_life: self.others == Others::MayLive,
                ttl: self.limits.lease_ttl(),
                shown: Instant::now(),
                beats: 0,
            })),
            Err(error) if error.kind() == MetaErrorKind::Conflict => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn is_ours(&self, record: &[u8]) -> bool {
        record.ends_with(format!(" {:016x}", self.boot.get()).as_bytes())
    }
}

/// A granted lease. Dropping it does not release it, so it stays taken until the TTL expires.
pub struct Lease {
    meta: Arc<dyn MetaStore>,
    key: String,
    beat_key: String,
    record: Bytes,
    epoch: Epoch,
    shows_life: bool,
    ttl: Duration,
    shown: Instant,
    beats: u64,
}

impl std::fmt::Debug for Lease {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Lease").field("key", &self.key).field("epoch", &self.epoch).finish_non_exhaustive()
    }
}

impl Lease {
    /// Returns the epoch of this lease.
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Returns a condition that makes a transaction fail once another lease has been granted. Include it in every
    /// transaction that depends on the lease.
    pub fn fence(&self) -> MetaChange {
        MetaChange::expect(self.key.clone(), Some(self.record.clone()))
    }

    /// Renews the lease if a renewal is due. Call it more than three times per TTL.
    ///
    /// # Errors
    /// Returns `Conflict` if the lease was taken over, and `Io` if the store fails. After `Io` errors, the caller must
    /// stop once [`is_stale`](Self::is_stale) returns true.
    pub async fn renew(&mut self) -> Result<(), MetaError> {
        if !self.shows_life || self.shown.elapsed() < self.ttl / 3 {
            return Ok(());
        }
        let now = Instant::now();
        let beat = MetaChange::put(self.beat_key.clone(), format!("{} {}", self.epoch, self.beats + 1));
        self.meta.commit(vec![self.fence(), beat]).await?;
        (self.shown, self.beats) = (now, self.beats + 1);
        Ok(())
    }

    /// Returns whether the last renewal is so old that another process may have taken over.
    pub fn is_stale(&self) -> bool {
        self.shows_life && self.shown.elapsed() >= self.ttl
    }

    /// Releases the lease, so that it can be granted again immediately.
    ///
    /// # Errors
    /// Returns `Conflict` if the lease was already taken over. If the store fails, the lease becomes free after the
    /// TTL.
    pub async fn release(self) -> Result<(), MetaError> {
        let gone = [MetaChange::delete(self.key.clone()), MetaChange::delete(self.beat_key.clone())];
        self.meta.commit([vec![self.fence()], gone.to_vec()].concat()).await
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;
    use crate::meta::MemMeta;

    const TTL: Duration = Duration::from_secs(15);

    fn leases(meta: &MemMeta, boot: u64, others: Others) -> Leases {
        Leases::new(Arc::new(meta.clone()), BootId::new(boot), others, TTL)
    }

    async fn acquire(leases: &Leases) -> Lease {
        let (tree, sink) = (TreeName::new("orders").expect("a name"), SinkName::new("out").expect("a name"));
        leases.acquire(&tree, &sink).await.expect("the store works")
    }

    #[tokio::test(start_paused = true)]
    async fn f37_a_former_holder_changes_nothing_any_more() {
        let meta = MemMeta::new();
        let old = acquire(&leases(&meta, 1, Others::MayLive)).await;
        let began = Instant::now();
        let mut new = acquire(&leases(&meta, 2, Others::MayLive)).await;
        assert!((TTL..TTL * 2).contains(&began.elapsed()), "{:?}", began.elapsed());
        assert!(new.epoch() > old.epoch() && old.is_stale());
        let error = meta.commit(vec![old.fence(), MetaChange::put("x", "old")]).await.expect_err("stale");
        assert_eq!(error.kind(), MetaErrorKind::Conflict);
        assert_eq!(old.release().await.expect_err("stale").kind(), MetaErrorKind::Conflict);
        meta.commit(vec![new.fence(), MetaChange::put("x", "new")]).await.expect("it holds the lease");
        sleep(TTL / 2).await;
        new.renew().await.expect("it holds the lease");
    }

    #[tokio::test(start_paused = true)]
    async fn f38_an_epoch_is_never_given_out_again_though_the_lease_is_deleted() {
        let meta = MemMeta::new();
        let mut last = Epoch::ZERO;
        for boot in 1..5 {
            let lease = acquire(&leases(&meta, boot, Others::MayLive)).await;
            assert!(lease.epoch() > last);
            last = lease.epoch();
            lease.release().await.expect("released");
            assert_eq!(meta.list("lease/").await.expect("readable"), []);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn who_shows_life_is_not_taken_over_and_who_released_is_at_once() {
        let meta = MemMeta::new();
        let mut old = acquire(&leases(&meta, 1, Others::MayLive)).await;
        let (other, began) = (leases(&meta, 2, Others::MayLive), Instant::now());
        let hold = async {
            for _ in 0..60 {
                sleep(Duration::from_secs(1)).await;
                old.renew().await.expect("held");
            }
            old.release().await.expect("released");
        };
        tokio::join!(hold, acquire(&other));
        assert!(began.elapsed() >= Duration::from_secs(60) && began.elapsed() < Duration::from_secs(64));
    }

    #[tokio::test(start_paused = true)]
    async fn what_a_dead_process_held_is_free_at_once_where_only_one_can_live() {
        let meta = MemMeta::new();
        let old = acquire(&leases(&meta, 1, Others::Gone)).await;
        let began = Instant::now();
        let new = acquire(&leases(&meta, 2, Others::Gone)).await;
        assert_eq!((began.elapsed(), new.epoch() > old.epoch()), (Duration::ZERO, true));
        acquire(&leases(&meta, 2, Others::Gone)).await;
        assert!(began.elapsed() >= TTL, "a second runner of one process waits like any other");
    }

    #[tokio::test(start_paused = true)]
    async fn a_reloaded_ttl_applies_to_a_sink_that_is_already_waiting() {
        let limits = Limits { lease_ttl: 40 * TTL, ..Limits::default() };
        let leases =
            Leases::with_limits(Arc::new(MemMeta::new()), BootId::new(1), Others::Gone, limits.clone());
        let (_held, began) = (acquire(&leases).await, Instant::now());
        let reload = async {
            sleep(TTL / 2).await;
            limits.reload(&limits.detached(), &Limits { lease_ttl: TTL, ..Limits::default() });
        };
        tokio::join!(acquire(&leases), reload);
        assert!((TTL..TTL * 2).contains(&began.elapsed()), "{:?}", began.elapsed());
    }
}
