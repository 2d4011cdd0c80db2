//! [`ExactColumn`]: writes one column as JSON, with the conversions and the masks of stored rows.

use std::borrow::Cow;

use crate::format::hidden::{ColumnHiding, hide_in_text, write_column};
use crate::format::redaction::MASK;
use crate::tables::{Datum, Scalar, ValueKind, write_string};

#[derive(Clone)]
pub(super) struct ExactColumn {
    /// The place of the column in a row.
    pub(super) index: usize,
    pub(super) name: String,
    /// The name as it precedes a value in JSON.
    label: Vec<u8>,
    kind: ValueKind,
    pub(super) hiding: ColumnHiding,
}

impl ExactColumn {
    pub(super) fn new(index: usize, name: &str, kind: ValueKind, hiding: ColumnHiding) -> Self {
        let mut label = Vec::new();
        write_string(&mut label, name);
        label.push(b':');
        Self { index, name: name.to_owned(), label, kind, hiding }
    }

    pub(super) fn is_json(&self) -> bool {
        self.kind == ValueKind::Scalar(Scalar::Json)
    }

    /// Appends the column's value in `row`.
    pub(super) fn write(&self, json: &mut Vec<u8>, row: &[Datum<'_>]) {
        let text = if let Datum::Text(text) = &row[self.index] { Some(&**text) } else { None };
        match (&self.hiding, text) {
            (ColumnHiding::Nothing, _) => self.write_plain(json, text),
            // Applications also keep documents in columns of text.
            (ColumnHiding::InAnyJson(rules), Some(text)) if self.kind == ValueKind::Scalar(Scalar::Text) => {
                write_string(json, &hide_in_text(rules, text).unwrap_or(Cow::Borrowed(text)));
            }
            (hiding, _) => {
                let (start, mut plain) = (json.len(), Vec::new());
                self.write_plain(&mut plain, text);
                if write_column(json, hiding, &String::from_utf8_lossy(&plain)).is_err() {
                    json.truncate(start);
                    json.extend_from_slice(MASK.as_bytes());
                }
            }
        }
    }

    fn write_plain(&self, json: &mut Vec<u8>, text: Option<&str>) {
        match text {
            None => json.extend_from_slice(b"null"),
            Some(text) if self.is_json() => write_document(json, text),
            Some(text) => self.kind.write(json, text),
        }
    }

    /// Returns whether `row` has JSON's null in this column, which looks like SQL's.
    pub(super) fn has_json_null(&self, row: &[Datum<'_>]) -> bool {
        self.is_json()
            && !matches!(self.hiding, ColumnHiding::Masked)
            && matches!(&row[self.index], Datum::Text(text) if text.trim_ascii() == "null")
    }
}

/// Appends valid JSON on one line. Its line breaks can only be between tokens.
pub(super) fn write_document(json: &mut Vec<u8>, document: &str) {
    json.extend(
        document.trim_ascii().bytes().map(|byte| if matches!(byte, b'\n' | b'\r') { b' ' } else { byte }),
    );
}

/// Appends an object with the values that PostgreSQL has sent. Its nulls count only if the row `is_whole`.
pub(super) fn write_row(json: &mut Vec<u8>, columns: &[ExactColumn], row: &[Datum<'_>], is_whole: bool) {
    json.push(b'{');
    let start = json.len();
    for column in columns {
        if matches!((&row[column.index], is_whole), (Datum::Text(_), _) | (Datum::Null, true)) {
            if json.len() > start {
                json.push(b',');
            }
            json.extend_from_slice(&column.label);
            column.write(json, row);
        }
    }
    json.push(b'}');
}
