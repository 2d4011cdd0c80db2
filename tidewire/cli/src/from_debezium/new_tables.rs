//! The SQL that widens a publication of today's tables, so that it also gets the new tables that Debezium would capture.
//!
//! PostgreSQL has no patterns. It can publish only a whole schema, or a partitioned table with all its partitions.

use super::report::sql_literal;
use super::tables::{TableFilter, sql_and};

/// Returns the lines of a block that widens the publication `name`, or `None` if the lists name each table. If Debezium
/// reads only the publication `limit`, that must get the new tables too.
///
/// Each addition is undone if it changes what is published today. For example, a schema would override a row filter, and
/// include the partitions that its tables have in other schemas.
pub(super) fn sql_widening(filter: &TableFilter, name: &str, limit: Option<&str>) -> Option<String> {
    let additions = sql_additions(filter, name, limit)?.replace('\n', "\n      ");
    Some(format!(
        "  -- Try to publish FOR TABLES IN SCHEMA, or a partitioned table, in order to include new tables.
  DECLARE
    listing text := $$SELECT array_agg(t::text ORDER BY t::text) FROM pg_publication_tables t
      WHERE pubname = '{name}' AND tablename <> 'spatial_ref_sys'$$;
    captured text[]; published text[]; addition text; covered oid; listed regclass;
  BEGIN
    EXECUTE listing INTO captured;
    FOR addition, covered IN
      {additions}
    LOOP BEGIN
      FOR listed IN SELECT prrelid FROM pg_publication_rel JOIN pg_publication p ON p.oid = prpubid
        JOIN pg_class c ON c.oid = prrelid WHERE pubname = '{name}' AND relnamespace = covered
      LOOP EXECUTE 'ALTER PUBLICATION {name} DROP TABLE ONLY ' || listed; END LOOP;
      EXECUTE 'ALTER PUBLICATION {name} ADD ' || addition;
      EXECUTE listing INTO published;
      IF published IS DISTINCT FROM captured THEN RAISE 'Debezium captures only a part of that'; END IF;
      RAISE NOTICE 'the publication is FOR %', addition;
    EXCEPTION WHEN OTHERS THEN RAISE WARNING 'the publication is not FOR %: %', addition, SQLERRM;
    END; END LOOP;
  END;\n"
    ))
}

/// Returns a query for what to add: first the partitioned tables, and then the schemas, each with its OID.
fn sql_additions(filter: &TableFilter, name: &str, limit: Option<&str>) -> Option<String> {
    let within_limit = |schema: &str, further: &str| {
        limit.map(|limit| {
            format!(
                "NOT EXISTS (SELECT FROM pg_publication p WHERE pubname = {} AND NOT puballtables\n    \
                 AND {schema} NOT IN (SELECT pnnspid FROM pg_publication_namespace WHERE pnpubid = p.oid){further})",
                sql_literal(limit)
            )
        })
    };
    let mut conditions = filter.sql_has_wildcard()?;
    let lacks_table = "\n    AND c.oid NOT IN (SELECT prrelid FROM pg_publication_rel WHERE prpubid = p.oid)";
    conditions.extend(within_limit("relnamespace", lacks_table));
    let mut query = format!(
        "SELECT DISTINCT 'TABLE ' || c.oid::regclass, NULL::oid\n\
         FROM pg_publication_tables, pg_partition_ancestors(format('%I.%I', schemaname, tablename)::regclass)\n\
         JOIN pg_class c ON c.oid = relid\n\
         WHERE pubname = '{name}' AND relkind = 'p' AND relname <> tablename{}",
        sql_and(&conditions)
    );
    if let Some(mut conditions) = filter.sql_covers_schema() {
        conditions.extend(within_limit("n.oid", ""));
        query += "\nUNION SELECT format('TABLES IN SCHEMA %I', nspname), n.oid FROM pg_namespace n\n\
                  WHERE nspname !~ '^(pg_|information_schema$)'";
        query += &sql_and(&conditions);
    }
    Some(query + "\nORDER BY 2 NULLS FIRST")
}
