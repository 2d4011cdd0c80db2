//! Maps the paths that clients of a server write to the paths under which streams are stored.
//!
//! For clients, slashes at the start and end of a path have no meaning, so `/mail/eu/` is `mail/eu`. The library takes
//! paths literally, and so did earlier servers. A stream that is stored with such slashes therefore keeps its path.

use super::keys;
use crate::tree::handle::Tree;

impl Tree {
    /// Returns the path of the stream that a client means by `written`.
    #[doc(hidden)]
    pub fn stream_path<'p>(&self, written: &'p str) -> &'p str {
        let bare = written.trim_matches('/');
        let is_literal = bare == written || !self.scan(&keys::of_path(written), None, 1).is_empty();
        if is_literal { written } else { bare }
    }

    /// Returns the path prefixes that a client means by `written`. A slash at the end of a prefix is significant.
    #[doc(hidden)]
    pub fn stream_prefixes(written: &str) -> impl Iterator<Item = &str> {
        let bare = written.trim_start_matches('/');
        // The empty prefix already includes the literal one.
        let literal = (bare != written && !bare.is_empty()).then_some(written);
        literal.into_iter().chain([bare])
    }
}
