//! [`StoreFaults`], the handle that decides what happens to the requests of a [`FaultyStore`](super::FaultyStore).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::random::Random;
use tokio::sync::oneshot;

use super::error::{StoreError, StoreErrorKind};
use super::request::RequestKind;

/// What goes wrong with one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The request fails and has no effect.
    Before,
    /// The request takes effect, but its response is lost, so it fails.
    After,
    /// The request fails, and takes effect this much later.
    Late(Duration),
    /// The request succeeds, but reaches the store this much later.
    Slow(Duration),
    /// The request has no effect and never returns.
    Hang,
}

/// The probability of each [`Fault`] for every request, from 0 to 1.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct FaultRates {
    /// The probability of [`Fault::Before`].
    pub fail_before: f64,
    /// The probability of [`Fault::After`].
    pub fail_after: f64,
    /// The probability of [`Fault::Late`].
    pub late: f64,
    /// The probability of [`Fault::Hang`].
    pub hang: f64,
    /// The longest delay of a late request.
    pub late_by: Duration,
}

/// How accurate listings are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Listing {
    /// Listings are correct.
    #[default]
    Exact,
    /// Listings may miss new objects and include deleted ones, but catch up when they are repeated.
    Lagging,
    /// Listings miss half of the objects, and include deleted ones forever.
    Lying,
}

/// The number of requests of each kind, including those that failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RequestCounts {
    /// Unconditional writes.
    pub put: u64,
    /// Conditional writes.
    pub swap: u64,
    /// Reads.
    pub get: u64,
    /// Deletions.
    pub delete: u64,
    /// Listings.
    pub list: u64,
}

impl RequestCounts {
    /// Returns the number of all requests.
    pub fn total(&self) -> u64 {
        self.put + self.swap + self.get + self.delete + self.list
    }

    fn add(&mut self, kind: RequestKind) {
        *match kind {
            RequestKind::Put => &mut self.put,
            RequestKind::Swap => &mut self.swap,
            RequestKind::Get => &mut self.get,
            RequestKind::Delete => &mut self.delete,
            RequestKind::List => &mut self.list,
        } += 1;
    }
}

/// What will happen to one request.
pub(super) struct RequestPlan {
    /// The time until the request reaches the store.
    pub(super) outbound: Duration,
    /// The time until the response reaches the caller.
    pub(super) inbound: Duration,
    pub(super) fault: Option<Fault>,
    /// Resolves when a held request may proceed.
    pub(super) hold: Option<oneshot::Receiver<()>>,
    /// The error for the caller, if the fault makes the request fail.
    pub(super) error: StoreError,
}

/// The faults that are switched on.
#[derive(Debug, Default)]
struct Settings {
    delay: (Duration, Duration),
    is_away: bool,
    is_full: bool,
    denied: Vec<RequestKind>,
    ignores_conditions: bool,
    rates: FaultRates,
    listing: Listing,
    holds: Vec<(RequestKind, String)>,
    /// Faults for the request at which the total count reaches a number.
    numbered: Vec<(u64, Fault)>,
    matching: Vec<(RequestKind, String, Fault)>,
}

#[derive(Debug, Default)]
struct State {
    settings: Settings,
    counts: RequestCounts,
    peeks: bool,
    /// Dropping a sender releases its request.
    held: Vec<oneshot::Sender<()>>,
    /// The names that an inexact listing believes to exist.
    listed: BTreeSet<String>,
}

/// Controls the faults of a [`FaultyStore`](super::FaultyStore). A change applies to requests that are sent after it.
/// Cheap to clone.
#[derive(Clone, Debug)]
pub struct StoreFaults {
    state: Arc<Mutex<State>>,
    random: Random,
}

impl StoreFaults {
    pub(super) fn new(seed: u64) -> Self {
        Self { state: Arc::default(), random: Random::from_seed(seed) }
    }

    /// Makes each request take between `min` and `max`. It takes effect at a random moment within that time.
    pub fn set_delay(&self, min: Duration, max: Duration) {
        self.state.lock().settings.delay = (min, max);
    }

    /// Makes all requests fail without effect.
    pub fn set_away(&self, is_away: bool) {
        self.state.lock().settings.is_away = is_away;
    }

    /// Makes puts and swaps fail with [`StoreErrorKind::Full`].
    pub fn set_full(&self, is_full: bool) {
        self.state.lock().settings.is_full = is_full;
    }

    /// Makes requests of these kinds fail with [`StoreErrorKind::Denied`].
    pub fn set_denied(&self, kinds: &[RequestKind]) {
        self.state.lock().settings.denied = kinds.to_vec();
    }

    /// Holds all requests on their way to the store, or releases them.
    pub fn set_held(&self, is_held: bool) {
        if is_held {
            RequestKind::ALL.into_iter().for_each(|kind| self.hold(kind, ""));
        } else {
            self.release();
        }
    }

    /// Holds the requests of one kind whose name contains `name_part`, until [`release`](Self::release) is called.
    pub fn hold(&self, kind: RequestKind, name_part: &str) {
        self.state.lock().settings.holds.push((kind, name_part.to_owned()));
    }

    /// Lets the held requests reach the store, and stops holding new ones.
    pub fn release(&self) {
        let mut state = self.state.lock();
        state.settings.holds.clear();
        state.held.clear();
    }

    /// Returns the number of requests that were held since the last release.
    pub fn held(&self) -> usize {
        self.state.lock().held.len()
    }

    /// Makes requests fail at random.
    pub fn set_rates(&self, rates: FaultRates) {
        self.state.lock().settings.rates = rates;
    }

    /// Sets how accurate listings are.
    pub fn set_listing(&self, listing: Listing) {
        self.state.lock().settings.listing = listing;
    }

    /// Makes every swap write, whatever its condition.
    pub fn set_ignore_conditions(&self, ignores: bool) {
        self.state.lock().settings.ignores_conditions = ignores;
    }

    /// Injects a fault into the `n`th request from now. The next request is number 1.
    pub fn fail_nth(&self, n: u64, fault: Fault) {
        let mut state = self.state.lock();
        let number = state.counts.total() + n;
        state.settings.numbered.push((number, fault));
    }

    /// Injects a fault into the next request of one kind whose name contains `name_part`.
    pub fn fail_next(&self, kind: RequestKind, name_part: &str, fault: Fault) {
        self.state.lock().settings.matching.push((kind, name_part.to_owned(), fault));
    }

    /// Switches off every fault except the delay, and releases held requests. Late requests still arrive.
    pub fn heal(&self) {
        let mut state = self.state.lock();
        state.settings = Settings { delay: state.settings.delay, ..Settings::default() };
        state.held.clear();
    }

    /// Returns the number of requests so far.
    pub fn counts(&self) -> RequestCounts {
        self.state.lock().counts
    }

    /// Makes [`put_then_peek`](super::Store::put_then_peek) read the other object. Its write and its read can each fail.
    pub fn set_peeks(&self, peeks: bool) {
        self.state.lock().peeks = peeks;
    }

    pub(super) fn peeks(&self) -> bool {
        self.state.lock().peeks
    }

    pub(super) fn ignores_conditions(&self) -> bool {
        self.state.lock().settings.ignores_conditions
    }

    /// Counts a request, and decides what happens to it.
    pub(super) fn plan(&self, kind: RequestKind, name: &str) -> RequestPlan {
        let State { settings, counts, held, .. } = &mut *self.state.lock();
        counts.add(kind);
        let matches = |wanted: &RequestKind, part: &str| *wanted == kind && name.contains(part);
        let numbered = settings.numbered.iter().find(|(number, _)| *number == counts.total());
        let injected = numbered.map(|(_, fault)| *fault).or_else(|| {
            let index = settings.matching.iter().position(|(wanted, part, _)| matches(wanted, part))?;
            Some(settings.matching.remove(index).2)
        });
        let (fault, error_kind, reason) = if settings.is_away {
            (Some(Fault::Before), StoreErrorKind::Unavailable, "the store is unreachable")
        } else if settings.denied.contains(&kind) {
            (Some(Fault::Before), StoreErrorKind::Denied, "access denied")
        } else if settings.is_full && matches!(kind, RequestKind::Put | RequestKind::Swap) {
            (Some(Fault::Before), StoreErrorKind::Full, "the store is full")
        } else {
            (injected.or_else(|| self.draw(&settings.rates)), StoreErrorKind::Unavailable, "injected fault")
        };
        let hold = settings.holds.iter().any(|(wanted, part)| matches(wanted, part)).then(|| {
            let (sender, receiver) = oneshot::channel();
            held.push(sender);
            receiver
        });
        let (min, max) = settings.delay;
        let delay = min + self.up_to(max.saturating_sub(min));
        let outbound = self.up_to(delay);
        let error = StoreError::new(error_kind, format!("cannot {} {name}: {reason}", kind.as_str()));
        RequestPlan { outbound, inbound: delay.saturating_sub(outbound), fault, hold, error }
    }

    fn draw(&self, rates: &FaultRates) -> Option<Fault> {
        [
            (rates.fail_before, Fault::Before),
            (rates.fail_after, Fault::After),
            (rates.late, Fault::Late(self.up_to(rates.late_by))),
            (rates.hang, Fault::Hang),
        ]
        .into_iter()
        .find_map(|(rate, fault)| self.random.chance(rate).then_some(fault))
    }

    /// Returns a random number of whole milliseconds, which is the resolution of Tokio's timers.
    fn up_to(&self, max: Duration) -> Duration {
        Duration::from_millis(self.random.below(max.as_millis() as u64 + 1))
    }

    /// Remembers a deleted name, so that an inexact listing can include it.
    pub(super) fn note_deleted(&self, name: &str) {
        let mut state = self.state.lock();
        if state.settings.listing != Listing::Exact {
            state.listed.insert(name.to_owned());
        }
    }

    /// Turns a correct listing into the one that the caller sees.
    pub(super) fn distort(&self, actual: Vec<String>, prefix: &str, after: &str) -> Vec<String> {
        let State { settings, listed, .. } = &mut *self.state.lock();
        let in_range = |name: &String| name.starts_with(prefix) && name.as_str() > after;
        if settings.listing == Listing::Lying {
            listed.extend(actual);
            return listed.iter().filter(|name| in_range(name) && self.random.chance(0.5)).cloned().collect();
        }
        let lag = if settings.listing == Listing::Lagging { 0.5 } else { 0.0 };
        listed
            .retain(|name| !in_range(name) || actual.binary_search(name).is_ok() || self.random.chance(lag));
        listed.extend(actual.into_iter().filter(|_| !self.random.chance(lag)));
        listed.iter().filter(|name| in_range(name)).cloned().collect()
    }
}
