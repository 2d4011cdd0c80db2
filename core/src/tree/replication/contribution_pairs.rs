//! Compares two lists of contributions of the same entry, for seeds, dead letters and comparisons.

use crate::id::Version;
use crate::record::merged::{Contribution, contributions};

/// Returns every contribution of either list in order, with its state in the left list and in the right one.
pub(super) fn pairs<'a>(
    left: &'a [u8],
    right: &'a [u8],
) -> impl Iterator<Item = (Option<Contribution<'a>>, Option<Contribution<'a>>)> {
    let (mut lefts, mut rights) = (contributions(left).peekable(), contributions(right).peekable());
    std::iter::from_fn(move || {
        let id = lefts.peek().into_iter().chain(rights.peek()).map(Contribution::id).min()?;
        Some((lefts.next_if(|left| left.id() == id), rights.next_if(|right| right.id() == id)))
    })
}

/// Returns the versions of the live contributions in `incoming` that `stored` cannot account for. Each of them is either
/// new, or was removed and reaped. A removal of an earlier value proves nothing, because it may have arrived after a later
/// removal was reaped.
pub(super) fn unknown_versions<'a>(stored: &'a [u8], incoming: &'a [u8]) -> impl Iterator<Item = Version> {
    let unknown = pairs(stored, incoming).filter_map(|(stored, incoming)| {
        incoming.filter(|new| stored.is_none_or(|old| !old.is_live() && old.hlc < new.hlc))
    });
    unknown.filter(Contribution::is_live).map(|live| live.version())
}

/// Returns whether `incoming` has a live contribution that is newer than its state in `stored`.
pub(super) fn has_newer_value(stored: &[u8], incoming: &[u8]) -> bool {
    pairs(stored, incoming).any(|(stored, incoming)| {
        incoming.is_some_and(|new| new.is_live() && stored.is_none_or(|old| old.hlc < new.hlc))
    })
}
