//! Decides whether two sites differ in a key, from each site's entry and progress. Does no I/O.
//!
//! A frontier guarantees that every write from an origin up to an HLC has been applied. The site must therefore have
//! that write or a newer one, unless it has removed the tombstone of a newer delete. A site's entries may be newer than
//! its frontier, but never older.

use super::unreadable::UNREADABLE;
use crate::causal::VersionVector;
use crate::id::{Hlc, Version};

/// A difference between two sites in one key that replication will not resolve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Difference {
    /// One site has lost a write that it had applied.
    Different,
    /// Both sites have the same write, but with different values, or one of them cannot read its value from disk.
    Corrupt,
    /// One site has a value and the other has nothing. Either the second site lost the value, or it applied a delete
    /// that the first site lost.
    DeletedOrLost,
    /// One site stored the write as a dead letter, dropped it, or refuses it because its origin is sealed or may not
    /// write there. This is not damage. Check the dead letters and the peers of that site.
    DeadLetter,
}

impl Difference {
    /// Returns the machine-readable name of the difference, such as `deleted_or_lost`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Different => "different",
            Self::Corrupt => "corrupt",
            Self::DeletedOrLost => "deleted_or_lost",
            Self::DeadLetter => "dead_letter",
        }
    }
}

/// The result of comparing a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Equal,
    /// The newer write may still arrive.
    OnItsWay,
    Found(Difference),
}

/// The state of a key on one site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Shown {
    pub(super) version: Version,
    /// Hash of value and deadline; None if it shows no value: deleted or expired.
    pub(super) value: Option<u64>,
    /// Whether the value expires soon. A site whose clock was ahead may already have expired and removed it.
    pub(super) fades: bool,
}

/// One site's inputs to the comparison of a key.
#[derive(Clone, Copy, Debug)]
pub(super) struct Side<'a> {
    pub(super) shown: Option<Shown>,
    /// The HLC up to which each origin was applied before the first entry was read, ignoring dead letters.
    pub(super) frontier: &'a VersionVector,
    /// Like `frontier`, but ending before the first dead letter.
    pub(super) claimed: &'a VersionVector,
    /// The HLC up to which the site may have removed tombstones.
    pub(super) reaped: Hlc,
    /// Whether it lists the newer write of the key as dropped.
    pub(super) dropped: bool,
}

impl Side<'_> {
    /// Returns whether this site has every delete whose tombstone the other site may have removed.
    fn has_what_is_forgotten_at(&self, other: &Self) -> bool {
        other.frontier.iter().all(|(origin, hlc)| self.claimed.get(origin) >= hlc.min(other.reaped))
    }
}

/// Compares the state of a key on two sites.
pub(super) fn judge(one: &Side<'_>, two: &Side<'_>) -> Verdict {
    let rank = |side: &Side<'_>| side.shown.map(|shown| (shown.version, shown.value.is_some()));
    let (newer, other) = if rank(one) >= rank(two) { (one, two) } else { (two, one) };
    let Some(new) = newer.shown else { return Verdict::Equal };
    let old = other.shown;
    match (new.value, old.and_then(|old| old.value)) {
        (None, None) => return Verdict::Equal,
        (Some(new_value), Some(value)) if old.is_some_and(|old| old.version == new.version) => {
            let is_equal = new_value == value && value != UNREADABLE;
            return if is_equal { Verdict::Equal } else { Verdict::Found(Difference::Corrupt) };
        }
        _ => {}
    }
    let Version { hlc, origin } = new.version;
    if other.frontier.get(origin) < hlc {
        return Verdict::OnItsWay;
    }
    // A seed leaves a tombstone with the value's own version if the sender had deleted that value. A tombstone that is
    // old enough to be removed does not rule out a later one that has already been removed.
    let shows_nothing = old.is_none_or(|old| {
        old.value.is_none() && (old.version == new.version || old.version.hlc <= other.reaped)
    });
    let may_be_deleted = new.value.is_some() && shows_nothing && other.reaped >= hlc;
    if may_be_deleted && !newer.has_what_is_forgotten_at(other) {
        return Verdict::OnItsWay;
    }
    if new.fades && shows_nothing {
        return Verdict::OnItsWay;
    }
    Verdict::Found(if other.dropped || other.claimed.get(origin) < hlc {
        Difference::DeadLetter
    } else if may_be_deleted {
        Difference::DeletedOrLost
    } else {
        Difference::Different
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::OriginTag;

    fn version(hlc: u64, origin: u64) -> Version {
        Version { hlc: Hlc::new(hlc), origin: OriginTag::new(origin) }
    }

    fn shown(hlc: u64, value: Option<u64>) -> Option<Shown> {
        Some(Shown { version: version(hlc, 1), value, fades: false })
    }

    fn frontier(one: u64, two: u64) -> VersionVector {
        [(1, one), (2, two)]
            .map(|(origin, hlc)| (OriginTag::new(origin), Hlc::new(hlc)))
            .into_iter()
            .collect()
    }

    /// Judges both ways round: which site asks makes no difference.
    fn both(a: (Option<Shown>, &VersionVector, u64), b: (Option<Shown>, &VersionVector, u64)) -> Verdict {
        let side = |(shown, frontier, reaped)| Side {
            shown,
            frontier,
            claimed: frontier,
            reaped: Hlc::new(reaped),
            dropped: false,
        };
        let verdict = judge(&side(a), &side(b));
        assert_eq!(verdict, judge(&side(b), &side(a)));
        verdict
    }

    #[test]
    fn each_row_of_the_table() {
        use Difference::{Corrupt, DeletedOrLost, Different};
        use Verdict::{Equal, Found, OnItsWay};
        let (far, near) = (&frontier(50, 50), &frontier(9, 50));
        for (a, b, wanted) in [
            // No value on either side, whatever the deletes are.
            ((None, far, 0), (None, far, 0), Equal),
            ((shown(10, None), far, 0), (None, far, 0), Equal),
            ((shown(10, None), far, 0), (shown(7, None), far, 0), Equal),
            // The same version.
            ((shown(10, Some(1)), far, 0), (shown(10, Some(1)), far, 0), Equal),
            ((shown(10, Some(1)), far, 0), (shown(10, Some(2)), far, 0), Found(Corrupt)),
            // An older value or delete.
            ((shown(10, Some(1)), far, 0), (shown(7, Some(2)), far, 0), Found(Different)),
            ((shown(10, None), far, 0), (shown(7, Some(2)), far, 0), Found(Different)),
            ((shown(10, Some(1)), far, 0), (shown(7, None), far, 0), Found(Different)),
            ((shown(10, Some(1)), far, 0), (shown(7, Some(2)), near, 0), OnItsWay),
            ((shown(10, None), far, 0), (shown(7, Some(2)), near, 0), OnItsWay),
            // Nothing, or a delete with the same version.
            ((shown(10, Some(1)), far, 0), (None, near, 0), OnItsWay),
            ((shown(10, Some(1)), far, 0), (None, far, 9), Found(Different)),
            ((shown(10, Some(1)), far, 0), (shown(10, None), far, 9), Found(Different)),
            ((shown(10, Some(1)), far, 0), (None, far, 20), Found(DeletedOrLost)),
            ((shown(10, Some(1)), far, 0), (shown(10, None), far, 20), Found(DeletedOrLost)),
            ((shown(10, Some(1)), &frontier(50, 19), 0), (None, far, 20), OnItsWay),
            // A delete that may be forgotten says nothing of a newer one.
            ((shown(10, Some(1)), &frontier(50, 19), 0), (shown(7, None), far, 20), OnItsWay),
        ] {
            assert_eq!(both(a, b), wanted, "{a:?} {b:?}");
        }
    }

    #[test]
    fn a_value_that_another_clock_has_seen_expire_is_not_lost() {
        let far = &frontier(50, 50);
        let fades = Some(Shown { fades: true, ..shown(10, Some(1)).expect("a value") });
        for reaped in [9, 20] {
            assert_eq!(both((fades, far, 0), (None, far, reaped)), Verdict::OnItsWay);
        }
        let stale = both((fades, far, 0), (shown(7, Some(2)), far, 0));
        assert_eq!(stale, Verdict::Found(Difference::Different), "it does not bring an older value back");
    }

    #[test]
    fn what_is_a_dead_letter_is_no_damage() {
        let (all, before) = (frontier(50, 50), frontier(9, 50));
        let side =
            |shown, claimed, dropped| Side { shown, frontier: &all, claimed, reaped: Hlc::ZERO, dropped };
        let newer = side(shown(10, Some(1)), &all, false);
        for other in [side(None, &before, false), side(None, &all, true)] {
            assert_eq!(judge(&newer, &other), Verdict::Found(Difference::DeadLetter));
        }
        assert_eq!(judge(&newer, &side(shown(10, Some(1)), &before, false)), Verdict::Equal);
    }
}
