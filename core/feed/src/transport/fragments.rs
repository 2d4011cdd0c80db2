//! Cuts a part of a page into fragments that suit a slow line, and joins them again. Does no I/O.
//!
//! A part contains whole blocks, so it can take minutes to cross a slow line, and nothing shows meanwhile that the line
//! works. A fragment is a `Page` with the ID 0, whose `packed` has the next bytes of the encoded part.
//! Fragments require the capability [`RECEIPTS`](super::wire::RECEIPTS).

use bytes::Bytes;
use prost::Message;

use super::marks::violation;
use super::wire;
use crate::error::LinkError;

/// Returns whether a message is a fragment. The IDs of pages start at 1.
pub fn is_fragment(message: &wire::Page) -> bool {
    message.page_id == 0
}

/// Returns the number of bytes that a receipt counts for a message. The fragments of a part add up to the part.
pub fn counted_bytes(message: &wire::Page) -> usize {
    if is_fragment(message) { message.packed.len() } else { message.encoded_len() }
}

/// Cuts the parts of one session.
#[derive(Debug, Default)]
pub struct FragmentCutter {
    rest: Bytes,
    next_number: u32,
}

impl FragmentCutter {
    /// Returns how many bytes of the current part are left.
    pub fn remaining(&self) -> usize {
        self.rest.len()
    }

    /// Starts the next part.
    pub fn start(&mut self, part: &wire::Page) {
        debug_assert!(self.rest.is_empty(), "the fragments of two parts never mix");
        self.rest = part.encode_to_vec().into();
    }

    /// Returns a fragment with the next `bytes`, of which there must be at least that many.
    pub fn cut(&mut self, bytes: usize) -> wire::Page {
        let (packed, part) = (self.rest.split_to(bytes), self.next_number);
        self.next_number = part.wrapping_add(1);
        wire::Page { part, packed, last: self.rest.is_empty(), ..wire::Page::default() }
    }
}

/// Joins the fragments of one session. Any error ends the session.
#[derive(Debug)]
pub struct FragmentJoiner {
    joined: Vec<u8>,
    next_number: u32,
    max_bytes: usize,
}

impl FragmentJoiner {
    /// Creates a joiner that refuses a part of more than `max_bytes`.
    pub fn new(max_bytes: usize) -> Self {
        Self { joined: Vec::new(), next_number: 0, max_bytes }
    }

    /// Returns whether a part is incomplete.
    pub fn is_midway(&self) -> bool {
        !self.joined.is_empty()
    }

    /// Takes a fragment or a whole part, and returns the part once it is complete.
    ///
    /// # Errors
    /// Returns `Protocol` if the message is out of sequence, or the part is too large or invalid.
    pub fn push(&mut self, message: wire::Page) -> Result<Option<wire::Page>, LinkError> {
        if !is_fragment(&message) && !self.is_midway() {
            return Ok(Some(message));
        }
        if !is_fragment(&message) || message.part != self.next_number || message.packed.is_empty() {
            return Err(violation(format!("expected fragment {} of the session", self.next_number)));
        }
        if self.joined.len() + message.packed.len() > self.max_bytes {
            return Err(violation(format!(
                "a part in fragments is over the limit of {} bytes",
                self.max_bytes
            )));
        }
        self.next_number = self.next_number.wrapping_add(1);
        self.joined.extend_from_slice(&message.packed);
        if !message.last {
            return Ok(None);
        }
        // The blocks keep this buffer alive, so it must not have spare capacity.
        let encoded = Bytes::from(std::mem::take(&mut self.joined).into_boxed_slice());
        let invalid = |error| violation("the fragments do not form a part of a page").with_source(error);
        wire::Page::decode(encoded).map(Some).map_err(invalid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part() -> wire::Page {
        let group = wire::PageGroup { closed: 7, blocks: vec![vec![9; 100].into()], more: false };
        wire::Page { page_id: 1, last: true, groups: vec![group], ..wire::Page::default() }
    }

    fn fragments(cutter: &mut FragmentCutter, bytes: usize) -> Vec<wire::Page> {
        cutter.start(&part());
        std::iter::from_fn(|| (cutter.remaining() > 0).then(|| cutter.cut(bytes.min(cutter.remaining()))))
            .collect()
    }

    #[test]
    fn a_part_arrives_whole_however_it_is_cut() {
        let (mut cutter, mut joiner) = (FragmentCutter::default(), FragmentJoiner::new(1_000));
        for bytes in 1..120 {
            let fragments = fragments(&mut cutter, bytes);
            assert_eq!(fragments.iter().map(counted_bytes).sum::<usize>(), counted_bytes(&part()));
            let parts: Vec<_> = fragments.into_iter().filter_map(|next| joiner.push(next).unwrap()).collect();
            assert_eq!(parts, [part()]);
            assert_eq!(joiner.push(part()).unwrap(), Some(part()));
        }
    }

    #[test]
    fn f52_fragments_that_are_out_of_sequence_too_large_or_invalid_are_refused() {
        let sent = fragments(&mut FragmentCutter::default(), 40);
        let empty = wire::Page { packed: Bytes::new(), ..sent[1].clone() };
        let early_end = wire::Page { last: true, ..sent[1].clone() };
        for second in [sent[0].clone(), sent[2].clone(), part(), empty, early_end] {
            let mut joiner = FragmentJoiner::new(1_000);
            assert_eq!(joiner.push(sent[0].clone()).unwrap(), None);
            joiner.push(second).unwrap_err();
        }
        let mut joiner = FragmentJoiner::new(79);
        joiner.push(sent[0].clone()).unwrap();
        assert!(joiner.push(sent[1].clone()).unwrap_err().to_string().contains("limit of 79 bytes"));
    }
}
