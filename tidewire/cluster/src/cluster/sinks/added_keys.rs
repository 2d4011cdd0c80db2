//! [`AddedKeys`]: sends the existing keys that a sink's `key_prefixes` used to exclude.
//!
//! The former prefixes stay stored until all those keys are durable at the destination, so a restart sends them again.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidewire_core::feed::KeyRange;
use tidewire_core::limits::MAX_KEY_BYTES;
use tidewire_core::meta::{MetaChange, MetaStore};
use tidewire_core::sink::{SinkHandle, SinkState, causes};
use tokio::time::sleep;

/// The pause while the sink is not delivering.
const PAUSE: Duration = Duration::from_secs(1);
/// The pause after a running sink has refused keys. Each attempt interrupts it.
const REFUSAL_PAUSE: Duration = Duration::from_mins(1);

/// The keys that one sink still lacks.
pub(super) struct AddedKeys {
    pub(super) sink: SinkHandle,
    pub(super) ranges: Vec<KeyRange>,
    pub(super) meta: Arc<dyn MetaStore>,
    /// The key and the value of the stored prefixes. `sinks reset` and `sinks accept` replace them.
    pub(super) stored: (String, Option<Bytes>),
    /// Stores the current prefixes.
    pub(super) completion: MetaChange,
}

impl AddedKeys {
    /// Runs until the destination has the keys, an operator has settled the matter, or the sink has stopped.
    pub(super) async fn send(mut self) {
        while self.sink.status().state != SinkState::Stopped {
            if self.meta.get(&self.stored.0).await.is_ok_and(|stored| stored != self.stored.1) {
                return;
            }
            let Some(keys) = self.ranges.pop() else {
                self.sink.findings().resolve(&causes::ADDED_PREFIXES);
                if self.meta.commit(vec![self.completion.clone()]).await.is_ok() {
                    return;
                }
                sleep(PAUSE).await;
                continue;
            };
            let was_delivering = matches!(self.sink.status().state, SinkState::Running | SinkState::CaughtUp);
            match self.sink.resend(keys.clone()).await {
                Ok(resent) => self.ranges.extend(resent.rest),
                Err(error) => {
                    self.ranges.push(keys);
                    // A sink that fails, halts or is paused says so itself.
                    sleep(PAUSE).await;
                    let state = self.sink.status().state;
                    if was_delivering && matches!(state, SinkState::Running | SinkState::CaughtUp) {
                        let error = error.to_string().replace(['\t', '\n'], " ");
                        self.sink.findings().recall(&causes::ADDED_PREFIXES, &[("error", &error)]);
                        sleep(REFUSAL_PAUSE).await;
                    }
                }
            }
        }
    }
}

/// Returns the ranges of the keys that start with none of `prefixes`. The sink ignores those that it does not want.
fn ranges_outside(prefixes: &[String]) -> Vec<KeyRange> {
    let mut prefixes: Vec<&[u8]> = prefixes.iter().map(String::as_bytes).collect();
    prefixes.sort_unstable();
    prefixes.dedup_by(|longer, shorter| longer.starts_with(shorter));
    let (mut ranges, mut from) = (Vec::new(), Vec::new());
    for prefix in prefixes {
        ranges.push(KeyRange::between(from, prefix.to_vec()));
        // Text has no byte 0xFF, so the last one can be raised.
        from = prefix.to_vec();
        from.last_mut().into_iter().for_each(|last| *last += 1);
    }
    ranges.push(KeyRange::between(from, vec![u8::MAX; MAX_KEY_BYTES + 1]));
    ranges
}

/// Returns the ranges that hold the keys which `wanted` selects and `complete` does not. An empty list selects all keys.
pub(super) fn added_ranges(complete: &[String], wanted: &[String]) -> Vec<KeyRange> {
    let mut ranges = ranges_outside(complete);
    ranges.retain(|range| {
        let overlaps = |prefix: &String| {
            range.contains(prefix.as_bytes()) || range.start().starts_with(prefix.as_bytes())
        };
        wanted.is_empty() || wanted.iter().any(overlaps)
    });
    ranges
}

fn covers(prefixes: &[String], prefix: &str) -> bool {
    prefixes.is_empty() || prefixes.iter().any(|own| prefix.starts_with(own))
}

/// Returns the prefixes under which a destination has keys that are no longer kept current, once its sink changes from
/// `complete` to `wanted`. `dropped` is the result of the change before.
pub(super) fn dropped_prefixes(dropped: &[String], complete: &[String], wanted: &[String]) -> Vec<String> {
    let all = complete.is_empty().then(String::new);
    let former = dropped.iter().chain(complete).cloned().chain(all);
    BTreeSet::from_iter(former.filter(|prefix| !covers(wanted, prefix))).into_iter().collect()
}

/// Returns whether `wanted` selects keys again that were `dropped`, and that `complete` does not select.
pub(super) fn selects_again(dropped: &[String], complete: &[String], wanted: &[String]) -> bool {
    let mut of_both = (dropped.iter().filter(|prefix| covers(wanted, prefix)))
        .chain(wanted.iter().filter(|prefix| !dropped.is_empty() && covers(dropped, prefix)));
    of_both.any(|prefix| !covers(complete, prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_keys_that_were_delivered_and_then_excluded_are_selected_again() {
        for (lists, expected) in [
            (["a b", "a", "a b"], true),
            (["a b", "a", "b/1"], true),
            (["a b", "a", ""], true),
            (["", "a", "a c"], true),
            (["a b", "a", "a c"], false),
            (["", "a", "a/1"], false),
            (["a", "a b", ""], false),
        ] {
            let [first, second, third] =
                lists.map(|list| Vec::from_iter(list.split_whitespace().map(str::to_owned)));
            assert_eq!(
                selects_again(&dropped_prefixes(&[], &first, &second), &second, &third),
                expected,
                "{lists:?}"
            );
        }
    }

    #[test]
    fn the_ranges_have_every_added_key_and_no_delivered_one() {
        let complete = ["eu/de/", "eu/", "us/", "eu/"].map(str::to_owned);
        for wanted in [&[][..], &["e".to_owned()], &["eu/".to_owned(), "za/".to_owned()]] {
            let ranges = added_ranges(&complete, wanted);
            for key in ["a", "e", "eu", "eu/", "eu/de/1", "eu/fr", "eu0", "ez", "us/1", "za/1"] {
                let has = |prefixes: &[String]| prefixes.iter().any(|prefix| key.starts_with(prefix));
                let count = ranges.iter().filter(|range| range.contains(key.as_bytes())).count();
                if has(&complete) || wanted.is_empty() || has(wanted) {
                    assert_eq!(count, usize::from(!has(&complete)), "{wanted:?}: {key}");
                }
            }
        }
    }
}
