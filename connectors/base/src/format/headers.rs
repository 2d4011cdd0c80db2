//! [`Headers`]: the headers of a message, which identify its write.

use std::fmt::{self, Write as _};

use tidewire_core::id::{OriginTag, TreeName};
use tidewire_core::record::Kind;
use tidewire_core::tree::{BatchPart, Change, ChangeView};

use super::json::tree_names;
use super::settings::HeaderName;

/// The header that names the site where the write was made.
pub const ORIGIN: &str = "tw-origin";
/// The header with the write's hybrid logical clock timestamp, in decimal.
pub const HLC: &str = "tw-hlc";
/// The header with the identity of the write, as `origin/partition/offset`. The partition is the tree's.
///
/// It is absent if the identity is unknown, because the data came from a seed or is older than the retained log.
pub const DOT: &str = "tw-dot";
/// The header with the operation: `set`, `delete` or `delete_range`.
pub const OP: &str = "tw-op";
/// The header with the expiry time, in milliseconds since 1970. Only values that expire have it.
pub const DEADLINE: &str = "tw-deadline";
/// The header that marks a change of an atomic batch. It contains the version that the changes share, the number of
/// this change, and the total, as in `117704279814504448@eu-west 2/5`.
pub const TX: &str = "tw-tx";
/// The header that follows [`TX`] in a batch across trees. It contains the names of the trees, as in `orders,stock`.
pub const TX_TREES: &str = "tw-tx-trees";
/// The header with the name of the tree. A source skips the messages that come from its own tree.
pub const TREE: &str = "tw-tree";
/// The header with the position of a stream item. The key of its message is the path of the stream.
pub const POSITION: &str = "tw-position";

/// The length of the largest `u64` in decimal.
const MAX_DIGITS: usize = 20;

/// The headers of a message, as names and values in the order in which they are sent.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Headers {
    /// All values, concatenated.
    text: String,
    /// Each name, with the offset in `text` at which its value ends.
    ends: Vec<(&'static str, usize)>,
}

impl Clone for Headers {
    fn clone(&self) -> Self {
        Self { text: self.text.clone(), ends: self.ends.clone() }
    }

    fn clone_from(&mut self, source: &Self) {
        self.text.clone_from(&source.text);
        self.ends.clone_from(&source.ends);
    }
}

impl Headers {
    /// Returns an iterator over the names and values.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let mut start = 0;
        self.ends
            .iter()
            .map(move |(name, end)| (*name, &self.text[std::mem::replace(&mut start, *end)..*end]))
    }

    /// Returns the value of the header `name`, if it is present.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.iter().find(|(known, _)| *known == name).map(|(_, text)| text)
    }

    /// Returns the number of headers.
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    /// Returns `true` if there are no headers.
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    pub(super) fn clear(&mut self) {
        self.text.clear();
        self.ends.clear();
    }

    pub(super) fn push(&mut self, name: &'static str, text: fmt::Arguments<'_>) {
        self.text.write_fmt(text).expect("writing to a string does not fail");
        self.end(name);
    }

    /// Appends text to the value of the next header. This is several times as fast as [`push`](Self::push).
    fn text(&mut self, text: &str) -> &mut Self {
        self.text.push_str(text);
        self
    }

    /// Appends a number, in decimal, to the value of the next header.
    fn number(&mut self, number: impl Into<u64>) -> &mut Self {
        let (mut digits, mut rest) = ([b'0'; MAX_DIGITS], number.into());
        let mut start = MAX_DIGITS;
        loop {
            start -= 1;
            digits[start] += (rest % 10) as u8;
            rest /= 10;
            if rest == 0 {
                return self.text(str::from_utf8(&digits[start..]).expect("digits are ASCII"));
            }
        }
    }

    /// Adds a header whose value is everything that was appended since the previous one.
    fn end(&mut self, name: &'static str) {
        self.ends.push((name, self.text.len()));
    }
}

/// Builds the headers of changes, and caches the names of origins.
#[derive(Debug, Default)]
pub(super) struct Stamp {
    /// The headers to send, or `None` for all.
    chosen: Option<Vec<HeaderName>>,
    origins: Vec<(OriginTag, String)>,
    /// The value of [`TREE`], if the destination gets that header.
    pub(super) tree: Option<TreeName>,
}

impl Stamp {
    pub(super) fn new(chosen: Option<Vec<HeaderName>>) -> Self {
        Self { chosen, origins: Vec::new(), tree: None }
    }

    /// Writes the headers of a change.
    pub(super) fn write(&mut self, view: &dyn ChangeView, change: &Change, into: &mut Headers) {
        let op = match change.kind {
            Kind::Set => "set",
            Kind::Delete => "delete",
            Kind::DeleteRange => "delete_range",
            Kind::Mark => "mark",
        };
        let at = self.origin(view, change.version.origin);
        let (name, chosen) = (&self.origins[at].1, &self.chosen);
        let is_chosen = |header| chosen.as_ref().is_none_or(|chosen| chosen.contains(&header));
        let dot = change.dot.filter(|_| is_chosen(HeaderName::Dot));
        into.clear();
        if is_chosen(HeaderName::Origin) || dot.is_none() {
            into.text(name).end(ORIGIN);
        }
        let hlc_start = into.text.len();
        into.number(change.version.hlc.get()).end(HLC);
        let hlc = hlc_start..into.text.len();
        if let Some(dot) = dot {
            into.text(name).text("/").number(dot.partition.get()).text("/").number(dot.offset.get()).end(DOT);
        }
        if is_chosen(HeaderName::Op) {
            into.text(op).end(OP);
        }
        if let Some(tree) = &self.tree {
            into.text(tree.as_str()).end(TREE);
        }
        if let Some(deadline) = change.deadline_ms.filter(|_| is_chosen(HeaderName::Deadline)) {
            into.number(deadline).end(DEADLINE);
        }
        if let Some(BatchPart { index, total }) = change.part.filter(|_| is_chosen(HeaderName::Tx)) {
            into.text.extend_from_within(hlc);
            into.text("@").text(name).text(" ").number(index).text("/").number(total).end(TX);
            if let Some(trees) = tree_names(view, change) {
                into.text(&trees.join(",")).end(TX_TREES);
            }
        }
    }

    /// Returns the index of an origin in the cache, adding it if necessary.
    fn origin(&mut self, view: &dyn ChangeView, origin: OriginTag) -> usize {
        let known = self.origins.iter().position(|(known, _)| *known == origin);
        known.unwrap_or_else(|| {
            self.origins.push((origin, view.origin_name(origin)));
            self.origins.len() - 1
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_of_any_length_is_written_in_decimal() {
        let powers = (0..20).map(|exponent| 10_u64.pow(exponent));
        for number in powers.flat_map(|power| [power - 1, power]).chain([u64::MAX]) {
            let mut headers = Headers::default();
            headers.text("set").end(OP);
            headers.text("eu/").number(number).end(DOT);
            assert_eq!(Vec::from_iter(headers.iter()), [(OP, "set"), (DOT, &*format!("eu/{number}"))]);
        }
    }
}
