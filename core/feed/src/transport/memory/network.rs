//! [`MemNetwork`]: the network that the sites of one simulation share, and its fault controls.

use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::fault::Wire;
use super::pipe::{Pipe, PipeEnd, PipeReceiver, PipeSender};
use super::transport::MemTransport;
use crate::error::{LinkError, LinkErrorKind};
use crate::id::ClusterId;
use crate::random::Random;
use crate::small_map::SmallMap;
use crate::transport::link::Link;

/// Bytes that may be on the way in one direction of a link; a single larger frame passes alone.
const WINDOW_BYTES: usize = 1024 * 1024;
/// Links that may wait to be accepted by one endpoint.
pub(super) const BACKLOG: usize = 64;
/// How long a link lives through a cut before both ends take the other for dead: the keep-alive of a real transport.
pub(super) const SILENCE: Duration = Duration::from_secs(20);

pub(super) struct NetworkState {
    pub(super) random: Random,
    window: usize,
    default_wire: Wire,
    wires: SmallMap<(ClusterId, ClusterId), Wire>,
    pub(super) listeners: SmallMap<ClusterId, (u64, mpsc::Sender<Link>)>,
    pipes: Vec<Weak<Pipe>>,
    pub(super) next_number: u64,
}

/// An in-memory network of named endpoints. Cheap to clone, and clones share the same network.
#[derive(Clone)]
pub struct MemNetwork {
    pub(super) state: Arc<Mutex<NetworkState>>,
}

impl std::fmt::Debug for MemNetwork {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MemNetwork").field("open_links", &self.open_links()).finish()
    }
}

impl MemNetwork {
    /// Creates a network with no delays and no faults.
    pub fn new(random: &Random) -> Self {
        let state = NetworkState {
            random: random.fork(),
            window: WINDOW_BYTES,
            default_wire: Wire::default(),
            wires: SmallMap::new(),
            listeners: SmallMap::new(),
            pipes: Vec::new(),
            next_number: 0,
        };
        Self { state: Arc::new(Mutex::new(state)) }
    }

    /// Limits the bytes in flight in each direction of links that are opened later.
    #[must_use]
    pub fn with_window(self, bytes: usize) -> Self {
        self.state.lock().window = bytes;
        self
    }

    /// Returns the transport of a site on this network. Its address is `mem://` followed by the site's name.
    pub fn endpoint(&self, cluster: &ClusterId) -> MemTransport {
        MemTransport::new(self.clone(), cluster.clone())
    }

    /// Delays each frame between two sites by a random time between `shortest` and `longest`. Order is preserved.
    pub fn set_delay(&self, a: &ClusterId, b: &ClusterId, shortest: Duration, longest: Duration) {
        self.both_ways(a, b, |wire| wire.delay = (shortest, longest.max(shortest)));
    }

    /// Limits each direction between two sites to `bytes_per_second`, or removes the limit if that is 0. The frames of
    /// all their links wait in one queue, as they do in a socket that the links share.
    pub fn set_rate(&self, a: &ClusterId, b: &ClusterId, bytes_per_second: u64) {
        self.both_ways(a, b, |wire| wire.rate = bytes_per_second);
    }

    /// Sets the probability that a frame between two sites breaks its link, which loses all frames in flight.
    pub fn set_break_chance(&self, a: &ClusterId, b: &ClusterId, chance: f64) {
        self.both_ways(a, b, |wire| wire.break_chance = chance);
    }

    /// Sets the probabilities that a frame between two sites is duplicated, and that it overtakes the previous frame. A
    /// real stream does neither, but a session must survive both.
    pub fn set_adversary(&self, a: &ClusterId, b: &ClusterId, repeat: f64, reorder: f64) {
        self.both_ways(a, b, |wire| (wire.repeat_chance, wire.reorder_chance) = (repeat, reorder));
    }

    /// Sets the delay and the break probability for every pair of sites that has no settings of its own yet.
    pub fn set_default(&self, shortest: Duration, longest: Duration, break_chance: f64) {
        let mut state = self.state.lock();
        state.default_wire.delay = (shortest, longest.max(shortest));
        state.default_wire.break_chance = break_chance;
    }

    /// Blocks all traffic between two sites. Frames wait, links break after 20 s of silence, and dials time out.
    pub fn cut(&self, a: &ClusterId, b: &ClusterId) {
        self.cut_one_way(a, b);
        self.cut_one_way(b, a);
    }

    /// Like [`cut`](Self::cut), but for one direction only.
    pub fn cut_one_way(&self, from: &ClusterId, to: &ClusterId) {
        let now = Instant::now();
        self.change(from, to, |wire| wire.cut_since = wire.cut_since.or(Some(now)));
    }

    /// Ends every cut between two sites, so that waiting frames arrive.
    pub fn heal(&self, a: &ClusterId, b: &ClusterId) {
        self.both_ways(a, b, |wire| wire.cut_since = None);
    }

    /// Ends every fault: cuts, breaks, repeats and reorders. Delays and rates stay.
    pub fn heal_all(&self) {
        {
            let mut state = self.state.lock();
            let NetworkState { wires, default_wire, .. } = &mut *state;
            for wire in wires.values_mut().chain([default_wire]) {
                *wire = Wire { delay: wire.delay, rate: wire.rate, free_at: wire.free_at, ..Wire::default() };
            }
        }
        self.wake(|_| true);
    }

    /// Immediately breaks the links between two sites and notifies both ends. New dials still succeed.
    pub fn break_links(&self, a: &ClusterId, b: &ClusterId) {
        self.break_where(|pipe| pipe.joins(a, b), "the connection was reset");
    }

    /// Simulates a crash of a site's process. Its links break, frames in flight are lost, and it accepts no links until
    /// it listens again.
    pub fn kill(&self, cluster: &ClusterId) {
        self.state.lock().listeners.remove(cluster);
        self.break_where(|pipe| pipe.touches(cluster), "the connection was reset by a dead process");
    }

    /// Returns the number of open link directions, so that tests can check for leaks.
    pub fn open_links(&self) -> usize {
        self.pipes().iter().filter(|pipe| pipe.is_open()).count()
    }

    /// The state of one direction now.
    pub(super) fn wire(&self, from: &ClusterId, to: &ClusterId) -> Wire {
        self.state.lock().wire(from, to).clone()
    }

    /// Returns when a frame of `bytes` that is sent now has passed the limited rate of its direction.
    pub(super) fn queue(&self, from: &ClusterId, to: &ClusterId, bytes: usize) -> Instant {
        let mut state = self.state.lock();
        let wire = state.wires.get_mut(&(from.clone(), to.clone())).filter(|wire| wire.rate > 0);
        wire.map_or_else(Instant::now, |wire| wire.queue(bytes, Instant::now()))
    }

    /// Joins two clusters by a new link; the first end is the caller's.
    pub(super) fn join(&self, from: &ClusterId, to: &ClusterId) -> (Link, Link) {
        let mut state = self.state.lock();
        state.pipes.retain(|pipe| pipe.strong_count() > 0);
        let window = state.window;
        let mut pipe = |from: &ClusterId, to: &ClusterId| {
            let pipe = Arc::new(Pipe::new(from.clone(), to.clone(), window, state.random.fork()));
            state.pipes.push(Arc::downgrade(&pipe));
            pipe
        };
        let (there, back) = (pipe(from, to), pipe(to, from));
        let end = |out: &Arc<Pipe>, back: &Arc<Pipe>| Link {
            sender: Box::new(PipeSender::new(self.clone(), out.clone(), back.clone())),
            receiver: Box::new(PipeReceiver::new(self.clone(), back.clone(), out.clone())),
            remote: format!("mem://{}", out.to),
        };
        (end(&there, &back), end(&back, &there))
    }

    fn both_ways(&self, a: &ClusterId, b: &ClusterId, change: impl Fn(&mut Wire)) {
        self.change(a, b, &change);
        self.change(b, a, &change);
    }

    fn change(&self, from: &ClusterId, to: &ClusterId, change: impl FnOnce(&mut Wire)) {
        {
            let mut state = self.state.lock();
            let default = state.default_wire.clone();
            change(state.wires.entry((from.clone(), to.clone())).or_insert(default));
        }
        self.wake(|pipe| pipe.joins(from, to));
    }

    fn wake(&self, which: impl Fn(&Pipe) -> bool) {
        for pipe in self.pipes() {
            if which(&pipe) {
                pipe.wake();
            }
        }
    }

    fn break_where(&self, which: impl Fn(&Pipe) -> bool, why: &str) {
        for pipe in self.pipes() {
            if which(&pipe) {
                pipe.end(PipeEnd::Broken(LinkError::new(LinkErrorKind::Unreachable, why)));
            }
        }
    }

    fn pipes(&self) -> Vec<Arc<Pipe>> {
        self.state.lock().pipes.iter().filter_map(Weak::upgrade).collect()
    }
}

impl NetworkState {
    fn wire(&self, from: &ClusterId, to: &ClusterId) -> &Wire {
        self.wires.get(&(from.clone(), to.clone())).unwrap_or(&self.default_wire)
    }
}
