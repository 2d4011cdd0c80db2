//! [`KeyPrefixes`]: a sink wrapper that filters changes by key prefix.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_core::error::{Error, SinkError};
use tidewire_core::feed::{Batch, Cursor, KeyRange, StateRows};
use tidewire_core::id::{Lsn, OriginTag, SeedNumber, TreeTag};
use tidewire_core::sink::{Sink, SinkContext, StatefulSink};
use tidewire_core::tree::{Change, ChangeView, SourceView};

#[cfg(feature = "json")]
use crate::format::{FormatSettings, hidden::ColumnGuard};

/// Wraps a sink so that it receives only changes to keys that start with one of the given prefixes.
///
/// A key cannot move into or out of the filter, so changes to other keys are simply dropped. A range delete is passed
/// on unchanged if it may affect a matching key.
pub struct KeyPrefixes<S> {
    sink: S,
    prefixes: Arc<[String]>,
    /// The hidden fields of a sink that has no guard of its own, and the guard of its run.
    #[cfg(feature = "json")]
    guarded: Option<(FormatSettings, ColumnGuard)>,
}

impl<S: std::fmt::Debug> std::fmt::Debug for KeyPrefixes<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("KeyPrefixes")
            .field("sink", &self.sink)
            .field("prefixes", &self.prefixes)
            .finish_non_exhaustive()
    }
}

impl<S: Sink> KeyPrefixes<S> {
    /// Wraps `sink`. If `prefixes` is empty, the sink receives all keys.
    pub fn new(sink: S, prefixes: impl IntoIterator<Item = String>) -> Self {
        Self {
            sink,
            prefixes: prefixes.into_iter().collect(),
            #[cfg(feature = "json")]
            guarded: None,
        }
    }

    /// Guards the hidden columns of a plugin, as the built-in sinks do themselves.
    #[cfg(feature = "json")]
    #[must_use]
    pub fn with_hidden_fields(self, settings: FormatSettings) -> Self {
        Self { guarded: settings.hides_fields().then(|| (settings, ColumnGuard::default())), ..self }
    }
}

#[async_trait]
impl<S: Sink> Sink for KeyPrefixes<S> {
    fn kind(&self) -> &'static str {
        self.sink.kind()
    }

    fn destination(&self) -> Option<String> {
        self.sink.destination()
    }

    fn destination_for(&self, tree: &str) -> Option<String> {
        self.sink.destination_for(tree)
    }

    fn wants(&self, key: &[u8]) -> bool {
        (self.prefixes.is_empty() || has(&self.prefixes, key)) && self.sink.wants(key)
    }

    fn delivers_while_idle(&self) -> bool {
        #[cfg(feature = "json")]
        if self.guarded.is_some() {
            return true;
        }
        self.sink.delivers_while_idle()
    }

    fn stages_changes(&self) -> bool {
        self.sink.stages_changes()
    }

    fn block_source(&self) -> Option<&str> {
        self.sink.block_source()
    }

    fn key_prefixes(&self) -> Vec<String> {
        if self.prefixes.is_empty() { self.sink.key_prefixes() } else { self.prefixes.to_vec() }
    }

    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        let mut ctx = SinkContext { key_prefixes: self.prefixes.clone(), ..ctx.clone() };
        let takes_blocks = ctx.tenure.as_ref().is_some_and(|tenure| tenure.takes_blocks());
        if !self.prefixes.is_empty() && !takes_blocks {
            ctx.changes = Arc::new(Chosen { view: ctx.changes, prefixes: self.prefixes.clone() });
        }
        #[cfg(feature = "json")]
        if let Some((settings, guard)) = &mut self.guarded {
            *guard = ColumnGuard::of_keys(settings, None, &ctx);
        }
        self.sink.resume(&ctx).await
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        #[cfg(feature = "json")]
        self.guarded.iter_mut().try_for_each(|(_, guard)| guard.check(&batch))?;
        self.sink.write(batch).await
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        self.sink.durable().await
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        self.sink.sync().await
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        self.sink.close().await
    }

    fn stateful(&mut self) -> Option<&mut dyn StatefulSink> {
        self.sink.stateful()
    }
}

fn has(prefixes: &[String], key: &[u8]) -> bool {
    prefixes.iter().any(|prefix| key.starts_with(prefix.as_bytes()))
}

/// A view of the tree that contains only the matching keys.
struct Chosen {
    view: Arc<dyn ChangeView>,
    prefixes: Arc<[String]>,
}

impl Chosen {
    fn has(&self, key: &[u8]) -> bool {
        has(&self.prefixes, key)
    }

    fn chosen_changes(&self, mut changes: Vec<Change>) -> Vec<Change> {
        changes.retain(|change| self.concerns(change));
        changes
    }

    fn chosen_rows(&self, mut page: StateRows) -> StateRows {
        page.rows.retain(|row| self.has(&row.key));
        page
    }

    fn concerns(&self, change: &Change) -> bool {
        let Some(end) = &change.end_key else { return self.has(&change.key) };
        // The keys with a prefix form a contiguous range that starts at the prefix.
        let within = |prefix: &String| prefix.as_bytes() >= &change.key[..] && prefix.as_bytes() < &end[..];
        self.has(&change.key) || self.prefixes.iter().any(within)
    }
}

impl ChangeView for Chosen {
    fn try_decode(&self, batch: &Batch, from: Lsn) -> Result<Vec<Change>, Error> {
        Ok(self.chosen_changes(self.view.try_decode(batch, from)?))
    }

    fn removed(&self, change: &Change, after: Option<&[u8]>, limit: usize) -> Vec<Bytes> {
        let (mut found, mut after) = (Vec::new(), after.map(Bytes::copy_from_slice));
        loop {
            let keys = self.view.removed(change, after.as_deref(), limit);
            let is_last = keys.len() < limit;
            after = keys.last().cloned();
            found.extend(keys.into_iter().filter(|key| self.has(key)));
            if is_last || found.len() >= limit {
                found.truncate(limit);
                return found;
            }
        }
    }

    fn is_forgotten(&self, change: &Change) -> bool {
        self.view.is_forgotten(change)
    }

    fn seeded(&self) -> SeedNumber {
        self.view.seeded()
    }

    fn try_rows(&self, below: Lsn, after: Option<&[u8]>) -> Result<StateRows, Error> {
        Ok(self.chosen_rows(self.view.try_rows(below, after)?))
    }

    fn try_rows_of(&self, keys: &KeyRange, below: Lsn) -> Result<StateRows, Error> {
        Ok(self.chosen_rows(self.view.try_rows_of(keys, below)?))
    }

    fn knows(&self, key: &[u8]) -> bool {
        self.view.knows(key)
    }

    fn sources(&self) -> Option<&dyn SourceView> {
        self.view.sources()
    }

    fn origin_name(&self, origin: OriginTag) -> String {
        self.view.origin_name(origin)
    }

    fn tree_name(&self, tree: TreeTag) -> String {
        self.view.tree_name(tree)
    }
}

#[cfg(test)]
mod tests {
    use tidewire_core::random::Random;
    use tidewire_core::record::Mutation;
    use tidewire_core::sink::{MemDestination, MemFeed};
    use tidewire_core::tasks::{Tasks, Threads};
    use tidewire_core::tree::LogView;

    use super::*;

    fn view(log: &MemFeed, prefixes: &[&str]) -> Chosen {
        Chosen { view: Arc::new(log.clone()), prefixes: prefixes.iter().map(ToString::to_string).collect() }
    }

    #[tokio::test]
    async fn a_sink_gets_the_keys_with_its_prefixes_and_the_position_of_all() {
        let (log, destination) = (MemFeed::sample(), MemDestination::new());
        for key in ["order-1", "user-1", "orders", "invoice-2", "order-2", "a"] {
            log.push(&[Mutation::set(key, "v")]);
        }
        log.push(&[Mutation::delete("user-1"), Mutation::delete("order-1")]);
        let mut sink = KeyPrefixes::new(destination.sink(), ["order-", "invoice-"].map(str::to_owned));
        let (view, start) = (Arc::new(log.clone()), log.whole().start());
        let (tasks, random) = (Tasks::new(Threads::Inline), Random::from_seed(1));
        sink.resume(&SinkContext::new("out", view.clone(), view, start, tasks, random))
            .await
            .expect("resumes");
        sink.write(log.whole()).await.expect("written");
        assert_eq!(sink.sync().await.expect("synced"), log.end());
        let held = destination.held().into_iter();
        let keys: Vec<_> = held.map(|change| (change.key, change.value.is_some())).collect();
        let expected = [("order-1", true), ("invoice-2", true), ("order-2", true), ("order-1", false)];
        assert_eq!(keys, expected.map(|(key, is_set)| (Bytes::from(key), is_set)));
    }

    #[test]
    fn rows_of_other_keys_are_neither_shown_nor_wanted() {
        let log = MemFeed::sample();
        log.push(&["a1", "b1", "b2"].map(|key| Mutation::set(key, "v")));
        let of = |keys| {
            let rows = view(&log, &["b"]).try_rows_of(&keys, log.end().lsn).expect("readable values").rows;
            rows.into_iter().map(|row| row.key).collect::<Vec<_>>()
        };
        assert_eq!(of(KeyRange::default()), ["b1", "b2"]);
        assert!(of(KeyRange::one("a1")).is_empty());
        for (prefixes, wanted) in
            [(&["b"][..], [false, true]), (&["a", "b"], [true, true]), (&[], [true, true])]
        {
            let prefixes = prefixes.iter().map(ToString::to_string);
            let sink = KeyPrefixes::new(MemDestination::new().sink(), prefixes);
            assert_eq!([sink.wants(b"a1"), sink.wants(b"b1")], wanted);
        }
    }

    #[test]
    fn a_range_delete_comes_if_it_may_concern_a_key_and_names_only_those_that_do() {
        let log = MemFeed::sample();
        log.push(
            &(0..40).map(|n| Mutation::set(format!("{}{n:02}", ["a", "b"][n % 2]), "v")).collect::<Vec<_>>(),
        );
        log.push(&[Mutation::delete_range("a", "z")]);
        let chosen = view(&log, &["b"]);
        let changes = chosen.try_decode(&log.whole(), Lsn::ZERO).expect("readable values");
        let range = changes.last().expect("the range delete");
        assert!(range.end_key.is_some());
        for limit in [1, 3, 20, 100] {
            let (mut found, mut after) = (Vec::new(), None::<Bytes>);
            loop {
                let keys = chosen.removed(range, after.as_deref(), limit);
                found.extend(keys.iter().cloned());
                if keys.len() < limit {
                    break;
                }
                after = keys.last().cloned();
            }
            assert_eq!(found, (0..20).map(|n| format!("b{:02}", 2 * n + 1)).collect::<Vec<_>>(), "{limit}");
        }
        for (prefix, is_told) in [("a12", true), ("", true), ("A", false), ("z", false), ("b", true)] {
            let told =
                view(&log, &[prefix]).try_decode(&log.whole(), Lsn::new(40)).expect("readable values").len();
            assert_eq!(told, usize::from(is_told), "{prefix}");
        }
    }
}
