//! [`PostgresStore`]: a store in one PostgreSQL table.

mod connection;
mod pool;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_site::store::{Latency, Store, StoreError, Swapped, Tag, validate_name, validate_prefix};
use tokio_postgres::Row;
use tokio_postgres::types::ToSql;

use self::connection::{Call, Connector, Query};
use self::pool::Pool;
use crate::ConnectionSettings;

/// The first attempt to read an object returns only its size if it is larger than this. The second attempt then gets a
/// time limit that suits the size.
const SMALL_OBJECT_BYTES: i32 = 4 << 20;
/// The most that a read of several objects returns. It has room for a full slot of the journal.
const BATCH_BYTES: i32 = 8 << 20;

/// A store in one table. Programs open it with `tidewire_connectors::stores::open`.
pub struct PostgresStore {
    pool: Pool,
    location: String,
}

impl PostgresStore {
    /// Creates the client for `table`, which defaults to `tidewire_objects`. This opens no connection.
    ///
    /// # Errors
    /// Returns a message that names the unusable URL or file.
    pub fn new(settings: ConnectionSettings<'_>, table: Option<&str>) -> Result<Self, String> {
        Self::with_durability(settings, table, false)
    }

    /// Like [`new`](Self::new). With `allows_fsync_off`, the store trusts a server that runs with `fsync = off`.
    ///
    /// # Errors
    /// See [`new`](Self::new).
    pub fn with_durability(
        settings: ConnectionSettings<'_>,
        table: Option<&str>,
        allows_fsync_off: bool,
    ) -> Result<Self, String> {
        let connector = Connector::new(settings, table, allows_fsync_off)?;
        Ok(Self { location: connector.location(), pool: Pool::new(connector, settings.timeout) })
    }

    async fn run(
        &self,
        query: Query,
        name: &str,
        parameters: &[&(dyn ToSql + Sync)],
        bytes: usize,
    ) -> Result<Vec<Row>, StoreError> {
        self.pool.run(&[(query, parameters)], bytes).await.map_err(|error| self.failure(query, name, &error))
    }

    fn failure(&self, query: Query, name: &str, error: &StoreError) -> StoreError {
        StoreError::new(error.kind(), format!("cannot {} {}/{name}: {error}", query.action(), self.location))
    }
}

#[async_trait]
impl Store for PostgresStore {
    async fn put(&self, name: &str, bytes: Bytes) -> Result<(), StoreError> {
        validate_name(name)?;
        self.run(Query::Put, name, &[&name, &Tag::checksum(&bytes).0, &&bytes[..]], bytes.len())
            .await
            .map(drop)
    }

    async fn put_then_peek(
        &self,
        name: &str,
        bytes: Bytes,
        other: &str,
    ) -> Result<Option<Bytes>, StoreError> {
        validate_name(name)?;
        validate_name(other)?;
        let (tag, bytes) = (Tag::checksum(&bytes), &bytes[..]);
        let calls: [Call<'_>; 2] =
            [(Query::Put, &[&name, &tag.0, &bytes]), (Query::Peek, &[&other, &SMALL_OBJECT_BYTES])];
        let rows = self
            .pool
            .run(&calls, bytes.len())
            .await
            .map_err(|error| self.failure(Query::Put, name, &error))?;
        Ok(rows.first().and_then(|row| row.get::<_, Option<Vec<u8>>>(0)).map(Bytes::from))
    }

    async fn swap(&self, name: &str, seen: Option<Tag>, bytes: Bytes) -> Result<Swapped, StoreError> {
        validate_name(name)?;
        let (tag, bytes) = (Tag::checksum(&bytes), &bytes[..]);
        let written = match seen {
            None => self.run(Query::Create, name, &[&name, &tag.0, &bytes], bytes.len()).await?,
            Some(seen) => {
                self.run(Query::Replace, name, &[&name, &tag.0, &bytes, &seen.0], bytes.len()).await?
            }
        };
        Ok(if written.is_empty() { Swapped::Refused } else { Swapped::Written(tag) })
    }

    async fn get(&self, name: &str) -> Result<Option<(Bytes, Tag)>, StoreError> {
        validate_name(name)?;
        let (mut max_bytes, mut expected_bytes) = (SMALL_OBJECT_BYTES, 0);
        loop {
            let rows = self.run(Query::Get, name, &[&name, &max_bytes], expected_bytes).await?;
            let Some(row) = rows.first() else { return Ok(None) };
            if let Some(bytes) = row.get::<_, Option<Vec<u8>>>(0) {
                return Ok(Some((bytes.into(), Tag(row.get(1)))));
            }
            (max_bytes, expected_bytes) = (i32::MAX, row.get::<_, i32>(2).unsigned_abs() as usize);
        }
    }

    async fn get_many(&self, names: &[String]) -> Result<Vec<Option<Bytes>>, StoreError> {
        names.iter().try_for_each(|name| validate_name(name))?;
        let Some(first) = names.first() else { return Ok(Vec::new()) };
        let rows = self.run(Query::GetMany, first, &[&names, &BATCH_BYTES], BATCH_BYTES as usize).await?;
        let found: BTreeMap<&str, Option<&[u8]>> = rows.iter().map(|row| (row.get(1), row.get(0))).collect();
        let mut objects = Vec::new();
        for name in names {
            match found.get(name.as_str()) {
                None => objects.push(None),
                Some(Some(bytes)) => objects.push(Some(Bytes::copy_from_slice(bytes))),
                Some(None) => break,
            }
        }
        if objects.is_empty() {
            // The first object alone exceeds the limit.
            objects.push(self.get(first).await?.map(|(bytes, _)| bytes));
        }
        Ok(objects)
    }

    async fn delete(&self, name: &str) -> Result<(), StoreError> {
        self.delete_many(&[name.to_owned()]).await
    }

    async fn delete_many(&self, names: &[String]) -> Result<(), StoreError> {
        names.iter().try_for_each(|name| validate_name(name))?;
        let Some(first) = names.first() else { return Ok(()) };
        self.run(Query::Delete, first, &[&names], 0).await.map(drop)
    }

    async fn list(&self, prefix: &str, after: &str) -> Result<Vec<String>, StoreError> {
        validate_prefix(prefix)?;
        // '~' sorts after every character that a name can contain.
        let rows = self.run(Query::List, prefix, &[&after.max(prefix), &format!("{prefix}~")], 0).await?;
        Ok(rows.iter().map(|row| row.get(0)).collect())
    }

    async fn replicates_asynchronously(&self) -> Result<bool, StoreError> {
        self.pool.replicates_asynchronously().await
    }

    async fn synchronous_standbys(&self) -> Result<Option<String>, StoreError> {
        Ok(self.run(Query::Standbys, "", &[], 0).await?.first().map(|row| row.get(0)))
    }

    fn location(&self) -> String {
        self.location.clone()
    }

    fn latency(&self) -> Latency {
        Latency::Database
    }
}
