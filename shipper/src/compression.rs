//! [`PageCompressor`]: decides which pages to compress, and compresses them. Does no I/O.
//!
//! Compression costs CPU time, so it helps only when the link is the bottleneck. An acknowledgement suggests
//! this if pages are waiting, the window is full, few of its bytes are queued at the peer, and a full window
//! is slow to transfer, which is never the case on loopback or a short cable. When most acknowledgements
//! suggest it, the start of a page is compressed as a trial. If it does not shrink enough, the next pages are
//! sent uncompressed.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidewire_core::transport::{Packer, wire};

/// When to compress the pages sent to a peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Compression {
    /// Compress while the link is the bottleneck and compression makes the pages smaller.
    #[default]
    Auto,
    /// Never compress.
    None,
    /// Always compress with zstd, unless that does not make a page smaller.
    Zstd,
}

/// The largest ratio of compressed to original size at which compression is worthwhile.
const PAYS: f64 = 0.8;
/// The weight of past samples in the moving average.
const MEMORY: f64 = 15.0 / 16.0;
/// The fraction of slow samples above which the link counts as slow.
const MOSTLY: f64 = 0.75;
/// A full window that is acknowledged faster than this is on no slow link: 8 MiB in 40 ms are 200 MB/s.
const FAST: Duration = Duration::from_millis(40);
/// The initial and maximum number of pages sent uncompressed after one that did not shrink.
const REST: (u32, u32) = (8, 512);

/// The observations about the link at one acknowledgement.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LinkSample {
    /// A page waits because the window is full, not because the peer gives no credit.
    pub(crate) full: bool,
    /// Bytes in flight.
    pub(crate) in_flight: u64,
    /// The bytes in flight that are queued at the peer, estimated from its credit.
    pub(crate) at_peer: u64,
    /// The round-trip time of the most recently acknowledged page.
    pub(crate) took: Duration,
}

/// The compression state of one session.
#[derive(Debug)]
pub(crate) struct PageCompressor {
    mode: Compression,
    packer: Option<Packer>,
    /// The moving average of samples that suggest a slow link, from 0 to 1.
    slow: f64,
    /// The pages left to send uncompressed. `rest` is the number to skip after the next failed trial.
    rests: u32,
    rest: u32,
}

impl PageCompressor {
    /// Creates the compressor for a session. `agreed` is whether the peer can decompress.
    pub(crate) fn new(mode: Compression, agreed: bool) -> Self {
        let packs = agreed && mode != Compression::None;
        let packer = if packs { Packer::new() } else { None };
        Self { mode, packer, slow: 0.0, rests: 0, rest: REST.0 }
    }

    /// An acknowledgement came.
    pub(crate) fn see(&mut self, seen: LinkSample) {
        let slow = seen.full && seen.at_peer < seen.in_flight / 2 && seen.took >= FAST;
        self.slow = self.slow * MEMORY + if slow { 1.0 - MEMORY } else { 0.0 };
    }

    /// Compresses the parts of a page if that is worthwhile. Returns the number of bytes to send.
    pub(crate) fn pack(&mut self, parts: &mut [wire::Page], bytes: u64) -> u64 {
        let Some(packer) = &mut self.packer else { return bytes };
        let always = self.mode == Compression::Zstd;
        if !always && self.slow < MOSTLY {
            return bytes;
        }
        if !always && self.rests > 0 {
            self.rests -= 1;
            return bytes;
        }
        let most = if always { 0.99 } else { PAYS };
        let mut sent = bytes;
        for (number, part) in parts.iter_mut().enumerate() {
            let (before, after) = packer.pack(part, most);
            sent = sent.saturating_sub(before.saturating_sub(after) as u64);
            if number == 0 && before == after && !always {
                self.rests = self.rest;
                self.rest = (self.rest * 2).min(REST.1);
                return sent;
            }
        }
        self.rest = REST.0;
        sent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SLOW: LinkSample =
        LinkSample { full: true, in_flight: 100, at_peer: 10, took: Duration::from_millis(80) };

    fn page(block: Vec<u8>) -> Vec<wire::Page> {
        let group = wire::PageGroup { closed: 1, blocks: vec![block.into()], more: false };
        vec![wire::Page { groups: vec![group], ..wire::Page::default() }]
    }

    fn packs(packing: &mut PageCompressor, block: &[u8]) -> bool {
        let mut parts = page(block.to_vec());
        let sent = packing.pack(&mut parts, block.len() as u64);
        assert_eq!(parts[0].packed.is_empty(), sent == block.len() as u64);
        !parts[0].packed.is_empty()
    }

    fn after(mode: Compression, agreed: bool, seen: LinkSample) -> PageCompressor {
        let mut packing = PageCompressor::new(mode, agreed);
        (0..100).for_each(|_| packing.see(seen));
        packing
    }

    #[test]
    fn pages_are_packed_when_the_link_is_slow_and_never_else() {
        let text = b"a line of text ".repeat(500);
        let auto = |seen| packs(&mut after(Compression::Auto, true, seen), &text);
        assert!(auto(SLOW));
        assert!(!auto(LinkSample { full: false, ..SLOW }), "nothing waits for the window");
        assert!(!auto(LinkSample { at_peer: 60, ..SLOW }), "the peer is slow, not the link");
        assert!(!auto(LinkSample { took: Duration::from_millis(5), ..SLOW }), "a fast link");
        assert!(!packs(&mut after(Compression::Auto, false, SLOW), &text), "an older peer");
        assert!(!packs(&mut after(Compression::None, true, SLOW), &text));
        assert!(packs(&mut PageCompressor::new(Compression::Zstd, true), &text), "asked for");
        assert!(!packs(&mut PageCompressor::new(Compression::Zstd, false), &text));
    }

    #[test]
    fn a_link_that_became_fast_is_noticed() {
        let text = b"a line of text ".repeat(500);
        let mut packing = after(Compression::Auto, true, SLOW);
        (0..5).for_each(|_| packing.see(LinkSample { full: false, ..SLOW }));
        assert!(!packs(&mut packing, &text));
    }

    #[test]
    fn what_does_not_shrink_is_tried_more_and_more_seldom() {
        let random = tidewire_core::random::Random::from_seed(3);
        let noise: Vec<u8> = (0..8_000).flat_map(|_| random.next_u64().to_le_bytes()).collect();
        let text = b"a line of text ".repeat(500);
        let mut packing = after(Compression::Auto, true, SLOW);
        assert!(!packs(&mut packing, &noise));
        assert_eq!((0..8).filter(|_| packs(&mut packing, &text)).count(), 0);
        assert!(!packs(&mut packing, &noise), "tried again");
        assert_eq!((0..16).filter(|_| packs(&mut packing, &text)).count(), 0);
        assert!(packs(&mut packing, &text));
        assert!(packs(&mut packing, &text), "and then every page");
    }
}
