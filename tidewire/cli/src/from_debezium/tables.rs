//! [`TableFilter`]: the lists of schemas and tables, and the SQL conditions that correspond to them.

use super::options::Options;
use super::patterns::PatternList;
use super::release::Release;
use super::report::sql_literal;

/// Invented names of different forms, as an SQL array. A pattern that matches all of them is taken to match any table.
const ANY_NAMES: &str = "{a,m,t,z,0,9,_,qz_order_items_2024}";

/// The tables that the connector captures.
pub(super) struct TableFilter {
    schemas: PatternList,
    excluded_schemas: PatternList,
    tables: PatternList,
    excluded_tables: PatternList,
}

impl TableFilter {
    pub(super) fn take(options: &mut Options) -> Self {
        let mut list = |new, old| {
            let name = options.current_name(new, old, Release(1, 3));
            PatternList::take(options, name)
        };
        Self {
            schemas: list("schema.include.list", "schema.whitelist"),
            excluded_schemas: list("schema.exclude.list", "schema.blacklist"),
            tables: list("table.include.list", "table.whitelist"),
            excluded_tables: list("table.exclude.list", "table.blacklist"),
        }
    }

    /// Returns the schema and the name of each table that may be captured. `None` stands for any name.
    pub(super) fn candidates(&self) -> Vec<(Option<String>, Option<String>)> {
        let single = |parts: Vec<Option<String>>| <[_; 1]>::try_from(parts).ok().and_then(|[name]| name);
        let mut schemas: Vec<_> =
            self.schemas.alternatives().map(|(_, schema)| single(schema.parts)).collect();
        if schemas.is_empty() {
            schemas.push(None);
        }
        let of_any_table = || schemas.iter().map(|schema| (schema.clone(), None)).collect();
        if self.tables.is_empty() {
            return of_any_table();
        }
        let candidates = self.tables.alternatives().flat_map(|(_, table)| match &table.parts[..] {
            [Some(schema), name] => vec![(Some(schema.clone()), name.clone())],
            _ => of_any_table(),
        });
        candidates.collect()
    }

    /// Returns the conditions that the row of a captured table meets in `pg_tables`.
    pub(super) fn sql_conditions(&self) -> Vec<String> {
        let lists = [
            ("", &self.schemas, "schemaname"),
            ("NOT ", &self.excluded_schemas, "schemaname"),
            ("", &self.tables, "schemaname || '.' || tablename"),
            ("NOT ", &self.excluded_tables, "schemaname || '.' || tablename"),
        ];
        let given = lists.into_iter().filter(|(_, list, _)| !list.is_empty());
        given.map(|(not, list, name)| format!("{not}{}", list.sql_match(name))).collect()
    }

    /// Returns whether a list of tables or columns certainly names none of the captured tables.
    pub(super) fn excludes_all_of(&self, list: &PatternList, has_columns: bool) -> bool {
        let candidates = self.candidates();
        let may_be = |known: Option<&String>, name: &str| {
            known.is_none_or(|known| known.to_lowercase() == name.to_lowercase())
        };
        list.alternatives().all(|(_, alternative)| match &alternative.parts[..] {
            [Some(schema), Some(table), columns @ ..] if columns.len() == usize::from(has_columns) => {
                !candidates
                    .iter()
                    .any(|known| may_be(known.0.as_ref(), schema) && may_be(known.1.as_ref(), table))
            }
            _ => false,
        })
    }

    /// Returns the conditions that a captured table meets if a wildcard selects it, or `None` if all are listed by name.
    pub(super) fn sql_has_wildcard(&self) -> Option<Vec<String>> {
        if self.tables.is_empty() {
            return Some(Vec::new());
        }
        let open = self.tables.with_wildcards();
        (!open.is_empty()).then(|| vec![open.sql_match("schemaname || '.' || tablename")])
    }

    /// Returns the conditions that a schema meets in `pg_namespace` if the lists select any table of it, whatever its
    /// name. Returns `None` if there can be no such schema.
    pub(super) fn sql_covers_schema(&self) -> Option<Vec<String>> {
        let lists = [("", &self.schemas), ("NOT ", &self.excluded_schemas)];
        let given = lists.into_iter().filter(|(_, list)| !list.is_empty());
        let mut conditions: Vec<_> =
            given.map(|(not, list)| format!("{not}{}", list.sql_match("nspname"))).collect();
        if !self.tables.is_empty() {
            let open =
                Some(self.tables.with_wildcards().without_lookaround()).filter(|open| !open.is_empty())?;
            let matches = open.sql_match("nspname || '.' || sample");
            conditions
                .push(format!("(SELECT bool_and({matches})\n    FROM unnest('{ANY_NAMES}'::text[]) sample)"));
        }
        // An excluded table may not exist yet, so its schema is never covered.
        for (_, alternative) in self.excluded_tables.alternatives() {
            let [Some(schema), _, ..] = &alternative.parts[..] else { return None };
            let condition = format!("lower(nspname) <> lower({})", sql_literal(schema));
            if !conditions.contains(&condition) {
                conditions.push(condition);
            }
        }
        Some(conditions)
    }
}

/// Returns further lines for a `WHERE` clause.
pub(super) fn sql_and(conditions: &[String]) -> String {
    conditions.iter().flat_map(|condition| ["\n  AND ", condition]).collect()
}
