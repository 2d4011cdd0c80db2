//! [`Decimal`]: an exact number with a fixed scale. It is parsed from text and never passes through a float.

use std::fmt;

/// The number `unscaled / 10^scale`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decimal {
    /// The digits, without the decimal point.
    pub unscaled: i128,
    /// The number of digits after the decimal point.
    pub scale: u8,
}

impl Decimal {
    /// Converts a valid JSON number. If that would round it, returns a description of what it is.
    pub(super) fn parse(number: &str, precision: u8, scale: u8) -> Result<Self, &'static str> {
        const TOO_LARGE: &str = "a number with too many digits before the decimal point";
        const TOO_PRECISE: &str = "a number with too many digits after the decimal point";
        let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits = || whole.bytes().chain(fraction.bytes()).filter(u8::is_ascii_digit);
        let Some(leading_zeros) = digits().position(|digit| digit != b'0') else {
            return Ok(Self { unscaled: 0, scale });
        };
        let trailing_zeros = digits().rev().take_while(|digit| *digit == b'0').count();
        let significant = digits().count() - leading_zeros - trailing_zeros;
        let exponent: i64 =
            exponent.parse().map_err(|_| if exponent.starts_with('-') { TOO_PRECISE } else { TOO_LARGE })?;
        // The zeros that follow the significant digits in the unscaled number. 12.50 at scale 3 is 125 and two zeros.
        let zeros =
            i128::from(exponent) + i128::from(scale) + trailing_zeros as i128 - fraction.len() as i128;
        if zeros < 0 {
            return Err(TOO_PRECISE);
        }
        let length = usize::try_from(zeros).ok().and_then(|zeros| zeros.checked_add(significant));
        let length = length.filter(|length| *length <= usize::from(precision)).ok_or(TOO_LARGE)?;
        let mut padded = digits().skip(leading_zeros).chain(std::iter::repeat(b'0')).take(length);
        let magnitude =
            padded.try_fold(0_i128, |sum, digit| sum.checked_mul(10)?.checked_add((digit - b'0').into()));
        let magnitude = magnitude.ok_or(TOO_LARGE)?;
        Ok(Self { unscaled: if number.starts_with('-') { -magnitude } else { magnitude }, scale })
    }
}

/// Writes the number with exactly `scale` digits after the decimal point, such as `12.50`.
impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scale = usize::from(self.scale);
        let digits = format!("{:0width$}", self.unscaled.unsigned_abs(), width = scale + 1);
        let (whole, fraction) = digits.split_at(digits.len() - scale);
        let (sign, point) = (if self.unscaled < 0 { "-" } else { "" }, if scale > 0 { "." } else { "" });
        write!(f, "{sign}{whole}{point}{fraction}")
    }
}
