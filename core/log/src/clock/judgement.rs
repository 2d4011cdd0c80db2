//! [`judge`]: whether the wall clock is believed. Pure.
//!
//! A clock alone cannot tell a month in which the machine was off from a month that it is ahead. Others can: the clocks
//! of peers, the steady clock of the machine, and the readings that were given out before. The wall clock is doubted
//! when more of them speak against it than for it.

use std::fmt;

use crate::id::ClusterId;

const SECOND: u64 = 1_000;
const HOUR: u64 = 3_600 * SECOND;
const DAY: u64 = 24 * HOUR;
const YEAR: u64 = 366 * DAY;

/// With peers, the clock may be off by so much from the last reading before one of them has to confirm it. A clock that
/// is wrong by less cuts replication off for no longer than this.
pub(super) const FAR: u64 = DAY;
/// What nobody can deny is believed up to here: nothing is switched off for longer.
const ABSURD: u64 = YEAR;
/// 2026: a clock before it is that of a machine which does not know the time yet, so nothing is compared with it.
const KNOWN_SINCE: u64 = 1_767_225_600 * SECOND;
/// How long a cluster whose clock was corrected while it ran waits for what a peer says.
const PATIENCE: u64 = 30 * SECOND;

/// What a clock says that was looked at a while ago.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Estimate {
    /// The time that it said, and what has passed since by the steady clock of this machine.
    pub(super) time: u64,
    /// By how much the steady clock may have drifted meanwhile.
    pub(super) drift: u64,
    /// It was looked at before the wall clock was believed last, so it says no more than that did.
    pub(super) is_old: bool,
}

/// What speaks for and against a wall clock, in milliseconds; times since 1970.
#[derive(Clone, Debug, Default)]
pub(super) struct Evidence {
    /// What the clock says.
    pub(super) wall: u64,
    /// What it would say had it gone on steadily since it was last believed; None: it never was since the start.
    pub(super) steady: Option<Estimate>,
    /// An operator has confirmed it at the start.
    pub(super) confirmed: bool,
    /// A peer or the last reading before the start has spoken for it.
    pub(super) supported: bool,
    /// The last reading before the start; 0: this is the first one.
    pub(super) stored: u64,
    /// The highest reading that was given out or observed.
    pub(super) last: u64,
    /// Readings up to here were confirmed by an operator.
    pub(super) accepted: u64,
    /// What the clocks of peers say.
    pub(super) peers: Vec<(ClusterId, Estimate)>,
    /// Whether there are peers, heard or not.
    pub(super) has_peers: bool,
    /// For how long the clock has been doubted.
    pub(super) doubted_for: u64,
    /// By how much two clocks may differ and agree.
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
    /// The clock of a peer says otherwise.
    Peer { peer: ClusterId, by: u64, ahead: bool },
    /// So much has passed since the last reading that a peer is waited for.
    Away { by: u64 },
}

/// Why the wall clock is not believed, if that is so.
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
        // Without peers it cuts nobody off, and a machine whose clock is set after its start is nothing unusual.
        let matters = has_peers || by > ABSURD;
        let denied = against.iter().filter(|(_, clock)| !clock.is_old).count();
        // As after a restart: nobody says otherwise.
        let settled = by <= FAR && denied + agreeing == 0 && known.doubted_for >= PATIENCE;
        return (matters && denied >= agreeing && !settled)
            .then_some(Doubt::Jumped { by, ahead: wall > steady });
    }
    // Of two clocks that nothing else speaks for, the one that is ahead does the harm.
    let is_harmless = against.iter().all(|(_, clock)| clock.time > wall && clock.time - wall <= FAR);
    let agreeing_with = agreeing + usize::from(known.supported) + usize::from(is_harmless);
    if let Some((peer, clock)) = against.first().filter(|_| against.len() > agreeing_with) {
        let time = clock.time;
        return Some(Doubt::Peer { peer: peer.clone(), by: time.abs_diff(wall), ahead: wall > time });
    }
    let is_open = known.stored > 0 && !known.supported && agreeing == 0;
    let by = wall.saturating_sub(known.stored);
    let waits = has_peers && known.peers.is_empty();
    (is_open && by > FAR && (waits || by > ABSURD)).then_some(Doubt::Away { by })
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let side = |ahead: &bool| if *ahead { "ahead of" } else { "behind" };
        match self {
            Self::BehindReadings { by } => write!(
                f,
                "the clock here is {} behind the last write: it is wrong, or it was ahead before",
                span(*by)
            ),
            Self::Jumped { by, ahead } => write!(
                f,
                "the clock here was set {} by {} while the server ran, and no peer confirms it",
                if *ahead { "forward" } else { "back" },
                span(*by)
            ),
            Self::Peer { peer, by, ahead } => {
                write!(f, "the clock here is {} {} that of {peer}", span(*by), side(ahead))
            }
            Self::Away { by } => write!(
                f,
                "the clock here is {} ahead of the last write: the server was off for so long, or the clock is wrong, and no peer has confirmed it yet",
                span(*by)
            ),
        }
    }
}

/// A time for people, rounded down.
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
