//! Changes the home of a stream. The old home can hand it over in a conditional write, which loses no items. If the old
//! home is permanently lost, another site can take over without it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::chain::Stretch;
use super::handle::Stream;
use super::keys::{self, Part};
use super::position::{StreamEpoch, StreamPosition};
use super::records::{EpochRecord, StreamState, read, write};
use crate::error::{Error, ErrorDetail, ErrorKind};
use crate::id::ClusterId;
use crate::record::Mutation;
use crate::wal::Conditional;

/// The maximum size of an epoch's record or state, excluding the key.
const BYTES: usize = 2_048;

impl Stream {
    /// Makes another site the stream's home. That site accepts appends as soon as the change reaches it. Must be called
    /// on the current home.
    ///
    /// # Errors
    /// Fails like [`append`](Self::append), and returns `NotFound` if the stream does not exist.
    pub async fn move_to(&self, cluster: &ClusterId) -> Result<(), Error> {
        let (stream, cluster) = (self.clone(), cluster.clone());
        self.apart("moving", async move {
            let _one = stream.begins().await;
            stream.give(cluster.as_str(), None).await
        })
        .await
    }

    /// Makes this site the home of a stream whose home is permanently lost.
    ///
    /// The stream continues after the last item that this site has received without a gap. If the old home ever
    /// returns, the items that only it had are [rolled back](Self::left_out). The caller must ensure that the old home
    /// accepts no more appends, so seal it first.
    ///
    /// # Errors
    /// Fails like [`append`](Self::append), and returns `NotFound` if the stream does not exist.
    pub async fn take_over(&self) -> Result<(), Error> {
        let stream = self.clone();
        self.apart("taking over", async move {
            let _one = stream.begins().await;
            let chain = stream.chain()?;
            let Some(now) = chain.stretches.last() else { return Err(stream.is_missing()) };
            if stream.check_home(now).is_ok() {
                return Ok(());
            }
            let last = stream.last_without_a_gap(now)?;
            let own = stream.tree.identity().cluster.clone();
            stream.give(own.as_str(), Some(last)).await
        })
        .await
    }

    fn is_missing(&self) -> Error {
        Error::new(ErrorKind::NotFound, format!("there is no stream {:?}", self.path()))
    }

    /// Returns the number of the last item of a stretch that this site has received without a gap.
    fn last_without_a_gap(&self, now: &Stretch) -> Result<u64, Error> {
        let state = self.state(now)?;
        let mut last = now.after.max(state.first.saturating_sub(1));
        while last < state.last && self.tree.get(now.item(self.path(), last + 1)).is_some() {
            last += 1;
        }
        Ok(last)
    }

    /// Starts a new epoch with the given home. If `last` is set, this is a takeover: the epoch starts after that item,
    /// without involving the old home.
    async fn give(&self, home: &str, last: Option<u64>) -> Result<(), Error> {
        loop {
            let chain = self.chain()?;
            let Some(now) = chain.stretches.last() else { return Err(self.is_missing()) };
            if now.home == home {
                return Ok(());
            }
            if last.is_none() {
                self.check_home(now)?;
            }
            let clock = &self.tree.0.clock;
            clock.ready_to_write().await?;
            let epoch = StreamEpoch::new(clock.tick()?, self.tree.0.identity.origin());
            let state_of = |epoch| keys::of_part(self.path(), epoch, Part::State);
            let (old, new) = (state_of(now.epoch), state_of(epoch));
            let record_key = keys::of_part(self.path(), epoch, Part::Record);
            let has_moved = Arc::new(AtomicBool::new(false));
            let (path, options, says) = (self.path.clone(), now.options.clone(), has_moved.clone());
            let (from, home) = (now.epoch, home.to_owned());
            let bytes = 3 * (old.len() + BYTES);
            let write = Conditional {
                keys: [old.clone().into()].into(),
                bytes,
                held: bytes,
                records: 3,
                decide: Arc::new(move |look| {
                    let found = look(&old).map(|found| read::<StreamState>(&path, &found.value));
                    let state = found.transpose()?.unwrap_or_default();
                    says.store(state.ended || state.deleted, Ordering::Release);
                    if state.ended || state.deleted {
                        return Err(Error::condition_failed("the stream was changed concurrently"));
                    }
                    let number = last.unwrap_or(state.last);
                    let record = EpochRecord::new(
                        &home,
                        Some(StreamPosition { epoch: from, number }),
                        options.clone(),
                    );
                    let next = StreamState { last: number, ..state.clone() };
                    let mut mutations = vec![
                        Mutation::set(record_key.clone(), write(&record)),
                        Mutation::set(new.clone(), write(&next)),
                    ];
                    // Each epoch has one writer: only the old home ends its own.
                    if last.is_none() {
                        let ended = StreamState { ended: true, ..state };
                        mutations.push(Mutation::set(old.clone(), write(&ended)));
                    }
                    Ok(mutations)
                }),
            };
            match self.tree.append_if(&write).await {
                Err(error) if error.detail() != Some(ErrorDetail::ConditionFailed) => return Err(error),
                Err(_) if has_moved.load(Ordering::Acquire) => {}
                other => return other.map(drop),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::MemDisk;
    use crate::tree::tests::Site;

    #[tokio::test(start_paused = true)]
    async fn a_stream_that_was_given_away_takes_nothing_here_and_can_be_taken_over() {
        let mut site = Site::new("a", 1);
        let tree = site.open(Arc::new(MemDisk::new())).await.expect("opens");
        let stream = tree.stream("s");
        stream.move_to(&ClusterId::new("b").expect("a name")).await.expect_err("there is none");
        for item in 0..5 {
            stream.append(item.to_string()).await.expect("appended");
        }
        stream.trim(3).await.expect("trimmed");
        let before = stream.info().expect("readable").expect("there");
        stream.move_to(&ClusterId::new("b").expect("a name")).await.expect("moved");
        let moved = stream.info().expect("readable").expect("there");
        assert_eq!((moved.home.as_str(), moved.first, moved.last.number), ("b", before.first, 5));
        let refused = stream.append("x").await.expect_err("b takes it").to_string();
        assert!(refused.contains("b is the home"), "{refused}");
        stream.take_over().await.expect("taken over");
        let last = stream.append("5").await.expect("appended");
        assert_eq!(last.number, 6);
        let mut reader = stream.read(super::super::StreamStart::Behind(before.last)).expect("readable");
        assert_eq!(reader.next().await.expect("a position stays good").value, "5");
        assert_eq!(stream.left_out(10).expect("readable"), []);
        stream.delete().await.expect("deleted");
        assert_eq!(tree.next_path("", None), None, "although another cluster began an epoch");
    }
}
