//! [`FrameChecks`]: puts a checksum on each frame that a link sends, and checks those that it receives.
//!
//! The checksum travels in the upper half of a frame's session number, mixed with the frame's position on the link.
//! The caller's first frame has session 0, so its checksum is a capability of the Hello.
//!
//! Release 0.3 and earlier use no checksums. Only their handshake passes, so that the link is refused with the upgrade step.
//! The first frame in each direction says in two separate places that its sender uses checksums. A frame that has only
//! one of them is damaged, so damage does not make a site look like such a release. `docs/internals/format.md` has the details.

use tidewire_core::transport::frame_checksum::frame_checksum;
use tidewire_core::transport::is_older_release;
use tidewire_core::transport::wire::{self, Frame, frame::Body};

/// The capability that offers checksums. In a Hello it is followed by the number of the link.
const OFFER: &str = "frame_checksums";
/// The start of the capability that holds the checksum of the caller's first frame.
const FIRST_CHECKSUM: &str = "checksum_crc32c=";
/// Marks a first reply that has no list of capabilities.
const MARKER: &str = " [checksums]";
/// The half of the session field that holds the session number.
const SESSION_BITS: u64 = 0xFFFF_FFFF;
/// Spreads consecutive positions over all bits, so that a flipped bit does not look like a neighboring position.
const POSITION_FACTOR: u64 = 0x9E37_79B1;
/// How far from the expected position a frame is still recognized as repeated or early.
const WINDOW: u64 = 256;

/// One end of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LinkEnd {
    /// The site that dialled, with a number that none of its other links has.
    Caller(u64),
    Callee,
}

/// What a received frame is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The next frame of the link, as it was sent.
    Next,
    /// An intact copy of an earlier frame.
    Repeated,
    /// An intact frame, but earlier ones have not arrived.
    Early,
    Damaged,
}

/// The checksums and positions of both directions of one link.
#[derive(Debug)]
pub(super) struct FrameChecks {
    end: LinkEnd,
    /// The checksum of the caller's first frame. It seeds all later ones, so a frame of another link does not pass.
    seed: u32,
    /// Whether the first frame of the remote end has shown that it uses no checksums. No further frame passes.
    is_peer_older: bool,
    sent: u64,
    received: u64,
}

impl FrameChecks {
    pub(super) fn new(end: LinkEnd) -> Self {
        Self { end, seed: 0, is_peer_older: false, sent: 0, received: 0 }
    }

    pub(super) fn is_peer_older(&self) -> bool {
        self.is_peer_older
    }

    /// Returns whether the remote end may be any program, because it has called and not sent a valid frame yet.
    pub(super) fn is_stranger(&self) -> bool {
        self.end == LinkEnd::Callee && self.received == 0
    }

    /// Prepares the next frame to send. Call [`count_sent`](Self::count_sent) once the transport has taken it.
    pub(super) fn protect(&mut self, frame: &mut Frame) {
        match (self.end, self.sent) {
            (LinkEnd::Caller(link), 0) => return self.offer(frame, link),
            _ if self.is_peer_older => return,
            (LinkEnd::Callee, 0) => add_marker(frame),
            _ => {}
        }
        let sum = frame_checksum(self.seed_of(self.end == LinkEnd::Callee), frame);
        frame.session |= stamp(sum, self.sent) << 32;
    }

    pub(super) fn count_sent(&mut self) {
        self.sent += 1;
    }

    /// Checks a received frame. If it is the next one, it is left as it was before the sender protected it.
    pub(super) fn check(&mut self, frame: &mut Frame) -> Verdict {
        let found = frame.session >> 32;
        frame.session &= SESSION_BITS;
        let verdict = match (self.end, found) {
            _ if self.is_peer_older => Verdict::Damaged,
            (LinkEnd::Callee, 0) => self.check_hello(frame),
            (LinkEnd::Callee, _) if self.received == 0 => Verdict::Damaged,
            (LinkEnd::Caller(_), 0) if self.received == 0 && is_older_reply(frame) => {
                self.is_peer_older = true;
                Verdict::Next
            }
            _ => self.check_stamp(frame, found),
        };
        self.received += u64::from(verdict == Verdict::Next);
        verdict
    }

    fn seed_of(&self, is_from_callee: bool) -> u64 {
        u64::from(self.seed) | (u64::from(is_from_callee) << 32)
    }

    fn offer(&mut self, frame: &mut Frame, link: u64) {
        let Some(hello) = hello_in(frame) else { return };
        hello.capabilities.insert(0, format!("{OFFER}={link}"));
        self.seed = frame_checksum(0, frame);
        if let Some(hello) = hello_in(frame) {
            hello.capabilities.push(format!("{FIRST_CHECKSUM}{:08x}", self.seed));
        }
    }

    fn check_hello(&mut self, frame: &mut Frame) -> Verdict {
        let is_first = self.received == 0;
        let Some(hello) = hello_in(frame) else { return Verdict::Damaged };
        // The remains of either capability count as an offer.
        let is_offer = |name: &String| name.contains("checksum") || name.contains("crc32c");
        if is_first && !hello.capabilities.iter().any(is_offer) && is_older_release(&hello.capabilities) {
            self.is_peer_older = true;
            return Verdict::Next;
        }
        let stated = hello.capabilities.pop();
        let sum = frame_checksum(0, frame);
        if stated != Some(format!("{FIRST_CHECKSUM}{sum:08x}")) {
            return Verdict::Damaged;
        }
        if !is_first {
            return if sum == self.seed { Verdict::Repeated } else { Verdict::Damaged };
        }
        self.seed = sum;
        if let Some(hello) = hello_in(frame) {
            hello.capabilities.retain(|name| !name.starts_with(OFFER));
        }
        Verdict::Next
    }

    fn check_stamp(&self, frame: &mut Frame, found: u64) -> Verdict {
        let sum = frame_checksum(self.seed_of(self.end != LinkEnd::Callee), frame);
        let (next, is_at) = (self.received, |position| stamp(sum, position) == found);
        if is_at(next) {
            if next == 0 {
                take_marker(frame);
            }
            Verdict::Next
        } else if (next.saturating_sub(WINDOW)..next).any(is_at) {
            Verdict::Repeated
        } else if (next..=next + WINDOW).any(is_at) {
            Verdict::Early
        } else {
            Verdict::Damaged
        }
    }
}

/// Combines a frame's checksum with its position. The result has 32 bits and is never 0.
fn stamp(sum: u32, position: u64) -> u64 {
    (position.wrapping_mul(POSITION_FACTOR).wrapping_add(sum.into()) & SESSION_BITS).max(1)
}

/// Returns the Hello of a caller's first frame.
pub(super) fn hello_in(frame: &mut Frame) -> Option<&mut wire::Hello> {
    match frame.body.as_mut()? {
        Body::Hello(hello) => Some(hello),
        Body::DigestRequest(request) => request.hello.as_mut(),
        Body::AppendRequest(request) => request.hello.as_mut(),
        _ => None,
    }
}

/// Marks the first reply of a link in its body.
fn add_marker(frame: &mut Frame) {
    match &mut frame.body {
        Some(Body::Welcome(welcome)) => welcome.capabilities.push(OFFER.to_owned()),
        Some(
            Body::Refusal(wire::Refusal { detail: text, .. })
            | Body::Goodbye(wire::Goodbye { reason: text, .. })
            | Body::AppendAnswer(wire::AppendAnswer { message: text, .. }),
        ) => text.push_str(MARKER),
        Some(Body::RangeDigests(digests)) => digests.interest.push(MARKER.into()),
        Some(Body::RangeEntries(entries)) => entries.ranges.push(u32::MAX),
        _ => {}
    }
}

/// Removes the marker, and returns whether there was one. Returns `None` if no link begins with such a reply.
fn take_marker(frame: &mut Frame) -> Option<bool> {
    Some(match frame.body.as_mut()? {
        Body::Welcome(welcome) => welcome.capabilities.pop_if(|name| name == OFFER).is_some(),
        Body::Refusal(wire::Refusal { detail: text, .. })
        | Body::Goodbye(wire::Goodbye { reason: text, .. })
        | Body::AppendAnswer(wire::AppendAnswer { message: text, .. }) => {
            text.strip_suffix(MARKER).map(str::len).inspect(|length| text.truncate(*length)).is_some()
        }
        Body::RangeDigests(digests) => digests.interest.pop_if(|prefix| *prefix == MARKER).is_some(),
        Body::RangeEntries(entries) => entries.ranges.pop_if(|range| *range == u32::MAX).is_some(),
        _ => return None,
    })
}

/// Returns whether a first reply without a checksum is the answer of an older release to a Hello.
fn is_older_reply(frame: &mut Frame) -> bool {
    let is_answer = match &frame.body {
        Some(Body::Welcome(welcome)) => {
            welcome.session == frame.session && is_older_release(&welcome.capabilities)
        }
        Some(Body::Refusal(_) | Body::Goodbye(_)) => true,
        _ => false,
    };
    is_answer && take_marker(frame) == Some(false)
}

#[cfg(test)]
#[path = "frame_checks_tests.rs"]
mod tests;
