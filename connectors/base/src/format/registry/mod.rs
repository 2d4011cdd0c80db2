//! The formats `avro` and `json_schema`, whose messages name their schema by its ID in a schema registry.
//!
//! A value is in Confluent's wire format: a zero byte, the ID as four big-endian bytes, and the data. A delete is only a
//! tombstone. The Kafka sink registers a [`MessageSchema`], and turns it into a [`Format`] once it has the ID.

mod avro_document;
mod avro_numbers;
mod avro_schema;
mod json_schema;
mod json_structure;
pub(super) mod rows;
#[cfg(test)]
mod tests;

use std::path::Path;

use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::tree::Change;

use self::avro_schema::AvroSchema;
use self::json_schema::JsonSchema;
use super::columns::{Columns, has_no_value};
use super::row::RowWriter;
use super::table::{self, TableLayout};
use super::{Format, FormatName, FormatSettings, Message, raw_json};

/// The deepest nesting of a value that is followed, which bounds the stack.
const MAX_DEPTH: usize = 128;

/// A schema, and the means to write values that conform to it.
pub struct MessageSchema {
    /// The schema as it is registered.
    pub text: String,
    writer: DataWriter,
}

enum DataWriter {
    AvroRow(Columns),
    JsonRow(RowWriter),
    AvroTable(Box<TableLayout>),
    JsonTable(Box<TableLayout>),
    AvroDocument(AvroSchema),
    JsonDocument(Box<JsonSchema>),
}

impl MessageSchema {
    /// Derives the schema from validated `columns`. It does not depend on the site, so a standby registers the same one.
    pub fn of_columns(settings: &FormatSettings, topic: &str) -> Self {
        let columns = Columns::new(&settings.columns);
        if settings.format == FormatName::Avro {
            Self { text: rows::avro_schema(&columns, topic), writer: DataWriter::AvroRow(columns) }
        } else {
            let writer = DataWriter::JsonRow(RowWriter::new(settings));
            Self { text: rows::json_schema(&columns, topic), writer }
        }
    }

    /// Derives the schema from a table. `previous` is the latest JSON Schema in the registry, if there is one.
    pub fn of_table(layout: TableLayout, previous: Option<&str>) -> Self {
        if layout.settings.format == FormatName::Avro {
            Self { text: table::avro::schema(&layout), writer: DataWriter::AvroTable(layout.into()) }
        } else {
            Self { text: table::json_schema(&layout, previous), writer: DataWriter::JsonTable(layout.into()) }
        }
    }

    /// Reads the schema from a file. This call blocks.
    ///
    /// # Errors
    /// Returns a `Config` error, which has a source if the file cannot be read.
    pub fn read(format: FormatName, file: &Path) -> Result<Self, SinkError> {
        let unusable = |problem: &str| {
            SinkError::new(SinkErrorKind::Config, format!("schema_file {} {problem}", file.display()))
        };
        let text = crate::text_file::read(file).map_err(|error| {
            unusable("cannot be read; check the path and the permissions").with_source(error)
        })?;
        Self::parse(format, &text).map_err(|problem| unusable(&problem))
    }

    /// The error completes a sentence that starts with the name of the file.
    fn parse(format: FormatName, text: &str) -> Result<Self, String> {
        let json = serde_json::from_str(text).map_err(|error| format!("is not JSON: {error}"))?;
        let writer = if format == FormatName::Avro {
            let schema = AvroSchema::new(json);
            DataWriter::AvroDocument(schema.map_err(|cause| format!("is not a usable Avro schema: {cause}"))?)
        } else {
            let schema = JsonSchema::new(&json).map(Box::new);
            DataWriter::JsonDocument(schema.map_err(|cause| format!("is not a usable JSON Schema: {cause}"))?)
        };
        Ok(Self { text: text.trim().to_owned(), writer })
    }

    /// Returns the format for the ID that the registry has assigned to this schema.
    pub fn into_format(self, id: u32) -> Box<dyn Format> {
        Box::new(RegisteredFormat { id, writer: self.writer })
    }
}

/// Checks that a file contains a schema for `format`.
///
/// # Errors
/// Returns a `Config` error, which has a source if the file cannot be read.
pub fn check_schema_file(format: FormatName, file: &Path) -> Result<(), SinkError> {
    MessageSchema::read(format, file).map(drop)
}

struct RegisteredFormat {
    id: u32,
    writer: DataWriter,
}

impl Format for RegisteredFormat {
    fn encode(&self, change: &Change, message: &mut Message) -> Result<(), SinkError> {
        let is_document = matches!(self.writer, DataWriter::AvroDocument(_) | DataWriter::JsonDocument(_));
        let is_of_key = change.merged.as_ref().is_some_and(|merged| merged.element.is_none());
        if is_document && is_of_key && has_no_value(change) {
            // The deadline of a collection is not a document.
            message.clear();
            return Ok(());
        }
        let into = message.write();
        into.push(0);
        into.extend_from_slice(&self.id.to_be_bytes());
        let document = || raw_json::validate(&change.value).ok_or(Mismatch::new("is not JSON"));
        match &self.writer {
            DataWriter::AvroRow(columns) => rows::write_avro(into, columns, change)?,
            DataWriter::JsonRow(writer) => rows::write_json(into, writer, change)?,
            DataWriter::AvroTable(layout) => table::avro::write(into, layout, &change.value)?,
            DataWriter::JsonTable(layout) => table::write_plain(into, layout, &change.value)?,
            DataWriter::AvroDocument(schema) => avro_document::write(into, schema, document()?)?,
            DataWriter::JsonDocument(schema) => {
                let json = document()?;
                schema.check(json)?;
                into.extend_from_slice(json.as_bytes());
            }
        }
        Ok(())
    }
}

/// Why a value does not conform to the schema of `schema_file`. It quotes only the schema, and never the value.
#[derive(Debug)]
struct Mismatch {
    /// A JSON pointer to the field, with `*` for array items and for names that are not in the schema.
    path: String,
    problem: String,
}

impl Mismatch {
    fn new(problem: impl Into<String>) -> Self {
        Self { path: String::new(), problem: problem.into() }
    }

    /// Describes the mismatch of a field from the view of its parent.
    fn within(self, name: &str) -> Self {
        Self { path: format!("/{name}{}", self.path), ..self }
    }
}

impl From<Mismatch> for SinkError {
    fn from(Mismatch { path, problem }: Mismatch) -> Self {
        let subject = if path.is_empty() { "it".to_owned() } else { format!("field {path:?}") };
        Self::new(SinkErrorKind::Record, format!("its value does not fit schema_file: {subject} {problem}"))
    }
}
