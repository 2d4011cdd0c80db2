//! [`Selection`]: the keys or the streams that a sink delivers, and what a change to them leaves undelivered.

use bytes::Bytes;
use tidewire_core::cursors::{Registry, consumer_of};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::SinkName;
use tidewire_core::limits::MAX_KEY_BYTES;
use tidewire_core::sink::{OnPoison, OnPositionLost, Sink, SinkHost, SinkSettings};
use tidewire_core::tree::{Start, Tree};

use crate::config::{self, ClusterConfig, SinkConfig};

/// Marks a stream pattern in the stored list of a sink's prefixes.
const STREAM_MARK: &str = "\0stream ";

/// What a sink that is about to start wants.
pub(super) struct Selection {
    /// The key prefixes, or the marked stream patterns. An empty list stands for all keys.
    pub(super) prefixes: Vec<String>,
    pub(super) start: Start,
    pub(super) has_run: bool,
}

/// Returns the stream patterns in a stored list of prefixes.
pub(super) fn patterns_in(prefixes: &[String]) -> Vec<String> {
    prefixes.iter().filter_map(|prefix| prefix.strip_prefix(STREAM_MARK)).map(str::to_owned).collect()
}

impl Selection {
    pub(super) fn of(name: &SinkName, sink: &dyn Sink, settings: &SinkSettings, cursors: &Registry) -> Self {
        let mut prefixes = sink.key_prefixes();
        prefixes.extend(settings.streams.iter().map(|pattern| format!("{STREAM_MARK}{pattern}")));
        Self { prefixes, start: settings.start, has_run: cursors.sink(&consumer_of(name)).is_some() }
    }

    /// Returns whether the tree has a key or an item that is selected now, but not by the earlier list `complete`.
    pub(super) fn adds_to(&self, complete: &[String], tree: &Tree) -> bool {
        let (wanted, patterns) = (&self.prefixes, patterns_in(&self.prefixes));
        if complete == wanted {
            return false;
        }
        if !patterns.is_empty() {
            return self.has_run && tree.stream_items(&patterns).has_items(&patterns_in(complete));
        }
        let has_keys = |prefix: &str| first_key_except(tree, prefix.as_bytes(), complete).is_some();
        !complete.is_empty()
            && if wanted.is_empty() { has_keys("") } else { wanted.iter().any(|prefix| has_keys(prefix)) }
    }
}

/// Applies the configuration's rules for stream items and change events to a sink that a program adds, and selects the
/// blocks of its source if it takes them.
pub(super) fn select_items(
    cluster: &ClusterConfig,
    (tree, name): (&str, &str),
    sink: &dyn Sink,
    settings: &mut SinkSettings,
) -> Result<(), Error> {
    let mut described = SinkConfig::new(name, tree, sink.kind());
    described.streams.clone_from(&settings.streams);
    described.owner = settings.owner.as_ref().map(ToString::to_string);
    described.key_prefixes = sink.key_prefixes();
    if settings.pump.on_poison == OnPoison::DeadLetter {
        described.on_poison = config::OnPoison::DeadLetter;
    }
    if settings.on_position_lost == OnPositionLost::Resnapshot {
        described.on_position_lost = config::OnPositionLost::Resnapshot;
    }
    if settings.start != Start::Beginning {
        described.start = config::SinkStart::Now;
    }
    let tree = cluster.trees.iter().find(|known| known.name == tree);
    let conflicts = match sink.block_source() {
        Some(source) => {
            settings.take_blocks_of(source);
            if settings.owner.is_none() {
                settings.owner = Some(tidewire_core::id::ClusterId::new(&cluster.cluster.id)?);
            }
            described.event_conflicts(tree, !cluster.peers.is_empty())
        }
        None => described.stream_conflicts(tree),
    };
    match conflicts.first() {
        Some((key, message)) => Err(Error::new(ErrorKind::Invalid, format!("sink {name}: {key} {message}"))),
        None => Ok(()),
    }
}

/// Returns the first key of a tree that starts with `prefix` and with none of the prefixes in `except`.
pub(super) fn first_key_except(tree: &Tree, prefix: &[u8], except: &[impl AsRef<[u8]>]) -> Option<Bytes> {
    let mut after = None::<Vec<u8>>;
    loop {
        let key = tree.key_page(prefix, after.as_deref(), (1, 1)).rows.pop()?.key;
        let Some(skipped) = except.iter().find(|skipped| key.starts_with(skipped.as_ref())) else {
            return Some(key);
        };
        after = Some([skipped.as_ref(), &[u8::MAX; MAX_KEY_BYTES]].concat());
    }
}
