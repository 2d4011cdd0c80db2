//! Reads PostgreSQL's dates and times over their whole range, from 4714 BC to the year 5,874,897.

use super::fields::FieldType;
use crate::format::columns::days_before;
use crate::format::row::{write_json, write_text};

pub(in crate::format) const MICROS_PER_DAY: i64 = 86_400_000_000;

/// The numbers that Debezium sends for `-infinity` and `infinity` in a timestamp that it counts in milliseconds.
const INFINITE_MILLIS: [i64; 2] = [-9_223_372_036_832_400_000, 9_223_372_036_825_200_000];

/// A finite date or timestamp in UTC.
pub(in crate::format) struct DateTime<'a> {
    /// 0 is 1 BC.
    pub(super) year: i64,
    /// Such as `03-04`.
    month_and_day: &'a str,
    /// Such as `05:06:07.5`.
    time: &'a str,
    /// The days since 1970.
    days: i64,
    micros_of_day: i64,
}

impl<'a> DateTime<'a> {
    /// Parses text such as `2026-03-04`, `2026-03-04T05:06:07.5Z` or `0044-03-15 12:00:00+00 BC`.
    pub(in crate::format) fn parse(text: &'a str) -> Option<Self> {
        let (text, is_bc) = text.strip_suffix(" BC").map_or((text, false), |text| (text, true));
        let text = text.strip_suffix('Z').or_else(|| text.strip_suffix("+00")).unwrap_or(text);
        let (date, time) = text.split_once(['T', ' ']).unwrap_or((text, "00:00:00"));
        let (year, month_and_day) = date.split_once('-')?;
        let (month, day) = month_and_day.split_once('-')?;
        let (year, month, day) = (number(year, 9_999_999)?, number(month, 12)?, number(day, 31)?);
        let year = if is_bc { 1 - year } else { year };
        let days = days_before(year, month) + day - 1;
        Some(Self { year, month_and_day, time, days, micros_of_day: time_of_day(time)? })
    }

    /// Returns the days since 1970, unless that would drop a time.
    pub(super) fn date(&self) -> Option<i32> {
        i32::try_from(self.days).ok().filter(|_| self.micros_of_day == 0)
    }

    /// Returns the time since 1970 in units of `unit` microseconds, if that is exact and fits.
    pub(super) fn since_1970(&self, unit: i64) -> Option<i64> {
        self.days.checked_mul(MICROS_PER_DAY / unit)?.checked_add(in_units(self.micros_of_day, unit)?)
    }

    /// Appends the time in ISO 8601, with at least `digits` digits in the fraction.
    pub(in crate::format) fn write_iso(&self, into: &mut Vec<u8>, digits: usize) {
        match self.year {
            1_000..=9_999 => write_json(into, &self.year),
            year @ 0..1_000 => write_text(into, format_args!("{year:04}")),
            year => write_text(into, format_args!("{year:+05}")),
        }
        let given = self.time.split_once('.').map_or(0, |(_, fraction)| fraction.len());
        let point = if given == 0 && digits > 0 { "." } else { "" };
        let zeros = &"000000"[..digits.saturating_sub(given)];
        for part in ["-", self.month_and_day, "T", self.time, point, zeros, "Z"] {
            into.extend_from_slice(part.as_bytes());
        }
    }
}

/// Returns the number that Debezium sends for a date, a time or a timestamp without a zone.
pub(in crate::format) fn as_number(kind: FieldType, text: &str) -> Option<i64> {
    let unit = |digits: usize| if digits <= 3 { 1_000 } else { 1 };
    match (kind, ["-infinity", "infinity"].iter().position(|end| *end == text)) {
        (FieldType::Date, Some(end)) => Some([i32::MIN, i32::MAX][end].into()),
        (FieldType::Date, None) => DateTime::parse(text)?.date().map(i64::from),
        (FieldType::Timestamp { digits: ..=3 }, Some(end)) => Some(INFINITE_MILLIS[end]),
        (FieldType::Timestamp { .. }, Some(end)) => Some([i64::MIN, i64::MAX][end]),
        (FieldType::Timestamp { digits }, None) => {
            DateTime::parse(text)?.since_1970(unit(digits)).filter(|time| *time < i64::MAX)
        }
        (FieldType::Time { digits }, _) => in_units(time_of_day(text)?, unit(digits)),
        _ => None,
    }
}

/// Returns the microseconds since midnight of a time from `00:00:00` to `24:00:00`.
pub(in crate::format) fn time_of_day(text: &str) -> Option<i64> {
    let (text, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let (hours, rest) = text.split_once(':')?;
    let (minutes, seconds) = rest.split_once(':')?;
    let seconds = (number(hours, 24)? * 60 + number(minutes, 59)?) * 60 + number(seconds, 59)?;
    let missing_digits = 6_u32.checked_sub(u32::try_from(fraction.len()).ok()?)?;
    Some(seconds * 1_000_000 + number(fraction, 999_999)? * 10_i64.pow(missing_digits))
}

/// Divides, unless that would round.
fn in_units(micros: i64, unit: i64) -> Option<i64> {
    (micros % unit == 0).then_some(micros / unit)
}

fn number(digits: &str, most: i64) -> Option<i64> {
    digits.parse().ok().filter(|number| (0..=most).contains(number))
}
