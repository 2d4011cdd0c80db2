//! Converts JSON numbers to Avro's `float` and `double`, and measures what the conversion loses.

use std::fmt::LowerExp;
use std::str::FromStr;

use crate::format::columns::{describe, non_finite};

/// Every integer that is written with at most this many characters fits into a `float`.
const SHORT_INTEGER: usize = 7;
/// The number of digits that are compared, which is enough for the largest `double` written as an integer.
const MAX_DIGITS: usize = 310;

/// Reads a number, or one of the strings that stand for the values which JSON lacks. If the value does not fit, returns
/// a description of what it is.
///
/// A fraction is rounded, as every reader of such a type expects. An integer is not, because it may be an ID.
pub(super) fn float<F: FromStr + Copy + Into<f64> + LowerExp>(json: &str) -> Result<F, &'static str> {
    let special = non_finite(json);
    let number: F = special.unwrap_or(json).parse().map_err(|_| describe(json))?;
    let wide: f64 = number.into();
    if special.is_some() {
        Ok(number)
    } else if !wide.is_finite() || wide == 0.0 && !significant_digits(json).is_empty() {
        Err("out of range")
    } else if json.len() > SHORT_INTEGER && is_integer(json) && !keeps_digits(json, number) {
        Err("an integer that would be rounded")
    } else {
        Ok(number)
    }
}

/// Reads a `float`. A schema that chooses this type accepts its precision, so every number in range is rounded.
pub(super) fn single(json: &str) -> Result<f32, &'static str> {
    json.parse().ok().filter(|number: &f32| number.is_finite()).map_or_else(|| float(json), Ok)
}

/// Rates how far `number` is from the JSON value that it was read from, so that a union can choose among its types.
/// 0 means that a reader gets the same value.
pub(super) fn rounding<F: Copy + Into<f64> + LowerExp>(json: &str, number: F) -> usize {
    let wide: f64 = number.into();
    if non_finite(json).is_some() {
        // The string may be ordinary text.
        return 1;
    }
    // A reader widens the `float` 0.1 to 0.10000000149.
    let is_narrowed = json.parse().map(f64::to_bits) != Ok(wide.to_bits());
    let is_other_integer = is_integer(json) && format!("{wide:.0}") != json;
    2 * usize::from(!keeps_digits(json, number)) + usize::from(is_narrowed || is_other_integer)
}

fn is_integer(number: &str) -> bool {
    !number.contains(['.', 'e', 'E'])
}

/// Returns whether `number` can be printed with the digits of `json` again.
fn keeps_digits(json: &str, number: impl LowerExp) -> bool {
    let digits = significant_digits(json);
    let decimals = digits.len().clamp(1, MAX_DIGITS) - 1;
    [format!("{number:e}"), format!("{number:.decimals$e}")]
        .iter()
        .any(|text| significant_digits(text) == digits)
}

/// Returns the digits of a number without the zeros around them. For `-0.01250e7`, they are `125`.
fn significant_digits(number: &str) -> String {
    let mantissa = number.split(['e', 'E']).next().unwrap_or_default();
    mantissa.replace(['-', '.'], "").trim_matches('0').to_owned()
}
