//! [`RenameGuard`]: halts a sink before it sends a column that its settings know only by another name.
//!
//! The guard uses the tree's current descriptions. They are at least as new as any row that a sink reads, and list all
//! names that a column has had. So it needs no stored state, and also covers snapshot rows that still have an old name.
//!
//! `Encoder` and the wrapper of every configured sink apply the guard. So must any other code that reads rows from the tree.

use std::sync::Arc;

use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::feed::Batch;
use tidewire_core::sink::SinkContext;
use tidewire_core::tree::{ChangeView, SourceRecord, SourceRecordKind};

use super::{ColumnDescription, TableDescription};
use crate::format::{Redaction, raw_json};

/// Checks the rows of one run of a sink. The default lets everything pass.
#[derive(Default)]
pub struct RenameGuard {
    /// `None` if no setting depends on the name of a column.
    view: Option<Arc<dyn ChangeView>>,
    redaction: Redaction,
    /// The columns that the sink fills from fields with the same name.
    matched: Vec<String>,
    /// The prefix of the only table whose rows are checked, so that the other descriptions need not be decoded.
    pub(crate) only_table: Option<String>,
    /// The number of writes of descriptions that `forbidden` accounts for.
    description_writes: u64,
    forbidden: Vec<ForbiddenField>,
}

/// A field that no row of one table may have.
struct ForbiddenField {
    prefix: String,
    name: String,
    message: String,
}

impl RenameGuard {
    /// Guards the columns that `exclude_fields` or `mask_fields` hide, wholly or in part.
    pub fn of_hidden_fields(redaction: Redaction, view: &Arc<dyn ChangeView>) -> Self {
        Self { view: (!redaction.is_empty()).then(|| view.clone()), redaction, ..Self::default() }
    }

    /// Guards the columns of `match_columns`, which a rename would overwrite with nulls.
    pub fn of_matched_columns(matched: Vec<String>, ctx: &SinkContext) -> Self {
        Self { view: (!matched.is_empty()).then(|| ctx.changes.clone()), matched, ..Self::default() }
    }

    /// Call this before sending any part of a batch.
    ///
    /// # Errors
    /// Returns a `Config` error, which `on_poison` cannot skip, if a row has a guarded column under another name.
    /// Snapshot rows get a `Transient` error while a seed is being merged.
    pub fn check(&mut self, batch: &Batch) -> Result<(), SinkError> {
        self.refresh(!batch.rows().is_empty())?;
        let Some(view) = self.view.as_ref().filter(|_| !self.forbidden.is_empty()) else { return Ok(()) };
        let changes = view.try_decode(batch, batch.start().lsn).map_err(SinkError::unreadable_value)?;
        changes.iter().try_for_each(|change| self.check_row(&change.key, &change.value))
    }

    /// Like [`check`](Self::check), for one row from the log or from a snapshot.
    ///
    /// # Errors
    /// Fails as `check` does.
    pub fn check_one(&mut self, key: &[u8], value: &[u8], is_snapshot: bool) -> Result<(), SinkError> {
        self.refresh(is_snapshot)?;
        self.check_row(key, value)
    }

    /// Like [`check`](Self::check), for all rows that have exactly the columns of `table`.
    pub(crate) fn check_columns(redaction: Redaction, table: &TableDescription) -> Result<(), SinkError> {
        let guard = Self { redaction, ..Self::default() };
        let mut forbidden = table.columns.iter().flat_map(|column| guard.forbidden_names("", table, column));
        let found = forbidden.find(|field| table.column(&field.name).is_some());
        found.map_or(Ok(()), |field| Err(SinkError::new(SinkErrorKind::Config, field.message)))
    }

    fn refresh(&mut self, is_snapshot: bool) -> Result<(), SinkError> {
        let Some(sources) = self.view.as_ref().and_then(|view| view.sources()) else { return Ok(()) };
        // A seed is merged in key order, which puts the descriptions after their rows.
        if is_snapshot && sources.is_merging_seed() {
            return Err(SinkError::new(SinkErrorKind::Transient, "the tree is importing a seed"));
        }
        let writes = sources.description_writes();
        if writes == self.description_writes {
            return Ok(());
        }
        let mut forbidden = Vec::new();
        for SourceRecord { source, kind, name, value, .. } in &sources.current_records() {
            let is_checked = *kind == SourceRecordKind::Description
                && self.only_table.as_ref().is_none_or(|prefix| name == prefix);
            let Some(value) = value.as_ref().filter(|_| is_checked) else { continue };
            let table = TableDescription::decode(value).ok_or_else(|| {
                let message = format!(
                    "cannot read a table description of source {source:?}, so a renamed column could go unnoticed; \
                     upgrade this node to the release that runs the source"
                );
                SinkError::new(SinkErrorKind::Config, message)
            })?;
            forbidden
                .extend(table.columns.iter().flat_map(|column| self.forbidden_names(source, &table, column)));
        }
        (self.description_writes, self.forbidden) = (writes, forbidden);
        Ok(())
    }

    fn forbidden_names(
        &self,
        source: &str,
        table: &TableDescription,
        column: &ColumnDescription,
    ) -> Vec<ForbiddenField> {
        let (names, table_name) = (|| column.former_names.iter().chain([&column.name]), table.display_name());
        let problem = |name: &String, other: &String| {
            if let Some((setting, pointer)) = self.redaction.missing_after_rename(other, name) {
                return Some(format!(
                    "a column of table {table_name:?} was renamed: {setting} hides it as {other:?}, but a row has it \
                     as {name:?}; add {pointer:?} to {setting}, and reload the configuration"
                ));
            }
            // A former name may belong to another column now, as after `RENAME email TO old_email` and `ADD email`. It
            // must stay hidden, because older rows have the hidden values under it, but it need not be matched.
            let is_reused = *name != column.name && table.column(name).is_some();
            (!is_reused && self.matched.contains(other) && !self.matched.contains(name)).then(|| {
                format!(
                    "a column of table {table_name:?} was renamed: the destination has it as {other:?}, but a row has \
                     it as {name:?}; name it {:?} in the destination, run `tidewire sources resync {source} --table \
                     {table_name}`, and then reset this sink",
                    column.name
                )
            })
        };
        names()
            .filter_map(|name| {
                let message =
                    names().filter(|other| *other != name).find_map(|other| problem(name, other))?;
                Some(ForbiddenField { prefix: table.prefix.clone(), name: name.clone(), message })
            })
            .collect()
    }

    fn check_row(&self, key: &[u8], value: &[u8]) -> Result<(), SinkError> {
        for field in self.forbidden.iter().filter(|field| key.starts_with(field.prefix.as_bytes())) {
            let mut members = raw_json::validate(value).into_iter().flat_map(raw_json::children);
            if members.any(|member| member.name().is_some_and(|name| name == field.name)) {
                return Err(SinkError::new(SinkErrorKind::Config, field.message.clone()));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::FormatSettings;

    fn owned(names: &[&str]) -> Vec<String> {
        names.iter().map(ToString::to_string).collect()
    }

    /// Checks a row with one field, after the column `a` was renamed to `b` and then to `c/d`.
    fn refusal(masks: &[&str], matched: &[&str], key: &str, field: &str) -> String {
        let column =
            ColumnDescription { name: "c/d".into(), former_names: owned(&["a", "b"]), ..Default::default() };
        let table = TableDescription { prefix: "t/".into(), columns: vec![column], ..Default::default() };
        let redaction = FormatSettings { mask_fields: owned(masks), ..Default::default() }.redaction();
        let mut guard = RenameGuard { redaction, matched: owned(matched), ..Default::default() };
        guard.forbidden = guard.forbidden_names("db", &table, &table.columns[0]);
        let checked = guard.check_row(key.as_bytes(), format!("{{{field:?}:1}}").as_bytes());
        checked.err().map(|error| error.to_string()).unwrap_or_default()
    }

    #[test]
    fn a_hidden_column_must_be_hidden_under_the_name_that_a_row_has() {
        for (masks, field, missing) in [
            (&["/a"][..], "c/d", "/c~1d"),
            (&["/a", "/c~1d"], "b", "/b"),
            (&["/c~1d"], "a", "/a"),
            (&["/a/*/card", "/b/other"], "b", "/b/*/card"),
        ] {
            let found = refusal(masks, &[], "t/1", field);
            assert!(found.contains(&format!("add {missing:?} to mask_fields")), "{masks:?}: {found}");
            assert_eq!(refusal(&[masks, &[missing]].concat(), &[], "t/1", field), "");
            assert_eq!(refusal(masks, &[], "other/1", field), "");
        }
        for masks in [&["/b"][..], &["/*/card"], &["/a/card", "/b"], &["/unrelated"]] {
            assert_eq!(refusal(masks, &[], "t/1", "b"), "", "{masks:?}");
        }
    }

    #[test]
    fn a_former_name_stays_hidden_when_another_column_takes_it() {
        let old = ColumnDescription {
            name: "old_email".into(),
            former_names: owned(&["email"]),
            ..Default::default()
        };
        let new = ColumnDescription { name: "email".into(), ..Default::default() };
        let table = TableDescription { prefix: "t/".into(), columns: vec![old, new], ..Default::default() };
        for (masks, passes) in [(&["/old_email"][..], false), (&["/old_email", "/email"], true), (&[], true)]
        {
            let redaction = FormatSettings { mask_fields: owned(masks), ..Default::default() }.redaction();
            let mut guard = RenameGuard { redaction, matched: owned(&["old_email"]), ..Default::default() };
            guard.forbidden = guard.forbidden_names("db", &table, &table.columns[0]);
            assert_eq!(guard.check_row(b"t/1", br#"{"email":"secret"}"#).is_ok(), passes, "{masks:?}");
        }
    }

    #[test]
    fn a_matched_column_must_have_the_name_that_a_row_has() {
        assert!(refusal(&[], &["a"], "t/1", "b").contains("in the destination"));
        assert_eq!(refusal(&[], &["b"], "t/1", "b"), "");
        assert_eq!(refusal(&[], &["unrelated"], "t/1", "b"), "");
    }
}
