//! [`SubscriptionPaths`]: maps the stream paths in a subscription request to the paths under which streams are stored.

use std::sync::OnceLock;

use tidewire_core::tree::{Consumer, Source, Tree};

/// Resolves the paths in the requests for one consumer.
///
/// Slashes at either end of a path have no meaning. They are kept only if they are part of the name of an existing
/// stream, or of a path that the consumer already reads.
pub(super) struct SubscriptionPaths<'a> {
    tree: &'a Tree,
    consumer: &'a Consumer,
    /// The consumer's source, if it exists. Most requests never need it.
    source: OnceLock<Option<Source>>,
}

impl<'a> SubscriptionPaths<'a> {
    pub(super) fn new(tree: &'a Tree, consumer: &'a Consumer) -> Self {
        Self { tree, consumer, source: OnceLock::new() }
    }

    /// Returns the path of the stream that a client means by `written`.
    pub(super) fn stream(&self, written: &str) -> String {
        let bare = written.trim_matches('/');
        let is_read = |source: &Source| {
            source.paths().iter().any(|path| path == written) || source.has(written) && !source.has(bare)
        };
        let is_literal =
            self.tree.stream_admin().stream_path(written) == written || self.source().is_some_and(is_read);
        if is_literal { written } else { bare }.to_owned()
    }

    /// Returns the pattern that a client means by `written`.
    pub(super) fn pattern(&self, written: &str) -> String {
        let bare = written.trim_matches('/');
        let prefix = written.split('*').next().unwrap_or_default();
        let has_streams = || {
            prefix.starts_with('/') && self.tree.streams(prefix, None, 1).is_ok_and(|found| !found.is_empty())
        };
        let is_literal = bare == written
            || self.source().map_or_else(has_streams, |source| source.like() == Some(written));
        if is_literal { written } else { bare }.to_owned()
    }

    /// Returns the source of the consumer, if it exists.
    pub(super) fn source(&self) -> Option<&Source> {
        let read = || self.consumer.info().ok().flatten().map(|info| info.options.source);
        self.source.get_or_init(read).as_ref()
    }
}
