//! Moves a stream to another home. The old home hands it over in a conditional write, which loses no items.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::future::BoxFuture;

use super::chain::Stretch;
use super::handle::Stream;
use super::keys::{self, Part};
use super::position::StreamPosition;
use super::records::{EpochRecord, StreamState, read, write};
use crate::error::{Error, ErrorDetail};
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
        self.move_to_boxed(cluster).await
    }

    #[inline(never)]
    fn move_to_boxed<'a>(&'a self, cluster: &'a ClusterId) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let (stream, cluster) = (self.clone(), cluster.clone());
            self.apart("moving", async move {
                let _one = stream.begins().await;
                stream.give(cluster.as_str()).await
            })
            .await
        })
    }

    /// Returns whether this site is the home, and must begin an epoch before it writes the stream's state. The state
    /// would otherwise hide later items that another site has, whereas a new epoch makes them rolled-back items.
    pub(super) fn needs_new_epoch(&self, now: &Stretch) -> bool {
        now.options.keys.is_none()
            && self.check_home(now).is_ok()
            && self.tree.0.streams.may_lack_items(now.epoch)
            && !self.is_collected()
    }

    /// Ends the current epoch, and starts a new one with the given home. That can be this site, if it
    /// [needs one](Self::needs_new_epoch).
    async fn give(&self, home: &str) -> Result<(), Error> {
        loop {
            let chain = self.chain()?;
            let Some(now) = chain.stretches.last() else { return Err(self.is_missing()) };
            let stays = now.home == home;
            if stays && !self.needs_new_epoch(now) {
                return Ok(());
            }
            self.check_home(now)?;
            if chain.is_collected {
                return self.move_copy(home).await;
            }
            let epoch = self.tree.0.streams.new_epoch(&self.tree.0.clock, &self.tree.0.limits).await?;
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
                    let last = StreamPosition { epoch: from, number: state.last };
                    let record = EpochRecord::new(&home, Some(last), options.clone());
                    let continued = if stays { state.clone() } else { state.clone().without_trim() };
                    Ok(vec![
                        Mutation::set(record_key.clone(), write(&record)),
                        Mutation::set(new.clone(), write(&continued)),
                        Mutation::set(old.clone(), write(&StreamState { ended: true, ..state })),
                    ])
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
    use crate::tree::streams::StreamCatalog;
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
        assert_eq!(
            StreamCatalog::of(&tree).next_path("", None),
            None,
            "although another cluster began an epoch"
        );
    }
}
