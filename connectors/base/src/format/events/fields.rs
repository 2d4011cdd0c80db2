//! [`EventField`]: one column in a table's messages, with its masks, and with all of its constant bytes prepared.

use std::borrow::Cow;

use tidewire_core::error::{SinkError, SinkErrorKind};

use super::names::avro_name;
use super::output::{Encoding, Output};
use super::schema::ConnectSchema;
use super::settings::EventSettings;
use super::value_type::{TEXT, ValueType};
use super::values::{hstore_json, write_unavailable, write_value};
use crate::format::hidden::{ColumnHiding, HiddenColumns, hide_in_text};
use crate::format::redaction::Redaction;
use crate::format::table::fields::FieldType;
use crate::format::table::pointer_to;
use crate::tables::{Datum, EventTable, TableDescription, TypeDescription};

pub(super) struct EventField {
    /// The place of the column in a row.
    pub(super) index: usize,
    pub(super) name: String,
    pub(super) schema: ConnectSchema,
    pub(super) kind: ValueType,
    hiding: Hiding,
    /// The name as it precedes a value in JSON.
    pub(super) label: String,
    /// The bytes for a null: the default if there is one, else null if the field is optional, else zero.
    missing: Vec<u8>,
    /// The bytes for an unchanged large value, if the type has a placeholder.
    unavailable: Option<Vec<u8>>,
}

enum Hiding {
    Nothing,
    Everything,
    /// Parts of a JSON value.
    Parts(Redaction),
    /// Parts of text that is a JSON document, and all of any other text.
    PartsOrEverything(Redaction),
    /// Parts of text that is a JSON document, and nothing of any other text.
    PartsOrNothing(Redaction),
}

impl EventField {
    /// Returns the fields for those of the columns at `indexes` that messages contain.
    pub(super) fn list(
        table: &EventTable,
        indexes: impl Iterator<Item = usize>,
        settings: &EventSettings,
        encoding: Encoding,
    ) -> Result<Vec<Self>, SinkError> {
        let (mut fields, hidden) =
            (Vec::<Self>::new(), HiddenColumns::new(&settings.format, &table.description));
        // The converter of headers always replaces a null.
        let keeps_null = !settings.replace_null_with_default && encoding != Encoding::Header;
        for index in indexes {
            let name = &table.description.columns[index].name;
            let is_payload = settings.outbox.as_ref().is_some_and(|outbox| outbox.payload == *name);
            let Some((kind, hiding)) = visible_type(&table.description, index, &hidden, is_payload)? else {
                continue;
            };
            let field = Self::new(table, index, kind.encoded_with(settings), hiding, encoding, keeps_null);
            if fields.iter().any(|other| other.name == field.name) {
                let problem = format!("is named {:?} in Avro, like another column", field.name);
                return Err(unsendable(&table.description, index, &problem));
            }
            fields.push(field);
        }
        Ok(fields)
    }

    fn new(
        table: &EventTable,
        index: usize,
        kind: ValueType,
        hiding: Hiding,
        encoding: Encoding,
        keeps_null: bool,
    ) -> Self {
        let column = &table.description.columns[index];
        let name =
            if encoding == Encoding::Avro { avro_name(&column.name, b"") } else { column.name.clone() };
        // The default of a hidden column is the value of many rows, so the schema must not show it.
        let expression = table.defaults.get(&column.name).filter(|expression| match hiding {
            Hiding::PartsOrNothing(_) => !expression.contains('{'),
            _ => matches!(hiding, Hiding::Nothing),
        });
        let mut json = Vec::new();
        let default = expression
            .and_then(|expression| kind.default_in(&column.data_type, expression))
            .filter(|text| write_value(&mut Encoding::Json.output(&mut json), &kind, text).is_some());
        let json = default.as_ref().and(String::from_utf8(json).ok());
        let schema = ConnectSchema { is_optional: !column.is_required, default: json, ..kind.schema() };
        let schema = if matches!(hiding, Hiding::Everything) { schema.with("masked", true) } else { schema };
        let label = Encoding::Json.quote(&name) + ":";
        let mut field =
            Self { index, name, schema, kind, hiding, label, missing: Vec::new(), unavailable: None };
        let mut bytes = Vec::new();
        let written =
            write_unavailable(field.start(&mut encoding.output(&mut bytes)), &field.kind, column.is_required);
        field.unavailable = written.and(Some(bytes));
        field.missing = encoding.render(|out| match (&default, &field.kind) {
            (None, _) if !column.is_required => out.null(),
            (Some(_), _) if !column.is_required && keeps_null => out.null_despite_default(),
            (None, ValueType::Common(FieldType::ZonedTimestamp { .. })) => out.string("1970-01-01T00:00:00Z"),
            (text, kind) => {
                let text = text.as_deref().unwrap_or(kind.zero());
                write_value(field.start(out), kind, text)
                    .expect("a type holds its zero and a checked default");
            }
        });
        field
    }

    pub(super) fn is_hidden(&self) -> bool {
        !matches!(self.hiding, Hiding::Nothing | Hiding::PartsOrNothing(_))
    }

    pub(super) fn is_masked(&self) -> bool {
        matches!(self.hiding, Hiding::Everything)
    }

    /// Writes the field of a row, taking an unchanged value from `old` if that has it. The error is the index of the column,
    /// whose value does not fit.
    pub(super) fn write_from(
        &self,
        out: &mut Output<'_>,
        [row, old]: [&[Datum<'_>]; 2],
    ) -> Result<(), usize> {
        let datum = match (&row[self.index], old.get(self.index)) {
            (Datum::Unchanged, Some(datum @ Datum::Text(_))) | (datum, _) => datum,
        };
        self.write(out, datum).ok_or(self.index)
    }

    /// Starts a value that is not null. In Avro, the type of the default is the first in a union.
    fn start<'a, 'b>(&self, out: &'a mut Output<'b>) -> &'a mut Output<'b> {
        if self.schema.is_optional { out.count(self.schema.default.is_none().into()) } else { out }
    }

    /// Returns `None` if the field cannot hold the value.
    fn write(&self, out: &mut Output<'_>, datum: &Datum<'_>) -> Option<()> {
        let start = out.syntax(&self.label).buffer.len();
        let written = match (datum, &self.hiding) {
            (_, Hiding::Everything) => write_value(self.start(out), &TEXT, "***"),
            (Datum::Null, _) => None,
            (Datum::Unchanged, _) => self.unavailable.as_ref().map(|bytes| out.raw(bytes)),
            (Datum::Text(text), Hiding::Nothing) => write_value(self.start(out), &self.kind, text),
            (Datum::Text(text), Hiding::Parts(redaction)) => {
                let converted = if self.kind == ValueType::Hstore { hstore_json(text) } else { None };
                write_value(
                    self.start(out),
                    &TEXT,
                    &redaction.apply_to_json(converted.as_deref().unwrap_or(text)),
                )
            }
            (Datum::Text(text), Hiding::PartsOrEverything(redaction)) => write_value(
                self.start(out),
                &TEXT,
                &hide_in_text(redaction, text).unwrap_or(Cow::Borrowed("***")),
            ),
            (Datum::Text(text), Hiding::PartsOrNothing(redaction)) => write_value(
                self.start(out),
                &TEXT,
                &hide_in_text(redaction, text).unwrap_or(Cow::Borrowed(text)),
            ),
        };
        if written.is_none() {
            out.buffer.truncate(start);
            out.raw(&self.missing);
        }
        // Like Debezium, an optional field reports a value such as a decimal's NaN as null.
        written.or((self.schema.is_optional || *datum == Datum::Null).then_some(()))
    }
}

/// Writes a row as a struct. See [`EventField::write_from`].
pub(super) fn write_row(
    out: &mut Output<'_>,
    fields: &[EventField],
    row: &[Datum<'_>],
    old: &[Datum<'_>],
) -> Result<(), usize> {
    write_columns(out.syntax("{"), fields, [row, old])?;
    out.syntax("}");
    Ok(())
}

/// Writes the fields of a row without the braces around them.
pub(super) fn write_columns(
    out: &mut Output<'_>,
    fields: &[EventField],
    rows: [&[Datum<'_>]; 2],
) -> Result<(), usize> {
    for (at, field) in fields.iter().enumerate() {
        field.write_from(out.syntax(if at > 0 { "," } else { "" }), rows)?;
    }
    Ok(())
}

/// Returns the type of a column in messages and the part that is hidden, or `None` if they lack the column.
fn visible_type(
    table: &TableDescription,
    index: usize,
    hidden: &HiddenColumns,
    is_payload: bool,
) -> Result<Option<(ValueType, Hiding)>, SinkError> {
    let column = &table.columns[index];
    let labels = table.definitions.get(&column.name).and_then(|definition| definition.enums.first());
    let kind = ValueType::of(&column.data_type, labels.map_or(&[], |(.., labels)| labels));
    let is_unknown = column.data_type == TypeDescription::unknown();
    let kind = if is_unknown { Some(TEXT) } else { kind };
    let is_text = kind == Some(TEXT);
    let hiding = match hidden.of(&column.name) {
        ColumnHiding::Excluded => return Ok(None),
        ColumnHiding::InJson(rules) | ColumnHiding::InHstore(rules) => Hiding::Parts(rules),
        // Applications store the JSON of an outbox in columns of any type, and only text can be searched.
        ColumnHiding::InText(rules) | ColumnHiding::InAnyJson(rules) if is_text && is_payload => {
            Hiding::Parts(rules)
        }
        ColumnHiding::InText(rules) if is_text => Hiding::PartsOrEverything(rules),
        ColumnHiding::InAnyJson(rules) if is_text => Hiding::PartsOrNothing(rules),
        ColumnHiding::InAnyJson(_) if !is_payload => Hiding::Nothing,
        ColumnHiding::Nothing => Hiding::Nothing,
        _ => Hiding::Everything,
    };
    match (kind, hiding) {
        (None, _) if !table.key.contains(&column.name) => Ok(None),
        (_, Hiding::Everything) => Ok(Some((TEXT, Hiding::Everything))),
        (None | Some(ValueType::Unsupported), _) => {
            let name = &column.data_type.element().unwrap_or(&column.data_type).base().name;
            Err(unsendable(
                table,
                index,
                &format!("has the type {name:?}, which change events do not support"),
            ))
        }
        (Some(kind), hiding) => Ok(Some((kind, hiding))),
    }
}

/// Checks that the rows have all columns of the key.
pub(in crate::format) fn check_key(table: &TableDescription) -> Result<(), SinkError> {
    let Some(column) = table.key.iter().find(|name| table.column(name).is_none()) else { return Ok(()) };
    let message = format!(
        "column {column:?} is part of the key of table {:?}, but it is generated and PostgreSQL does not publish it; \
         select other tables with key_prefixes, and reload the configuration",
        table.display_name()
    );
    Err(SinkError::new(SinkErrorKind::Config, message))
}

/// Returns the error for a column that cannot be sent. Its kind is `Config`, which `on_poison` cannot skip.
pub(super) fn unsendable(table: &TableDescription, index: usize, problem: &str) -> SinkError {
    let column = &table.columns[index].name;
    let advice = if table.key.contains(column) {
        "it is part of the key, so select other tables with key_prefixes".to_owned()
    } else {
        format!("add {:?} to exclude_fields", pointer_to(column))
    };
    let message = format!(
        "column {column:?} of table {:?} {problem}; {advice}, and reload the configuration",
        table.display_name()
    );
    SinkError::new(SinkErrorKind::Config, message)
}
