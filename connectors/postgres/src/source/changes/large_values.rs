//! Completes a new row in the format `exact` whose large values PostgreSQL has left out, if no receiver can have them.

use tidewire_connectors_base::internal::TableDescription;
use tidewire_source::SourceError;

use super::listing::Listing;
use crate::source::catalog::Catalog;
use crate::source::pgoutput::RowChange;
use crate::source::rows::Field;
use crate::source::tables;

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
/// is gone, or if a migration has changed its key.
pub(super) async fn fill_from_table(
    (catalog, listing): (&Catalog<'_>, &mut Listing),
    row: &mut [Field<'_>],
    described: &TableDescription,
    xid: u32,
) -> Result<(), SourceError> {
    catalog.wait_until_visible(xid).await?;
    let Some(table) = tables::find(listing.tables(catalog).await?, described.oid) else { return Ok(()) };
    let text_of =
        |name: &str| match row.get(described.columns.iter().position(|column| column.name == name)?)? {
            Field::Text(text) => Some(&**text),
            _ => None,
        };
    let key = table.key.iter().map(|column| text_of(&column.name)).collect::<Option<Vec<_>>>();
    let Some(key) = key.filter(|key| !key.is_empty()) else { return Ok(()) };
    let missing: Vec<usize> = (0..row.len()).filter(|index| row[*index] == Field::Unchanged).collect();
    let names: Vec<&str> = missing.iter().map(|index| described.columns[*index].name.as_str()).collect();
    let (_, values) = catalog.read_row(table, &key, &names).await?;
    for (index, value) in missing.into_iter().zip(values.into_iter().flatten()) {
        row[index] = value.map_or(Field::Null, |text| Field::Text(text.into()));
    }
    Ok(())
}
