//! The kinds of arguments that several commands share: floats, counts, pairs and ranges of ranks.

use std::ops::Range;

use crate::error::CommandError;
use crate::protocol::{Args, parse_integer};

/// The problem with a number of keys that is not positive.
pub(super) const NO_KEYS: &str = "numkeys should be greater than 0";

/// Parses a whole text as C's `strtod` does, except that NaN is refused. A number that is too large becomes infinite.
pub(crate) fn parse_c_float(text: &[u8]) -> Option<f64> {
    let text = std::str::from_utf8(text).ok()?;
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let number = match unsigned.strip_prefix("0x").or_else(|| unsigned.strip_prefix("0X")) {
        Some(digits) => parse_hexadecimal(digits)? * if text.starts_with('-') { -1.0 } else { 1.0 },
        None => text.parse().ok()?,
    };
    (!number.is_nan()).then_some(number)
}

/// Parses the part after `0x`, such as `1.8p3`.
fn parse_hexadecimal(text: &str) -> Option<f64> {
    let (digits, exponent) = text.split_once(['p', 'P']).unwrap_or((text, "0"));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    let mut mantissa = 0.0;
    for digit in whole.chars().chain(fraction.chars()) {
        mantissa = mantissa * 16.0 + f64::from(digit.to_digit(16)?);
    }
    let exponent = f64::from(exponent.parse::<i32>().ok()?) - 4.0 * fraction.len() as f64;
    Some(if mantissa == 0.0 { 0.0 } else { mantissa * exponent.exp2() })
}

/// Parses a score or an increment. It may be `inf`, but not a number that overflows or that is rounded to zero.
pub(super) fn float(text: &[u8]) -> Result<f64, CommandError> {
    let is_in_range = |number: &f64| {
        let is_hexadecimal = text.iter().any(|byte| byte.eq_ignore_ascii_case(&b'x'));
        let marker = if is_hexadecimal { b'p' } else { b'e' };
        let mut mantissa = text.iter().take_while(|byte| !byte.eq_ignore_ascii_case(&marker));
        (number.is_finite() && *number != 0.0) || !mantissa.any(|byte| matches!(byte, b'1'..=b'9'))
    };
    parse_c_float(text).filter(is_in_range).ok_or(CommandError::NOT_A_FLOAT)
}

/// Parses the optional count of a pop, which is the last argument.
pub(super) fn pop_count(args: Args<'_>) -> Result<Option<usize>, CommandError> {
    if args.len() > 3 {
        return Err(CommandError::SYNTAX);
    }
    let Some(text) = args.get(2) else { return Ok(None) };
    let count = parse_integer(text).and_then(|count| usize::try_from(count).ok());
    count.map(Some).ok_or(CommandError::fixed("ERR value is out of range, must be positive"))
}

/// Parses a count of at least `min`. Anything else fails with `problem`.
pub(super) fn at_least(min: usize, text: &[u8], problem: &str) -> Result<usize, CommandError> {
    let count = parse_integer(text).and_then(|count| usize::try_from(count).ok());
    count.filter(|count| *count >= min).ok_or_else(|| CommandError::new(problem))
}

/// Returns the arguments two at a time. An odd one at the end is left out.
pub(super) fn pairs(args: Args<'_>) -> impl Iterator<Item = (&[u8], &[u8])> {
    args.iter().step_by(2).zip(args.skip(1).iter().step_by(2))
}

/// Returns the ranks from `first` to `last`, inclusive. Negative numbers count from the end.
pub(super) fn ranks(first: i64, last: i64, len: usize) -> Range<usize> {
    let len = len as i64;
    let from_start = |rank: i64| if rank < 0 { rank + len } else { rank };
    let start = from_start(first).clamp(0, len);
    start as usize..from_start(last).saturating_add(1).clamp(start, len) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn floats_have_the_syntax_of_redis() {
        for (text, number) in [("+1", 1.0), (".5", 0.5), ("5.", 5.0), ("-0x1.8p1", -3.0), ("0e9", 0.0)] {
            assert_eq!(float(text.as_bytes()), Ok(number), "{text}");
        }
        assert_eq!(float(b"-Infinity"), Ok(f64::NEG_INFINITY));
        for text in ["", " 1", "1 ", "nan", "1e", "--1", "0x", "1e400", "1e-400"] {
            assert_eq!(float(text.as_bytes()), Err(CommandError::NOT_A_FLOAT), "{text}");
        }
    }

    #[test]
    fn ranks_are_cut_to_the_collection() {
        assert_eq!(ranks(0, -1, 3), 0..3);
        assert_eq!(ranks(i64::MIN, i64::MAX, 3), 0..3);
        assert_eq!(ranks(-2, 1, 3), 1..2);
        assert!(ranks(2, 1, 3).is_empty() && ranks(0, -4, 3).is_empty() && ranks(3, 9, 3).is_empty());
    }
}
