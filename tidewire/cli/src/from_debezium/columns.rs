//! Translates the options that hide columns. Each is translated or refused, so that no hidden column becomes visible.

use std::collections::{BTreeMap, BTreeSet};

use super::document::{Section, quoted_key};
use super::options::Options;
use super::patterns::{Alternative, PatternList};
use super::publication::Publication;
use super::release::Release;
use super::report::{shown_name, sql_literal};
use super::tables::TableFilter;

/// The only mask that equals Tidewire's.
const MASK: &str = "column.mask.with.3.chars";
const KEYS: &str = "message.key.columns";

/// The names of columns by their table, as `SCHEMA.TABLE`. `None` stands for all tables.
type ColumnNames = BTreeMap<Option<String>, BTreeSet<String>>;

/// Drops the keys, hashes and other rules that Tidewire lacks, if they apply only to tables that are not captured.
pub(super) fn drop_rules_of_other_tables(options: &mut Options, tables: &TableFilter) {
    let rules = ["column.mask.", "column.truncate."].into_iter().flat_map(|prefix| options.names(prefix));
    let mut unused: Vec<_> = rules
        .filter(|name| name != MASK && tables.excludes_all_of(&PatternList::parse(options.peek(name)), true))
        .collect();
    // Each entry has the form `TABLE:COLUMNS`.
    let mut keyed = options.peek(KEYS).split_terminator(';').map(|entry| entry.rsplit_once(':'));
    let is_other = |(table, _)| tables.excludes_all_of(&PatternList::parse(table), false);
    if options.has(KEYS) && keyed.all(|entry| entry.is_some_and(is_other)) {
        unused.push(KEYS.to_owned());
    }
    for name in unused {
        options.take_raw(&name);
        options
            .report
            .warn(format!("{} names no captured table, so it is not translated.", shown_name(&name)));
    }
}

pub(super) fn translate(options: &mut Options, publication: &Publication, sink: &mut Section) {
    let excluded = options.current_name("column.exclude.list", "column.blacklist", Release(1, 3));
    let excluded = take_columns(options, excluded, publication, true);
    if options.has(MASK) {
        options
            .report
            .change("A masked column is always the string ***. Debezium masks only columns of text types.");
    }
    let masked = take_columns(options, MASK, publication, true);
    if !excluded.is_empty() || !masked.is_empty() {
        sink.comment(
            "Like Debezium, send new columns. Remove this line to halt at one that may copy a hidden column.",
        )
        .set("on_new_column", "send");
    }
    let mut tables = BTreeMap::<String, Section>::new();
    let included = options.current_name("column.include.list", "column.whitelist", Release(1, 3));
    for (table, names) in take_columns(options, included, publication, false) {
        tables.entry(table.unwrap_or_default()).or_default().set("columns", Vec::from_iter(names));
    }
    if !tables.is_empty() {
        sink.comment("The tables whose columns are listed. Any other would be sent whole.")
            .set("key_prefixes", tables.keys().map(|table| prefix_of(table)).collect::<Vec<_>>());
        options.report.change(format!("A table without a column in {included} gets no more messages."));
    }
    for (setting, columns) in [("exclude_fields", excluded), ("mask_fields", masked)] {
        for (table, names) in columns {
            let pointers =
                names.iter().map(|name| format!("/{}", name.replace('~', "~0").replace('/', "~1")));
            let section = match table {
                Some(table) => tables.entry(table).or_default(),
                None => sink.comment("These names apply to every table."),
            };
            section.set(setting, pointers.collect::<Vec<_>>());
        }
    }
    for (table, rules) in &tables {
        sink.add_table(&format!("sinks.tables.{}", quoted_key(table)), rules);
    }

    let advice = format!("Use column.exclude.list or {MASK} instead, if the consumers allow it.");
    for (prefix, reason) in [
        ("column.mask.with.", format!("Tidewire's mask always has three characters. {advice}")),
        ("column.mask.", format!("Tidewire cannot hash a column. {advice}")),
        ("column.truncate.", format!("Tidewire cannot shorten a column. {advice}")),
    ] {
        options.names(prefix).iter().for_each(|name| options.forbid(name, &reason));
    }
}

/// Returns the columns that a list names. If it `hides` them, a pattern for several tables may stand for all.
fn take_columns(options: &mut Options, option: &str, publication: &Publication, hides: bool) -> ColumnNames {
    let (list, mut columns) = (PatternList::take(options, option), ColumnNames::new());
    for (pattern, alternative) in list.alternatives() {
        let table = match &alternative.parts[..] {
            [Some(schema), Some(table), _] => Some(format!("{schema}.{table}")),
            _ => None,
        };
        let Some(name) = column_of(&alternative).filter(|_| hides || table.is_some()) else {
            let others = if hides { r", or .*\.COLUMN for all tables" } else { "" };
            let reason = format!(
                "{pattern} does not name its columns exactly. Write SCHEMA.TABLE.COLUMN for each{others}."
            );
            options.refuse(option, reason);
            continue;
        };
        if table.is_none() && !alternative.has_exact_last_dot {
            options.report.warn(format!(
                "{pattern} may also hide columns such as old_{name}, but Tidewire does not. Add those that the query below finds."
            ));
        }
        columns.entry(table).or_default().insert(name.to_owned());
    }
    let full_name = "concat_ws('.', schemaname, tablename, attname)";
    let conditions = columns.iter().map(|(table, names)| {
        let (subject, start) =
            table.as_ref().map_or(("attname", String::new()), |table| (full_name, format!("{table}.")));
        let literals: Vec<_> = names.iter().map(|name| sql_literal(&format!("{start}{name}"))).collect();
        format!("{subject} IN ({})", literals.join(", "))
    });
    let in_tidewire = conditions.collect::<Vec<_>>().join("\n  OR ");
    if !columns.is_empty() {
        options.report.sql_step(
            format!(
                "Unlike {option}, Tidewire's names are case-sensitive, and a column of the key cannot be hidden. This \
                 query must return no rows, because it finds the columns that only one of the two hides."
            ),
            publication.sql_columns(&format!("({in_tidewire})\n  <> ({})", list.sql_match(full_name))),
        );
    }
    columns
}

/// Returns the entry of `key_prefixes` for `SCHEMA.TABLE`.
fn prefix_of(table: &str) -> String {
    table.strip_prefix("public.").unwrap_or(table).replace('%', "%25").replace('/', "%2F") + "/"
}

/// Returns the column that an alternative names. `public.*.pin` also matches `public.cards.old_pin`.
fn column_of(alternative: &Alternative) -> Option<&str> {
    let (column, table) = alternative.parts.split_last()?;
    // With more than two dots, a bare one may stand for a character of the column.
    let is_exact = if table.iter().all(Option::is_some) {
        table.len() == 2
    } else {
        alternative.has_exact_last_dot || table.len() <= 2
    };
    column.as_deref().filter(|name| is_exact && !name.is_empty())
}
