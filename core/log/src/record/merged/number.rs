//! [`Number`], the value of a counter, and [`Sum`], which adds up its totals.

use std::fmt;
use std::ops::{Add, Deref, Sub};

use super::contribution::{Contribution, ContributionKind};

/// Every whole number below this magnitude is exact as an `f64`.
const EXACT: f64 = (1_u64 << 53) as f64;

/// The value of a counter or of a counted field. It is displayed as decimal text without an exponent.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Number {
    /// A whole number. Only concurrent increments on several sites can take it beyond 64 bits.
    Integer(i128),
    /// Any other number.
    Float(f64),
}

impl Number {
    /// Parses an integer in its canonical form: no plus sign, no leading zeros and no spaces.
    pub fn parse_integer(text: &[u8]) -> Option<i64> {
        let is_canonical = matches!(text, [b'0'] | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]);
        std::str::from_utf8(text).ok().filter(|_| is_canonical)?.parse().ok()
    }

    /// Parses an integer or a finite decimal number, which may have an exponent.
    pub fn parse(text: &[u8]) -> Option<Self> {
        if let Some(integer) = Self::parse_integer(text) {
            return Some(Self::Integer(integer.into()));
        }
        let float: f64 = std::str::from_utf8(text).ok()?.parse().ok()?;
        float.is_finite().then(|| WideFloat::from(float).number())
    }

    /// Returns the nearest `f64`.
    pub fn to_f64(self) -> f64 {
        match self {
            Self::Integer(integer) => integer as f64,
            Self::Float(float) => float,
        }
    }

    /// Adds `by` as both numbers are written in decimal, so that 0.1 plus 0.2 is 0.3. The result may be infinite.
    #[doc(hidden)]
    #[must_use]
    pub fn plus_decimal(self, by: f64) -> Self {
        let exact = || {
            let ((left, left_exponent), (right, right_exponent)) = (decimal(self.to_f64())?, decimal(by)?);
            let exponent = left_exponent.min(right_exponent);
            let scaled =
                |digits: i128, own: i32| digits.checked_mul(10_i128.checked_pow(own.abs_diff(exponent))?);
            let sum = scaled(left, left_exponent)?.checked_add(scaled(right, right_exponent)?)?;
            format!("{sum}e{exponent}").parse::<f64>().ok()
        };
        WideFloat::from(exact().unwrap_or(self.to_f64() + by)).number()
    }
}

/// Returns the shortest decimal form of a finite number, as digits and a power of ten.
fn decimal(number: f64) -> Option<(i128, i32)> {
    let text = format!("{number:e}");
    let (digits, exponent) = text.split_once('e')?;
    let decimals = i32::try_from(digits.split_once('.').map_or(0, |(_, decimals)| decimals.len())).ok()?;
    Some((digits.replace('.', "").parse().ok()?, exponent.parse::<i32>().ok()? - decimals))
}

impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Integer(integer) => integer.fmt(f),
            Self::Float(float) => float.fmt(f),
        }
    }
}

/// A number that is the sum of two floats, with about 106 bits of precision (Dekker, 1971).
///
/// A float total is the difference between the value that its site wants and the start value. That difference is exact
/// in this form, so a single site reads the same results as if it had stored the value itself.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct WideFloat {
    high: f64,
    low: f64,
}

impl WideFloat {
    /// Returns the exact sum of two floats.
    fn exact_sum(left: f64, right: f64) -> Self {
        let high = left + right;
        let from_right = high - left;
        Self { high, low: (left - (high - from_right)) + (right - from_right) }
    }

    /// Returns the nearest `f64`.
    pub fn to_f64(self) -> f64 {
        self.high
    }

    /// Returns whether the number is neither infinite nor NaN.
    pub fn is_finite(self) -> bool {
        self.high.is_finite() && self.low.is_finite()
    }

    /// Rounds to a [`Number`], which is an integer if the result is whole and has at most 64 bits.
    pub fn number(self) -> Number {
        let magnitude = self.high.abs();
        if self.high.fract() != 0.0 || magnitude > u64::MAX as f64 {
            return Number::Float(self.high);
        }
        Number::Integer(self.high as i128 + if magnitude < EXACT { 0 } else { self.low.round() as i128 })
    }

    /// Decodes a float total. Bytes of another length count as zero.
    pub fn decode(bytes: &[u8]) -> Self {
        let ([high, low], []) = bytes.as_chunks::<8>() else { return Self::default() };
        Self { high: f64::from_le_bytes(*high), low: f64::from_le_bytes(*low) }
    }
}

impl From<f64> for WideFloat {
    fn from(high: f64) -> Self {
        Self { high, low: 0.0 }
    }
}

impl From<Number> for WideFloat {
    fn from(number: Number) -> Self {
        let high = number.to_f64();
        match number {
            Number::Integer(integer) => Self { high, low: integer.saturating_sub(high as i128) as f64 },
            Number::Float(_) => high.into(),
        }
    }
}

impl Add for WideFloat {
    type Output = Self;

    /// Adds two numbers. An overflow gives an infinity, and an infinity stays, so that a sum is never NaN.
    fn add(self, other: Self) -> Self {
        if !self.high.is_finite() {
            return self;
        }
        let (high, low) = (Self::exact_sum(self.high, other.high), Self::exact_sum(self.low, other.low));
        let partial = Self::exact_sum(high.high, high.low + low.high);
        let sum = Self::exact_sum(partial.high, partial.low + low.low);
        if sum.is_finite() { sum } else { high.high.into() }
    }
}

impl Sub for WideFloat {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        self.add(Self { high: -other.high, low: -other.low })
    }
}

/// An encoded total or increment.
#[derive(Clone, Copy, Debug)]
pub struct TotalBytes {
    bytes: [u8; 16],
    length: usize,
}

impl TotalBytes {
    /// Encodes an integer in 8 bytes, or in 16 if it needs them.
    pub fn integer(total: i128) -> Self {
        Self { bytes: total.to_le_bytes(), length: if i64::try_from(total).is_ok() { 8 } else { 16 } }
    }

    /// Encodes a float total.
    pub fn float(total: WideFloat) -> Self {
        let bits = u128::from(total.low.to_bits()) << 64 | u128::from(total.high.to_bits());
        Self { bytes: bits.to_le_bytes(), length: 16 }
    }

    /// Decodes an integer. Bytes of another length count as zero.
    pub fn decode_integer(bytes: &[u8]) -> i128 {
        match bytes.try_into() {
            Ok(short) => i64::from_le_bytes(short).into(),
            Err(_) => bytes.try_into().map_or(0, i128::from_le_bytes),
        }
    }
}

impl Deref for TotalBytes {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes[..self.length]
    }
}

/// A start value plus totals. Adding them in the order of their list gives the same bits on every site.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sum {
    integer: i128,
    float: Option<WideFloat>,
}

impl Sum {
    /// Adds the live totals among `contributions`, each less its removed part, to `start`.
    pub fn of<'a>(start: Option<Number>, contributions: impl Iterator<Item = Contribution<'a>>) -> Self {
        let mut sum = match start {
            None => Self::default(),
            Some(Number::Integer(integer)) => Self { integer, float: None },
            Some(Number::Float(float)) => Self { integer: 0, float: Some(float.into()) },
        };
        for total in contributions.filter(Contribution::is_live) {
            let (value, removed) = (total.value, total.removed_total());
            if total.kind == ContributionKind::INTEGER {
                let net =
                    TotalBytes::decode_integer(value).saturating_sub(TotalBytes::decode_integer(removed));
                sum.integer = sum.integer.saturating_add(net);
            } else if total.kind == ContributionKind::FLOAT {
                let net = WideFloat::decode(value) - WideFloat::decode(removed);
                sum.float = Some(sum.float.unwrap_or_default() + net);
            }
        }
        sum
    }

    /// Returns the sum with all of its precision.
    pub fn wide(self) -> WideFloat {
        self.float.unwrap_or_default() + WideFloat::from(Number::Integer(self.integer))
    }

    /// Returns the sum as readers see it.
    pub fn number(self) -> Number {
        if self.float.is_none() { Number::Integer(self.integer) } else { self.wide().number() }
    }

    /// Returns whether [`number`](Self::number) has to round.
    pub fn is_rounded(self) -> bool {
        self.float.is_some() && self.wide() != WideFloat::from(self.number())
    }
}

impl Contribution<'_> {
    /// Returns the amount that a record adds to this total.
    pub fn increment_amount(&self) -> Option<Number> {
        match self.kind {
            ContributionKind::INTEGER => Some(Number::Integer(TotalBytes::decode_integer(self.increment?))),
            ContributionKind::FLOAT => Some(Number::Float(WideFloat::decode(self.increment?).high)),
            _ => None,
        }
    }
}
