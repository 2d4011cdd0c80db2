//! Compares a hidden entry of a merged value on two sites. Does no I/O.
//!
//! Each value and each removal point is judged like a key, because they come from different writes and arrive
//! separately. Comparing the entry's greatest version would report a contribution that is still in transit as corrupt.

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::descriptions::describe;
use super::difference::{Difference, Shown, Side, Verdict, judge};
use super::run::KeyDifference;
use crate::id::{Hlc, Version};
use crate::record::merged::{Contribution, FORMAT_VERSION, HiddenKey, Part, Removal, contributions};
use crate::tree::replication::contribution_pairs::pairs;

/// The byte between the key and the name of an element, as in changes.
const ELEMENT_SEPARATOR: u8 = 0x1f;

/// Encodes the contributions of an entry for a listing, with hashes in place of the values and the removed totals.
pub(super) fn hashed(encoded: &[u8]) -> Bytes {
    let hash = |bytes: &[u8]| (xxh3_64(bytes).to_le_bytes(), if bytes.is_empty() { 0 } else { 8 });
    let mut listed = vec![FORMAT_VERSION];
    for contribution in contributions(encoded) {
        let ((value, value_bytes), (total, total_bytes)) =
            (hash(contribution.value), hash(contribution.removed_total()));
        let removal = contribution.removal.map(|removal| Removal { total: &total[..total_bytes], ..removal });
        Contribution { value: &value[..value_bytes], removal, ..contribution }.encode(&mut listed);
    }
    listed.into()
}

/// Returns the key under which an entry is reported: the key of a merged value, followed by the name of the element.
fn reported_key(key: &Bytes) -> Bytes {
    match HiddenKey::parse(key) {
        None => key.clone(),
        Some(HiddenKey { key, part: Part::Own, .. }) => key.into_owned().into(),
        Some(HiddenKey { key, name, .. }) => [&key[..], &[ELEMENT_SEPARATOR], name].concat().into(),
    }
}

/// The result of comparing a contribution that is not the same on both sites.
#[derive(Clone, Copy, Debug)]
pub(super) struct Mismatch {
    pub(super) verdict: Verdict,
    /// The write that one of the sites lacks.
    pub(super) missing: Version,
    /// The state of the contribution on this site and on the other one.
    pub(super) shown: [Option<Shown>; 2],
}

impl Mismatch {
    /// Returns the mismatch of the entry with this stored key, as it is reported.
    pub(super) fn describe(&self, key: &Bytes) -> KeyDifference {
        let [here, there] = self.shown.map(|shown| shown.map(|shown| (shown.version, shown.value.is_some())));
        let difference = if let Verdict::Found(difference) = self.verdict { Some(difference) } else { None };
        KeyDifference { key: reported_key(key), description: describe(key), difference, here, there }
    }
}

/// Compares two listed entries. Returns a real difference if there is one, and otherwise the oldest write in transit.
///
/// `sides` returns the progress of both sites, given the write that one of them lacks.
pub(super) fn compare<'a>(
    here: &[u8],
    there: &[u8],
    sides: impl Fn(Version) -> [Side<'a>; 2],
) -> Option<Mismatch> {
    let mismatches = pairs(here, there).filter_map(|(here, there)| compare_one(here, there, &sides));
    mismatches.min_by_key(|mismatch| (mismatch.verdict == Verdict::OnItsWay, mismatch.missing))
}

/// Compares the two states of one contribution. Returns `None` if they are equivalent.
pub(super) fn compare_one<'a>(
    here: Option<Contribution<'_>>,
    there: Option<Contribution<'_>>,
    sides: impl Fn(Version) -> [Side<'a>; 2],
) -> Option<Mismatch> {
    let mut shown = [value_of(here, there), value_of(there, here)];
    let mut is_corrupt = false;
    let removals = here.zip(there).filter(|(here, there)| {
        here.is_live() && shown[0] == shown[1] && here.removed_total() != there.removed_total()
    });
    if let Some((here, there)) = removals {
        // The totals are the same, but different parts of them are removed.
        let [ours, theirs] = [here, there].map(|total| total.removal.map(|removal| removal.up_to));
        is_corrupt = ours == theirs;
        shown = [removal_of(here).filter(|_| ours >= theirs), removal_of(there).filter(|_| theirs >= ours)];
    }
    let missing = shown.iter().flatten().map(|shown| shown.version).max()?;
    let [one, two] = sides(missing);
    // The removal point of a live total is never reaped.
    let reaped = |side: &Side<'_>| if removals.is_some() { Hlc::ZERO } else { side.reaped };
    let one = Side { shown: shown[0], reaped: reaped(&one), ..one };
    let two = Side { shown: shown[1], reaped: reaped(&two), ..two };
    let verdict = if is_corrupt { Verdict::Found(Difference::Corrupt) } else { judge(&one, &two) };
    (verdict != Verdict::Equal).then_some(Mismatch { verdict, missing, shown })
}

/// Describes a contribution as if it were a key. `other` is its state on the other site.
fn value_of(contribution: Option<Contribution<'_>>, other: Option<Contribution<'_>>) -> Option<Shown> {
    let contribution = contribution?;
    // A removal does not override a value that it had not seen, even if it was written later.
    let is_outdated = other.is_some_and(|other| other.hlc > contribution.hlc);
    let version = if contribution.is_live() || is_outdated {
        contribution.version()
    } else {
        contribution.latest_version()
    };
    Some(Shown { version, value: contribution.is_live().then(|| xxh3_64(contribution.value)), fades: false })
}

fn removal_of(total: Contribution<'_>) -> Option<Shown> {
    total.removal.map(|removal| Shown {
        version: removal.by,
        value: Some(xxh3_64(removal.total)),
        fades: false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::causal::VersionVector;
    use crate::id::OriginTag;
    use crate::record::merged::ContributionKind;

    fn version(hlc: u64, site: u64) -> Version {
        Version { hlc: Hlc::new(hlc), origin: OriginTag::new(site) }
    }

    /// A total of site 1.
    fn total(hlc: u64, value: &'static [u8]) -> Contribution<'static> {
        let total = Contribution::new(ContributionKind::INTEGER, version(hlc, 1), value);
        Contribution { instance: Some(Hlc::new(1)), ..total }
    }

    /// A contribution, the frontiers for sites 1 and 2, and the HLC up to which the site has reaped.
    type SiteState = (Option<Contribution<'static>>, [u64; 2], u64);

    fn verdict(one: SiteState, two: SiteState) -> Verdict {
        let listed = |(contribution, frontier, reaped): SiteState| {
            let mut encoded = vec![FORMAT_VERSION];
            contribution.inspect(|contribution| contribution.encode(&mut encoded));
            let frontier: VersionVector = (1..).map(OriginTag::new).zip(frontier.map(Hlc::new)).collect();
            (hashed(&encoded), frontier, Hlc::new(reaped))
        };
        let copies = [listed(one), listed(two)];
        let sides = |_| {
            copies.each_ref().map(|(_, frontier, reaped)| Side {
                shown: None,
                frontier,
                claimed: frontier,
                reaped: *reaped,
                dropped: false,
            })
        };
        compare(&copies[0].0, &copies[1].0, sides).map_or(Verdict::Equal, |mismatch| mismatch.verdict)
    }

    #[test]
    fn values_and_removal_points_are_judged_separately() {
        use Difference::{Corrupt, DeletedOrLost, Different};
        use Verdict::{Equal, Found, OnItsWay};
        let (five, seven) = (total(10, b"5"), total(20, b"7"));
        let removed = five.removed_by(version(30, 2));
        let (rest, all) = (seven.joined(removed), [50, 50]);
        let wrong_rest = seven.joined(total(10, b"4").removed_by(version(31, 2)));
        for (one, two, expected) in [
            ((Some(five), all, 0), (Some(five), all, 0), Equal),
            ((Some(five), all, 0), (Some(total(10, b"6")), all, 0), Found(Corrupt)),
            ((Some(seven), all, 0), (Some(five), [19, 50], 0), OnItsWay),
            ((Some(seven), all, 0), (Some(five), all, 0), Found(Different)),
            ((Some(removed), all, 0), (None, all, 40), Equal),
            ((Some(removed), all, 0), (Some(five), [50, 29], 0), OnItsWay),
            ((Some(removed), all, 0), (Some(five), all, 0), Found(Different)),
            // The removal is the later write, but the increment that it had not seen is the one that is missing.
            ((Some(removed), [19, 50], 0), (Some(rest), all, 0), OnItsWay),
            ((Some(removed), all, 0), (Some(rest), all, 0), Found(Different)),
            ((Some(rest), all, 0), (Some(seven), [50, 29], 0), OnItsWay),
            ((Some(rest), all, 0), (Some(seven), all, 40), Found(Different)),
            ((Some(rest), all, 0), (Some(wrong_rest), all, 0), Found(Corrupt)),
            ((Some(five), [50, 29], 0), (None, all, 40), OnItsWay),
            ((Some(five), all, 0), (None, all, 40), Found(DeletedOrLost)),
        ] {
            assert_eq!((verdict(one, two), verdict(two, one)), (expected, expected), "{one:?} {two:?}");
        }
    }
}
