//! [`Columns`]: reads typed columns from JSON values, for every format and sink that has the `columns` setting.

mod cell;
mod column_type;
mod decimal;
mod timestamp;

use std::borrow::Cow;
use std::collections::BTreeMap;

use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::record::Kind;
use tidewire_core::tree::{Change, ValueType};

pub use self::cell::Cell;
#[cfg(feature = "avro")]
pub(super) use self::cell::describe;
pub(super) use self::cell::non_finite;
#[cfg(feature = "avro")]
pub(super) use self::column_type::MAX_PRECISION;
pub use self::column_type::{ColumnType, ScalarType};
pub use self::decimal::Decimal;
pub(super) use self::timestamp::days_before;
pub use self::timestamp::rfc3339;
use super::pointer::{self, Pointer, Segment};
use super::raw_json;
use super::redaction::{Action, Redaction};

/// One entry of the `columns` setting. Every column can be null.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// The name of the column.
    pub name: String,
    /// The type of the column, or of its items.
    pub scalar: ScalarType,
    /// Whether the column is an array.
    pub is_array: bool,
    /// The field name or the pointer, as it was configured.
    source: String,
    path: Pointer,
}

/// The columns of a sink, sorted by name.
#[derive(Clone, Debug, Default)]
pub struct Columns {
    columns: Vec<Column>,
}

impl Column {
    /// Parses a key of the setting: `field` or `/a/pointer as name`. The error is a message for the user.
    fn parse(key: &str, column: ColumnType) -> Result<Self, String> {
        let (source, name, path) = match key.rsplit_once(" as ").filter(|_| key.starts_with('/')) {
            Some((source, name)) => (source, name.to_owned(), pointer::parse(source)?),
            None => (key, key.to_owned(), vec![Segment::named(key)]),
        };
        let is_array = matches!(column, ColumnType::Array(_));
        Ok(Self { name, scalar: column.scalar(), is_array, source: source.to_owned(), path })
    }

    fn column_type(&self) -> ColumnType {
        if self.is_array { ColumnType::Array(self.scalar) } else { self.scalar.into() }
    }

    /// Returns whether the path selects many fields, each of which is an item of the column.
    fn collects(&self) -> bool {
        self.path.contains(&Segment::Every)
    }

    /// Checks that some value can fill this column. The error is a message for the user.
    fn check(&self, all: &Columns, redaction: &Redaction) -> Result<(), String> {
        let Self { name, source, scalar, .. } = self;
        if matches!(name.as_str(), "" | "key" | "key_base64") || name.starts_with("__") {
            return Err(format!(
                "{name:?} cannot be a column: the name must not be empty, and key, key_base64 and names that start \
                 with __ are reserved; choose a name like this: \"/key as order_key\""
            ));
        }
        scalar.check()?;
        self.check_leading_slash(redaction)?;
        if self.collects() && !self.is_array {
            return Err(format!("{source:?} selects many fields, so its type must be \"array<{scalar}>\""));
        }
        if let Some(parent) = all.iter().find(|other| other.rules_out(&self.path)) {
            let (parent_type, parent) = (parent.column_type(), &parent.source);
            return Err(format!("{source:?} can never match, because {parent:?} is of type {parent_type}"));
        }
        let holds_mask =
            matches!(scalar, ScalarType::String | ScalarType::Json) && self.is_array == self.collects();
        match redaction.action_at(&self.path) {
            Some((Action::Exclude, _)) => {
                Err(format!("{source:?} can never match, because exclude_fields removes it"))
            }
            Some((Action::Mask, true)) => Err(format!(
                "{source:?} can never match, because mask_fields replaces a field that contains it"
            )),
            Some((Action::Mask, false)) if !holds_mask => {
                let wanted = if self.collects() { "array<string>" } else { "string" };
                Err(format!("mask_fields replaces {source:?} with a string, so its type must be {wanted:?}"))
            }
            _ => Ok(()),
        }
    }

    /// Refuses a field name that looks like a pointer, unless the column was valid in version 0.2, which had neither
    /// pointers nor redaction. Otherwise the mask `/card` would seem to cover the column `/card`, but miss its field.
    fn check_leading_slash(&self, redaction: &Redaction) -> Result<(), String> {
        let source = &self.source;
        let looks_like_pointer = source.starts_with('/') && self.path == [Segment::named(source)];
        let has_basic_type = matches!(
            self.column_type(),
            ColumnType::String | ColumnType::Long | ColumnType::Double | ColumnType::Boolean
        );
        if !looks_like_pointer || has_basic_type && redaction.is_empty() {
            return Ok(());
        }
        let escaped = source.replace('~', "~0").replace('/', "~1");
        Err(format!(
            "{source:?} could be a pointer or a field name, so it needs a column name; write {:?} for the pointer, or \
             {:?} for a top-level field whose name starts with a slash",
            format!("{source} as NAME"),
            format!("/{escaped} as NAME"),
        ))
    }

    /// Returns whether no value that fits this column has a field at `path`, because the path leads into the column.
    fn rules_out(&self, path: &[Segment]) -> bool {
        let Some([next, rest @ ..]) = path.strip_prefix(&self.path[..]) else { return false };
        let has_no_fields = self.scalar != ScalarType::Json;
        if self.is_array && !self.collects() {
            !next.selects_items() || has_no_fields && !rest.is_empty()
        } else {
            has_no_fields
        }
    }

    /// Reads the column from a value. `members` are the named members of `object`.
    fn read<'a>(&self, object: &'a str, members: &[(Cow<'a, str>, &'a str)]) -> Result<Cell<'a>, SinkError> {
        let (mut found, mut path) = (Some(object), &self.path[..]);
        if let [Segment::Name { name, .. }, rest @ ..] = path {
            (found, path) =
                (members.iter().rfind(|(member, _)| member == name).map(|(_, value)| *value), rest);
        }
        let Some((json, path)) = found.and_then(|json| follow_names(json, path)) else {
            return Ok(Cell::Null);
        };
        if !self.is_array {
            return Cell::parse(json, self.scalar).map_err(|found| self.mismatch("is", found));
        }
        let mut items = Vec::new();
        match (json.as_bytes()[0], path) {
            (b'n', _) => return Ok(Cell::Null),
            (b'[', []) => collect(json, &[Segment::Every], &mut items),
            (b'[' | b'{', [_, ..]) => collect(json, path, &mut items),
            (_, []) => return Err(self.mismatch("is", cell::describe(json))),
            _ => return Err(self.mismatch("leads through", cell::describe(json))),
        }
        let cells =
            items.into_iter().map(|item| item.map_or(Ok(Cell::Null), |item| Cell::parse(item, self.scalar)));
        let cells: Result<_, _> = cells.collect();
        cells.map(Cell::Array).map_err(|found| self.mismatch("has an item that is", found))
    }

    pub(super) fn mismatch(&self, verb: &str, found: &str) -> SinkError {
        let (source, wanted) = (&self.source, self.column_type());
        let message =
            format!("field {source:?} of its value {verb} {found}, but its column is of type {wanted}");
        SinkError::new(SinkErrorKind::Record, message)
    }
}

impl Columns {
    /// Creates the columns of [validated](super::FormatSettings::problems) settings. It skips invalid pointers.
    pub fn new(setting: &BTreeMap<String, ColumnType>) -> Self {
        let mut columns: Vec<Column> =
            setting.iter().filter_map(|(key, column)| Column::parse(key, *column).ok()).collect();
        columns.sort_by(|left, right| left.name.cmp(&right.name));
        Self { columns }
    }

    /// Returns a message for each mistake in the setting.
    pub(super) fn problems(setting: &BTreeMap<String, ColumnType>, redaction: &Redaction) -> Vec<String> {
        let all = Self::new(setting);
        let checked = setting.iter().map(|(key, column)| Column::parse(key, *column)?.check(&all, redaction));
        let duplicates = all.columns.windows(2).filter(|pair| pair[0].name == pair[1].name).map(|pair| {
            format!(
                "{:?} and {:?} both have the column name {:?}; rename one like this: \"/a/b as name\"",
                pair[0].source, pair[1].source, pair[0].name
            )
        });
        checked.filter_map(Result::err).chain(duplicates).collect()
    }

    /// Returns the columns in the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter()
    }

    /// Returns the number of columns.
    pub fn len(&self) -> usize {
        self.columns.len()
    }

    /// Returns `true` if there are no columns.
    pub fn is_empty(&self) -> bool {
        self.columns.is_empty()
    }

    /// Returns one cell for each column. They are all null for a delete, and for a change without a value of its own.
    ///
    /// # Errors
    /// Returns an error of the kind `Record` if the value is not a JSON object, or a field does not fit its column. The
    /// error does not quote the value.
    pub fn read<'a>(&self, change: &'a Change) -> Result<Vec<Cell<'a>>, SinkError> {
        if change.kind != Kind::Set || has_no_value(change) || self.is_empty() {
            return Ok(vec![Cell::Null; self.len()]);
        }
        if change.merged.as_ref().is_some_and(|merged| merged.has_long_element()) {
            let reason = "its member or field is too long for the key, and no column would hold it";
            return Err(SinkError::new(SinkErrorKind::Record, reason));
        }
        let object =
            raw_json::validate(&change.value).filter(|json| json.starts_with('{')).ok_or_else(|| {
                SinkError::new(
                    SinkErrorKind::Record,
                    "its value is not a JSON object, which the columns setting requires",
                )
            })?;
        // Every column starts at the top level, so that level is split only once.
        let members: Vec<_> =
            raw_json::children(object).filter_map(|child| Some((child.name()?, child.value))).collect();
        self.iter().map(|column| column.read(object, &members)).collect()
    }
}

/// Returns whether a change carries no value that a user has written: it adds the member of a set, or only gives a
/// collection a deadline.
pub fn has_no_value(change: &Change) -> bool {
    change.merged.as_ref().is_some_and(|merged| match merged.value_type {
        ValueType::Set => !merged.has_long_element(),
        ValueType::Map | ValueType::List | ValueType::SortedSet => merged.element.is_none(),
        _ => false,
    })
}

/// Follows a path up to its first `*`, and returns the value there and the rest of the path. Of duplicate members, the
/// last one counts, as in most JSON parsers.
fn follow_names<'a, 'p>(mut json: &'a str, mut path: &'p [Segment]) -> Option<(&'a str, &'p [Segment])> {
    while let [Segment::Name { name, index }, rest @ ..] = path {
        let mut children = raw_json::children(json);
        let child = if json.starts_with('[') {
            children.nth((*index)?)
        } else {
            children.filter(|child| child.name().as_deref() == Some(name)).last()
        };
        (json, path) = (child?.value, rest);
    }
    Some((json, path))
}

/// Appends the fields that `path`, which starts with `*`, selects in `json`. An item that lacks the field adds `None`, so
/// that columns from the same array stay aligned.
fn collect<'a>(json: &'a str, path: &[Segment], items: &mut Vec<Option<&'a str>>) {
    for child in raw_json::children(json) {
        match follow_names(child.value, &path[1..]) {
            Some((field, [])) => items.push(Some(field)),
            Some((inner, rest)) => collect(inner, rest, items),
            None if path[1..].contains(&Segment::Every) => {}
            None => items.push(None),
        }
    }
}
