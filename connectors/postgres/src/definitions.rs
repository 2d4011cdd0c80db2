//! The query with which both the source and the sink read the definitions of columns.

/// The scalars in the type of the column `a`. The recursion takes domains, arrays, ranges and composite types apart.
/// OIDs, dropped attributes, schemas and enum labels are left out of `parts`, because they can differ without changing
/// a value.
pub(crate) const TYPE_PARTS: &str = "
    WITH RECURSIVE parts (place, path, id, modifier) AS (
        SELECT ARRAY[0], '' COLLATE \"C\", a.atttypid, a.atttypmod
        UNION ALL
        SELECT place || part.number, path || part.step, part.id, part.modifier
        FROM parts, LATERAL (SELECT * FROM pg_type WHERE oid = parts.id OFFSET 0) t, LATERAL (
            SELECT 0, '', typbasetype, typtypmod WHERE typtype = 'd'
            UNION ALL
            SELECT 0, '[]', typelem, parts.modifier WHERE typinput = 'array_in'::regproc
            UNION ALL
            SELECT 0, CASE typtype WHEN 'r' THEN ' range' ELSE ' multirange' END, rngsubtype, -1
            FROM pg_range WHERE t.oid IN (rngtypid, rngmultitypid)
            UNION ALL
            SELECT attnum, '.' || attname, atttypid, atttypmod
            FROM pg_attribute WHERE attrelid = typrelid AND attnum > 0 AND NOT attisdropped
        ) part (number, step, id, modifier))
    SELECT json_agg(json_build_array(path, CASE typtype WHEN 'e' THEN 'enum'
        ELSE replace(format_type(id, modifier), typnamespace::regnamespace || '.', '') END) ORDER BY place) AS parts,
        json_agg(json_build_array((SELECT nspname FROM pg_namespace WHERE oid = typnamespace), typname,
            ARRAY(SELECT enumlabel FROM pg_enum WHERE enumtypid = id ORDER BY enumsortorder)) ORDER BY place)
            FILTER (WHERE typtype = 'e') AS enums
    FROM parts, LATERAL (SELECT * FROM pg_type WHERE oid = parts.id OFFSET 0) t
    WHERE typtype IN ('b', 'e') AND typinput <> 'array_in'::regproc";

/// The `ids` of the expressions that generate the column `a`, and the `partitions` that have their own.
///
/// Printing an expression locks its table. Partitions are therefore first compared by `form`, which is the stored
/// expression with the names of columns instead of their numbers.
const EXPRESSIONS: &str = "
    WITH RECURSIVE family (member) AS (
        SELECT a.attrelid WHERE a.attgenerated <> ''
        UNION ALL
        SELECT inhrelid FROM family, LATERAL (SELECT inhrelid FROM pg_inherits WHERE inhparent = member OFFSET 0) i
        WHERE (SELECT relispartition FROM pg_class WHERE oid = inhrelid)),
    expressions AS (
        SELECT found.* FROM family, LATERAL (
            SELECT d.oid, adbin, adrelid, relkind, pg_get_expr(relpartbound, 0) COLLATE \"C\" AS bound,
                regexp_replace(adbin::text, ':(varattno|varattnosyn|location) -?[0-9]+', '', 'g') || ARRAY(
                    SELECT (SELECT attname::text FROM pg_attribute WHERE attrelid = member AND attnum = used[1]::int2)
                    FROM regexp_matches(adbin::text, ':varattno ([0-9]+)', 'g') used) AS form
            FROM pg_class r, pg_attribute own, pg_attrdef d
            WHERE r.oid = member AND own.attrelid = member AND own.attname = a.attname
                AND adrelid = member AND adnum = own.attnum OFFSET 0) found)
    SELECT array_agg(oid) AS ids,
        json_agg(ARRAY[bound, coalesce(pg_get_expr(adbin, adrelid, true), '')]
                 ORDER BY bound, pg_get_expr(adbin, adrelid, true) COLLATE \"C\")
            FILTER (WHERE relkind <> 'p' AND form <> (SELECT form FROM expressions WHERE adrelid = a.attrelid))
            AS partitions
    FROM expressions";

/// A hash of each function that the expressions `computed.ids` call, also through operators and other functions.
/// `pg_depend` lists neither built-in functions nor the calls in a body that is a string.
const FUNCTIONS: &str = "
    WITH RECURSIVE used (class, id) AS (
        SELECT 'pg_attrdef'::regclass::oid, unnest(computed.ids)
        UNION
        SELECT refclassid, refobjid
        FROM used, LATERAL (SELECT * FROM pg_depend WHERE classid = class AND objid = id OFFSET 0) d
        WHERE refclassid IN ('pg_proc'::regclass, 'pg_operator'::regclass) AND refobjid >= 16384)
    SELECT coalesce(json_object_agg(p.oid::regprocedure, encode(sha256(convert_to(ROW(
        coalesce(pg_get_function_sqlbody(p.oid), prosrc), pg_get_function_arguments(p.oid),
        pg_get_function_result(p.oid), proisstrict, proconfig,
        (SELECT extversion FROM pg_depend JOIN pg_extension e ON e.oid = refobjid
         WHERE classid = class AND objid = id AND deptype = 'e'))::text, 'UTF8')), 'hex')), '{}')
    FROM used, LATERAL (SELECT * FROM pg_proc WHERE oid = id OFFSET 0) p
    WHERE class = 'pg_proc'::regclass";

/// Returns an expression for `TableDescription::definitions` of the table `c.oid`, as JSON. Its spelling depends on
/// the session's settings, so the sink adopts those of the source.
pub(crate) fn definitions_sql() -> String {
    format!(
        "(SELECT coalesce(json_object_agg(a.attname, json_build_object(
              'expression', (SELECT pg_get_expr(adbin, adrelid, true) FROM pg_attrdef
                             WHERE a.attgenerated <> '' AND adrelid = a.attrelid AND adnum = a.attnum),
              'partitions', coalesce(computed.partitions, '[]'),
              'functions', ({FUNCTIONS}),
              'parts', coalesce(scalars.parts, '[]'), 'enums', coalesce(scalars.enums, '[]')))::text, '{{}}')
          FROM pg_attribute a, LATERAL ({EXPRESSIONS}) computed, LATERAL ({TYPE_PARTS}) scalars
          WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
              AND (a.atttypid >= 16384 OR a.attgenerated <> ''))"
    )
}
