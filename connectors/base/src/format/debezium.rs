//! [`DebeziumFormat`] encodes the row before and after a change, as Debezium's connectors do. [`FlatFormat`] matches
//! the result of applying Debezium's `ExtractNewRecordState` transform to that.

use std::sync::Arc;

use tidewire_core::error::SinkError;
use tidewire_core::record::Kind;
use tidewire_core::tree::{Change, ChangeView, TreeIdentity};

use super::contract::Format;
use super::message::Message;
use super::row::{RowShape, RowWriter, write_text};
use super::schema::{field, object};
use super::settings::{FormatSettings, SetOp};

/// The Tidewire release that is reported in `source.version`.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The format `debezium`.
pub(super) struct DebeziumFormat {
    rows: RowWriter,
    /// The message prefix that contains the schema, for each row shape. Empty if schemas are disabled.
    schemas: Vec<String>,
    set_op: SetOp,
    identity: TreeIdentity,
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
    pub(super) fn new(settings: &FormatSettings, identity: &TreeIdentity, view: Arc<dyn ChangeView>) -> Self {
        let rows = RowWriter::new(settings);
        let name = |what| format!("{}.{}.{what}", identity.cluster, identity.tree);
        let source = [
            field("version", "string", false),
            field("connector", "string", false),
            field("name", "string", false),
            field("ts_ms", "int64", false),
            field("snapshot", "string", true),
            field("db", "string", false),
            field("table", "string", false),
            field("origin", "string", false),
            field("hlc", "string", false),
            field("dot", "string", true),
        ];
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
        Self { rows, schemas, set_op: settings.set_op.unwrap_or_default(), identity: identity.clone(), view }
    }

    fn write_source(&self, into: &mut Vec<u8>, change: &Change) {
        let TreeIdentity { cluster, tree, .. } = &self.identity;
        let (origin, hlc) = (self.view.origin_name(change.version.origin), change.version.hlc);
        let (ms, is_row) = (hlc.millis(), change.dot.is_none());
        write_text(
            into,
            format_args!(
                r#""source":{{"version":"{VERSION}","connector":"tidewire","name":"{cluster}","ts_ms":{ms},"snapshot":"{is_row}","db":"{cluster}","table":"{tree}","origin":"{origin}","hlc":"{hlc}","dot":"#
            ),
        );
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
        let (op, ms) = (op_of(change, self.set_op), change.version.hlc.millis());
        write_text(into, format_args!(r#","op":"{op}","ts_ms":{ms}}}"#));
        into.extend_from_slice(if schema.is_some() { b"}" } else { b"" });
        Ok(())
    }

    fn has_deletes(&self) -> bool {
        true
    }
}

impl FlatFormat {
    pub(super) fn new(settings: &FormatSettings, identity: &TreeIdentity, view: Arc<dyn ChangeView>) -> Self {
        let rows = RowWriter::new(settings);
        let schema = |shape| {
            let mut fields = rows.fields(shape);
            fields.extend([
                field("__deleted", "string", true),
                field("__op", "string", true),
                field("__source_ts_ms", "int64", true),
                field("__source_dot", "string", true),
            ]);
            let name = format!("{}.{}.Value", identity.cluster, identity.tree);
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
        let (is_delete, op, ms) =
            (change.kind != Kind::Set, op_of(change, self.set_op), change.version.hlc.millis());
        write_text(
            into,
            format_args!(r#","__deleted":"{is_delete}","__op":"{op}","__source_ts_ms":{ms},"__source_dot":"#),
        );
        write_dot(into, &self.view.origin_name(change.version.origin), change);
        into.extend_from_slice(if schema.is_some() { b"}}" } else { b"}" });
        Ok(())
    }

    fn has_deletes(&self) -> bool {
        true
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
        Some(dot) => write_text(into, format_args!(r#""{origin}/{}/{}""#, dot.partition, dot.offset)),
        None => into.extend_from_slice(b"null"),
    }
}
