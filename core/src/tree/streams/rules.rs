//! Trims streams by age, size and consumption, according to the stream rules. Only a stream's home trims it, and the
//! other sites replicate the result.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::Instant;

use super::catalog::StreamCatalog;
use super::chain::{Chain, Stretch};
use super::consumed::{ConsumedTrimmer, OldestTrim};
use super::handle::Stream;
use super::position::StreamEpoch;
use crate::error::Error;
use crate::limits::StreamRule;
use crate::logging::{RetryLog, log_at, redacted};
use crate::opaque::Opaque;
use crate::tree::handle::{Tree, TreeInner};

/// The interval between two checks of the streams that have changed or have items past their maximum age.
const PAUSE: Duration = Duration::from_secs(5);
/// Items that are looked at under one lock, and trimmed at once.
const AT_ONCE: usize = 10_000;

/// Returns the rule with the longest prefix that matches `path`.
pub(super) fn rule_for<'r>(rules: &'r [StreamRule], path: &str) -> Option<&'r StreamRule> {
    rules.iter().filter(|rule| path.starts_with(&rule.prefix)).max_by_key(|rule| rule.prefix.len())
}

/// How large a stream is, as far as its items were counted.
#[derive(Debug, Default, PartialEq, Eq)]
struct Size {
    /// The first epoch of the measured stream. A different stream may have the same path later.
    begun: Option<StreamEpoch>,
    first: u64,
    /// The first number that is not counted.
    next: u64,
    bytes: u64,
}

/// An item as the rules see it.
struct Weighed {
    number: u64,
    written_ms: u64,
    /// The size of the item, or zero if this stream is a fork and shares the item with its source.
    bytes: u64,
}

/// The cached deadlines and sizes of the streams that have rules.
#[derive(Default)]
struct Keeper {
    /// When the oldest item of a stream is too old.
    due: BTreeSet<(u64, Arc<str>)>,
    sizes: HashMap<Arc<str>, Size>,
    consumed: ConsumedTrimmer,
}

/// What the last check of the rules could not finish.
#[derive(Debug, Default)]
pub(super) struct UnfinishedRules {
    oldest_trim: Option<OldestTrim>,
    /// Since when the checks have been failing, and the latest stream and error.
    failure: Option<(Instant, Arc<str>, Error)>,
}

impl UnfinishedRules {
    /// Returns the trim of finished items that has been waiting longest for other sites.
    pub(super) fn oldest_trim(&self) -> Option<OldestTrim> {
        self.oldest_trim.clone()
    }

    /// Returns the latest stream and error if the checks have been failing for `after`.
    pub(super) fn failure_lasting(&self, after: Duration) -> Option<(Arc<str>, Error)> {
        let (since, path, error) = self.failure.clone()?;
        (since.elapsed() >= after).then_some((path, error))
    }
}

/// Starts the task that applies the stream rules, if there are any.
pub(super) fn start_rules(tree: &Tree) {
    if tree.0.limits.stream_rules.is_empty() {
        return;
    }
    let (weak, stop) = (Arc::downgrade(&tree.0), tree.0.tasks.stop_token());
    tree.0.tasks.spawn(format!("rules of streams of {}", tree.0.identity.tree), async move {
        tokio::select! {
            biased;
            () = stop.cancelled() => {}
            () = keep(weak) => {}
        }
    });
}

/// Marks all existing streams that match a rule for checking.
async fn find_ruled(catalog: StreamCatalog<'_>, rules: &[StreamRule]) {
    for rule in rules {
        for path in catalog.paths(&rule.prefix, None) {
            catalog.streams.touch(&path);
            tokio::task::yield_now().await;
        }
    }
}

async fn keep(tree: Weak<Opaque<TreeInner>>) {
    let mut keeper = Keeper::default();
    let retries = RetryLog::default();
    let mut is_found = false;
    loop {
        tokio::time::sleep(PAUSE).await;
        let Some(tree) = tree.upgrade().map(Tree) else { return };
        if tree.check_writable().is_err() {
            continue;
        }
        if !is_found {
            find_ruled(StreamCatalog::of(&tree), &tree.0.limits.stream_rules).await;
            is_found = true;
        }
        let (failure, oldest_trim) =
            (retries.error_of(keeper.look(&tree).await), keeper.consumed.oldest(&tree));
        if let Some((_, error)) = &failure {
            log_at!(
                retries.failed(), tree = %tree.0.identity.tree, error = redacted(error),
                "could not trim a stream according to its rule; will retry"
            );
        }
        let mut unfinished = tree.0.streams.unfinished_rules.lock();
        let since = unfinished.failure.as_ref().map_or_else(Instant::now, |(since, ..)| *since);
        let failure = failure.map(|(path, error)| (since, path, error));
        *unfinished = UnfinishedRules { oldest_trim, failure };
    }
}

impl Keeper {
    /// Looks at the streams that may have too much. Stops at the first one that fails.
    async fn look(&mut self, tree: &Tree) -> Result<(), (Arc<str>, Error)> {
        let mut paths = std::mem::take(&mut *tree.0.streams.touched.lock());
        paths.append(&mut self.consumed.due());
        let now = tree.0.clock.shown_millis();
        while self.due.first().is_some_and(|(due, _)| *due <= now) {
            paths.extend(self.due.pop_first().map(|(_, path)| path));
        }
        while let Some(path) = paths.pop_first() {
            let Some(rule) = rule_for(&tree.0.limits.stream_rules, &path) else { continue };
            let mut size = self.sizes.remove(&path).unwrap_or_default();
            let stream = tree.stream(&*path);
            let mut kept = stream.keep(rule, &mut size).await;
            if rule.trim_consumed {
                kept = self.consumed.advance(&stream).await.and(kept);
            }
            match kept {
                Ok(due) => self.due.extend(due.map(|due| (due, path.clone()))),
                Err(error) => {
                    // The others would fail, too: they are tried again.
                    paths.insert(path.clone());
                    tree.0.streams.touched.lock().append(&mut paths);
                    return Err((path, error));
                }
            }
            if size.begun.is_some() {
                self.sizes.insert(path, size);
            }
            tokio::task::yield_now().await;
        }
        Ok(())
    }
}

impl Stream {
    /// Trims the items that exceed the rule's age or size limit. Returns the time when the next item will exceed the
    /// age limit, in milliseconds since 1970.
    async fn keep(&self, rule: &StreamRule, size: &mut Size) -> Result<Option<u64>, Error> {
        let age = rule.max_age.map(|age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX));
        loop {
            let chain = self.chain()?;
            // Rules free the memory of items, and a key stream has none of its own.
            let applies = |now: &&Stretch| self.check_home(now).is_ok() && now.options.keys.is_none();
            let Some(now) = chain.stretches.last().filter(applies) else {
                *size = Size::default();
                return Ok(None);
            };
            let state = self.state(now)?;
            let first = state.first.max(1);
            let mut over = 0;
            if let Some(most) = rule.max_bytes {
                self.measure(&chain, first, size).await;
                over = size.bytes.saturating_sub(most);
            }
            let old = age.map(|age| self.tree.0.clock.shown_millis().saturating_sub(age));
            let (mut cut, mut gone, mut oldest) = (first, 0, None);
            self.weigh(&chain, first, &mut |item| {
                // The last item stays, however large it is.
                let is_much = over > gone && item.number < state.last;
                if !is_much && old.is_none_or(|old| item.written_ms >= old) {
                    oldest = Some(item.written_ms);
                    return false;
                }
                (cut, gone) = (item.number + 1, gone + item.bytes);
                true
            });
            if cut == first {
                return Ok(oldest
                    .zip(age)
                    .map(|(written, age)| written.saturating_add(age).saturating_add(1)));
            }
            self.trim(cut).await?;
            (size.first, size.bytes) = (cut, size.bytes.saturating_sub(gone));
        }
    }

    /// Counts the items that are not counted yet; all of them, if others were trimmed meanwhile.
    async fn measure(&self, chain: &Chain, first: u64, size: &mut Size) {
        let begun = chain.stretches.first().map(|stretch| stretch.epoch);
        if size.begun != begun || size.first != first {
            *size = Size { begun, first, next: first, bytes: 0 };
        }
        loop {
            let before = size.next;
            self.weigh(chain, before, &mut |item| {
                (size.next, size.bytes) = (item.number + 1, size.bytes + item.bytes);
                true
            });
            if size.next == before {
                return;
            }
            tokio::task::yield_now().await;
        }
    }

    /// Visits a limited number of items in order, starting at `from`, until `visit` returns false.
    fn weigh(&self, chain: &Chain, from: u64, visit: &mut dyn FnMut(Weighed) -> bool) {
        self.tree.0.applied.settle();
        let (state, mut left) = (self.tree.0.applied.read(), AT_ONCE);
        for stretch in &chain.stretches {
            let (start, end) = (from.max(stretch.after + 1), stretch.last.unwrap_or(u64::MAX));
            if start > end {
                continue;
            }
            let [first, last] = [start, end].map(|number| stretch.item(self.path(), number));
            state.walk(
                |key| key < &first[..],
                |entry| {
                    if entry.key() > &last[..] {
                        return false;
                    }
                    let Some(number) = entry.key().last_chunk().filter(|_| entry.is_live()) else {
                        return true;
                    };
                    let number = u64::from_be_bytes(*number);
                    let bytes = if stretch.path.is_none() { entry.bytes() as u64 } else { 0 };
                    let written_ms = entry.version.hlc.millis();
                    let goes_on = left > 0 && visit(Weighed { number, written_ms, bytes });
                    left = if goes_on { left - 1 } else { 0 };
                    goes_on
                },
            );
            if left == 0 {
                return;
            }
        }
    }
}
