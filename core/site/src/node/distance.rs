//! How nodes measure their distance from a database, and when a standby is close enough to be given the site.
//!
//! Distance only decides when to hand over. The descriptor alone decides who owns the site.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::context::NodeContext;
use crate::protocol::Place;
use crate::store::Latency;

/// How much shorter a standby's round trip must be than the owner's. Zones of one region differ by far less.
const MARGIN_MS: u64 = 20;
/// How long a change of distance must last before it counts.
const SETTLING_TIME: Duration = Duration::from_mins(1);
/// A measurement starts no further read after this time.
const MEASURING_TIME: Duration = Duration::from_millis(500);
/// The time after which a read gives no result.
const READ_LIMIT: Duration = Duration::from_secs(2);

/// The distances of a node and its standbys from the store.
#[derive(Debug, Default)]
pub(super) struct Distances {
    /// The node's latest measurements in milliseconds, newest first.
    recent: [Option<u64>; 4],
    /// Whether an operator has made this node the owner.
    is_chosen: bool,
    standbys: BTreeMap<String, Comparison>,
}

/// How one standby compares with the owner.
#[derive(Debug)]
struct Comparison {
    /// `None` while either distance is unknown.
    is_closer: Option<bool>,
    since: Instant,
    /// Whether an operator has chosen the owner although this standby was closer.
    is_passed_over: bool,
}

impl Distances {
    /// Returns the node's fastest recent round trip. Load can make a read slower, but never faster.
    pub(super) fn own(&self) -> Option<u64> {
        self.recent.into_iter().flatten().min()
    }

    pub(super) fn become_owner(&mut self, is_chosen: bool) {
        *self = Self { is_chosen, ..Self::default() };
    }

    /// Returns whether a standby has been closer than the owner for a minute, and at least for `wait`.
    pub(super) fn has_been_closer(&self, standby: &str, wait: Duration) -> bool {
        self.standbys.get(standby).is_some_and(|known| {
            known.is_closer == Some(true)
                && !known.is_passed_over
                && known.since.elapsed() >= wait.max(SETTLING_TIME)
        })
    }

    fn compare(&mut self, own: Option<u64>, reported: &BTreeMap<String, u64>) {
        let verdict = |name: &str| Some(reported.get(name)?.saturating_add(MARGIN_MS) <= own?);
        for name in reported.keys().filter(|_| own.is_some()) {
            let is_passed_over = self.is_chosen && verdict(name) == Some(true);
            let first = Comparison { is_closer: None, since: Instant::now(), is_passed_over };
            self.standbys.entry(name.clone()).or_insert(first);
        }
        for (name, known) in &mut self.standbys {
            if std::mem::replace(&mut known.is_closer, verdict(name)) != known.is_closer {
                known.since = Instant::now();
            }
            // The primary has left that standby, so the operator's choice was about a situation that is over.
            if known.is_closer == Some(false) && known.since.elapsed() >= SETTLING_TIME {
                known.is_passed_over = false;
            }
        }
    }
}

/// Measures a standby's distance for its next note.
pub(super) async fn measure_standby(context: &NodeContext, place: &Place) {
    // A read that is much slower than the recent ones is repeated, and so is the first unless it is fast.
    let known = context.distances.lock().own().unwrap_or(0);
    measure(context, place, known + MARGIN_MS / 2).await;
}

/// Measures the owner's distance, and compares it with the notes that were read last.
pub(super) async fn measure_owner(context: &NodeContext, place: &Place) {
    let standbys = context.fitness.lock().standbys.clone().into_iter();
    let reported: BTreeMap<_, _> =
        standbys.filter_map(|(name, standing)| Some((name, standing.round_trip_ms?))).collect();
    let own = match reported.values().min() {
        // An owner that seems distant may only be busy, so it tries again. One fast read in a minute clears it.
        Some(nearest) => measure(context, place, nearest.saturating_add(MARGIN_MS)).await,
        None => None,
    };
    context.distances.lock().compare(own, &reported);
}

/// Reads until a round trip takes less than `enough_ms` or the time is up. Records and returns the fastest.
async fn measure(context: &NodeContext, place: &Place, enough_ms: u64) -> Option<u64> {
    // This object never exists. A read of a recently written one, such as the descriptor, may also wait for the
    // database's standbys, which would make a nearby node seem distant.
    let name = format!("{}/distance", place.cluster());
    let (started, mut fastest) = (Instant::now(), None::<u64>);
    // A bucket charges for requests, and has no primary that moves.
    while place.store().latency() == Latency::Database
        && started.elapsed() < MEASURING_TIME
        && fastest.is_none_or(|fastest| fastest >= enough_ms)
    {
        let sent = Instant::now();
        let Ok(Ok(_)) = timeout(READ_LIMIT, place.store().get(&name)).await else { break };
        fastest = fastest.into_iter().chain(u64::try_from(sent.elapsed().as_millis()).ok()).min();
    }
    let recent = &mut context.distances.lock().recent;
    recent.rotate_right(1);
    recent[0] = fastest;
    fastest
}
