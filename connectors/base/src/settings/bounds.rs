//! [`Bounds`]: the range of values that a setting allows, and short constructors for sizes and durations.

use std::fmt::{self, Display};
use std::time::Duration;

use tidewire_core::units::{ByteSize, HumanDuration};

/// The range of values that a setting allows. Both ends are included.
pub struct Bounds<T> {
    pub min: T,
    pub max: Option<T>,
    allows_zero: bool,
    is_file_only: bool,
    message: fn(T, &Self) -> String,
}

/// Allows the values from `min` to `max`.
pub fn between<T: Quantity>(min: T, max: T) -> Bounds<T> {
    Bounds {
        max: Some(max),
        message: |value, bounds| format!("{value} is outside {bounds}"),
        ..at_least(min)
    }
}

/// Allows `min` and all larger values.
pub fn at_least<T: Quantity>(min: T) -> Bounds<T> {
    let message = |value: T, bounds: &Bounds<T>| format!("{value} is less than {}", bounds.min);
    Bounds { min, max: None, allows_zero: false, is_file_only: false, message }
}

impl<T: Quantity> Bounds<T> {
    /// Also allows zero, for a size or duration where zero turns the feature off.
    pub fn or_zero(self) -> Self {
        Self { allows_zero: true, ..self }
    }

    /// Applies the maximum of a count only to files and environment variables, not to a struct built in code.
    pub fn file_only(self) -> Self {
        Self { is_file_only: true, ..self }
    }

    /// Replaces the standard error message.
    pub fn message(self, message: fn(T, &Self) -> String) -> Self {
        Self { message, ..self }
    }

    /// Describes the allowed values for the manual.
    pub fn in_words(&self) -> String {
        if self.allows_zero { format!("{}, or {self}", T::default()) } else { self.to_string() }
    }

    /// Checks the value of the setting `key`. An optional setting that is not set passes.
    pub fn check(&self, key: &'static str, value: impl Into<Option<T>>) -> Option<Violation> {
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
pub struct Violation {
    pub key: &'static str,
    pub message: String,
    /// Whether the setting is a size. This and `allows_zero` decide the order in which problems are reported.
    pub is_size: bool,
    pub allows_zero: bool,
}

/// A type that can have bounds: a count, a size or a duration. Its default is zero.
pub trait Quantity: Copy + Default + Display + PartialOrd {
    const IS_SIZE: bool = false;

    /// The value as a TOML integer, if it is a count.
    fn as_count(self) -> Option<i64> {
        None
    }
}

impl Quantity for HumanDuration {}

impl Quantity for ByteSize {
    const IS_SIZE: bool = true;
}

impl Quantity for u16 {
    fn as_count(self) -> Option<i64> {
        Some(self.into())
    }
}

impl Quantity for u32 {
    fn as_count(self) -> Option<i64> {
        Some(self.into())
    }
}

pub fn bytes(count: u64) -> ByteSize {
    ByteSize::new(count)
}

pub fn kib(count: u64) -> ByteSize {
    bytes(count << 10)
}

pub fn mib(count: u64) -> ByteSize {
    bytes(count << 20)
}

pub fn gib(count: u64) -> ByteSize {
    bytes(count << 30)
}

pub fn millis(count: u64) -> HumanDuration {
    Duration::from_millis(count).into()
}

pub fn seconds(count: u64) -> HumanDuration {
    Duration::from_secs(count).into()
}

pub fn minutes(count: u64) -> HumanDuration {
    Duration::from_mins(count).into()
}

pub fn hours(count: u64) -> HumanDuration {
    Duration::from_hours(count).into()
}
