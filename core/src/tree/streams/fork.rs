//! Forks: streams that continue another stream from a given point.
//!
//! A fork's first epoch lists the epochs whose items it shares. That list alone defines the shared part, and no item is
//! copied. The same batch writes a key to each listed epoch, which retains the epoch's items until the fork is deleted.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use futures::future::BoxFuture;

use super::append::{Append, Appended};
use super::chain::Chain;
use super::creation::CreationChecks;
use super::expiring::can_expire;
use super::handle::{Stream, StreamOptions};
use super::json::check_items;
use super::keys::{self, Part};
use super::position::{StreamEpoch, StreamPosition};
use super::reader::StreamStart;
use super::records::{
    EpochRecord, ForkRecord, HoldRecord, SharedRecord, StreamState, WriteRecord, read, read_item, write,
    write_item,
};
use crate::error::{Error, ErrorKind};
use crate::limits::MAX_BATCH_OPERATIONS;
use crate::record::Mutation;
use crate::wal::Conditional;

/// The maximum number of streams whose items one fork can share. A fork writes a key to each of them, so the cost of a
/// line of forks of forks grows with the square of its length. At this limit, the line takes about 34,000 keys.
pub(super) const MAX_FORK_ANCESTORS: usize = 256;

/// The options of [`Stream::fork`]. By default, the fork starts after the last item of the source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fork {
    /// The fork point. The fork shares the source's items up to this point.
    pub from: StreamStart,
    /// How much of the source's next append after the fork point is also included.
    pub part: ForkPart,
    /// The options of the fork. The content type must match the source's, and is inherited if empty. If neither a time
    /// to live nor an expiry time is set, both are inherited from the source.
    pub options: StreamOptions,
    /// The first items to append to the fork.
    pub items: Vec<Bytes>,
    /// Whether to close the fork after these items.
    pub closes: bool,
}

impl Default for Fork {
    fn default() -> Self {
        let (from, part) = (StreamStart::Now, ForkPart::Items(0));
        Self { from, part, options: StreamOptions::default(), items: Vec::new(), closes: false }
    }
}

/// The leading part of an append that a fork includes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForkPart {
    /// This number of items.
    Items(u64),
    /// This number of bytes. If they end inside an item, the fork gets the start of that item as an item of its own.
    Bytes(u64),
}

/// The source and fork point of a forked stream.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ForkedFrom {
    /// The path of the source stream.
    pub path: String,
    /// The item number after which the fork was requested, or zero for the beginning.
    pub behind: u64,
    /// The number of items or bytes that were requested from the next append.
    pub part: u64,
}

/// The point at which a fork diverges from its source.
struct Leaving {
    behind: u64,
    part: u64,
    /// The last item that both have.
    last: u64,
    /// The leading bytes of the next item, if the fork point is inside it.
    rest: Option<Bytes>,
}

impl Stream {
    /// Creates a stream at `path`, in the same tree, that continues this stream from a given point.
    ///
    /// The fork shares the items up to that point, under the same numbers. They are retained for the fork even if this
    /// stream is trimmed or deleted. This method must be called on this stream's home, which also becomes the fork's
    /// home. It runs to completion even if the future is dropped.
    ///
    /// Returns the same results as [`create`](Self::create), or [`Appended::Missing`] if this stream does not exist.
    ///
    /// # Errors
    /// Fails like [`append`](Self::append), and also returns:
    /// - `Invalid` if this stream does not contain the fork point.
    /// - `TooLarge` if the fork would share the items of more than 256 streams, because it is a fork of a fork, and so
    ///   on.
    /// - `Conflict` with the detail [`FellOff`](crate::error::ErrorDetail::FellOff) if the fork point was trimmed, or
    ///   if either stream was deleted and still has forks.
    pub async fn fork(&self, path: impl Into<String>, fork: Fork) -> Result<Appended, Error> {
        self.fork_into(self.tree.stream(path), fork).await
    }

    #[inline(never)]
    fn fork_into(&self, target: Self, fork: Fork) -> BoxFuture<'_, Result<Appended, Error>> {
        Box::pin(async move {
            let source = self.clone();
            target.check_path()?;
            if fork.options.keys.is_some() {
                return Err(Error::new(ErrorKind::Invalid, "a fork cannot be a stream of keys"));
            }
            CreationChecks::of(&self.tree).wait_before_creating().await?;
            target.check_room(&Append { items: fork.items.clone(), ..Append::default() }).await?;
            self.apart("forking", async move {
                let _one = target.slot.beginning.lock().await;
                loop {
                    if let Some(done) = source.try_fork(&target, &fork).await? {
                        return Ok(done);
                    }
                }
            })
            .await
        })
    }

    /// Tries to create the fork. Returns `None` if either stream changed concurrently.
    async fn try_fork(&self, target: &Self, fork: &Fork) -> Result<Option<Appended>, Error> {
        let tree = &self.tree.0;
        let seen = target.slot.moved.get().epochs;
        for stream in [target, self] {
            if let Some(now) = stream.chain()?.stretches.last()
                && stream.is_over(now)?
            {
                stream.delete_expired().await?;
                return Ok(None);
            }
        }
        let (there, chain) = (target.chain()?, self.chain()?);
        if !there.stretches.is_empty() {
            return Ok(Some(Appended::Exists));
        }
        if let Some(kept) = [(target, &there), (self, &chain)].into_iter().find(|(_, chain)| chain.is_kept) {
            return Err(kept.0.kept());
        }
        let Some(now) = chain.stretches.last() else { return Ok(Some(Appended::Missing)) };
        self.check_appendable()?;
        self.check_home(now)?;
        let mut options = fork.options.clone();
        if options.content_type.is_empty() {
            options.content_type.clone_from(&now.options.content_type);
        } else if options.content_type != now.options.content_type {
            return Ok(Some(Appended::OtherType));
        }
        if !can_expire(&options) {
            (options.ttl_seconds, options.expires_at_ms) =
                (now.options.ttl_seconds, now.options.expires_at_ms);
        }
        let state = self.state(now)?;
        let first = state.first.max(1);
        let leaving = self.leaving(&chain, &state, fork)?;
        let shared = self.within_limit(self.shared(&chain, first, leaving.last))?;
        check_items(target.path(), &options, leaving.rest.iter().chain(&fork.items).map(|item| &item[..]))?;
        let epoch = self.tree.0.streams.new_epoch(&self.tree.0.clock, &self.tree.0.limits).await?;
        let (inherited, writes) = if chain.inheritance.as_ref().is_some_and(|it| it.is_after_failover) {
            // A former home of this stream does not know of the fork, so it may remove the shared items.
            (self.writes_up_to(&chain, leaving.last), Vec::new())
        } else {
            // So may a site that takes this stream over before it hears of the fork.
            (Vec::new(), self.shared_writes(&shared, first).unwrap_or_default())
        };
        let can_end = can_expire(&options);
        let begun = Begun { epoch, options, first, leaving, shared, inherited, writes };
        let (mutations, last) = self.fork_mutations(target, fork, begun)?;
        self.tree.check_mutations(&mutations)?;
        let source_state = keys::of_part(self.path(), now.epoch, Part::State).into();
        if !self.write_fork(target, seen, (source_state, first), mutations).await? {
            return Ok(None);
        }
        if can_end {
            tree.streams.expiring.lock().insert(target.path.clone());
        }
        Ok(Some(Appended::Done(StreamPosition { epoch, number: last })))
    }

    /// Resolves the fork point in this stream.
    fn leaving(&self, chain: &Chain, state: &StreamState, fork: &Fork) -> Result<Leaving, Error> {
        let nothing =
            |said: &str| Error::new(ErrorKind::Invalid, format!("the stream {:?} {said}", self.path()));
        let start = state.first.max(1) - 1;
        let (behind, last) = match fork.from {
            StreamStart::Beginning => (0, start),
            StreamStart::Now => (state.last, state.last),
            StreamStart::After(number) => (number, number),
            StreamStart::Behind(position) if chain.holds(position) => (position.number, position.number),
            StreamStart::Behind(_) => {
                return Err(nothing("does not contain the fork point"));
            }
        };
        if last > state.last {
            return Err(nothing("ends before the fork point"));
        }
        if last < start {
            let said = format!(
                "the fork point in stream {:?} was trimmed; the first remaining item is number {}",
                self.path(),
                start + 1
            );
            return Err(Error::fell_off(said));
        }
        let (ForkPart::Items(part) | ForkPart::Bytes(part)) = fork.part;
        let mut leaving = Leaving { behind, part, last, rest: None };
        let (mut left, mut version) = (part, None);
        while left > 0 {
            let number = leaving.last + 1;
            let found = chain
                .stretch_of(number)
                .and_then(|stretch| self.tree.key_reader().held(&stretch.item(self.path(), number)));
            let found = found.filter(|found| version.is_none_or(|version| version == found.version));
            let found = found
                .ok_or_else(|| nothing("has less data than requested in the append after the fork point"))?;
            version = Some(found.version);
            let item = read_item(self.path(), &found.value.read()?)?;
            let size = if matches!(fork.part, ForkPart::Items(_)) { 1 } else { item.len() as u64 };
            if left < size {
                leaving.rest = Some(item.slice(..usize::try_from(left).unwrap_or(item.len())));
                break;
            }
            (left, leaving.last) = (left - size, number);
        }
        Ok(leaving)
    }

    /// Returns the epochs that contain the items from `first` to `last`. Always includes this stream's current epoch,
    /// so that the stream knows about the fork.
    fn shared(&self, chain: &Chain, first: u64, last: u64) -> Vec<SharedRecord> {
        let own = chain.stretches.last().map(|now| now.epoch);
        let parts = chain.stretches.iter().filter_map(|stretch| {
            let end = stretch.last.map_or(last, |end| end.min(last));
            let counts = stretch.after <= last && (end >= first || end == last);
            (counts || Some(stretch.epoch) == own).then(|| SharedRecord {
                path: stretch.path.as_deref().unwrap_or(self.path()).to_owned(),
                epoch: stretch.epoch.to_bytes().to_vec(),
                after: stretch.after.min(last),
                last: end,
            })
        });
        parts.collect()
    }

    /// Keeps the shared epochs within [`MAX_FORK_ANCESTORS`] streams. Fails if more streams than that contribute items.
    fn within_limit(&self, mut shared: Vec<SharedRecord>) -> Result<Vec<SharedRecord>, Error> {
        let count =
            |shared: &[SharedRecord]| shared.iter().map(|part| &part.path).collect::<BTreeSet<_>>().len();
        if count(&shared) > MAX_FORK_ANCESTORS {
            // An ancestor without items is listed only so that its start position is valid in the fork too. No trim
            // would remove it from the list.
            shared.retain(|part| part.after < part.last || part.path == self.path());
        }
        let ancestors = count(&shared);
        if ancestors <= MAX_FORK_ANCESTORS {
            return Ok(shared);
        }
        let message = format!(
            "a fork of {:?} would share the items of {ancestors} streams, and the limit for forks of forks is \
             {MAX_FORK_ANCESTORS}; trim the items that it inherited, or copy its items to a new stream and fork that",
            self.path()
        );
        Err(Error::new(ErrorKind::TooLarge, message))
    }

    /// Returns the mutations that create a fork, and the number of the fork's last item.
    fn fork_mutations(
        &self,
        target: &Self,
        fork: &Fork,
        begun: Begun,
    ) -> Result<(Vec<Mutation>, u64), Error> {
        let Begun { epoch, options, first, leaving, shared, inherited, writes } = begun;
        let items: Vec<&[u8]> = leaving.rest.iter().chain(&fork.items).map(|item| &item[..]).collect();
        if items.len() + shared.len() + 2 > MAX_BATCH_OPERATIONS {
            let said = match MAX_BATCH_OPERATIONS.checked_sub(shared.len() + 3) {
                Some(room) => format!("a fork can have at most {room} initial items"),
                None => format!(
                    "a fork would share the items of {} epochs, which is too many; trim the oldest items, or copy the \
                     items to a new stream and fork that",
                    shared.len()
                ),
            };
            return Err(Error::new(ErrorKind::TooLarge, said));
        }
        let (path, mut last, mut mutations) = (target.path(), leaving.last, Vec::new());
        for part in &shared {
            let held = part.epoch().expect("the bytes were encoded from an epoch");
            let hold = HoldRecord { path: path.to_owned(), last: part.last };
            mutations.push(Mutation::set(keys::of_fork(&part.path, held, epoch), write(&hold)));
        }
        for item in items {
            last += 1;
            mutations.push(Mutation::set(keys::of_item(path, epoch, last), write_item(item)));
        }
        let touched_ms = options.ttl_seconds.map_or(0, |_| self.tree.0.clock.wall_millis());
        let state = StreamState { last, first, closed: fork.closes, touched_ms, ..StreamState::default() };
        mutations.push(Mutation::set(keys::of_part(path, epoch, Part::State), write(&state)));
        let mut record = EpochRecord::new(self.tree.identity().cluster.as_str(), None, options);
        (record.inherited, record.sealed) = (inherited, self.sealed_for_new_stream());
        let Leaving { behind, part, last: shared_last, .. } = leaving;
        record.fork = Some(ForkRecord {
            source: self.path().to_owned(),
            behind,
            part,
            last: shared_last,
            shared,
            writes,
        });
        mutations.push(Mutation::set(keys::of_part(path, epoch, Part::Record), write(&record)));
        Ok((mutations, last))
    }

    /// Writes a fork. Returns false if this stream was deleted or trimmed, or the target was created, since they were
    /// read.
    async fn write_fork(
        &self,
        target: &Self,
        seen: u64,
        (source, first): (Bytes, u64),
        mutations: Vec<Mutation>,
    ) -> Result<bool, Error> {
        let bytes = mutations.iter().map(|mutation| mutation.record_bytes() + 64).sum();
        let (path, slot, has_moved) =
            (self.path.clone(), target.slot.clone(), Arc::new(AtomicBool::new(false)));
        let says_moved = has_moved.clone();
        let conditional = Conditional {
            keys: [source.clone()].into(),
            bytes,
            held: bytes,
            records: mutations.len(),
            decide: Arc::new(move |look| {
                let found = look(&source).map(|found| read::<StreamState>(&path, &found.value));
                let state = found.transpose()?.unwrap_or_default();
                let is_other = state.deleted || state.ended || state.first > first;
                let has_moved = is_other || slot.moved.get().epochs != seen;
                says_moved.store(has_moved, Ordering::Release);
                if has_moved {
                    return Err(Error::condition_failed("the streams were changed concurrently"));
                }
                Ok(mutations.clone())
            }),
        };
        match self.tree.append_if(&conditional).await {
            Ok(_) => Ok(true),
            Err(_) if has_moved.load(Ordering::Acquire) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Returns the inclusive ranges of item numbers in an epoch that forks still need.
    pub(super) fn held(&self, epoch: StreamEpoch) -> Result<Vec<(u64, u64)>, Error> {
        let prefix = keys::of_part(self.path(), epoch, Part::Fork);
        let (mut held, mut after): (_, Option<Bytes>) = (Vec::new(), None);
        loop {
            let rows = self.tree.scan(&prefix, after.as_deref(), 100);
            for row in &rows {
                let HoldRecord { path, last } = read(self.path(), &row.value)?;
                let fork = self.tree.stream(path);
                let begins = StreamEpoch::from_bytes(&row.key[prefix.len()..]);
                let chain = fork.chain()?;
                let counts = chain.stretches.iter().rev().any(|stretch| Some(stretch.epoch) == begins);
                let first = match chain.stretches.last().filter(|_| counts) {
                    Some(now) => fork.state(now)?.first,
                    None => 0,
                };
                held.extend((first <= last).then_some((first, last)));
            }
            match rows.last() {
                Some(last) => after = Some(last.key.clone()),
                None => break,
            }
        }
        held.sort_unstable();
        Ok(held)
    }
}

/// The parameters of a fork that is being created.
struct Begun {
    epoch: StreamEpoch,
    options: StreamOptions,
    first: u64,
    leaving: Leaving,
    shared: Vec<SharedRecord>,
    inherited: Vec<WriteRecord>,
    writes: Vec<WriteRecord>,
}
