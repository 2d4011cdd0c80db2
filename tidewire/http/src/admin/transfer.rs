//! The endpoints that export and import the collections, streams and consumers of a tree. `dump` and `load` use them.

mod elements;

use std::convert::Infallible;

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::json;
use serde_json::value::RawValue;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::limits::MAX_BATCH_OPERATIONS;
use tidewire_core::tasks::Tasks;
use tidewire_core::tree::{CollectionExport, ElementRecord, ExportedRecord, StreamExport, Tree};
use tokio::sync::OwnedSemaphorePermit;

use self::elements::{ElementJson, is_element_line};
use crate::api::Api;
use crate::failure::{RequestFailure, error_json, in_operation, invalid};
use crate::json::{bytes_of, json_answer, write_line};
use crate::query::Query;

/// The most that one export takes from the budget for pages, so that a tree of any size can be exported.
const MAX_CHARGED_BYTES: usize = 64 * 1024 * 1024;

/// What an export of collections takes from that budget. It holds one page at a time.
const COLLECTION_PAGE_BYTES: usize = 4 * 1024 * 1024;

/// An [`ExportedRecord`] as a line of a dump.
#[derive(Debug, Deserialize, Serialize)]
#[serde(tag = "op", rename_all = "snake_case", deny_unknown_fields)]
enum RecordJson {
    Stream {
        stream: String,
        state: String,
    },
    StreamPart {
        stream: String,
        state: String,
    },
    Item {
        stream: String,
        offset: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        value: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        value_base64: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        expires_at_ms: Option<u64>,
    },
    StreamEnd {
        stream: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        offset: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        trimmed_to: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        expires_at_ms: Option<u64>,
    },
    Consumer {
        consumer: String,
        state: String,
    },
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ImportJson {
    ops: Vec<Box<RawValue>>,
}

/// The records of an import, which are all of one kind.
#[derive(Debug, PartialEq)]
enum Import {
    Streams(Vec<ExportedRecord>),
    Collections(Vec<ElementRecord>),
}

enum Export {
    Streams(StreamExport),
    Collections(CollectionExport),
}

/// The body of an export, and its share of the server's budgets.
struct ExportBody {
    export: Export,
    tasks: Tasks,
    _permits: [OwnedSemaphorePermit; 2],
}

impl Api {
    /// Responds with a line that holds the cursor, one line for each record, and a line that marks the end.
    /// Collections are not read at one moment, so their cursor follows the records.
    pub(crate) async fn export(&self, tree: Tree, query: Option<&str>) -> Result<Response, Error> {
        let collections = Query::parse(query, &["collections"])?.take_flag("collections")?;
        let open = self.streams.clone().try_acquire_owned().map_err(|_| {
            Error::new(ErrorKind::Busy, "too many streaming responses are open; close one or retry later")
        })?;
        let mut first = Vec::new();
        let (bytes, export) = if collections {
            (COLLECTION_PAGE_BYTES, Export::Collections(tree.transfers().export_collections()))
        } else {
            // Like a digest, the start of an export delays writes.
            let _turn = self.digests.acquire().await.map_err(|_| Error::shutting_down())?;
            let export = self.tasks.blocking(move || tree.transfers().export_streams()).await??;
            write_line(&mut first, &json!({"cursor": export.position().to_string()}));
            (export.bytes().min(MAX_CHARGED_BYTES), Export::Streams(export))
        };
        let memory = self.hold_page(bytes)?;
        let body = ExportBody { export, tasks: self.tasks.clone(), _permits: [open, memory] };
        let lines = futures::stream::unfold((first, Some(body)), |(mut lines, body)| async move {
            let rest = body?.write_page(&mut lines).await;
            Some((Ok::<_, Infallible>(lines), (Vec::new(), rest)))
        });
        Ok(([(CONTENT_TYPE, "application/x-ndjson")], Body::from_stream(lines)).into_response())
    }

    /// Applies lines of an export.
    pub(crate) async fn import(
        &self,
        tree: &Tree,
        query: Option<&str>,
        body: &mut Body,
    ) -> Result<Response, RequestFailure> {
        let if_newer = Query::parse(query, &["if_newer"])?.take_flag("if_newer")?;
        let received = self.receive(body, self.config.max_batch_bytes, "the limit for a batch").await?;
        let bytes = received.bytes.clone();
        if if_newer {
            return Ok(self.import_if_newer(tree, bytes).await?);
        }
        let (count, imported) = match self.tasks.blocking(move || parse(&bytes)).await?? {
            Import::Streams(records) => (records.len(), tree.transfers().import_streams(&records).await),
            Import::Collections(records) => {
                (records.len(), tree.transfers().import_collections(records).await)
            }
        };
        imported.map_err(|(index, error)| in_operation(index, &error))?;
        Ok(json_answer(&json!({"count": count})))
    }
}

impl ExportBody {
    /// Appends the next page to `lines`. Returns `None` if that was the last line, which reports success or an error.
    async fn write_page(self, lines: &mut Vec<u8>) -> Option<Self> {
        let tasks = self.tasks.clone();
        let page = tasks.blocking(move || self.next_page()).await;
        match page.and_then(|page| page) {
            Ok((page, rest)) if !page.is_empty() => {
                lines.extend(page);
                return Some(rest);
            }
            Ok((_, rest)) => {
                if let Export::Collections(export) = &rest.export {
                    write_line(lines, &json!({"cursor": export.position().to_string()}));
                }
                write_line(lines, &json!({"done": true}));
            }
            Err(error) => write_line(lines, &error_json(&error)),
        }
        None
    }

    fn next_page(mut self) -> Result<(Vec<u8>, Self), Error> {
        let mut page = Vec::new();
        match &mut self.export {
            Export::Streams(export) => {
                for record in export.next_page()? {
                    write_line(&mut page, &RecordJson::from(record));
                }
            }
            Export::Collections(export) => {
                for record in export.next_page()? {
                    write_line(&mut page, &ElementJson::from(record));
                }
            }
        }
        Ok((page, self))
    }
}

/// Splits the body of an import into its operations.
pub(crate) fn import_lines(body: &[u8]) -> Result<Vec<Box<RawValue>>, Error> {
    let ImportJson { ops } =
        serde_json::from_slice(body).map_err(|error| invalid(format!("cannot parse the import: {error}")))?;
    if ops.len() > MAX_BATCH_OPERATIONS {
        let message = format!("an import may have at most {MAX_BATCH_OPERATIONS} operations; split it");
        return Err(Error::new(ErrorKind::TooLarge, message));
    }
    Ok(ops)
}

fn parse(body: &[u8]) -> Result<Import, Error> {
    let ops = import_lines(body)?;
    if ops.first().is_some_and(|line| is_element_line(line.get())) {
        let records = ops.iter().enumerate().map(|(index, line)| {
            let line =
                serde_json::from_str::<ElementJson>(line.get()).map_err(|error| invalid(error.to_string()));
            line.and_then(ElementJson::into_record).map_err(|error| in_operation(index, &error))
        });
        return records.collect::<Result<_, _>>().map(Import::Collections);
    }
    let records = ops.iter().enumerate().map(|(index, line)| {
        let line = serde_json::from_str::<RecordJson>(line.get()).map_err(|error| invalid(error.to_string()));
        line.and_then(RecordJson::into_record).map_err(|error| in_operation(index, &error))
    });
    records.collect::<Result<_, _>>().map(Import::Streams)
}

/// Returns `value` as text, unless escaping would make it longer than base64.
fn as_text(value: &[u8]) -> Option<&str> {
    let added = value.iter().map(|byte| match byte {
        b'"' | b'\\' | b'\n' | b'\r' | b'\t' => 1,
        ..0x20 => 5,
        _ => 0,
    });
    // Short values stay readable in any case.
    std::str::from_utf8(value).ok().filter(|_| added.sum::<usize>() <= value.len() / 3 + 1_024)
}

impl From<ExportedRecord> for RecordJson {
    fn from(record: ExportedRecord) -> Self {
        match record {
            ExportedRecord::Stream { path, state } => {
                Self::Stream { stream: path, state: STANDARD.encode(state) }
            }
            ExportedRecord::StreamPart { path, state } => {
                Self::StreamPart { stream: path, state: STANDARD.encode(state) }
            }
            ExportedRecord::Item { path, position, value: bytes, expires_at_ms } => {
                let value = as_text(&bytes).map(str::to_owned);
                let value_base64 = value.is_none().then(|| STANDARD.encode(&bytes));
                Self::Item { stream: path, offset: position.to_string(), value, value_base64, expires_at_ms }
            }
            ExportedRecord::StreamEnd { path, last, trimmed_to, expires_at_ms } => {
                let offset = last.map(|last| last.to_string());
                Self::StreamEnd { stream: path, offset, trimmed_to, expires_at_ms }
            }
            ExportedRecord::Consumer { name, state } => {
                Self::Consumer { consumer: name, state: STANDARD.encode(state) }
            }
        }
    }
}

impl RecordJson {
    fn into_record(self) -> Result<ExportedRecord, Error> {
        let decoded = |state: String| {
            let bytes = STANDARD.decode(state).map(Bytes::from);
            bytes.map_err(|error| invalid(format!("state is not valid base64: {error}")))
        };
        Ok(match self {
            Self::Stream { stream, state } => ExportedRecord::Stream { path: stream, state: decoded(state)? },
            Self::StreamPart { stream, state } => {
                ExportedRecord::StreamPart { path: stream, state: decoded(state)? }
            }
            Self::Item { stream, offset, value, value_base64, expires_at_ms } => {
                let value = bytes_of("value", value, value_base64)?;
                let value =
                    value.ok_or_else(|| invalid("the value is missing; set value or value_base64"))?;
                ExportedRecord::Item {
                    path: stream,
                    position: offset.parse()?,
                    value: value.into(),
                    expires_at_ms,
                }
            }
            Self::StreamEnd { stream, offset, trimmed_to, expires_at_ms } => {
                let last = offset.map(|offset| offset.parse()).transpose()?;
                ExportedRecord::StreamEnd { path: stream, last, trimmed_to, expires_at_ms }
            }
            Self::Consumer { consumer, state } => {
                ExportedRecord::Consumer { name: consumer, state: decoded(state)? }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_item_survives_json_and_never_doubles_in_size() {
        let position = "0000000000000001000000aa_0000000000000007".parse().expect("a position");
        for value in [vec![], b"{\"a\":\n1}".to_vec(), vec![0xff; 9], vec![0; 100_000], vec![b'"'; 100_000]] {
            let most = value.len() * 3 / 2 + 200;
            let item =
                ExportedRecord::Item { path: "s".into(), position, value: value.into(), expires_at_ms: None };
            let body = json!({"ops": [RecordJson::from(item.clone())]}).to_string();
            assert!(body.len() < most, "{} bytes", body.len());
            assert_eq!(parse(body.as_bytes()).expect("parsed"), Import::Streams(vec![item]));
        }
    }

    #[test]
    fn a_wrong_line_is_named_by_its_index() {
        for wrong in [r#"{"op":"set"}"#, r#"{"op":"stream","stream":"s","state":"*"}"#, r#"{"op":"item"}"#] {
            let body = format!(r#"{{"ops":[{{"op":"stream_end","stream":"s"}},{wrong}]}}"#);
            let error = error_json(&parse(body.as_bytes()).expect_err(wrong));
            assert_eq!(
                (&error["error"]["kind"], &error["error"]["operation"]),
                (&json!("invalid"), &json!(1))
            );
        }
    }
}
