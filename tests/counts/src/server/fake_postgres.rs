//! Just enough of a PostgreSQL server for the source to copy an empty table and start its stream.
//!
//! It recognizes each query by a part of its text. If the source sends a new one, the workload fails and prints it.

use std::io;
use std::path::Path;

use bytes::BufMut;
use tidewire_core::tasks::Tasks;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::mpsc;

pub(super) const TABLE_OID: u32 = 16_400;
/// The name and the type of each column.
pub(super) const COLUMNS: [(&str, u32); 2] = [("id", INT8), ("note", TEXT)];
/// The position of the slot, as a number and as text.
pub(super) const FIRST_LSN: u64 = 0x100_0000;
const FIRST_LSN_TEXT: &str = "0/1000000";

const BOOL: u32 = 16;
const INT8: u32 = 20;
const INT2: u32 = 21;
const INT4: u32 = 23;
const TEXT: u32 = 25;
const OID: u32 = 26;
const TEXT_ARRAY: u32 = 1_009;

/// The shape of the table, as the source's query returns it.
const SHAPES: &str = r#"[{"oid":16400,"numbers":[1,2],"last_column":2,"versions":"{700,700}","structure":"{1,2}{}",
    "labels":[],"members":[{"oid":16400,"file":16400,"link":"","changed_by":700,"is_native":true,"filled":[]}]}]"#;

/// Listens on a socket in `folder`. Returns its URL, and a channel with each connection that has started to stream.
///
/// Unlike TCP, a Unix socket has buffers of a fixed size, so the stream arrives in the same pieces in every run.
pub(super) fn start(
    folder: &Path,
    tasks: &Tasks,
) -> io::Result<(String, mpsc::Receiver<io::Result<UnixStream>>)> {
    let listener = UnixListener::bind(folder.join(".s.PGSQL.5432"))?;
    let ((sender, streams), connections) = (mpsc::channel(1), tasks.clone());
    tasks.spawn("fake postgres", async move {
        while let Ok((socket, _)) = listener.accept().await {
            let sender = sender.clone();
            connections.spawn("fake postgres connection", async move {
                match serve(socket).await {
                    Err(error) if error.kind() != io::ErrorKind::Unsupported => {}
                    result => _ = sender.send(result).await,
                }
            });
        }
    });
    Ok((format!("postgres://tidewire@{}/shop", folder.to_string_lossy().replace('/', "%2F")), streams))
}

pub(super) fn message(tag: u8, body: &[u8]) -> Vec<u8> {
    [&[tag][..], &(body.len() as u32 + 4).to_be_bytes(), body].concat()
}

/// Answers queries, and returns the socket once the client has asked for the stream.
async fn serve(mut socket: UnixStream) -> io::Result<UnixStream> {
    let (ready, complete) = (message(b'Z', b"I"), message(b'C', b"SELECT 1\0"));
    let _login = read_body(&mut socket).await?;
    socket.write_all(&[message(b'R', &[0; 4]), ready.clone()].concat()).await?;
    let mut sql = String::new();
    loop {
        let (tag, body) = (socket.read_u8().await?, read_body(&mut socket).await?);
        let text = String::from_utf8_lossy(&body);
        let reply = match tag {
            b'Q' if text.starts_with("START_REPLICATION") => {
                socket.write_all(&message(b'W', &[0; 3])).await?;
                return Ok(socket);
            }
            b'Q' if text.starts_with("COPY") => {
                [message(b'H', &[0; 3]), message(b'c', b""), complete.clone(), ready.clone()].concat()
            }
            b'Q' => [encode_row(&simple_query(&text)), complete.clone(), ready.clone()].concat(),
            // The steps of a query with parameters: Parse, Bind, Describe, Execute and Sync.
            b'P' => {
                sql = text.into_owned();
                message(b'1', b"")
            }
            b'B' => {
                let rows = encode_row(&catalog_query(&sql, &body)?);
                let rows = if rows.is_empty() { message(b'T', &[0; 2]) } else { rows };
                [message(b'2', b""), rows, complete.clone()].concat()
            }
            b'S' => ready.clone(),
            _ => continue,
        };
        socket.write_all(&reply).await?;
    }
}

async fn read_body(socket: &mut UnixStream) -> io::Result<Vec<u8>> {
    let mut body = vec![0; (socket.read_u32().await? as usize).saturating_sub(4)];
    socket.read_exact(&mut body).await?;
    Ok(body)
}

/// The name and the type of a column, with its value in the binary format. For text, both formats are the same.
struct Field {
    name: &'static str,
    type_oid: u32,
    value: Option<Vec<u8>>,
}

impl Field {
    fn named(self, name: &'static str) -> Self {
        Self { name, ..self }
    }
}

fn field(type_oid: u32, value: &[u8]) -> Field {
    Field { name: "", type_oid, value: Some(value.to_vec()) }
}

fn text(value: &str) -> Field {
    field(TEXT, value.as_bytes())
}

fn boolean(value: bool) -> Field {
    field(BOOL, &[value.into()])
}

fn integer(value: i32) -> Field {
    field(INT4, &value.to_be_bytes())
}

fn oid(value: u32) -> Field {
    field(OID, &value.to_be_bytes())
}

fn texts(items: &[&str]) -> Field {
    // The dimensions, whether there are nulls, the type of the items, their number, and the first index.
    let mut value = [1, 0, TEXT, items.len() as u32, 1].map(u32::to_be_bytes).concat();
    for item in items {
        value.put_u32(item.len() as u32);
        value.put_slice(item.as_bytes());
    }
    field(TEXT_ARRAY, &value)
}

/// Returns `RowDescription` and `DataRow`, or nothing if there are no fields.
fn encode_row(fields: &[Field]) -> Vec<u8> {
    if fields.is_empty() {
        return Vec::new();
    }
    let mut description = (fields.len() as u16).to_be_bytes().to_vec();
    let mut row = description.clone();
    for Field { name, type_oid, value } in fields {
        description.put_slice(name.as_bytes());
        // The end of the name, the table and the number of the column; then its type, size, modifier and format.
        description.put_bytes(0, 7);
        description.put_u32(*type_oid);
        description.put_bytes(0, 8);
        row.put_i32(value.as_ref().map_or(-1, |value| value.len() as i32));
        row.put_slice(value.as_deref().unwrap_or_default());
    }
    [message(b'T', &description), message(b'D', &row)].concat()
}

/// Returns the row of a command without parameters. Most of them, such as `BEGIN`, have none.
fn simple_query(sql: &str) -> Vec<Field> {
    let values: &[&str] = match sql {
        _ if sql.starts_with("IDENTIFY_SYSTEM") => &["7", "1", FIRST_LSN_TEXT, "shop"],
        _ if sql.starts_with("CREATE_REPLICATION_SLOT") => &["tidewire", FIRST_LSN_TEXT],
        _ if sql.contains("pg_backend_pid()") => &["1"],
        _ if sql.starts_with("WITH published") => &[SHAPES],
        _ => &[],
    };
    values.iter().copied().map(text).collect()
}

/// Returns the row of a query on the catalog's connection, or no fields if it has none. `bind` has its parameters.
fn catalog_query(sql: &str, bind: &[u8]) -> io::Result<Vec<Field>> {
    let has = |part: &str| sql.contains(part);
    Ok(match sql {
        _ if has("AS definitions") => table(),
        _ if has("WITH published") => vec![text(SHAPES)],
        _ if has("pg_is_in_recovery") => vec![boolean(false)],
        _ if has("pg_settings") => vec![text("application_name"), text("tidewire"), boolean(true)],
        _ if has("server_version_num") => vec![integer(150_004), text("")],
        _ if has("system_identifier") => vec![text("logical"), field(INT8, &7_i64.to_be_bytes())],
        _ if has("max_replication_slots") => vec![text("logical"), boolean(true), boolean(true)],
        _ if has("synchronous_standby_names") => {
            vec![text(""), text("tidewire"), boolean(true), boolean(true)]
        }
        _ if has("pubinsert") => vec![boolean(true)],
        _ if has("concat_ws(' ', oid, pubname)") => vec![text("16500 orders")],
        _ if has("relpersistence") => {
            vec![oid(TABLE_OID), oid(TABLE_OID), boolean(false), text("orders"), texts(&["700", "700"])]
        }
        _ if has("pg_current_wal_flush_lsn") => vec![text(FIRST_LSN_TEXT)],
        _ if has("confirmed_flush_lsn") => {
            let active_pid = Field { value: None, ..integer(0) };
            vec![boolean(true), active_pid, boolean(false), text(FIRST_LSN_TEXT)]
        }
        _ if has("typbasetype") => {
            let name = if bind.windows(4).any(|bytes| bytes == INT8.to_be_bytes()) { "int8" } else { "text" };
            vec![oid(0), oid(0), integer(0), text("pg_catalog"), text(name), integer(-1), boolean(false)]
        }
        _ if has("ARRAY(SELECT pubname::text") => vec![texts(&["orders"])],
        _ if has("pg_locks") || has("pg_logical_slot_peek_binary_changes") => Vec::new(),
        _ => {
            let problem = format!("fake_postgres.rs needs an answer to this query: {sql}");
            return Err(io::Error::new(io::ErrorKind::Unsupported, problem));
        }
    })
}

fn table() -> Vec<Field> {
    vec![
        oid(TABLE_OID).named("oid"),
        text("public").named("schemaname"),
        text("orders").named("tablename"),
        text("true").named("rowfilter"),
        field(INT2, &2_i16.to_be_bytes()).named("relnatts"),
        text(r#"[["id",20,-1,1,true,false],["note",25,-1,2,false,false]]"#).named("column_list"),
        texts(&["id"]).named("key_names"),
        texts(&["bigint"]).named("key_types"),
        texts(&["pg_catalog"]).named("key_operator_schemas"),
        texts(&[]).named("generated_key_names"),
        text("16500 orders").named("publication"),
        text("16500 orders {16501} {} {}").named("membership"),
        text("[]").named("links"),
        text("{}").named("definitions"),
        boolean(true).named("has_identity"),
        boolean(false).named("is_partitioned"),
        boolean(false).named("is_denied"),
        boolean(false).named("has_row_security"),
        boolean(false).named("is_store"),
    ]
}
