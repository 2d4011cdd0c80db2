//! [`Damage`]: makes a transport change the bytes of frames, and lose, repeat and swap whole frames.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;
use tidewire_core::error::LinkError;
use tidewire_core::random::Random;
use tidewire_core::transport::wire::{Frame, frame::Body};
use tidewire_core::transport::{Link, LinkReceiver, TappedTransport, Transport};

/// The number of kinds of frames in the protocol.
const KINDS: usize = 17;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    FlipBits,
    SwapBytes,
    DropBytes,
    RepeatBytes,
    DropFrame,
    RepeatFrame,
    SwapFrames,
}

/// Flipped and swapped bytes most often leave a frame that can be decoded, so they are chosen twice as often.
const FAULTS: [Fault; 9] = [
    Fault::FlipBits,
    Fault::FlipBits,
    Fault::SwapBytes,
    Fault::SwapBytes,
    Fault::DropBytes,
    Fault::RepeatBytes,
    Fault::DropFrame,
    Fault::RepeatFrame,
    Fault::SwapFrames,
];

/// How often each fault has hit each kind of frame.
#[derive(Debug, Default)]
pub(super) struct Hits(BTreeMap<&'static str, BTreeMap<Fault, u32>>);

impl Hits {
    pub(super) fn add(&mut self, other: &Self) {
        for (kind, faults) in &other.0 {
            for (fault, count) in faults {
                *self.0.entry(kind).or_default().entry(*fault).or_default() += count;
            }
        }
    }

    /// Returns whether the bytes of every kind of frame were changed, and every fault has occurred.
    pub(super) fn cover_each_kind_and_fault(&self) -> bool {
        let changed = self.0.values().filter(|faults| faults.keys().any(|fault| *fault < Fault::DropFrame));
        let occurred: BTreeSet<&Fault> = self.0.values().flat_map(BTreeMap::keys).collect();
        changed.count() == KINDS && FAULTS.iter().all(|fault| occurred.contains(fault))
    }

    /// Returns whether every fault has hit every kind of frame.
    pub(super) fn cover_each_combination(&self) -> bool {
        let has_all = |faults: &&BTreeMap<Fault, u32>| FAULTS.iter().all(|fault| faults.contains_key(fault));
        self.0.values().filter(has_all).count() == KINDS
    }
}

/// The faults of all sites of one run. Clones share their state.
#[derive(Clone)]
pub(super) struct Damage {
    random: Random,
    /// The hits so far, or `None` while nothing is damaged.
    hits: Arc<Mutex<Option<Hits>>>,
}

impl Damage {
    pub(super) fn new(random: Random) -> Self {
        Self { random, hits: Arc::default() }
    }

    pub(super) fn start(&self) {
        *self.hits.lock() = Some(Hits::default());
    }

    pub(super) fn stop(&self) -> Hits {
        self.hits.lock().take().unwrap_or_default()
    }

    /// Returns a transport that damages the frames that it receives.
    pub(super) fn wrap(&self, inner: Arc<dyn Transport>) -> Arc<dyn Transport> {
        let damage = self.clone();
        let tap = move |link| damage.link(link);
        Arc::new(TappedTransport::new(inner).on_dial(tap.clone()).on_accept(tap))
    }

    fn link(&self, link: Link) -> Link {
        let receiver = DamagingReceiver {
            inner: link.receiver,
            damage: self.clone(),
            ready: VecDeque::new(),
            held: None,
        };
        Link { receiver: Box::new(receiver), ..link }
    }

    /// Chooses the fault of a frame. A kind that has not been hit yet is likely to be, however rare it is.
    fn fault_for(&self, frame: &Frame) -> Option<Fault> {
        let mut hits = self.hits.lock();
        let (hits, kind) = (&mut hits.as_mut()?.0, kind_of(frame.body.as_ref()?));
        let chance = match kind {
            "ack" | "heartbeat" => 0.01,
            "append request" | "append answer" => 0.15,
            _ if hits.contains_key(kind) => 0.02,
            "reports" | "holdings" => 0.05,
            _ => 0.4,
        };
        let fault = self.random.chance(chance).then(|| FAULTS[self.below(FAULTS.len())])?;
        *hits.entry(kind).or_default().entry(fault).or_default() += 1;
        Some(fault)
    }

    fn below(&self, limit: usize) -> usize {
        usize::try_from(self.random.below(limit as u64)).expect("below the limit")
    }

    fn change_bytes(&self, frame: &Frame, fault: Fault) -> Result<Frame, LinkError> {
        let mut bytes = frame.to_bytes().to_vec();
        let start = self.below(bytes.len());
        let end = start + 1 + self.below((bytes.len() - start).min(40));
        match fault {
            Fault::FlipBits => {
                for _ in 0..=self.below(3) {
                    let at = self.below(bytes.len());
                    bytes[at] ^= 1 << self.below(8);
                }
            }
            Fault::SwapBytes => bytes[start..end].rotate_left((end - start) / 2),
            Fault::DropBytes => bytes = [&bytes[..start], &bytes[end..]].concat(),
            _ => bytes = [&bytes[..end], &bytes[start..]].concat(),
        }
        Frame::from_bytes(bytes.into())
    }
}

fn kind_of(body: &Body) -> &'static str {
    match body {
        Body::Hello(_) => "hello",
        Body::Welcome(_) => "welcome",
        Body::Refusal(_) => "refusal",
        Body::Page(_) => "page",
        Body::Heartbeat(_) => "heartbeat",
        Body::Holdings(_) => "holdings",
        Body::Ack(_) => "ack",
        Body::Goodbye(_) => "goodbye",
        Body::SnapshotBegin(_) => "snapshot begin",
        Body::SnapshotChunk(_) => "snapshot chunk",
        Body::SnapshotEnd(_) => "snapshot end",
        Body::DigestRequest(_) => "digest request",
        Body::RangeDigests(_) => "range digests",
        Body::RangeEntries(_) => "range entries",
        Body::AppendRequest(_) => "append request",
        Body::AppendAnswer(_) => "append answer",
        Body::Reports(_) => "reports",
    }
}

struct DamagingReceiver {
    inner: Box<dyn LinkReceiver>,
    damage: Damage,
    ready: VecDeque<Frame>,
    /// A frame that the next one overtakes.
    held: Option<Frame>,
}

#[async_trait]
impl LinkReceiver for DamagingReceiver {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        while self.ready.is_empty() {
            let Some(frame) = self.inner.receive().await? else { return Ok(None) };
            let overtaken = self.held.take();
            match self.damage.fault_for(&frame) {
                None => self.ready.push_back(frame),
                Some(Fault::DropFrame) => {}
                Some(Fault::RepeatFrame) => self.ready.extend([frame.clone(), frame]),
                Some(Fault::SwapFrames) => self.held = Some(frame),
                Some(fault) => self.ready.push_back(self.damage.change_bytes(&frame, fault)?),
            }
            self.ready.extend(overtaken);
        }
        Ok(self.ready.pop_front())
    }

    fn admitted(&mut self) {
        self.inner.admitted();
    }
}
