//! [`PageCompressor`]: decides which pages to compress, and compresses them. Does no I/O.
//!
//! Bytes between sites cost time and often money, so by default only a link within a local network is not compressed.

use serde::{Deserialize, Serialize};
use tidewire_core::transport::fragments::counted_bytes;
use tidewire_core::transport::{Packer, wire};

use crate::line::Line;

/// When to compress the pages sent to a peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Compression {
    /// Compress, unless the shortest round trip is under 2 ms or the data does not shrink.
    #[default]
    Auto,
    /// Never compress.
    None,
    /// Always compress with zstd, unless that does not make a page smaller.
    Zstd,
}

/// The largest ratio of compressed to original size at which `Auto` and `Zstd` use the result.
const AUTO_RATIO: f64 = 0.8;
const ZSTD_RATIO: f64 = 0.99;
/// A smaller part shrinks far more in the transport's stream, which can refer to earlier frames, than by itself.
const STREAM_PART_BYTES: usize = 4 * 1024;

/// The compression state of one session.
#[derive(Debug)]
pub(crate) struct PageCompressor {
    mode: Compression,
    /// Whether the transport compresses small frames.
    pub(crate) has_stream: bool,
}

impl PageCompressor {
    /// Creates the compressor for a session. `agreed` is whether the peer can decompress.
    pub(crate) fn new(mode: Compression, agreed: bool) -> Self {
        Self { mode: if agreed { mode } else { Compression::None }, has_stream: false }
    }

    /// Returns whether a link on this line is compressed.
    pub(crate) fn is_on(&self, line: &Line) -> bool {
        self.mode == Compression::Zstd || self.mode == Compression::Auto && !line.is_local()
    }

    /// Compresses the parts of a page that shrink enough. Returns the number of bytes saved.
    pub(crate) fn compress(&self, parts: &mut [wire::Page], line: &Line) -> u64 {
        let ratio = if self.mode == Compression::Zstd { ZSTD_RATIO } else { AUTO_RATIO };
        // The tables live only for one page, because a site may have thousands of idle links.
        let (mut packer, mut saved) = (None, 0);
        for part in parts.iter_mut().filter(|_| self.is_on(line)) {
            // The transport does not compress fragments.
            let bytes = counted_bytes(part);
            let is_for_stream =
                self.has_stream && bytes < STREAM_PART_BYTES && line.piece_bytes(bytes) == bytes;
            if !is_for_stream && let Some(packer) = packer.get_or_insert_with(Packer::new) {
                let (before, after) = packer.pack(part, ratio);
                saved += before.saturating_sub(after) as u64;
            }
        }
        saved
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn compresses(compressor: &PageCompressor, block: &[u8], round_trip_ms: u64) -> bool {
        let group = wire::PageGroup { closed: 1, blocks: vec![block.to_vec().into()], more: false };
        let mut parts = [wire::Page { page_id: 1, groups: vec![group], ..wire::Page::default() }];
        let saved =
            compressor.compress(&mut parts, &Line::new(true, Duration::from_millis(round_trip_ms), u64::MAX));
        assert_eq!(parts[0].packed.is_empty(), saved == 0);
        saved > 0
    }

    #[test]
    fn auto_compresses_everywhere_but_on_a_local_network() {
        let text = b"a line of text ".repeat(500);
        for (mode, agreed, near_and_far) in [
            (Compression::Auto, true, [false, true]),
            (Compression::Zstd, true, [true, true]),
            (Compression::None, true, [false, false]),
            (Compression::Auto, false, [false, false]),
            (Compression::Zstd, false, [false, false]),
        ] {
            let compressor = PageCompressor::new(mode, agreed);
            assert_eq!([1, 2].map(|round_trip| compresses(&compressor, &text, round_trip)), near_and_far);
        }
    }

    #[test]
    fn data_that_does_not_shrink_is_sent_as_it_is_and_does_not_affect_later_pages() {
        let random = tidewire_core::random::Random::from_seed(3);
        let noise: Vec<u8> = (0..8_000).flat_map(|_| random.next_u64().to_le_bytes()).collect();
        let compressor = PageCompressor::new(Compression::Auto, true);
        assert!(!compresses(&compressor, &noise, 80));
        assert!(compresses(&compressor, &b"a line of text ".repeat(500), 80));
    }

    #[test]
    fn small_parts_are_left_to_a_transport_that_compresses_them() {
        let compressor = PageCompressor { has_stream: true, ..PageCompressor::new(Compression::Auto, true) };
        assert!(!compresses(&compressor, &b"a line of text ".repeat(200), 80));
        assert!(compresses(&compressor, &b"a line of text ".repeat(200), 1_000), "it is sent in fragments");
        assert!(compresses(&compressor, &b"a line of text ".repeat(500), 80));
    }
}
