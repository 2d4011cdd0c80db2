//! [`judge`], a pure function that decides whether to trust the wall clock.
//!
//! A clock alone cannot distinguish a month of downtime from being a month ahead. That takes other evidence: the clocks
//! of peers, the machine's monotonic clock, and earlier readings. The wall clock is distrusted if more of these
//! contradict it than support it.

use std::fmt;

use crate::id::ClusterId;

const SECOND: u64 = 1_000;
const HOUR: u64 = 3_600 * SECOND;
const DAY: u64 = 24 * HOUR;
const YEAR: u64 = 366 * DAY;

/// With peers, the maximum distance from the last reading that needs no confirmation by a peer. A smaller clock error
/// interrupts replication for at most this long.
pub(super) const FAR: u64 = DAY;
/// The largest gap that is trusted without other evidence. No machine is expected to be off for longer.
const ABSURD: u64 = YEAR;
/// The start of 2026. An earlier time means that the machine's clock has not been set yet, so it is not compared.
const KNOWN_SINCE: u64 = 1_767_225_600 * SECOND;
/// The time that a site waits for a peer's clock after its own was corrected while running.
const PATIENCE: u64 = 30 * SECOND;

/// The estimated current time of a clock that was sampled earlier.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Estimate {
    /// The sampled time plus the time elapsed since on the local monotonic clock.
    pub(super) time: u64,
    /// The maximum drift of the monotonic clock since the sample.
    pub(super) drift: u64,
    /// Whether the sample predates the last time that the wall clock was trusted, and so adds no evidence.
    pub(super) is_old: bool,
}

/// The evidence for and against the wall clock. Values are milliseconds, and times count from the Unix epoch.
#[derive(Clone, Debug, Default)]
pub(super) struct Evidence {
    /// The wall-clock time.
    pub(super) wall: u64,
    /// The wall-clock time extrapolated from when it was last trusted, or `None` if it has not been trusted since
    /// startup.
    pub(super) steady: Option<Estimate>,
    /// Whether an operator confirmed the wall clock at startup.
    pub(super) confirmed: bool,
    /// Whether a peer or the last reading before startup has agreed with the wall clock.
    pub(super) supported: bool,
    /// The last reading before startup, or 0 on the first start.
    pub(super) stored: u64,
    /// The highest reading that was given out or observed.
    pub(super) last: u64,
    /// Readings up to here were confirmed by an operator.
    pub(super) accepted: u64,
    /// The estimated times of peers.
    pub(super) peers: Vec<(ClusterId, Estimate)>,
    /// Whether there are peers, heard or not.
    pub(super) has_peers: bool,
    /// Whether the site may have been off for as long as it seems, because its peers are not expected more often.
    pub(super) is_downtime_allowed: bool,
    /// Whether the clock of a standby agrees with the site's time, which ignores a doubted jump.
    pub(super) standby_agrees: bool,
    /// For how long the clock has been doubted.
    pub(super) doubted_for: u64,
    /// The maximum difference between two clocks that agree.
    pub(super) max_skew: u64,
}

impl Evidence {
    /// Whether another clock and the wall clock agree.
    pub(super) fn agrees(&self, other: &Estimate) -> bool {
        other.time.abs_diff(self.wall) <= self.max_skew + other.drift
    }
}

/// Why the wall clock is not believed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Doubt {
    /// It is far behind the readings that were given out.
    BehindReadings { by: u64 },
    /// It moved while the machine's steady clock did not.
    Jumped { by: u64, ahead: bool },
    /// A peer's clock disagrees.
    Peer { peer: ClusterId, by: u64, ahead: bool },
    /// The last reading is so old that a peer has to confirm the time.
    Away { by: u64 },
}

/// Returns the reason to distrust the wall clock, or `None` if it is trusted.
pub(super) fn judge(known: &Evidence) -> Option<Doubt> {
    let Evidence { wall, has_peers, .. } = *known;
    if known.confirmed && known.steady.is_none_or(|steady| known.agrees(&steady)) {
        return None;
    }
    let far = if has_peers { FAR } else { ABSURD };
    if known.last > wall.max(known.accepted).saturating_add(far) {
        return Some(Doubt::BehindReadings { by: known.last - wall });
    }
    let against: Vec<&(ClusterId, Estimate)> =
        known.peers.iter().filter(|(_, clock)| !known.agrees(clock)).collect();
    let agreeing = known.peers.len() - against.len();
    let moved = known.steady.filter(|steady| !known.agrees(steady) && steady.time > KNOWN_SINCE);
    if let Some(Estimate { time: steady, .. }) = moved {
        let by = steady.abs_diff(wall);
        // Without peers, a jump cannot interrupt replication, and setting the clock after boot is common. But a standby
        // that still has the old time contradicts the jump, and can continue the site without it.
        let matters = has_peers || known.standby_agrees || by > ABSURD;
        let denied = against.iter().filter(|(_, clock)| !clock.is_old).count();
        // No other clock has objected in time, so treat the jump like a restart.
        let is_unopposed = denied + agreeing == 0 && !known.standby_agrees;
        let settled = by <= FAR && is_unopposed && known.doubted_for >= PATIENCE;
        return (matters && denied >= agreeing && !settled)
            .then_some(Doubt::Jumped { by, ahead: wall > steady });
    }
    // If two unsupported clocks disagree, distrust the one that is ahead, because it does the damage.
    let is_harmless = against.iter().all(|(_, clock)| clock.time > wall && clock.time - wall <= FAR);
    let agreeing_with = agreeing + usize::from(known.supported) + usize::from(is_harmless);
    if let Some((peer, clock)) = against.first().filter(|_| against.len() > agreeing_with) {
        let time = clock.time;
        return Some(Doubt::Peer { peer: peer.clone(), by: time.abs_diff(wall), ahead: wall > time });
    }
    let is_open = known.stored > 0 && !known.supported && agreeing == 0;
    let by = wall.saturating_sub(known.stored);
    let waits = has_peers && known.peers.is_empty() && !known.is_downtime_allowed;
    (is_open && by > FAR && (waits || by > ABSURD)).then_some(Doubt::Away { by })
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let side = |ahead: &bool| if *ahead { "ahead of" } else { "behind" };
        match self {
            Self::BehindReadings { by } => write!(
                f,
                "the local clock is {} behind the last write: it is wrong, or it was ahead earlier",
                span(*by)
            ),
            Self::Jumped { by, ahead } => write!(
                f,
                "the local clock was set {} by {} while the server was running, and no peer confirms the new time",
                if *ahead { "forward" } else { "back" },
                span(*by)
            ),
            Self::Peer { peer, by, ahead } => {
                write!(f, "the local clock is {} {} the clock of {peer}", span(*by), side(ahead))
            }
            Self::Away { by } => write!(
                f,
                "the local clock is {} ahead of the last write, and no peer has confirmed it yet: either the \
                 server was down for that long or the clock is wrong",
                span(*by)
            ),
        }
    }
}

/// Formats a duration for messages, rounded down.
fn span(millis: u64) -> String {
    match millis {
        0..HOUR => format!("{} s", millis / SECOND),
        HOUR..DAY => format!("{} h", millis / HOUR),
        _ => format!("{} days", millis / DAY),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 56 * YEAR;

    fn at(time: u64) -> Estimate {
        Estimate { time, ..Estimate::default() }
    }

    fn peer(name: &str, time: u64) -> (ClusterId, Estimate) {
        (ClusterId::new(name).expect("a name"), at(time))
    }

    /// A cluster that runs, with a clock that was believed a moment ago.
    fn running() -> Evidence {
        Evidence { supported: true, steady: Some(at(NOW)), has_peers: true, ..started(NOW) }
    }

    /// A cluster that was started just now, and was stopped at that time.
    fn started(stored: u64) -> Evidence {
        Evidence { wall: NOW, stored, last: stored, max_skew: 30 * SECOND, ..Evidence::default() }
    }

    #[test]
    fn a_clock_that_jumps_is_doubted_until_it_is_back_or_a_peer_confirms_it() {
        for wall in [NOW + 31 * SECOND, NOW - 31 * SECOND, NOW + 10 * YEAR] {
            let jumped = Evidence { wall, ..running() };
            assert!(matches!(judge(&jumped), Some(Doubt::Jumped { .. })), "{wall}");
            let denied = Evidence { peers: vec![peer("b", NOW)], ..jumped.clone() };
            assert!(judge(&denied).is_some());
            if wall > NOW {
                assert_eq!(judge(&Evidence { peers: vec![peer("b", wall)], ..jumped }), None);
            }
        }
        assert_eq!(judge(&Evidence { wall: NOW + 29 * SECOND, ..running() }), None);
        let alone = Evidence { has_peers: false, wall: NOW + 30 * DAY, ..running() };
        assert_eq!(judge(&alone), None, "it cuts nobody off");
        assert!(
            judge(&Evidence { wall: NOW + 10 * YEAR, ..alone }).is_some(),
            "no clock is corrected by that"
        );
    }

    #[test]
    fn a_clock_that_is_corrected_while_it_runs_is_believed_if_nobody_says_otherwise() {
        let wall = NOW + 2 * HOUR;
        let old = |(peer, clock)| (peer, Estimate { is_old: true, ..clock });
        let corrected = Evidence { wall, peers: vec![old(peer("b", NOW))], ..running() };
        assert!(judge(&corrected).is_some(), "a peer may speak");
        let waited = Evidence { doubted_for: PATIENCE, ..corrected };
        assert_eq!(judge(&waited), None, "what the peer said before says nothing of it");
        assert!(judge(&Evidence { peers: vec![peer("b", NOW)], ..waited.clone() }).is_some());
        assert_eq!(judge(&Evidence { peers: vec![peer("b", wall)], doubted_for: 0, ..waited.clone() }), None);
        assert!(
            judge(&Evidence { wall: NOW + 2 * DAY, ..waited }).is_some(),
            "it would cut others off for days"
        );
    }

    #[test]
    fn a_jump_is_doubted_while_a_standby_has_the_old_time_unless_a_peer_confirms_it() {
        for wall in [NOW + HOUR, NOW - HOUR] {
            let jumped = Evidence { wall, standby_agrees: true, doubted_for: HOUR, ..running() };
            for has_peers in [false, true] {
                let opposed = Evidence { has_peers, ..jumped.clone() };
                assert_eq!(judge(&opposed), Some(Doubt::Jumped { by: HOUR, ahead: wall > NOW }));
                assert_eq!(judge(&Evidence { standby_agrees: false, ..opposed }), None);
            }
            assert_eq!(judge(&Evidence { peers: vec![peer("b", wall)], ..jumped }), None);
        }
    }

    #[test]
    fn who_was_off_for_weeks_waits_for_the_first_peer_or_an_operator() {
        let away = started(NOW - 40 * DAY);
        assert_eq!(judge(&away), None, "it has no peers");
        let asks = Evidence { has_peers: true, ..away };
        assert_eq!(judge(&asks), Some(Doubt::Away { by: 40 * DAY }));
        assert_eq!(judge(&Evidence { peers: vec![peer("b", NOW - SECOND)], ..asks.clone() }), None);
        assert_eq!(judge(&Evidence { confirmed: true, ..asks.clone() }), None);
        let denied = Evidence { peers: vec![peer("b", NOW - 40 * DAY)], ..asks };
        assert_eq!(
            judge(&denied),
            Some(Doubt::Peer { peer: denied.peers[0].0.clone(), by: 40 * DAY, ahead: true }),
            "it was not off: the clock is ahead"
        );
        assert_eq!(
            judge(&Evidence { has_peers: true, ..started(NOW - HOUR) }),
            None,
            "a restart asks nobody"
        );
        assert_eq!(judge(&Evidence { has_peers: true, ..started(0) }), None, "neither does the first start");
    }

    #[test]
    fn a_start_in_another_decade_needs_an_operator_or_a_peer() {
        for has_peers in [false, true] {
            for stored in [NOW - 10 * YEAR, NOW + 10 * YEAR] {
                let start = Evidence { has_peers, ..started(stored) };
                assert!(judge(&start).is_some(), "{stored}");
                assert_eq!(judge(&Evidence { confirmed: true, ..start }), None);
            }
        }
        let returns = Evidence { has_peers: true, peers: vec![peer("b", NOW)], ..started(NOW - 10 * YEAR) };
        assert_eq!(judge(&returns), None);
    }

    #[test]
    fn of_two_clocks_the_one_that_something_else_speaks_for_is_believed() {
        let other = vec![peer("b", NOW - 40 * DAY)];
        assert_eq!(judge(&Evidence { peers: other.clone(), ..running() }), None);
        let new = Evidence { has_peers: true, peers: other, ..started(0) };
        assert!(matches!(judge(&new), Some(Doubt::Peer { .. })));
        let pair = |time| judge(&Evidence { has_peers: true, peers: vec![peer("b", time)], ..started(0) });
        assert!(
            pair(NOW - 40 * SECOND).is_some() && pair(NOW + 40 * SECOND).is_none(),
            "the one that is ahead waits"
        );
        assert!(pair(NOW + 2 * DAY).is_some(), "its writes would lose against all others");
    }

    #[test]
    fn one_bad_peer_among_several_changes_nothing_and_a_majority_does() {
        let (bad, good) = (peer("b", 0), peer("c", NOW));
        assert_eq!(judge(&Evidence { peers: vec![bad.clone(), good.clone()], ..running() }), None);
        assert_eq!(judge(&Evidence { peers: vec![bad.clone(), good], has_peers: true, ..started(0) }), None);
        let ahead = vec![bad, peer("c", NOW - HOUR)];
        assert!(matches!(
            judge(&Evidence { peers: ahead, ..running() }),
            Some(Doubt::Peer { ahead: true, .. })
        ));
    }

    #[test]
    fn readings_that_were_ahead_need_an_operator_once() {
        let past = Evidence { has_peers: true, peers: vec![peer("b", NOW)], ..started(NOW + 30 * DAY) };
        assert_eq!(judge(&past), Some(Doubt::BehindReadings { by: 30 * DAY }));
        assert_eq!(judge(&Evidence { accepted: NOW + 30 * DAY, ..past }), None);
    }

    #[test]
    fn what_an_operator_confirmed_holds_until_the_clock_moves() {
        let peers = vec![peer("b", 0), peer("c", 0)];
        let confirmed = Evidence { confirmed: true, peers, ..running() };
        assert_eq!(judge(&confirmed), None);
        assert!(judge(&Evidence { wall: NOW + HOUR, ..confirmed }).is_some());
    }

    #[test]
    fn a_machine_that_learns_the_time_after_its_start_is_believed() {
        let unset = Evidence { steady: Some(at(HOUR)), last: HOUR, ..started(0) };
        assert_eq!(judge(&unset), None);
    }

    #[test]
    fn the_figure_is_in_the_words() {
        let said = Doubt::Jumped { by: 61_500, ahead: true }.to_string();
        assert!(said.contains("forward by 61 s"), "{said}");
        assert_eq!([HOUR * 5, DAY * 3 + HOUR].map(span), ["5 h", "3 days"]);
    }
}
