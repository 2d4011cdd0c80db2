//! [`ValueType`]: maps PostgreSQL's types and defaults as Debezium 3.7 does.

use super::schema::{ConnectSchema, DATE, DECIMAL, PRECISION, TIME, TIMESTAMP};
use super::settings::{DecimalEncoding, EventSettings, TimeEncoding};
use crate::format::table::fields::FieldType;
use crate::format::table::json::connect_type;
use crate::tables::{TypeDescription, TypeKind};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ValueType {
    /// A type that row mode maps in the same way.
    Common(FieldType),
    /// Text with the name of a logical type.
    Named(&'static str),
    /// An enum with its labels, which commas separate.
    Enum(String),
    Decimal {
        precision: i32,
        scale: usize,
    },
    VariableDecimal,
    Money,
    /// A decimal as a string or as a float, with the scale of its column if that has one.
    DecimalText {
        scale: Option<usize>,
    },
    DecimalDouble {
        scale: Option<usize>,
    },
    /// A date, a time or a timestamp as one of Kafka Connect's types.
    ConnectTime(FieldType),
    Bits {
        length: i32,
    },
    Interval,
    ZonedTime,
    Hstore,
    /// A vector of pgvector, with the type of its numbers.
    Vector(FieldType),
    Array(Box<Self>),
    /// A type that Debezium sends, but Tidewire cannot.
    Unsupported,
}

pub(super) const TEXT: ValueType = ValueType::Common(FieldType::Text);

impl ValueType {
    /// Returns `None` for a type that Debezium leaves out. `labels` are those of the enum in it, if there is one.
    pub(super) fn of(declared: &TypeDescription, labels: &[String]) -> Option<Self> {
        let base = declared.base();
        if let Some(item) = base.element() {
            return match (item.is_builtin(), item.name.as_str()) {
                (true, "money" | "name" | "interval" | "bit" | "varbit" | "xml" | "point") => None,
                // Among arrays of domains, Debezium sends only those of enums, and without their labels.
                _ if matches!(item.kind, TypeKind::Domain(_)) => (item.base().kind == TypeKind::Enum)
                    .then(|| Self::Array(Self::Enum(String::new()).into())),
                _ => Self::of(item, labels)
                    .map(|item| if item == Self::Unsupported { item } else { Self::Array(item.into()) }),
            };
        }
        Some(match (base.is_builtin(), base.name.as_str()) {
            _ if base.kind == TypeKind::Enum => Self::Enum(labels.join(",")),
            (true, "numeric") => match base.modifier.map(|modifier| modifier - 4) {
                Some(both) => {
                    Self::Decimal { precision: both >> 16, scale: (both & 0xffff).try_into().ok()? }
                }
                None => Self::VariableDecimal,
            },
            (true, "bit" | "varbit") if base.modifier == Some(1) => Self::Common(FieldType::Boolean),
            (true, "bit" | "varbit") => Self::Bits { length: base.modifier.unwrap_or(i32::MAX) },
            (true, "money") => Self::Money,
            (true, "interval") => Self::Interval,
            (true, "timetz") => Self::ZonedTime,
            (true, "xml") => Self::Named("data.Xml"),
            (true, "tsvector") => Self::Named("data.Tsvector"),
            (
                true,
                "text" | "varchar" | "bpchar" | "char" | "name" | "inet" | "cidr" | "macaddr" | "macaddr8",
            )
            | (true, "int4range" | "int8range" | "numrange" | "daterange" | "tsrange" | "tstzrange")
            | (false, "citext" | "isbn") => TEXT,
            (false, "ltree") => Self::Named("data.Ltree"),
            (false, "hstore") => Self::Hstore,
            (false, "vector") => Self::Vector(FieldType::Double),
            (false, "halfvec") => Self::Vector(FieldType::Float),
            (true, "point" | "line" | "lseg" | "box" | "path" | "polygon" | "circle")
            | (false, "geometry" | "geography" | "sparsevec") => Self::Unsupported,
            _ => Some(Self::Common(FieldType::of(base))).filter(|common| *common != TEXT)?,
        })
    }

    /// Applies the settings `decimals` and `times`.
    pub(super) fn encoded_with(self, settings: &EventSettings) -> Self {
        use FieldType::{Date, Time, Timestamp};
        let scale = match self {
            Self::Array(item) => return Self::Array(item.encoded_with(settings).into()),
            Self::Common(kind @ (Date | Time { .. } | Timestamp { .. }))
                if settings.times == TimeEncoding::Connect =>
            {
                return Self::ConnectTime(kind);
            }
            // A larger number stands for a negative scale.
            Self::Decimal { scale: scale @ ..=1_000, .. } => Some(scale),
            Self::Decimal { .. } | Self::VariableDecimal => None,
            Self::Money => Some(2),
            _ => return self,
        };
        match settings.decimals {
            DecimalEncoding::Precise => self,
            DecimalEncoding::String => Self::DecimalText { scale },
            DecimalEncoding::Double => Self::DecimalDouble { scale },
        }
    }

    /// Returns the schema of a required value without a default.
    pub(super) fn schema(&self) -> ConnectSchema {
        let logical = |kind, name: &str| ConnectSchema::logical(kind, Some(name));
        let of_connect = |kind, name: &str| ConnectSchema {
            name: Some(name.to_owned()),
            version: Some(1),
            ..ConnectSchema::new(kind)
        };
        let decimal = || of_connect("bytes", DECIMAL);
        match self {
            Self::Common(common) => {
                let (kind, name) = connect_type(*common);
                ConnectSchema::logical(kind, name)
            }
            Self::Named(name) => logical("string", name),
            Self::Enum(labels) => logical("string", "data.Enum").with("allowed", labels),
            Self::Decimal { precision, scale } => decimal().with("scale", scale).with(PRECISION, precision),
            Self::VariableDecimal => {
                let fields = [("scale", ConnectSchema::new("int32")), ("value", ConnectSchema::new("bytes"))];
                let record = ConnectSchema::record("io.debezium.data.VariableScaleDecimal", Some(1), fields);
                ConnectSchema { doc: Some("Variable scaled decimal"), ..record }
            }
            Self::Money => decimal().with("scale", 2),
            Self::DecimalText { .. } => ConnectSchema::new("string"),
            Self::DecimalDouble { .. } => ConnectSchema::new("double"),
            Self::ConnectTime(FieldType::Date) => of_connect("int32", DATE),
            Self::ConnectTime(FieldType::Time { .. }) => of_connect("int32", TIME),
            Self::ConnectTime(_) => of_connect("int64", TIMESTAMP),
            Self::Bits { length } => logical("bytes", "data.Bits").with("length", length),
            Self::Interval => logical("int64", "time.MicroDuration"),
            Self::ZonedTime => logical("string", "time.ZonedTime"),
            Self::Hstore => logical("string", "data.Json"),
            Self::Vector(item) => {
                let name = if *item == FieldType::Float { "data.FloatVector" } else { "data.DoubleVector" };
                ConnectSchema { items: Some(Self::Common(*item).schema().into()), ..logical("array", name) }
            }
            Self::Array(item) => {
                let items = ConnectSchema { is_optional: item.is_optional_item(), ..item.schema() };
                ConnectSchema { items: Some(items.into()), ..ConnectSchema::new("array") }
            }
            Self::Unsupported => TEXT.schema(),
        }
    }

    /// Returns whether an array of this type may contain nulls.
    pub(super) fn is_optional_item(&self) -> bool {
        !matches!(self, Self::Enum(_) | Self::Vector(_) | Self::Named("data.Tsvector"))
    }

    /// Returns the text form of the value that fills a required field if a row lacks it.
    pub(super) fn zero(&self) -> &'static str {
        use FieldType::{Bytes, Date, Json, Text, Time, Timestamp, Uuid, ZonedTimestamp};
        match self {
            Self::Common(Text | Json | Uuid) | Self::Named(_) | Self::Enum(_) | Self::Hstore => "",
            Self::Common(Bytes) => r"\x",
            Self::Common(Date | Timestamp { .. } | ZonedTimestamp { .. }) => "1970-01-01",
            Self::Common(Time { .. }) => "00:00:00",
            Self::ConnectTime(kind) => Self::Common(*kind).zero(),
            Self::ZonedTime => "00:00:00+00",
            Self::Interval => "PT0S",
            Self::Array(_) | Self::Vector(_) => "{}",
            _ => "0",
        }
    }

    /// Returns the text that Debezium takes from a default expression. It may be invalid for the type.
    ///
    /// Nothing is evaluated. A call such as `nextval('s')` counts as zero, and anything else as its first string literal.
    pub(super) fn default_in(&self, declared: &TypeDescription, expression: &str) -> Option<String> {
        if matches!(self, Self::Enum(_)) && declared.kind == TypeKind::Enum {
            return Some(expression.strip_prefix('\'')?.rsplit_once("'::")?.0.to_owned());
        }
        let generated = match declared.name.as_str() {
            _ if !declared.is_builtin()
                || *self == Self::VariableDecimal
                || expression.starts_with("NULL::") =>
            {
                return None;
            }
            "date" | "timestamp" | "timestamptz" if expression.contains("infinity") => return None,
            "json" | "jsonb" => "{}",
            "numeric" => "0.0",
            "uuid" => "00000000-0000-0000-0000-000000000000",
            "bool" | "bit" | "varbit" | "int2" | "int4" | "int8" | "float4" | "float8" | "text"
            | "varchar" | "bpchar" | "xml" | "date" | "time" | "timestamp" | "timestamptz" | "interval" => {
                self.zero()
            }
            _ => return None,
        };
        if is_call(expression) {
            return Some(generated.to_owned());
        }
        let Some((_, literal)) = expression.split_once('\'') else { return Some(expression.to_owned()) };
        // PostgreSQL's text never contains a zero byte.
        Some(literal.replace("''", "\0").split_once('\'')?.0.replace('\0', "'"))
    }
}

fn is_call(expression: &str) -> bool {
    let start = expression.strip_prefix('(').unwrap_or(expression);
    let rest =
        start.trim_start_matches(|letter: char| letter.is_ascii_alphanumeric() || "_.".contains(letter));
    let clocks = ["CURRENT_TIMESTAMP", "CURRENT_TIME", "CURRENT_DATE", "LOCALTIME", "LOCALTIMESTAMP"];
    rest.len() < start.len() && rest.starts_with('(') || clocks.contains(&expression)
}
