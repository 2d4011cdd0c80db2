//! Decides whether two sites differ in a key, from what each shows of it and how far each was. Pure.
//!
//! A frontier says that every write of an origin up to an HLC was applied. So the site must show that write or a newer
//! one, unless a newer delete was forgotten there. What a site shows may be newer than its frontier, never older.

use crate::causal::VersionVector;
use crate::id::{Hlc, Version};

/// Why a key differs, for good.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Difference {
    /// One site lacks a write that it had.
    Different,
    /// Both show the same write, with different values.
    Corrupt,
    /// One site shows a value, the other nothing: either it lost the value, or it knew of a delete that the first one lost.
    DeletedOrLost,
    /// One site lacks what it set aside as a dead letter, or dropped: no damage. See the dead letters there.
    DeadLetter,
}

impl Difference {
    /// Its name, for programs.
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

/// What a site shows of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Shown {
    pub(super) version: Version,
    /// Hash of value and deadline; None if it shows no value: deleted or expired.
    pub(super) value: Option<u64>,
    /// The value expires soon: by a clock that was ahead it may have, and may be forgotten.
    pub(super) fades: bool,
}

/// One site, when a key is judged.
#[derive(Clone, Copy, Debug)]
pub(super) struct Side<'a> {
    pub(super) shown: Option<Shown>,
    /// How far it had applied each origin before the first entry was read; dead letters are passed over.
    pub(super) frontier: &'a VersionVector,
    /// The same up to the first dead letter.
    pub(super) claimed: &'a VersionVector,
    /// Up to which HLC deletes may be forgotten there.
    pub(super) reaped: Hlc,
    /// Whether it lists the newer write of the key as dropped.
    pub(super) dropped: bool,
}

impl Side<'_> {
    /// Whether it has every delete that another site may have forgotten.
    fn has_what_is_forgotten_at(&self, other: &Self) -> bool {
        other.frontier.iter().all(|(origin, hlc)| self.claimed.get(origin) >= hlc.min(other.reaped))
    }
}

/// Compares what two sites show of a key.
pub(super) fn judge(one: &Side<'_>, two: &Side<'_>) -> Verdict {
    let rank = |side: &Side<'_>| side.shown.map(|shown| (shown.version, shown.value.is_some()));
    let (newer, other) = if rank(one) >= rank(two) { (one, two) } else { (two, one) };
    let Some(new) = newer.shown else { return Verdict::Equal };
    let old = other.shown;
    match (new.value, old.and_then(|old| old.value)) {
        (None, None) => return Verdict::Equal,
        (Some(new_value), Some(value)) if old.is_some_and(|old| old.version == new.version) => {
            return if new_value == value { Verdict::Equal } else { Verdict::Found(Difference::Corrupt) };
        }
        _ => {}
    }
    let Version { hlc, origin } = new.version;
    if other.frontier.get(origin) < hlc {
        return Verdict::OnItsWay;
    }
    // A delete of the same version is what a seed leaves of a value that the giver had deleted. One that may be forgotten says
    // nothing of a later one, which may be forgotten already.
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
