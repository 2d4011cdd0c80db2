//! Translates the slot and the publication, with the SQL that creates what is missing.

use super::document::Section;
use super::new_tables;
use super::options::Options;
use super::report::sql_literal;
use super::tables::{TableFilter, sql_and};

/// PostgreSQL's limit for a name, in bytes.
const MAX_NAME_BYTES: usize = 63;
const PLUGINS: [&str; 6] =
    ["pgoutput", "decoderbufs", "wal2json", "wal2json_rds", "wal2json_streaming", "wal2json_rds_streaming"];

/// All tables. A cast to `regclass` would fail for a schema that the user may not use.
const SQL_TABLES: &str = "pg_tables JOIN pg_class c\n  \
    ON relname = tablename AND relnamespace = (SELECT oid FROM pg_namespace WHERE nspname = schemaname)";
/// Leaves out what PostgreSQL cannot publish, and the table of PostGIS, which Debezium never captures.
const SQL_IS_ORDINARY: &str = "relkind = 'r' AND relpersistence = 'p'\n  \
    AND schemaname NOT IN ('pg_catalog', 'information_schema') AND tablename <> 'spatial_ref_sys'";

/// The publication that the source reads.
pub(super) struct Publication {
    name: String,
    /// Whether Debezium reads a publication too, which only the plugin `pgoutput` does.
    pub(super) has_pgoutput: bool,
}

impl Publication {
    /// Returns a query for the published columns that meet `condition`.
    pub(super) fn sql_columns(&self, condition: &str) -> String {
        format!(
            "SELECT schemaname, tablename, attname FROM pg_publication_tables\n\
             JOIN pg_attribute ON attrelid = format('%I.%I', schemaname, tablename)::regclass AND attname = ANY (attnames)\n\
             WHERE pubname = {} AND {condition};",
            sql_literal(&self.name)
        )
    }
}

pub(super) fn translate(options: &mut Options, filter: &TableFilter, source: &mut Section) -> Publication {
    let plugin = options.take_choice("plugin.name", &PLUGINS).unwrap_or("decoderbufs");
    let slot = options.take("slot.name").unwrap_or_else(|| "debezium".to_owned());
    if slot.len() > MAX_NAME_BYTES
        || !slot.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'))
    {
        options.refuse("slot.name", "must have at most 63 lowercase letters, digits or underscores.");
    }
    let has_pgoutput = plugin == "pgoutput";
    if !has_pgoutput {
        options.discard("publication.");
    }
    // Debezium does not quote this name, so PostgreSQL folds it.
    let existing = options
        .take("publication.name")
        .map_or("dbz_publication".to_owned(), |name| name.to_ascii_lowercase());
    if existing.len() > MAX_NAME_BYTES {
        options.refuse("publication.name", "must have at most 63 bytes.");
    }
    let drops_slot =
        ["slot.drop.on.stop", "slot.drop_on_stop"].map(|name| options.take_flag(name)).contains(&Some(true));
    let own_name: String = format!("tidewire_{slot}").chars().take(MAX_NAME_BYTES).collect();
    // In this mode, Debezium adds the new tables to its publication whenever it starts.
    let adds_tables = options
        .take_raw("publication.autocreate.mode")
        .is_some_and(|mode| mode.eq_ignore_ascii_case("filtered"));
    let keeps_publication = has_pgoutput && !adds_tables && filter.sql_conditions().is_empty();
    let keeps_slot = has_pgoutput && !drops_slot;

    if !keeps_publication {
        create_publication(
            options,
            filter,
            &own_name,
            has_pgoutput.then_some(existing.as_str()),
            adds_tables,
        );
    }
    if !keeps_slot {
        replace_slot(options, &slot, &own_name, plugin, drops_slot);
    } else if !keeps_publication {
        options.report.sql_step(
            "The publication must be older than the slot's position. Note current_lsn now, and keep Debezium running \
             until confirmed_flush_lsn has passed that value.",
            format!(
                "SELECT pg_current_wal_lsn() AS current_lsn, confirmed_flush_lsn\n\
                 FROM pg_replication_slots WHERE slot_name = '{slot}';"
            ),
        );
    }

    let publication = if keeps_publication { existing } else { own_name.clone() };
    source.set("publication", publication.as_str());
    source.set("slot", if keeps_slot { slot } else { own_name });
    source
        .comment("Continue from the slot, without copying the tables. Remove this line for a new pipeline.");
    source.set("first_copy", false);
    Publication { name: publication, has_pgoutput }
}

/// Reports how to create the publication `name`, and which new tables it will lack. `existing` is Debezium's own.
fn create_publication(
    options: &mut Options,
    filter: &TableFilter,
    name: &str,
    existing: Option<&str>,
    adds_tables: bool,
) {
    const NEEDS_KEYS: &str = "First give each of them a primary key or a replica identity, because PostgreSQL refuses \
        to update a published table that has neither.";
    const NEW_TABLES_NEED_KEYS: &str = "PostgreSQL refuses to update a new published table until it has a primary key or a replica identity.";
    let (report, conditions) = (&mut options.report, filter.sql_conditions());
    if existing.is_none() && conditions.is_empty() {
        report.change(NEW_TABLES_NEED_KEYS);
        return report.sql_step(
            format!("Create a publication of all tables, as a superuser. {NEEDS_KEYS}"),
            format!("CREATE PUBLICATION {name} FOR ALL TABLES;"),
        );
    }
    let role = if filter.sql_covers_schema().is_some() { "a superuser" } else { "their owner" };
    let (text, query) = match existing {
        Some(existing) => (
            format!(
                "Tidewire sends every table of its publication, so create one with only the captured tables, as {role}."
            ),
            sql_from_publication(name, existing),
        ),
        None => (
            format!("Create a publication of the captured tables, as {role}. {NEEDS_KEYS}"),
            sql_from_catalog(name),
        ),
    };
    let widening = new_tables::sql_widening(filter, name, existing.filter(|_| !adds_tables));
    report
        .sql_step(text, sql_block(&(query + &sql_and(&conditions)), widening.as_deref().unwrap_or_default()));
    if widening.is_none() {
        return report
            .change(format!("A new table is captured only after you add it to the publication {name}."));
    }
    report.change(format!(
        "If Debezium captures a whole schema or a whole partitioned table, the publication {name} gets its new tables \
         or partitions, and the SQL above says so in a notice. Any other new table is captured only after you add it, \
         even if it matches a pattern, so add it in the migration that creates it."
    ));
    if existing.is_none() || adds_tables {
        report.change(NEW_TABLES_NEED_KEYS);
    }
}

fn replace_slot(options: &mut Options, slot: &str, own_name: &str, plugin: &str, drops_slot: bool) {
    let reason = if plugin == "pgoutput" {
        "Debezium drops its slot when it stops".to_owned()
    } else {
        format!("Debezium's slot uses {plugin}")
    };
    options.report.sql_step(
            format!(
                "{reason}, so create a slot with pgoutput while Debezium still runs. Once it has sent a later change, \
                 stop it, and only then start Tidewire, which repeats the changes since this statement."
            ),
            format!("SELECT pg_create_logical_replication_slot('{own_name}', 'pgoutput');"),
        );
    if !drops_slot {
        options
            .report
            .step(format!("After the switch, drop the slot {slot}, or PostgreSQL keeps its log forever."));
    }
}

/// Selects from the tables of the database.
fn sql_from_catalog(name: &str) -> String {
    format!(
        "SELECT 'CREATE PUBLICATION {name} FOR TABLE ' || string_agg('ONLY ' || c.oid::regclass, ', ')\n\
         FROM {SQL_TABLES}\n\
         WHERE {SQL_IS_ORDINARY}"
    )
}

/// Selects from Debezium's publication if it exists, and keeps its column lists and row filters, which may hide data.
fn sql_from_publication(name: &str, existing: &str) -> String {
    format!(
        "SELECT 'CREATE PUBLICATION {name} FOR TABLE ' || string_agg(concat('ONLY ', c.oid::regclass,
    (SELECT ' (' || string_agg(quote_ident(a), ', ') || ')' FROM unnest(attnames) a WHERE prattrs IS NOT NULL),
    ' WHERE (' || rowfilter || ')'), ', ')
  || format(' WITH (publish_via_partition_root = %L, publish = ''insert,truncate%s%s'')',
    bool_or(pubviaroot IS TRUE)::text, min(',update') FILTER (WHERE pubupdate IS NOT FALSE),
    min(',delete') FILTER (WHERE pubdelete IS NOT FALSE))
FROM {SQL_TABLES}
LEFT JOIN pg_publication p ON pubname = {}
LEFT JOIN pg_publication_tables USING (pubname, schemaname, tablename)
LEFT JOIN pg_publication_rel ON prpubid = p.oid AND prrelid = c.oid
WHERE (attnames IS NOT NULL OR p.oid IS NULL AND {SQL_IS_ORDINARY})",
        sql_literal(existing)
    )
}

/// Returns a block that runs the statement that `query` returns, and then the lines of `rest`.
fn sql_block(query: &str, rest: &str) -> String {
    let body = format!(
        " DECLARE command text := (\n  {}\n); BEGIN\n  \
           IF command IS NULL THEN RAISE 'no table matches the lists of the connector'; END IF;\n  \
           EXECUTE command;\n\
         {rest}END ",
        query.replace('\n', "\n  ")
    );
    // A pattern can contain any quote.
    let mut quote = "$sql$".to_owned();
    while body.contains(&quote) {
        quote.insert(1, '_');
    }
    format!("DO {quote}{body}{quote};")
}
