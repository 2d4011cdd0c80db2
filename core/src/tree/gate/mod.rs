//! [`Gate`]: keeps a tree from giving an answer that it knows to be wrong.
//!
//! The gate has one slot for each [reason](GateReason), and the cluster fills them. Every request of a client passes the
//! gate, whichever interface it came through. Replication and the tree's upkeep do not wait at it, because they are the
//! work that opens it. An open gate costs a request one atomic load.

mod coverage;
mod rules;

use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

pub(in crate::tree) use self::coverage::Coverage;
pub use self::rules::{Access, GateReason};
use self::rules::{Effect, decide};
use crate::error::Error;
use crate::latest::Latest;
use crate::rarely_set::RarelySet;
use crate::tree::handle::Tree;

/// How long a request waits for the gate to open.
const WAIT: Duration = Duration::from_secs(5);
/// A request does not wait if another one has failed this recently. Otherwise the commands of a pipeline would each wait
/// in turn, and a busy site would collect waiting clients.
const RECENT_FAILURE: Duration = Duration::from_millis(20);

#[derive(Default)]
struct Slots {
    errors: [Option<Error>; GateReason::ALL.len()],
    /// When a request last gave up waiting.
    last_failure: Option<Instant>,
}

impl Slots {
    fn decide(&self, access: Access) -> Option<(Error, Effect)> {
        let (reason, effect) = decide(|reason| self.errors[reason as usize].is_some(), access)?;
        Some((self.errors[reason as usize].clone()?, effect))
    }
}

/// The reasons for which one tree does not serve requests.
pub(in crate::tree) struct Gate {
    slots: Mutex<Slots>,
    /// A bit for each kind of access that a reason stops.
    stopped: AtomicU8,
    changed: Latest<()>,
    /// The keys that the tree has, unless it has all.
    pub(in crate::tree) coverage: RarelySet<Coverage>,
}

impl Gate {
    pub(in crate::tree) fn new(coverage: Option<Coverage>) -> Self {
        Self {
            slots: Mutex::default(),
            stopped: AtomicU8::new(0),
            changed: Latest::new(()),
            coverage: RarelySet::new(coverage),
        }
    }

    fn set(&self, reason: GateReason, error: Option<Error>) {
        let mut slots = self.slots.lock();
        slots.errors[reason as usize] = error;
        let stopped = Access::ALL.into_iter().filter(|access| slots.decide(*access).is_some());
        let stopped = stopped.fold(0, |bits, access| bits | 1 << access as u8);
        if self.stopped.swap(stopped, Ordering::SeqCst) != 0 {
            drop(slots);
            self.changed.set(());
        }
    }

    #[inline]
    fn decide(&self, access: Access) -> Option<(Error, Effect)> {
        if self.is_open(access) { None } else { self.slots.lock().decide(access) }
    }

    #[inline]
    fn is_open(&self, access: Access) -> bool {
        self.stopped.load(Ordering::SeqCst) & 1 << access as u8 == 0
    }

    /// Fails if writes are refused. Those that merely wait do so before they get this far.
    #[inline]
    pub(in crate::tree) fn check_writable(&self) -> Result<(), Error> {
        match self.decide(Access::Write) {
            Some((error, Effect::Refuse)) => Err(error),
            _ => Ok(()),
        }
    }
}

impl Tree {
    #[inline]
    fn gate(&self) -> &Gate {
        &self.0.seeds.status.gate
    }

    /// Closes the gate for a reason, with the error that clients get, or ends that reason if `error` is `None`.
    #[doc(hidden)]
    pub fn set_gate(&self, reason: GateReason, error: Option<Error>) {
        self.gate().set(reason, error);
    }

    pub(in crate::tree) fn is_closed_for(&self, reason: GateReason) -> bool {
        self.gate().slots.lock().errors[reason as usize].is_some()
    }

    /// Returns whether a request may proceed at once.
    #[doc(hidden)]
    #[inline]
    pub fn admits(&self, access: Access) -> bool {
        self.gate().is_open(access)
    }

    /// Like [`admit`](Self::admit), but fails instead of waiting.
    ///
    /// # Errors
    /// Returns the error of the reason that stops the request.
    #[doc(hidden)]
    #[inline]
    pub fn try_admit(&self, access: Access) -> Result<(), Error> {
        self.gate().decide(access).map_or(Ok(()), |(error, _)| Err(error))
    }

    /// Fails if the tree is known to lack data. It is the check of reads that cannot wait for a peer's first answer.
    ///
    /// # Errors
    /// Returns the error of the reason that stops reads.
    #[doc(hidden)]
    #[inline]
    pub fn check_complete(&self) -> Result<(), Error> {
        if self.admits(Access::Read) {
            return Ok(());
        }
        let errors = &self.gate().slots.lock().errors;
        let is_known = |reason| reason != GateReason::NewTree && errors[reason as usize].is_some();
        decide(is_known, Access::Read)
            .and_then(|(reason, _)| errors[reason as usize].clone())
            .map_or(Ok(()), Err)
    }

    /// Admits a write that may turn out to change nothing. It is refused even then, because its answer would rest on data
    /// that the tree may not write to.
    ///
    /// # Errors
    /// Fails like [`admit`](Self::admit).
    #[doc(hidden)]
    #[inline]
    pub async fn admit_update(&self) -> Result<(), Error> {
        self.admit(Access::Decision).await?;
        self.gate().check_writable()
    }

    /// Waits for a few seconds at most until a request may proceed.
    ///
    /// # Errors
    /// Returns the error of the reason that stops the request. The request has had no effect.
    #[doc(hidden)]
    #[inline]
    pub async fn admit(&self, access: Access) -> Result<(), Error> {
        if self.admits(access) { Ok(()) } else { Box::pin(self.wait_at_gate(access)).await }
    }

    async fn wait_at_gate(&self, access: Access) -> Result<(), Error> {
        let (gate, stop) = (self.gate(), self.0.tasks.stop_token());
        let has_just_failed = gate.slots.lock().last_failure.is_some_and(|at| at.elapsed() < RECENT_FAILURE);
        let deadline = Instant::now() + if has_just_failed { Duration::ZERO } else { WAIT };
        loop {
            let changes = gate.changed.follow();
            let Some((error, effect)) = gate.decide(access) else { return Ok(()) };
            self.check_not_deleted()?;
            if effect == Effect::Refuse || !error.is_temporary_refusal() || stop.is_cancelled() {
                return Err(error);
            }
            if Instant::now() >= deadline {
                gate.slots.lock().last_failure = Some(Instant::now());
                return Err(error);
            }
            tokio::select! { biased;
                () = changes.changed() => {}
                () = stop.cancelled() => {}
                () = sleep_until(deadline) => {}
            }
        }
    }

    /// Checks that the tree has a key's data, so that a missing key really does not exist.
    #[inline]
    pub(in crate::tree) fn check_covers(&self, key: &[u8]) -> Result<(), Error> {
        self.gate().coverage.get().map_or(Ok(()), |coverage| coverage.check_key(&self.0.identity, key))
    }

    /// Checks that the tree has the data of all keys with a prefix that it stores, and that it stores some.
    pub(in crate::tree) fn check_covers_prefix(&self, prefix: &[u8]) -> Result<(), Error> {
        self.gate().coverage.get().map_or(Ok(()), |coverage| coverage.check_prefix(&self.0.identity, prefix))
    }
}
