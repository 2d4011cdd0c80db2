//! [`TableLayout`]: schemas and rows that are derived from the description of a source's table.
//!
//! A schema depends only on the description, but some values do not fit it: an array may have two dimensions, and a row
//! may be older than the last migration. Such a column is null, and its value goes into the extra field [`UNCONVERTED`].

#[cfg(feature = "avro")]
pub(super) mod avro;
pub(super) mod fields;
pub(super) mod json;
#[cfg(test)]
mod tests;
pub(super) mod times;

use std::sync::Arc;

use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::record::Kind;
use tidewire_core::tree::{Change, ChangeView, TreeIdentity};

pub use self::fields::plain_name;
use self::fields::{Field, FieldType};
#[cfg(feature = "avro")]
pub(super) use self::json::{json_schema, write_plain};
use super::debezium::{DebeziumFormat, FlatFormat};
use super::hidden::{HiddenColumns, OTHER_TABLES};
use super::raw_json::{self, Child};
use super::row::{RowWriter, write_json};
use super::{Encoder, Format, FormatName, FormatSettings};
use crate::tables::TableDescription;

/// The last field of every row. It is null, or the text of a JSON object with the values that no other field can hold.
const UNCONVERTED: &str = "__unconverted";

/// The fields of a table's messages, under the settings of one sink.
#[derive(Clone, Debug)]
pub struct TableLayout {
    pub(super) table: TableDescription,
    pub(super) topic: String,
    pub(super) settings: FormatSettings,
    fields: Vec<Field>,
}

/// A row, split into the fields of a layout.
struct SplitRow<'a> {
    /// The member for each field, unless the row lacks it.
    members: Vec<Option<Child<'a>>>,
    unconverted: Vec<Child<'a>>,
}

impl TableLayout {
    /// Creates the layout of the messages in `topic`.
    ///
    /// # Errors
    /// Returns a `Config` error if the settings hide a column of the key, which the message key would reveal.
    pub fn new(settings: &FormatSettings, table: &TableDescription, topic: &str) -> Result<Self, SinkError> {
        let hidden = HiddenColumns::new(settings, table);
        hidden.check_key(table, OTHER_TABLES)?;
        let sent = table.columns.iter().filter(|column| !hidden.excludes(&column.name));
        let fields = sent.map(|column| match Field::new(column, settings.format) {
            field if hidden.hides(&column.name) => Field { kind: FieldType::Text, is_array: false, ..field },
            field => field,
        });
        Ok(Self {
            table: table.clone(),
            topic: topic.to_owned(),
            settings: settings.clone(),
            fields: fields.collect(),
        })
    }

    /// Creates the encoder of the table's changes. A format with a registry must be set once its schema has an ID.
    pub fn encoder(&self, identity: &TreeIdentity, view: Arc<dyn ChangeView>) -> Encoder {
        let (settings, rows) = (&self.settings, RowWriter::of_table(self.clone()));
        let format: Box<dyn Format> = match settings.format {
            FormatName::Debezium => Box::new(DebeziumFormat::new(rows, settings, identity, view.clone())),
            FormatName::Flat => Box::new(FlatFormat::new(rows, settings, identity, view.clone())),
            _ => settings.make(identity, &view),
        };
        let mut encoder = Encoder::with(format, view).with_settings(settings);
        encoder.redactor.limit_to(&self.table);
        encoder
    }

    /// Appends the fields of a change for `debezium` and `flat`. A delete has only the columns of its key.
    pub(super) fn write(&self, into: &mut Vec<u8>, change: &Change) -> Result<(), SinkError> {
        if change.kind == Kind::Set {
            json::write_connect(into, self, &change.value)
        } else {
            json::write_connect(into, self, &self.row_of_key(&change.key))
        }
    }

    /// Returns the schemas of those fields.
    pub(super) fn connect_fields(&self) -> Vec<String> {
        json::connect_fields(self)
    }

    /// Returns a row with the columns of a key. It is empty if the table had a key of another length at the time.
    fn row_of_key(&self, key: &[u8]) -> Vec<u8> {
        let mut row = vec![b'{'];
        for (column, text) in self.table.key.iter().zip(self.table.key_values(key).unwrap_or_default()) {
            let Some(field) = self.fields.iter().find(|field| field.column == *column) else { continue };
            row.extend_from_slice(if row.len() > 1 { b"," } else { b"" });
            write_json(&mut row, column);
            row.push(b':');
            field.write_text_as_json(&mut row, &text);
        }
        row.push(b'}');
        row
    }

    fn split<'a>(&self, value: &'a [u8]) -> Result<SplitRow<'a>, SinkError> {
        let object = raw_json::validate(value).filter(|json| json.starts_with('{')).ok_or_else(|| {
            let table = self.table.display_name();
            let message =
                format!("its value is not a JSON object, although its key belongs to table {table:?}");
            SinkError::new(SinkErrorKind::Record, message)
        })?;
        let mut row = SplitRow { members: vec![None; self.fields.len()], unconverted: Vec::new() };
        let mut next = 0;
        for member in raw_json::children(object) {
            // The source writes the members in the order of the columns, so the first comparison usually matches.
            let mut candidates = (next..self.fields.len()).chain(0..next);
            let found = candidates.find(|at| member.quoted_name == Some(&self.fields[*at].quoted_column));
            match found {
                Some(at) => (row.members[at], next) = (Some(member), at + 1),
                None => row.unconverted.push(member),
            }
        }
        row.unconverted.retain(|member| {
            let renamed = member.name().and_then(|name| self.renamed_field(&name));
            let Some(at) = renamed.filter(|at| row.members[*at].is_none()) else {
                return member.value != "null";
            };
            row.members[at] = Some(*member);
            false
        });
        Ok(row)
    }

    /// Returns the field whose column used to have this name, if there is exactly one.
    fn renamed_field(&self, name: &str) -> Option<usize> {
        let mut columns = self
            .table
            .columns
            .iter()
            .filter(|column| column.former_names.iter().any(|former| former == name));
        let column = columns.next().filter(|_| columns.next().is_none())?;
        self.fields.iter().position(|field| field.column == column.name)
    }
}

/// Returns the value of [`UNCONVERTED`].
fn unconverted_text(members: &[Child<'_>]) -> Option<String> {
    let member = |member: &Child<'_>| format!("{}:{}", member.quoted_name.unwrap_or_default(), member.value);
    (!members.is_empty()).then(|| format!("{{{}}}", members.iter().map(member).collect::<Vec<_>>().join(",")))
}

pub(super) fn pointer_to(column: &str) -> String {
    format!("/{}", column.replace('~', "~0").replace('/', "~1"))
}
