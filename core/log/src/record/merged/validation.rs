//! Validates the hidden keys and contributions that come from another site.

use super::contribution::{Contribution, ContributionKind, FORMAT_VERSION};
use super::entry_id::EntryId;
use super::key::{HiddenKey, Part};
use super::long_name::is_name_digest;
use super::number::WideFloat;
use super::reading::Deadline;
use crate::id::Hlc;
use crate::record::{Fields, FormatError};

/// Checks a hidden key and its contributions, none of which may be newer than `hlc`.
///
/// # Errors
/// Returns an error that names the first invalid field.
pub fn check(key: &[u8], value: &[u8], hlc: Hlc) -> Result<(), FormatError> {
    let hidden = HiddenKey::parse(key).ok_or(FormatError::Field("the key of a merged value is malformed"))?;
    if hidden.part == Part::Stream && EntryId::from_name(hidden.name).is_none() {
        return Err(FormatError::Field("the ID of an entry of a Redis stream is malformed"));
    }
    let mut fields = Fields::new("a contribution", value);
    let found = fields.u8()?;
    if found != FORMAT_VERSION {
        let (found, known) = (found.into(), FORMAT_VERSION.into());
        return Err(FormatError::Version { what: "merged value", found, known });
    }
    let mut previous = None;
    loop {
        let contribution = Contribution::decode(&mut fields)?;
        if previous.replace(contribution.id()) >= Some(contribution.id()) {
            return Err(FormatError::Field("the contributions of a merged value are not sorted"));
        }
        if !has_valid_times(&contribution, hlc) {
            return Err(FormatError::Field("a contribution has inconsistent timestamps"));
        }
        if !has_valid_contents(&contribution, hidden.part) {
            return Err(FormatError::Field("a contribution does not match its kind or its key"));
        }
        if contribution.kind == ContributionKind::NAME && !is_name_digest(hidden.name) {
            return Err(FormatError::Field("a long name is not stored under a digest"));
        }
        if fields.is_empty() {
            return Ok(());
        }
    }
}

fn has_valid_times(contribution: &Contribution<'_>, latest: Hlc) -> bool {
    contribution.latest_version().hlc <= latest
        && contribution.instance.is_none_or(|instance| instance <= contribution.hlc)
        && contribution.removal.is_none_or(|removal| removal.up_to <= contribution.hlc)
}

fn has_valid_contents(contribution: &Contribution<'_>, part: Part) -> bool {
    let Contribution { kind, instance, value, removal, increment, .. } = *contribution;
    let fits_part = match kind {
        ContributionKind::VALUE => part != Part::Own,
        ContributionKind::NAME => matches!(part, Part::Map | Part::SortedSet | Part::Set),
        ContributionKind::INTEGER => matches!(part, Part::Own | Part::Map),
        ContributionKind::FLOAT => matches!(part, Part::Own | Part::Map | Part::SortedSet),
        ContributionKind::DISCARD => part == Part::Own && !contribution.is_live(),
        _ if kind.is_deadline() => part == Part::Own,
        _ => return contribution.is_live() || value.is_empty(),
    };
    let is_value = |bytes: &[u8]| match (kind, part) {
        (ContributionKind::NAME, _) => true,
        (ContributionKind::INTEGER, _) => matches!(bytes.len(), 8 | 16),
        (ContributionKind::FLOAT, _) => bytes.len() == 16 && WideFloat::decode(bytes).is_finite(),
        (ContributionKind::DEADLINE, _) => Deadline::decode(bytes).is_some(),
        (ContributionKind::FALLBACK, _) => bytes.len() == 8,
        (ContributionKind::SHORTENED, _) => bytes.len() == 24,
        (_, Part::SortedSet) => bytes.try_into().is_ok_and(|score| !f64::from_le_bytes(score).is_nan()),
        (ContributionKind::CREATION, _) | (_, Part::Set) => bytes.is_empty(),
        _ => true,
    };
    let is_total = kind.is_total();
    fits_part
        && instance.is_some() == is_total
        && (if contribution.is_live() { is_value(value) } else { value.is_empty() })
        && removal
            .is_none_or(|removal| if is_total { is_value(removal.total) } else { removal.total.is_empty() })
        && increment.is_none_or(|increment| is_total && contribution.is_live() && is_value(increment))
}
