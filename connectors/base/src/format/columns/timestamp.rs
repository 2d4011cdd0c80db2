//! Converts between RFC 3339 text and microseconds since 1970, for the years 1 to 9999.

use std::fmt;
use std::ops::RangeInclusive;

const MICROS_PER_SECOND: i64 = 1_000_000;
const SECONDS_PER_DAY: i64 = 86_400;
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
    let month = text.skip(&['-'])?.number(2, 1..=12)?;
    let day = text.skip(&['-'])?.number(2, 1..=days_in_month(year, month))?;
    let (mut seconds, mut micros) = ((days_before(year, month) + day - 1) * SECONDS_PER_DAY, 0);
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
        // 400 years have 146,097 days, so this estimate is never too low, and at most two years too high.
        let mut year = 1971 + (days * 400).div_euclid(146_097);
        while days_before(year, 1) > days {
            year -= 1;
        }
        let month = (1..=12).rev().find(|month| days_before(year, *month) <= days).unwrap_or(1);
        let day = days - days_before(year, month) + 1;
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

fn days_in_month(year: i64, month: i64) -> i64 {
    match month {
        2 => 28 + i64::from(year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)),
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    }
}

/// Returns the number of days from 1970 to the start of a month.
pub(in crate::format) fn days_before(year: i64, month: i64) -> i64 {
    let leap_days_before =
        |year: i64| (year - 1).div_euclid(4) - (year - 1).div_euclid(100) + (year - 1).div_euclid(400);
    let in_year: i64 = (1..month).map(|earlier| days_in_month(year, earlier)).sum();
    (year - 1970) * 365 + leap_days_before(year) - leap_days_before(1970) + in_year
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
