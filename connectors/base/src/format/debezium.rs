//! [`DebeziumFormat`] encodes the row before and after a change, as Debezium's connectors do. [`FlatFormat`] matches
//! the result of applying Debezium's `ExtractNewRecordState` transform to that.

use std::sync::Arc;

use serde_json::Value;
use tidewire_core::error::SinkError;
use tidewire_core::record::Kind;
use tidewire_core::tree::{Change, ChangeView, TreeIdentity};

use super::contract::Format;
use super::message::Message;
use super::row::{RowShape, RowWriter, write_json};
use super::schema::{field, object};
use super::settings::{FormatSettings, SetOp};

/// The Tidewire release that is reported in `source.version`.
pub(super) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The format `debezium`.
pub(super) struct DebeziumFormat {
    rows: RowWriter,
    /// The message prefix that contains the schema, for each row shape. Empty if schemas are disabled.
    schemas: Vec<String>,
    set_op: SetOp,
    /// The constant parts of `source`: the one before `ts_ms`, and the one between `snapshot` and `origin`.
    source: [String; 2],
    view: Arc<dyn ChangeView>,
}

/// The format `flat`.
pub(super) struct FlatFormat {
    rows: RowWriter,
    /// As in [`DebeziumFormat`].
    schemas: Vec<String>,
    set_op: SetOp,
    view: Arc<dyn ChangeView>,
}

impl DebeziumFormat {
    pub(super) fn new(
        rows: RowWriter,
        settings: &FormatSettings,
        identity: &TreeIdentity,
        view: Arc<dyn ChangeView>,
    ) -> Self {
        let name = |what| schema_name(&rows, identity, what);
        let mut source = vec![
            field("version", "string", false),
            field("connector", "string", false),
            field("name", "string", false),
            field("ts_ms", "int64", false),
            field("snapshot", "string", true),
            field("db", "string", false),
        ];
        source.extend(rows.table.as_ref().map(|_| field("schema", "string", false)));
        source.extend([
            field("table", "string", false),
            field("origin", "string", false),
            field("hlc", "string", false),
            field("dot", "string", true),
        ]);
        let schema = |shape| {
            let row = |field| object(&rows.fields(shape), &name("Value"), true, Some(field));
            let fields = [
                row("before"),
                row("after"),
                object(&source, "io.tidewire.Source", false, Some("source")),
                field("op", "string", false),
                field("ts_ms", "int64", true),
            ];
            beginning(&object(&fields, &name("Envelope"), false, None))
        };
        let schemas = if settings.has_schemas() { RowShape::ALL.map(schema).into() } else { Vec::new() };
        let TreeIdentity { cluster, tree, .. } = identity;
        let table = match &rows.table {
            Some(layout) => {
                let [schema, name] =
                    [&layout.table.schema, &layout.table.name].map(|name| Value::from(name.as_str()));
                format!(r#""schema":{schema},"table":{name}"#)
            }
            None => format!(r#""table":"{tree}""#),
        };
        let source = [
            format!(r#""source":{{"version":"{VERSION}","connector":"tidewire","name":"{cluster}","ts_ms":"#),
            format!(r#"","db":"{cluster}",{table},"origin":""#),
        ];
        Self { rows, schemas, set_op: settings.set_op.unwrap_or_default(), source, view }
    }

    fn write_source(&self, into: &mut Vec<u8>, change: &Change) {
        let (origin, hlc) = (self.view.origin_name(change.version.origin), change.version.hlc);
        let is_row = if change.dot.is_none() { "true" } else { "false" };
        write_all(into, &[&self.source[0]]);
        write_json(into, &hlc.millis());
        write_all(into, &[r#","snapshot":""#, is_row, &self.source[1], &origin, r#"","hlc":""#]);
        write_json(into, &hlc.get());
        write_all(into, &[r#"","dot":"#]);
        write_dot(into, &origin, change);
        into.push(b'}');
    }
}

impl Format for DebeziumFormat {
    fn encode(&self, change: &Change, message: &mut Message) -> Result<(), SinkError> {
        let into = message.write();
        let schema = self.schemas.get(self.rows.shape(change).index());
        into.extend_from_slice(schema.map_or(&b""[..], |schema| schema.as_bytes()));
        // A delete without a row before it is dropped by Debezium's transform.
        let is_delete = change.kind != Kind::Set;
        into.extend_from_slice(if is_delete { br#"{"before":{"# } else { br#"{"before":null,"after":{"# });
        self.rows.write(into, change)?;
        into.extend_from_slice(if is_delete { br#"},"after":null,"# } else { b"}," });
        self.write_source(into, change);
        write_all(into, &[r#","op":""#, op_of(change, self.set_op), r#"","ts_ms":"#]);
        write_json(into, &change.version.hlc.millis());
        into.extend_from_slice(if schema.is_some() { b"}}" } else { b"}" });
        Ok(())
    }

    fn has_deletes(&self) -> bool {
        true
    }
}

impl FlatFormat {
    pub(super) fn new(
        rows: RowWriter,
        settings: &FormatSettings,
        identity: &TreeIdentity,
        view: Arc<dyn ChangeView>,
    ) -> Self {
        let schema = |shape| {
            let mut fields = rows.fields(shape);
            fields.extend([
                field("__deleted", "string", true),
                field("__op", "string", true),
                field("__source_ts_ms", "int64", true),
                field("__source_dot", "string", true),
            ]);
            let name = schema_name(&rows, identity, "Value");
            beginning(&object(&fields, &name, false, None))
        };
        let schemas = if settings.has_schemas() { RowShape::ALL.map(schema).into() } else { Vec::new() };
        Self { rows, schemas, set_op: settings.set_op.unwrap_or_default(), view }
    }
}

impl Format for FlatFormat {
    fn encode(&self, change: &Change, message: &mut Message) -> Result<(), SinkError> {
        let into = message.write();
        let schema = self.schemas.get(self.rows.shape(change).index());
        into.extend_from_slice(schema.map_or(&b""[..], |schema| schema.as_bytes()));
        into.push(b'{');
        self.rows.write(into, change)?;
        let (is_delete, op) =
            (if change.kind == Kind::Set { "false" } else { "true" }, op_of(change, self.set_op));
        write_all(into, &[r#","__deleted":""#, is_delete, r#"","__op":""#, op, r#"","__source_ts_ms":"#]);
        write_json(into, &change.version.hlc.millis());
        write_all(into, &[r#","__source_dot":"#]);
        write_dot(into, &self.view.origin_name(change.version.origin), change);
        into.extend_from_slice(if schema.is_some() { b"}}" } else { b"}" });
        Ok(())
    }

    fn has_deletes(&self) -> bool {
        true
    }
}

/// The schemas of a table are named after its topic, as Debezium's are.
fn schema_name(rows: &RowWriter, identity: &TreeIdentity, what: &str) -> String {
    match &rows.table {
        Some(layout) => format!("{}.{what}", layout.topic),
        None => format!("{}.{}.{what}", identity.cluster, identity.tree),
    }
}

/// Appends pieces of text. This runs for every message, so it avoids `core::fmt`.
fn write_all(into: &mut Vec<u8>, pieces: &[&str]) {
    for piece in pieces {
        into.extend_from_slice(piece.as_bytes());
    }
}

fn beginning(schema: &str) -> String {
    format!(r#"{{"schema":{schema},"payload":"#)
}

/// Returns Debezium's operation code. A snapshot row is a read.
fn op_of(change: &Change, set_op: SetOp) -> &'static str {
    match (change.kind, change.dot) {
        (Kind::Set, Some(_)) if set_op == SetOp::Create => "c",
        (Kind::Set, Some(_)) => "u",
        (Kind::Set, None) => "r",
        _ => "d",
    }
}

fn write_dot(into: &mut Vec<u8>, origin: &str, change: &Change) {
    match change.dot {
        Some(dot) => {
            write_all(into, &["\"", origin, "/"]);
            write_json(into, &dot.partition.index());
            into.push(b'/');
            write_json(into, &dot.offset.get());
            into.push(b'"');
        }
        None => into.extend_from_slice(b"null"),
    }
}
