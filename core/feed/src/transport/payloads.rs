//! The frames that the checks of transports send, and how a frame that has arrived is compared with them.
//!
//! Their bytes vary by position and by frame, so that a piece in the wrong place or from another frame is noticed.

use std::sync::LazyLock;

use bytes::Bytes;

use super::wire::{Frame, Page, PageGroup, frame::Body};
use crate::random::Random;

/// Blocks start at one of this many offsets in the noise. It is a prime, so numbers in a row get different offsets.
const OFFSETS: u64 = 65_521;
/// Most blocks are slices of this, which makes them cheap to create.
static NOISE: LazyLock<Bytes> = LazyLock::new(|| noise(1280 * 1024));

fn noise(size: usize) -> Bytes {
    let (mut bytes, mut state) = (Vec::with_capacity(size + 8), Random::from_seed(1).id());
    while bytes.len() < size {
        // Xorshift does not repeat within any frame.
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        bytes.extend_from_slice(&state.to_le_bytes());
    }
    bytes.into()
}

/// A page with one block of `size` bytes. Its session is `number`.
pub(super) fn page(number: u64, size: usize) -> Frame {
    let start = usize::try_from(number % OFFSETS * 7919 % OFFSETS).expect("a small offset");
    let source = if start + size <= NOISE.len() { NOISE.clone() } else { noise(start + size) };
    let groups =
        vec![PageGroup { closed: number, blocks: vec![source.slice(start..start + size)], more: false }];
    Frame::new(number, Body::Page(Page { page_id: number, groups, ..Page::default() }))
}

/// The largest page whose encoding takes at most `frame_bytes`. That is the exact size, except next to the few sizes at
/// which a length prefix grows.
pub(super) fn page_of_encoded_size(number: u64, frame_bytes: usize) -> Frame {
    let overhead = page(number, frame_bytes).byte_len() - frame_bytes;
    let size = frame_bytes.saturating_sub(overhead);
    // A smaller block may have shorter length prefixes, of which there are three.
    let mut candidates = (size..=size + 3).rev().map(|size| page(number, size));
    candidates.find(|frame| frame.byte_len() <= frame_bytes).unwrap_or_else(|| page(number, 0))
}

fn block(frame: &Frame) -> Option<&Bytes> {
    let Some(Body::Page(page)) = &frame.body else { return None };
    page.groups.first()?.blocks.first()
}

/// Checks that a page is one that [`page`] returns.
pub(super) fn assert_intact(frame: &Frame) {
    if let Some(block) = block(frame) {
        assert_same(Some(frame), &page(frame.session, block.len()));
    }
}

/// Checks that `received` is `sent`, and otherwise says how they differ, without printing their bytes.
pub(super) fn assert_same(received: Option<&Frame>, sent: &Frame) {
    assert!(
        received == Some(sent),
        "expected the frame with session {:#x} and {} bytes, but {}",
        sent.session,
        sent.byte_len(),
        difference(received, sent)
    );
}

fn difference(received: Option<&Frame>, sent: &Frame) -> String {
    let Some(received) = received else { return "the stream ended".to_owned() };
    if (received.session, received.byte_len()) != (sent.session, sent.byte_len()) {
        return format!("one with session {:#x} and {} bytes arrived", received.session, received.byte_len());
    }
    let same =
        received.to_bytes().iter().zip(&sent.to_bytes()).take_while(|(left, right)| left == right).count();
    format!("its content differs from byte {same} on; check how frames are split and joined")
}
