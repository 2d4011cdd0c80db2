//! Completes a new row in the format `exact` whose large values PostgreSQL has left out, if no receiver can have them.

use tidewire_connectors_base::internal::{ColumnDescription, TableDescription};
use tidewire_source::SourceError;
use tokio_postgres::types::Type;

use super::listing::Listing;
use crate::source::catalog::Catalog;
use crate::source::pgoutput::{Relation, RowChange};
use crate::source::rows::Field;
use crate::source::tables::{self, Table};

/// The columns of the table `$1`, or none unless it has the name `$2`.
const COLUMNS: &str = "
    SELECT attname, attnum, atttypid FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
    WHERE attrelid = $1 AND parse_ident($2) = ARRAY[(SELECT nspname FROM pg_namespace WHERE oid = relnamespace), relname]::text[]";

/// Takes what it can from the old row. Returns whether values are still missing, although the row is new under its key.
/// An update also counts as an insert if the row enters a row filter.
pub(super) fn fill_from_old_row(change: &mut RowChange<'_>, table: &TableDescription) -> bool {
    let Some(new) = change.new.as_mut().filter(|new| new.contains(&Field::Unchanged)) else { return false };
    let mut is_new = change.is_insert;
    for ((field, old), column) in new.iter_mut().zip(change.old.iter().flatten()).zip(&table.columns) {
        if matches!(old, Field::Text(_)) {
            if *field == Field::Unchanged {
                field.clone_from(old);
            }
            is_new |= field != old && table.key.contains(&column.name);
        }
    }
    is_new && new.contains(&Field::Unchanged)
}

/// Reads the missing values as they are now. Any later change of them follows in the stream. They stay missing if the row
/// is gone, or if a migration has changed their columns or the key, which causes a copy.
pub(super) async fn fill_from_table(
    (catalog, listing): (&Catalog<'_>, &mut Listing),
    row: &mut [Field<'_>],
    (relation, described): (&Relation, &TableDescription),
    xid: u32,
) -> Result<(), SourceError> {
    // The numbers were looked up by name in a later catalog. They are out of order if a name has moved to another column.
    let numbers =
        described.columns.iter().map(ColumnDescription::latest_number).filter(|number| *number != 0);
    if !numbers.is_sorted_by(|left, right| left < right) {
        return Ok(());
    }
    catalog.wait_until_visible(xid).await?;
    let missing: Vec<usize> = (0..row.len()).filter(|index| row[*index] == Field::Unchanged).collect();
    // Today's column of the same name may be another one, even a hidden one.
    let is_same = async |table: &Table| {
        let name = table.name.to_string();
        let now = catalog.query(COLUMNS, &[(&table.oid, Type::OID), (&name, Type::TEXT)]).await?;
        let now: Vec<(&str, i16, u32)> = now.iter().map(|row| (row.get(0), row.get(1), row.get(2))).collect();
        let mut columns = described.columns.iter().zip(&relation.columns).enumerate();
        Ok::<_, SourceError>(columns.all(|(index, (column, sent))| {
            !missing.contains(&index) && !described.key.contains(&column.name)
                || now.contains(&(&column.name, column.latest_number(), sent.type_oid))
        }))
    };
    let table = match tables::find(listing.tables(catalog).await?, relation.oid).cloned() {
        Some(table) if is_same(&table).await? => table,
        _ => match tables::find(&listing.current_tables(catalog).await?, relation.oid) {
            Some(table) if is_same(table).await? => table.clone(),
            _ => return Ok(()),
        },
    };
    let text_of = |name: &str| match &row[described.columns.iter().position(|column| column.name == name)?] {
        Field::Text(text) if described.key.iter().any(|part| part == name) => Some(&**text),
        _ => None,
    };
    let key = table.key.iter().map(|column| text_of(&column.name)).collect::<Option<Vec<_>>>();
    let Some(key) = key.filter(|key| !key.is_empty()) else { return Ok(()) };
    let names: Vec<&str> = missing.iter().map(|index| described.columns[*index].name.as_str()).collect();
    let values = match catalog.read_row(&table, &key, &names).await {
        // The key is no longer a value of its type, as after an enum label was renamed.
        Err(error) if !error.is_retryable() => None,
        result => result?.1,
    };
    if let Some(values) = values
        && is_same(&table).await?
    {
        for (index, value) in missing.iter().zip(values) {
            row[*index] = value.map_or(Field::Null, |text| Field::Text(text.into()));
        }
    }
    Ok(())
}
