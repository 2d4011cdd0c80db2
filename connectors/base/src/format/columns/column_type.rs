//! [`ColumnType`] and [`ScalarType`]: the types in the `columns` setting.

use std::fmt;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The most digits of a `decimal(P,S)`. They fit into 128 bits, and it is also the limit of Flink and Spark.
pub(in crate::format) const MAX_PRECISION: u8 = 38;

/// The type of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnType {
    /// A string.
    String,
    /// A 64-bit signed integer.
    Long,
    /// A 64-bit floating-point number.
    Double,
    /// A boolean.
    Boolean,
    /// Any JSON value.
    Json,
    /// A point in time.
    Timestamp,
    /// An exact number with a fixed scale.
    Decimal {
        /// The most digits, from 1 to 38.
        precision: u8,
        /// The number of digits after the decimal point, at most `precision`.
        scale: u8,
    },
    /// An exact number with any precision and scale.
    AnyDecimal,
    /// An array whose items have one type.
    Array(ScalarType),
}

/// The type of a column that is not an array, or of an array's items. The variants are those of [`ColumnType`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScalarType {
    /// `string`.
    String,
    /// `long`.
    Long,
    /// `double`.
    Double,
    /// `boolean`.
    Boolean,
    /// `json`.
    Json,
    /// `timestamp`.
    Timestamp,
    /// `decimal(P,S)`.
    Decimal {
        /// The most digits, from 1 to 38.
        precision: u8,
        /// The number of digits after the decimal point, at most `precision`.
        scale: u8,
    },
    /// `decimal`.
    AnyDecimal,
}

impl ScalarType {
    fn parse(text: &str) -> Option<Self> {
        if let Some(arguments) = text.strip_prefix("decimal(") {
            let (precision, scale) = arguments.strip_suffix(')')?.split_once(',')?;
            return Some(Self::Decimal {
                precision: precision.trim().parse().ok()?,
                scale: scale.trim().parse().ok()?,
            });
        }
        let plain = [
            Self::String,
            Self::Long,
            Self::Double,
            Self::Boolean,
            Self::Json,
            Self::Timestamp,
            Self::AnyDecimal,
        ];
        plain.into_iter().find(|scalar| scalar.to_string() == text)
    }

    /// Checks the precision and scale of a decimal. The error is a message for the user.
    pub(super) fn check(self) -> Result<(), String> {
        match self {
            Self::Decimal { precision, scale }
                if !(1..=MAX_PRECISION).contains(&precision) || scale > precision =>
            {
                Err(format!(
                    "{self} is out of range; allowed: a precision of 1 to {MAX_PRECISION}, and a scale up to the precision"
                ))
            }
            _ => Ok(()),
        }
    }
}

impl ColumnType {
    /// Returns the type of the column, or of its items if it is an array.
    pub const fn scalar(self) -> ScalarType {
        match self {
            Self::String => ScalarType::String,
            Self::Long => ScalarType::Long,
            Self::Double => ScalarType::Double,
            Self::Boolean => ScalarType::Boolean,
            Self::Json => ScalarType::Json,
            Self::Timestamp => ScalarType::Timestamp,
            Self::Decimal { precision, scale } => ScalarType::Decimal { precision, scale },
            Self::AnyDecimal => ScalarType::AnyDecimal,
            Self::Array(item) => item,
        }
    }
}

impl From<ScalarType> for ColumnType {
    fn from(scalar: ScalarType) -> Self {
        match scalar {
            ScalarType::String => Self::String,
            ScalarType::Long => Self::Long,
            ScalarType::Double => Self::Double,
            ScalarType::Boolean => Self::Boolean,
            ScalarType::Json => Self::Json,
            ScalarType::Timestamp => Self::Timestamp,
            ScalarType::Decimal { precision, scale } => Self::Decimal { precision, scale },
            ScalarType::AnyDecimal => Self::AnyDecimal,
        }
    }
}

/// Writes the type as it is spelled in the `columns` setting.
impl fmt::Display for ScalarType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::String => "string",
            Self::Long => "long",
            Self::Double => "double",
            Self::Boolean => "boolean",
            Self::Json => "json",
            Self::Timestamp => "timestamp",
            Self::Decimal { precision, scale } => return write!(f, "decimal({precision},{scale})"),
            Self::AnyDecimal => "decimal",
        })
    }
}

/// Writes the type as it is spelled in the `columns` setting.
impl fmt::Display for ColumnType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Array(item) => write!(f, "array<{item}>"),
            scalar => scalar.scalar().fmt(f),
        }
    }
}

impl Serialize for ColumnType {
    fn serialize<S: Serializer>(&self, into: S) -> Result<S::Ok, S::Error> {
        into.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for ColumnType {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = String::deserialize(from)?;
        let parsed = match text.strip_prefix("array<").and_then(|rest| rest.strip_suffix('>')) {
            Some(item) => ScalarType::parse(item).map(Self::Array),
            None => ScalarType::parse(&text).map(Self::from),
        };
        let column = parsed.ok_or_else(|| {
            D::Error::custom(format!(
                "{text:?} is not a column type; allowed: \"string\", \"long\", \"double\", \"boolean\", \"json\", \
                 \"timestamp\", \"decimal\", \"decimal(P,S)\", and arrays of these, such as \"array<string>\""
            ))
        })?;
        column.scalar().check().map_err(D::Error::custom)?;
        Ok(column)
    }
}
