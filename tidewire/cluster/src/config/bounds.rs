//! [`Bounds`]: the range of values that a setting allows, and short constructors for sizes and durations.

use std::fmt::{self, Display};
use std::time::Duration;

use super::{ByteSize, HumanDuration, Problem};

/// The range of values that a setting allows. Both ends are included.
pub(super) struct Bounds<T> {
    pub(super) min: T,
    pub(super) max: Option<T>,
    allows_zero: bool,
    is_file_only: bool,
    message: fn(T, &Self) -> String,
}

/// Allows the values from `min` to `max`.
pub(super) fn between<T: Quantity>(min: T, max: T) -> Bounds<T> {
    Bounds {
        max: Some(max),
        message: |value, bounds| format!("{value} is outside {bounds}"),
        ..at_least(min)
    }
}

/// Allows `min` and all larger values.
pub(super) fn at_least<T: Quantity>(min: T) -> Bounds<T> {
    let message = |value: T, bounds: &Bounds<T>| format!("{value} is less than {}", bounds.min);
    Bounds { min, max: None, allows_zero: false, is_file_only: false, message }
}

impl<T: Quantity> Bounds<T> {
    /// Also allows zero, for a size or duration where zero turns the feature off.
    pub(super) fn or_zero(self) -> Self {
        Self { allows_zero: true, ..self }
    }

    /// Applies the maximum of a count only to files and environment variables, not to a struct built in code.
    pub(super) fn file_only(self) -> Self {
        Self { is_file_only: true, ..self }
    }

    /// Replaces the standard error message.
    pub(super) fn message(self, message: fn(T, &Self) -> String) -> Self {
        Self { message, ..self }
    }

    /// Describes the allowed values for the manual.
    #[cfg(all(test, feature = "server"))]
    pub(super) fn in_words(&self) -> String {
        if self.allows_zero { format!("{}, or {self}", T::default()) } else { self.to_string() }
    }

    /// Checks the value of the setting `key`. An optional setting that is not set passes.
    pub(super) fn check(&self, key: &'static str, value: impl Into<Option<T>>) -> Option<Violation> {
        let value: T = value.into()?;
        let is_off = self.allows_zero && value == T::default();
        let is_inside = self.min <= value && (self.is_file_only || self.max.is_none_or(|max| value <= max));
        (!is_off && !is_inside).then(|| Violation {
            key,
            message: (self.message)(value, self),
            is_size: T::IS_SIZE,
            allows_zero: self.allows_zero,
        })
    }
}

impl<T: Display> Display for Bounds<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.max {
            Some(max) => write!(f, "{} to {max}", self.min),
            None => write!(f, "{} or more", self.min),
        }
    }
}

/// A setting whose value is out of bounds.
pub(super) struct Violation {
    pub(super) key: &'static str,
    pub(super) message: String,
    /// Whether the setting is a size. This and `allows_zero` decide the order in which problems are reported.
    pub(super) is_size: bool,
    pub(super) allows_zero: bool,
}

impl Violation {
    /// The problem to report for the section at `path`, such as `limits` or `trees[0]`.
    pub(super) fn into_problem(self, path: &str) -> Problem {
        Problem::new(format!("{path}.{}", self.key), self.message)
    }
}

/// A type that can have bounds: a count, a size or a duration. Its default is zero.
pub(super) trait Quantity: Copy + Default + Display + PartialOrd {
    const IS_SIZE: bool = false;

    /// The value as a TOML integer, if it is a count.
    #[cfg(feature = "server")]
    fn as_count(self) -> Option<i64> {
        None
    }
}

impl Quantity for HumanDuration {}

impl Quantity for ByteSize {
    const IS_SIZE: bool = true;
}

impl Quantity for u16 {
    #[cfg(feature = "server")]
    fn as_count(self) -> Option<i64> {
        Some(self.into())
    }
}

impl Quantity for u32 {
    #[cfg(feature = "server")]
    fn as_count(self) -> Option<i64> {
        Some(self.into())
    }
}

pub(super) fn bytes(count: u64) -> ByteSize {
    ByteSize::new(count)
}

pub(super) fn kib(count: u64) -> ByteSize {
    bytes(count << 10)
}

pub(super) fn mib(count: u64) -> ByteSize {
    bytes(count << 20)
}

pub(super) fn gib(count: u64) -> ByteSize {
    bytes(count << 30)
}

pub(super) fn millis(count: u64) -> HumanDuration {
    Duration::from_millis(count).into()
}

pub(super) fn seconds(count: u64) -> HumanDuration {
    Duration::from_secs(count).into()
}

pub(super) fn minutes(count: u64) -> HumanDuration {
    Duration::from_mins(count).into()
}

pub(super) fn hours(count: u64) -> HumanDuration {
    Duration::from_hours(count).into()
}
