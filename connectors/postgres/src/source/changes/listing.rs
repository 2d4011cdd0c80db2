//! Keeps the tree's list of the published tables up to date, and reads the catalog only when it has changed.

use std::collections::BTreeMap;

use tidewire_source::SourceError;
use tokio_postgres::types::Type;

use super::position::{EventPosition, ListedTable};
use super::sender::EventSender;
use super::watch::MigrationLook;
use crate::source::Session;
use crate::source::catalog::Catalog;
use crate::source::drift::CatalogLook;
use crate::source::shapes::LOCKED;
use crate::source::tables::{Table, TableName};

const PUBLISHED: &str = "
    SELECT c.oid, nspname, relname, hashtextextended(concat(
               ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 ORDER BY attnum),
               ARRAY(SELECT inhparent FROM pg_inherits WHERE inhrelid = c.oid ORDER BY 1)) COLLATE \"C\", 0)
    FROM pg_publication, pg_get_publication_tables(pubname::text) t, pg_class c, pg_namespace n
    WHERE pubname = $1 AND c.oid = t.relid AND n.oid = relnamespace";

const PRIMARY_KEYS: &str = "SELECT conrelid, oid FROM pg_constraint WHERE contype = 'p'";

/// Every migration writes or deletes a row in one of these.
const CATALOGS: [&str; 10] = [
    "pg_attribute",
    "pg_class",
    "pg_enum",
    "pg_index",
    "pg_inherits",
    "pg_namespace",
    "pg_publication",
    "pg_publication_namespace",
    "pg_publication_rel",
    "pg_type",
];

/// What a run has last read from the catalog.
#[derive(Default)]
pub(super) struct Listing {
    /// The [`digest`] at the time.
    digest: String,
    /// The published tables, if anything has needed them since.
    tables: Option<Vec<Table>>,
}

impl Listing {
    /// Returns the published tables, as of the last listing or later.
    pub(super) async fn tables(&mut self, catalog: &Catalog<'_>) -> Result<&[Table], SourceError> {
        if self.tables.is_none() {
            let tables = self.tables.insert(catalog.tables().await?);
            // This mode needs no key, so it leaves no table out.
            tables.iter_mut().for_each(|table| table.problem = None);
        }
        Ok(self.tables.as_deref().unwrap_or_default())
    }

    pub(super) fn forget_tables(&mut self) {
        self.tables = None;
    }

    /// Returns the tables that are published now.
    pub(super) async fn current_tables(&mut self, catalog: &Catalog<'_>) -> Result<Vec<Table>, SourceError> {
        if self.digest != digest(catalog).await? {
            self.tables = None;
        }
        self.tables(catalog).await.map(<[Table]>::to_vec)
    }
}

/// Returns a text that changes with every migration.
async fn digest(catalog: &Catalog<'_>) -> Result<String, SourceError> {
    let sums = CATALOGS.map(|name| format!("(SELECT (count(*), sum(xmin::text::int8)) FROM {name})"));
    Ok(catalog.query_one(&format!("SELECT concat({})", sums.join(", "))).await?.get(0))
}

impl EventSender<'_> {
    /// Returns whether a migration has locked a table. Newer servers would wait for it to list the tables, and it must
    /// not stop the changes of the others.
    pub(super) async fn is_any_locked(&mut self) -> Result<bool, SourceError> {
        let oids: Vec<u32> = self.requests.tables.keys().copied().collect();
        let locks = format!("WITH {LOCKED} SELECT FROM locked WHERE relation = ANY ($1)");
        Ok(!self.session.catalog.query(&locks, &[(&oids, Type::OID_ARRAY)]).await?.is_empty())
    }

    /// Lists the published tables for the status, for commands and for the watch. Returns whether a description has changed.
    pub(super) async fn list_tables(&mut self) -> Result<bool, SourceError> {
        let catalog = self.session.catalog;
        if !self.is_any_locked().await? {
            let digest = digest(catalog).await?;
            let is_due = self.watch.as_ref().is_some_and(|watch| watch.needs_look && watch.look.is_none());
            if digest != self.listing.digest || is_due {
                self.listing = Listing { digest, tables: None };
                self.look_for_migrations().await?;
                self.read_list().await?;
            }
        }
        let delivered = self.writer.delivered().get().and_then(|bytes| EventPosition::decode(&bytes).ok());
        let served = delivered.map_or(0, |position| position.served);
        self.requests.watched.former_names.retain(|former| former.request > served);
        let has_changed = !self.schemas.changed.is_empty();
        self.store_descriptions()?;
        self.store_tables()?;
        Ok(has_changed)
    }

    /// Reads the shapes of the tables. An earlier look stays, or else a stream that is behind would never reach one.
    async fn look_for_migrations(&mut self) -> Result<(), SourceError> {
        let (catalog, Some(watch)) = (self.session.catalog, &mut self.watch) else { return Ok(()) };
        watch.needs_look = watch.look.is_some();
        if watch.look.is_none() {
            catalog.check_publication(true).await?;
            let began = catalog.log_end().await?;
            let tables = self.listing.tables(catalog).await?.to_vec();
            let (revisions, shapes) = (catalog.revisions(&tables).await?, catalog.shapes(&tables).await?);
            let primary_keys =
                catalog.query(PRIMARY_KEYS, &[]).await?.iter().map(|row| (row.get(0), row.get(1))).collect();
            let catalog = CatalogLook { began, ended: catalog.log_end().await?, tables, shapes };
            watch.look = Some(MigrationLook { catalog, revisions, primary_keys });
        }
        Ok(())
    }

    /// Notes the columns of a new table at once, so that one that is renamed before its first change keeps its former name.
    async fn read_list(&mut self) -> Result<(), SourceError> {
        let Session { config, catalog, .. } = self.session;
        let rows = catalog.query(PUBLISHED, &[(&config.publication, Type::TEXT)]).await?;
        let (mut former, mut new) = (std::mem::take(&mut self.requests.tables), Vec::new());
        let mut hashes = BTreeMap::new();
        for row in rows {
            let (oid, name) = (row.get(0), TableName { schema: row.get(1), table: row.get(2) });
            hashes.insert(oid, row.get(3));
            new.extend((!self.schemas.has(oid)).then_some(oid));
            let known = former.remove(&oid).unwrap_or_default();
            self.requests.tables.entry(oid).or_insert(ListedTable { name, ..known });
        }
        self.counts.lock().retain(|oid| hashes.contains_key(&oid));
        let tables = if new.is_empty() { Vec::new() } else { self.listing.current_tables(catalog).await? };
        for table in tables.iter().filter(|table| new.contains(&table.oid)) {
            self.describe(&table.relation(), None).await?;
        }
        self.schemas.follow_list(catalog, &self.requests.tables, &hashes).await
    }
}
