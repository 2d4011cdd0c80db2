//! Converts between RFC 3339 text and microseconds since 1970, for the years 1 to 9999.

use std::fmt;
use std::ops::RangeInclusive;

use time::{Date, Month, UtcDateTime};

const MICROS_PER_SECOND: i64 = 1_000_000;
const SECONDS_PER_DAY: i64 = 86_400;
/// The Julian day of 1970-01-01.
const EPOCH_DAY: i32 = UtcDateTime::UNIX_EPOCH.to_julian_day();
/// The calendar repeats after this many years and days. That extends the range of [`Date`], which ends with the year
/// 9999, to PostgreSQL's.
const CYCLE_YEARS: i64 = 400;
const CYCLE_DAYS: i64 = 146_097;
/// From the start of the year 1 to the end of the year 9999, in UTC.
const RANGE: RangeInclusive<i64> = -62_135_596_800_000_000..=253_402_300_799_999_999;

/// Converts milliseconds since 1970.
pub(super) fn from_millis(millis: i64) -> Option<i64> {
    millis.checked_mul(1_000).filter(|micros| RANGE.contains(micros))
}

/// Parses RFC 3339, and the variants that databases write: a space in place of `T`, an offset such as `+02` or `+0200`,
/// no offset (UTC), and a date alone (midnight). Digits beyond microseconds are dropped.
pub(super) fn parse(text: &str) -> Option<i64> {
    let mut text = Scanner(text);
    let year = text.number(4, 1..=9_999)?;
    let month = Month::try_from(text.skip(&['-'])?.number(2, 1..=12)? as u8).ok()?;
    let day = text.skip(&['-'])?.number(2, 1..=31)?;
    let date = Date::from_calendar_date(year as i32, month, day as u8).ok()?;
    let (mut seconds, mut micros) = (i64::from(date.to_julian_day() - EPOCH_DAY) * SECONDS_PER_DAY, 0);
    if text.skip(&['T', 't', ' ']).is_some() {
        seconds += text.number(2, 0..=23)? * 3_600;
        seconds += text.skip(&[':'])?.number(2, 0..=59)? * 60;
        // A leap second counts as the first second of the next minute.
        seconds += text.skip(&[':'])?.number(2, 0..=60)?;
        if text.skip(&['.']).is_some() {
            micros = text.fraction()?;
        }
        seconds -= text.offset_seconds()?;
    }
    Some(seconds * MICROS_PER_SECOND + micros).filter(|micros| text.0.is_empty() && RANGE.contains(micros))
}

/// Formats microseconds since 1970 in UTC, such as `2026-01-02T03:04:05.120Z`. The fraction has three digits, or six if
/// it needs them.
pub fn rfc3339(micros: i64) -> impl fmt::Display {
    fmt::from_fn(move |f| {
        let (seconds, fraction) =
            (micros.div_euclid(MICROS_PER_SECOND), micros.rem_euclid(MICROS_PER_SECOND));
        let (days, time) = (seconds.div_euclid(SECONDS_PER_DAY), seconds.rem_euclid(SECONDS_PER_DAY));
        let date = Date::from_julian_day(EPOCH_DAY + days.rem_euclid(CYCLE_DAYS) as i32);
        let (year, month, day) = date.expect("the date is before the year 2370").to_calendar_date();
        let (year, month) = (i64::from(year) + days.div_euclid(CYCLE_DAYS) * CYCLE_YEARS, u8::from(month));
        write!(
            f,
            "{year:04}-{month:02}-{day:02}T{:02}:{:02}:{:02}",
            time / 3_600,
            time / 60 % 60,
            time % 60
        )?;
        if fraction % 1_000 == 0 {
            write!(f, ".{:03}Z", fraction / 1_000)
        } else {
            write!(f, ".{fraction:06}Z")
        }
    })
}

/// Returns the number of days from 1970 to the start of a month. The year 0 is 1 BC.
pub(in crate::format) fn days_before(year: i64, month: i64) -> i64 {
    let month = Month::try_from(month as u8).unwrap_or(Month::January);
    let date = Date::from_calendar_date(year.rem_euclid(CYCLE_YEARS) as i32, month, 1);
    let day = date.expect("every month has a first day").to_julian_day();
    i64::from(day - EPOCH_DAY) + year.div_euclid(CYCLE_YEARS) * CYCLE_DAYS
}

/// The text that remains to be parsed.
struct Scanner<'a>(&'a str);

impl Scanner<'_> {
    fn skip(&mut self, one_of: &[char]) -> Option<&mut Self> {
        self.0 = self.0.strip_prefix(one_of)?;
        Some(self)
    }

    fn number(&mut self, digits: usize, allowed: RangeInclusive<i64>) -> Option<i64> {
        let (number, rest) = self.0.split_at_checked(digits)?;
        self.0 = rest;
        let is_digits = number.bytes().all(|byte| byte.is_ascii_digit());
        number.parse().ok().filter(|number| is_digits && allowed.contains(number))
    }

    /// Reads the digits after the decimal point, as microseconds.
    fn fraction(&mut self) -> Option<i64> {
        let digits;
        (digits, self.0) = self.0.split_at(self.0.bytes().take_while(u8::is_ascii_digit).count());
        let padded = digits.bytes().chain(std::iter::repeat(b'0')).take(6);
        (!digits.is_empty()).then(|| padded.fold(0, |sum, digit| sum * 10 + i64::from(digit - b'0')))
    }

    fn offset_seconds(&mut self) -> Option<i64> {
        if self.0.is_empty() || self.skip(&['Z', 'z']).is_some() {
            return Some(0);
        }
        let sign = if self.0.starts_with('-') { -1 } else { 1 };
        let mut seconds = self.skip(&['+', '-'])?.number(2, 0..=23)? * 3_600;
        if !self.0.is_empty() {
            self.skip(&[':']);
            seconds += self.number(2, 0..=59)? * 60;
        }
        Some(sign * seconds)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_calendar_covers_the_range_of_postgres() {
        let days = [(-4713, 11), (0, 3), (1970, 1), (10_000, 1), (5_874_897, 12)];
        let expected = [-2_440_611, -719_468, 0, 2_932_897, 2_145_042_875];
        assert_eq!(days.map(|(year, month)| days_before(year, month)), expected);
        assert_eq!(rfc3339(*RANGE.start()).to_string(), "0001-01-01T00:00:00.000Z");
        assert_eq!(rfc3339(RANGE.end() + 1).to_string(), "10000-01-01T00:00:00.000Z");
    }
}
