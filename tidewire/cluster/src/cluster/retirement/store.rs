//! Keeps the accepted notices in the metadata store.

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::meta::{MetaChange, MetaStore, keys};

use super::table::{NoticeRecord, NoticeTable};

/// Loads all records. An unreadable one is an error, because it may say that this site must not accept writes.
pub(super) async fn load(meta: &dyn MetaStore) -> Result<NoticeTable, Error> {
    let mut table = NoticeTable::default();
    for (key, value) in meta.list(keys::RETIREMENT.prefix()).await? {
        let record = std::str::from_utf8(&value).ok().and_then(|text| toml::from_str(text).ok());
        let message = || format!("cannot read the metadata entry {key}; a newer version may have written it");
        table.insert(record.ok_or_else(|| Error::new(ErrorKind::Corrupt, message()))?);
    }
    Ok(table)
}

/// Stores records in one transaction, so that the sites of one command are retired together.
pub(super) async fn save(meta: &dyn MetaStore, records: &[NoticeRecord]) -> Result<(), Error> {
    let mut changes = Vec::new();
    for record in records {
        let site = &record.notice.site;
        let text = toml::to_string(record).map_err(|error| {
            Error::new(ErrorKind::Invalid, format!("cannot store the retirement of {site}"))
                .with_source(error)
        })?;
        changes.push(MetaChange::put(keys::RETIREMENT.of(site), text.into_bytes()));
    }
    Ok(meta.commit(changes).await?)
}
