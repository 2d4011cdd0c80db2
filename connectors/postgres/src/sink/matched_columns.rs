//! [`MatchedColumns`]: halts a sink with `match_columns` before a renamed column of a source overwrites its own with nulls.

use std::collections::BTreeMap;

use tidewire_connectors_base::internal::{DescriptionWatch, TableDescription, raw_json};
use tidewire_core::error::SinkError;
use tidewire_core::sink::SinkContext;
use tidewire_core::tree::Change;

use super::errors::misconfigured;

pub(super) struct MatchedColumns {
    /// The columns that the sink fills from fields with the same name.
    names: Vec<String>,
    watch: DescriptionWatch,
    /// The fields that no row may have, each with a message, by the prefix of their table.
    forbidden: BTreeMap<String, BTreeMap<String, String>>,
}

impl MatchedColumns {
    pub(super) fn new(names: Vec<String>, ctx: &SinkContext) -> Self {
        Self { names, watch: DescriptionWatch::new(ctx.changes.clone()), forbidden: BTreeMap::new() }
    }

    /// Fails if a row has one of the columns under another name. `is_snapshot` says whether there are snapshot rows.
    pub(super) fn check(&mut self, changes: &[Change], is_snapshot: bool) -> Result<(), SinkError> {
        if self.names.is_empty() {
            return Ok(());
        }
        for (record, table) in self.watch.changed(is_snapshot)? {
            self.forbidden
                .insert(table.prefix.clone(), forbidden_fields(&self.names, &record.source, &table));
        }
        for (prefix, fields) in self.forbidden.iter().filter(|(_, fields)| !fields.is_empty()) {
            let rows = changes.iter().filter(|change| change.key.starts_with(prefix.as_bytes()));
            let mut members =
                rows.filter_map(|row| raw_json::validate(&row.value)).flat_map(raw_json::children);
            if let Some(message) = members.find_map(|member| fields.get(&*member.name()?)) {
                return Err(misconfigured(message.clone()));
            }
        }
        Ok(())
    }
}

fn forbidden_fields(matched: &[String], source: &str, table: &TableDescription) -> BTreeMap<String, String> {
    let (mut forbidden, table_name) = (BTreeMap::new(), table.display_name());
    for column in &table.columns {
        let names = || column.former_names.iter().chain([&column.name]);
        let Some(other) = names().find(|name| matched.contains(name)) else { continue };
        // A former name may belong to another column now, as after `RENAME email TO old_email` and `ADD email`.
        let is_reused = |name: &String| *name != column.name && table.column(name).is_some();
        for name in names().filter(|name| !matched.contains(name) && !is_reused(name)) {
            let message = format!(
                "a column of table {table_name:?} was renamed: the destination has it as {other:?}, but a row has it as \
                 {name:?}; name it {:?} in the destination, run `tidewire sources resync {source} --table \
                 {table_name}`, and then reset this sink",
                column.name
            );
            forbidden.insert(name.clone(), message);
        }
    }
    forbidden
}

#[cfg(test)]
mod tests {
    use tidewire_connectors_base::internal::ColumnDescription;

    use super::*;

    #[test]
    fn a_matched_column_must_have_the_name_that_a_row_has() {
        let column = |name: &str, former: &[&str]| ColumnDescription {
            name: name.into(),
            former_names: former.iter().map(ToString::to_string).collect(),
            ..Default::default()
        };
        let columns = vec![column("c", &["a", "b"]), column("old_email", &["email"]), column("email", &[])];
        let table = TableDescription { columns, ..Default::default() };
        for (matched, expected) in
            [("a", &["b", "c"][..]), ("b", &["a", "c"]), ("old_email", &[]), ("unrelated", &[])]
        {
            let forbidden = forbidden_fields(&[matched.to_owned()], "db", &table);
            assert_eq!(Vec::from_iter(forbidden.keys()), expected, "{matched}");
            assert!(forbidden.values().all(|message| message.contains("in the destination")));
        }
    }
}
