//! A backlog of inserts, from the messages of `pgoutput` through the PostgreSQL source into a tree.

use std::ops::Range;
use std::path::Path;

use bytes::BufMut;
use tidewire_connectors::postgres::{PostgresSource, PostgresSourceConfig};
use tokio::io::AsyncWriteExt;

use super::fake_postgres::{self, COLUMNS, FIRST_LSN, TABLE_OID, message};
use super::{open_site, until};
use crate::components::TREE;
use crate::{Result, VALUE_BYTES, measure};

const WARM_UP_TRANSACTIONS: u32 = 200;
const TRANSACTIONS: u32 = 1_000;
const TRANSACTION_ROWS: u32 = 10;
/// The distance between two commits in the server's log.
const TRANSACTION_BYTES: u64 = 4_096;

/// One operation is a row.
pub(super) async fn inserts(folder: &Path) -> Result<usize> {
    let (site, tree) = open_site(folder).await?;
    let (url, mut streams) = fake_postgres::start(folder, site.tasks())?;
    let source = PostgresSource::new(PostgresSourceConfig::new(url, "orders", "tidewire"))?;
    site.add_source(TREE, "shop", source).await?;
    let mut stream = streams.recv().await.ok_or("the server has stopped")??;

    let end = WARM_UP_TRANSACTIONS + TRANSACTIONS;
    let key = |row: u32| format!("orders/{row}");
    let mut deliver = async |messages: &[u8], transactions: u32| -> Result<()> {
        let last_key = key(transactions * TRANSACTION_ROWS - 1);
        stream.write_all(messages).await?;
        until(|| !tree.has_value(last_key.as_bytes(), None)).await;
        Ok(())
    };
    deliver(&[relation(), transactions(0..WARM_UP_TRANSACTIONS)].concat(), WARM_UP_TRANSACTIONS).await?;
    measure(deliver(&transactions(WARM_UP_TRANSACTIONS..end), end)).await?;
    for row in 0..end * TRANSACTION_ROWS {
        assert!(
            tree.fetch(key(row)).await?.is_some_and(|found| found.value.len() > VALUE_BYTES),
            "row {row} is missing"
        );
    }
    Ok((TRANSACTIONS * TRANSACTION_ROWS) as usize)
}

/// Describes the table, whose first column is its primary key.
fn relation() -> Vec<u8> {
    let mut body = vec![b'R'];
    body.put_u32(TABLE_OID);
    body.put_slice(b"public\0orders\0d");
    body.put_u16(COLUMNS.len() as u16);
    for (index, (name, type_oid)) in COLUMNS.into_iter().enumerate() {
        body.put_u8(u8::from(index == 0));
        body.put_slice(format!("{name}\0").as_bytes());
        body.put_u32(type_oid);
        body.put_i32(-1);
    }
    log_data(FIRST_LSN, &body)
}

fn transactions(numbers: Range<u32>) -> Vec<u8> {
    let mut messages = Vec::new();
    for number in numbers {
        let commit_lsn = FIRST_LSN + u64::from(number + 1) * TRANSACTION_BYTES;
        let (commit, end, time) = (commit_lsn.to_be_bytes(), (commit_lsn + 1).to_be_bytes(), [0; 8]);
        let xid = (1_000 + number).to_be_bytes();
        messages.extend(log_data(commit_lsn, &[&b"B"[..], &commit, &time, &xid].concat()));
        for row in number * TRANSACTION_ROWS..(number + 1) * TRANSACTION_ROWS {
            messages.extend(log_data(commit_lsn, &insert(row)));
        }
        messages.extend(log_data(commit_lsn, &[&b"C\0"[..], &commit, &end, &time].concat()));
    }
    messages
}

fn insert(row: u32) -> Vec<u8> {
    let mut body = vec![b'I'];
    body.put_u32(TABLE_OID);
    body.put_u8(b'N');
    body.put_u16(COLUMNS.len() as u16);
    for field in [row.to_string(), "v".repeat(VALUE_BYTES)] {
        body.put_u8(b't');
        body.put_u32(field.len() as u32);
        body.put_slice(field.as_bytes());
    }
    body
}

/// Wraps a message of `pgoutput` in `XLogData` and `CopyData`.
fn log_data(lsn: u64, body: &[u8]) -> Vec<u8> {
    let (lsn, time) = (lsn.to_be_bytes(), [0; 8]);
    message(b'd', &[&b"w"[..], &lsn, &lsn, &time, body].concat())
}
