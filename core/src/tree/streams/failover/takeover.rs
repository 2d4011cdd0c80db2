//! Takes over a stream whose home is lost.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures::future::BoxFuture;

use super::late::LateRecords;
use super::lineage::Failover;
use crate::error::Error;
use crate::id::ClusterId;
use crate::record::Mutation;
use crate::tree::formats::exported::in_chunks;
use crate::tree::streams::catalog::StreamCatalog;
use crate::tree::streams::chain::{Chain, Stretch};
use crate::tree::streams::expiring::can_expire;
use crate::tree::streams::handle::Stream;
use crate::tree::streams::keys::{self, Part};
use crate::tree::streams::methods::StreamAdmin;
use crate::tree::streams::position::{StreamEpoch, StreamPosition};
use crate::tree::streams::records::{EpochRecord, ProducerState, StreamState, read, write};

impl StreamAdmin<'_> {
    /// Returns the streams that this site has taken over from `former`, and that have got no items since, apart from
    /// rolled-back ones.
    pub fn unused_takeovers(self, former: &ClusterId) -> Vec<String> {
        let is_unused = |path: &String| self.tree.stream(path.as_str()).is_unused_takeover(former);
        StreamCatalog::of(self.tree).paths("", None).filter(|path| is_unused(path).unwrap_or(false)).collect()
    }
}

impl Stream {
    fn is_unused_takeover(&self, former: &ClusterId) -> Result<bool, Error> {
        let chain = self.chain()?;
        let [.., before, now] = &chain.stretches[..] else { return Ok(false) };
        // A home that has handed the stream over has ended its epoch.
        if before.home != former.as_str() || self.check_home(now).is_err() || self.stored_state(before)?.ended
        {
            return Ok(false);
        }
        let copies = self.copies(&chain, &LateRecords::default())?.into_iter();
        let copied: u64 =
            copies.filter(|copies| copies.first.epoch == now.epoch).map(|copies| copies.count).sum();
        Ok(self.local_info()?.is_some() && self.stored_state(now)?.last <= now.after + copied)
    }

    /// Makes this site the home of a stream whose home is permanently lost. Seal the old home first.
    ///
    /// The stream continues after the last item that this site has received without a gap. If the old home ever
    /// returns, the items that only it had are [rolled back](Self::left_out). Nothing that it did in the meantime affects
    /// the items that are appended from now on. If it trimmed or deleted the stream, only earlier items are removed.
    ///
    /// If two sites take over the same stream without knowing of each other, the later one becomes the home, and the
    /// items that the other one appended are rolled back.
    ///
    /// # Errors
    /// Fails like [`append`](Self::append), and returns `NotFound` if the stream does not exist.
    pub async fn take_over(&self) -> Result<(), Error> {
        self.take_over_boxed().await
    }

    #[inline(never)]
    fn take_over_boxed(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move { self.take_over_if(|_| true).await?.map(drop).ok_or_else(|| self.is_missing()) })
    }

    /// Like [`take_over`](Self::take_over), but only if the stream exists and `former` is its home. Returns whether it
    /// was taken over.
    ///
    /// # Errors
    /// Fails like [`append`](Self::append).
    #[doc(hidden)]
    pub async fn take_over_from(&self, former: &ClusterId) -> Result<bool, Error> {
        self.take_over_from_boxed(former).await
    }

    #[inline(never)]
    fn take_over_from_boxed<'a>(&'a self, former: &'a ClusterId) -> BoxFuture<'a, Result<bool, Error>> {
        Box::pin(async move {
            let former = former.clone();
            Ok(self.take_over_if(move |home| home == former.as_str()).await? == Some(true))
        })
    }

    /// Returns whether the stream was taken over, or `None` if it does not exist.
    async fn take_over_if(
        &self,
        is_lost: impl Fn(&str) -> bool + Send + 'static,
    ) -> Result<Option<bool>, Error> {
        let stream = self.clone();
        self.apart("taking over", async move {
            let _one = stream.begins().await;
            let chain = stream.chain()?;
            let Some((now, beginning)) = chain.stretches.last().zip(chain.beginning()) else {
                return Ok(None);
            };
            if stream.check_home(now).is_ok() || !is_lost(&now.home) {
                return Ok(Some(false));
            }
            if chain.is_collected {
                stream.move_copy(stream.tree.identity().cluster.as_str()).await?;
            } else {
                stream.fail_over(&chain, now, beginning).await?;
            }
            Ok(Some(true))
        })
        .await
    }

    /// Begins an epoch after `now`. The state of `now` is not written, because each epoch has only one writer.
    async fn fail_over(&self, chain: &Chain, now: &Stretch, beginning: StreamPosition) -> Result<(), Error> {
        let (path, state) = (self.path(), self.stored_state(now)?);
        // A key stream stores no items, so none can be rolled back.
        let last = if now.options.keys.is_some() { 0 } else { self.last_without_a_gap(now, &state) };
        let epoch = self.tree.0.streams.new_epoch(&self.tree.0.clock, &self.tree.0.limits).await?;
        let failover = Failover {
            rank: chain.failover.map(|earlier| earlier.rank).unwrap_or_default().after_failover(epoch),
            beginning,
            last_item: chain.stretch_of(last).map(|stretch| stretch.epoch),
        };
        let (home, from) =
            (self.tree.identity().cluster.as_str(), StreamPosition { epoch: now.epoch, number: last });
        let mut record = EpochRecord::new(home, Some(from), now.options.clone());
        record.failover = Some(failover.record());
        record.inherited = self.writes_up_to(chain, last);
        // No client could renew the time to live while the home was away.
        let touched_ms = now.options.ttl_seconds.map_or(0, |_| self.tree.0.clock.wall_millis());
        let state =
            StreamState { last, ended: false, deleted: false, touched_ms, waiting_trim: None, ..state };

        // The producers come first, so that no append sees only some of them. If the takeover fails, they expire.
        let producers = self.inherited_producers(chain, epoch, last)?;
        for chunk in in_chunks(producers, self.tree.0.limits.pending_bytes, Mutation::record_bytes) {
            self.tree.append(&chunk).await?;
        }
        let mutations = [
            Mutation::set(keys::of_part(path, epoch, Part::Record), write(&record)),
            Mutation::set(keys::of_part(path, epoch, Part::State), write(&state)),
        ];
        self.tree.append(&mutations).await?;
        if can_expire(&now.options) {
            self.tree.0.streams.expiring.lock().insert(self.path.clone());
        }
        Ok(())
    }

    /// Returns the number of the last item of a stretch that this site has received without a gap.
    fn last_without_a_gap(&self, now: &Stretch, state: &StreamState) -> u64 {
        let mut last = now.after.max(state.first.saturating_sub(1));
        while last < state.last && self.tree.stored_version(now.item(self.path(), last + 1)).is_some() {
            last += 1;
        }
        last
    }

    /// Returns the writes that copy the latest state of each producer into `epoch`, where the former home can neither
    /// overwrite nor delete it. A producer whose last append is rolled back is not copied, so it is fenced.
    fn inherited_producers(
        &self,
        chain: &Chain,
        epoch: StreamEpoch,
        last: u64,
    ) -> Result<Vec<Mutation>, Error> {
        let (mut seen, mut copies) = (BTreeSet::<Bytes>::new(), Vec::new());
        let target = keys::of_part(self.path(), epoch, Part::Producer);
        for stretch in chain.stretches.iter().rev() {
            let prefix = keys::of_part(self.path(), stretch.epoch, Part::Producer);
            for row in self.rows(prefix.clone(), None) {
                let row = row.read()?;
                let name = row.key.slice(prefix.len()..);
                // The records of copied items refer to the numbers of their own epoch, so they stay there.
                if name.starts_with(super::copies::PREFIX.as_bytes()) || !seen.insert(name.clone()) {
                    continue;
                }
                let sent: ProducerState = read(self.path(), &row.value)?;
                if sent.last <= stretch.last.unwrap_or(last) {
                    let copy = Mutation::set([&target[..], &name[..]].concat(), row.value);
                    copies.push(Mutation { deadline_ms: row.deadline_ms, ..copy });
                }
            }
        }
        Ok(copies)
    }
}
