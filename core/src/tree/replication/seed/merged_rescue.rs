//! Decides what a restored copy writes again of a merged value. Does no I/O.
//!
//! It writes what remains of its contributions and removals, under the same names. Repeating the records instead would
//! bring back removed elements, and repeating the operations would count increments twice.

use super::join::JoinedKey;
use super::rules::MergeRules;
use crate::id::{Hlc, PartitionId, Version};
use crate::record::merged::{
    Contribution, ContributionKind, Deadline, FORMAT_VERSION, HiddenKey, Part, Removal, contributions,
};
use crate::tree::replication::contribution_pairs::pairs;

/// Returns the contributions of a hidden entry that have to be repeated, as they will be after the seed.
///
/// Those are the values and removals that this site wrote up to `line` and that the sender lacks. With
/// `repeats_recovered`, they include the ones that the seed brings back.
pub(super) fn to_repeat(
    pair: &JoinedKey,
    rules: &MergeRules,
    line: Hlc,
    repeats_recovered: bool,
) -> Option<Vec<u8>> {
    let (key, (here, row)) = (&pair.key[..], pair.values());
    let partition = PartitionId::of(key, rules.partitions);
    let is_own = |version: Version| version.origin == rules.own && version.hlc <= line;
    // If the sender has reaped past a version, it had the write.
    let may_be_lost = |version: Version| {
        rules.gone_back.contains(&partition) && version.hlc > rules.own_covered(&rules.theirs, partition)
    };
    let resolved = || {
        pairs(here, row)
            .filter_map(|(here, row)| Some((here, row, rules.resolve_contribution(key, here, row)?)))
    };
    let is_value = |contribution: &Contribution<'_>| {
        contribution.is_live() && contribution.kind == ContributionKind::VALUE
    };
    let newest_value =
        resolved().map(|(.., after)| after).filter(is_value).map(|value| value.version()).max();
    let is_set = HiddenKey::parse(key).is_some_and(|hidden| hidden.part == Part::Set);
    // With a new version, such a value would win against a newer one of another site.
    let has_lost =
        |value: &Contribution<'_>| is_value(value) && !is_set && Some(value.version()) < newest_value;
    // A long name that is repeated alone would keep the element alive without a value.
    let needs_name = resolved().any(|(.., after)| {
        after.is_live()
            && after.site == rules.own
            && after.kind != ContributionKind::NAME
            && !has_lost(&after)
    });
    let mut repeated = Vec::new();
    for (here, row, after) in resolved() {
        let lacks_value = |side: Option<Contribution<'_>>| side.is_none_or(|side| side.hlc < after.hlc);
        let repeats_value = after.is_live()
            && is_own(after.version())
            && (lacks_value(row) && may_be_lost(after.version()) || repeats_recovered && lacks_value(here));
        let repeats_removal = after.removal.filter(|Removal { up_to, by, .. }| {
            let lacks = |side: Option<Contribution<'_>>| {
                side.and_then(|side| side.removal).is_none_or(|removal| removal.up_to < *up_to)
            };
            // If neither side has the removal, the sender has reaped it, and its origin is unknown.
            is_own(*by) && lacks(row) && may_be_lost(*by)
                || repeats_recovered && lacks(here) && (is_own(*by) || lacks(row))
        });
        let is_overridden = if after.kind == ContributionKind::NAME { !needs_name } else { has_lost(&after) };
        match (repeats_value, repeats_removal) {
            (true, _) if is_overridden => after.removed_by(after.version()).encode(&mut repeated),
            (true, _) => after.encode(&mut repeated),
            (false, Some(removal)) => removal_alone(after, removal).encode(&mut repeated),
            (false, None) => {}
        }
    }
    (!repeated.is_empty()).then(|| [&[FORMAT_VERSION][..], &repeated].concat())
}

/// Builds the record that repeats contributions with the version `now`. A value is left out if a client has replaced or
/// removed it in the meantime, according to `current`.
pub(super) fn repeating_record(repeated: &[u8], current: &[u8], now: Version) -> Option<Vec<u8>> {
    let mut record = vec![FORMAT_VERSION];
    for (old, current) in pairs(repeated, current) {
        let Some(old) = old else { continue };
        let latest = current.map_or(old, |current| current.joined(old));
        // Reaping waits until the total's site has seen `by`, so `by` must be a write that the peers receive.
        let removal = old.removal.map(|removal| Removal { by: now, ..removal });
        if old.is_live() && latest.is_live() && latest.hlc == old.hlc {
            Contribution { hlc: now.hlc, removal, ..old }.encode(&mut record);
        } else if let Some(removal) = removal {
            removal_alone(old, removal).encode(&mut record);
        }
    }
    (record.len() > 1).then_some(record)
}

/// Returns the part of a record that carries a removal point of a contribution, and neither a value nor an increment.
pub(in crate::tree::replication) fn removal_alone<'a>(
    contribution: Contribution<'a>,
    removal: Removal<'a>,
) -> Contribution<'a> {
    Contribution { hlc: removal.up_to, value: &[], removal: Some(removal), increment: None, ..contribution }
}

/// Returns the longest deadline in a seed's row that extends the plain value with this version.
pub(super) fn extension_of(row: &[u8], version: Version) -> Option<u64> {
    let deadlines = contributions(row).live().filter_map(|live| Deadline::of(&live));
    deadlines.filter(|deadline| deadline.extends == Some(version)).map(|deadline| deadline.at_ms).max()
}
