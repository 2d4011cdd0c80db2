//! The query with which both the source and the sink read the definitions of columns.

/// An expression for `TableDescription::definitions` of the table `c.oid`, as JSON. Its spelling depends on the
/// session's settings, so the sink adopts those of the source.
///
/// The recursion takes domains, arrays, ranges and composite types apart. OIDs, dropped attributes, schemas and enum
/// labels are left out, because they can differ without changing a value.
///
/// Printing an expression locks its table. Partitions are therefore first compared by `form`, which is the stored
/// expression with the names of columns instead of their numbers.
///
/// PostgreSQL stores a `RETURN` or `BEGIN ATOMIC` body parsed. Restoring a dump moves the casts of its arrays, regroups
/// its conditions and can add aliases, so the hash leaves those out.
pub(crate) const DEFINITIONS: &str = "(
    SELECT coalesce(json_object_agg(a.attname, json_build_object(
        'expression', (SELECT pg_get_expr(adbin, adrelid, true) FROM pg_attrdef
                       WHERE a.attgenerated <> '' AND adrelid = a.attrelid AND adnum = a.attnum),
        'partitions', coalesce(computed.partitions, '[]'),
        'functions', (
            SELECT coalesce(json_object_agg(p.oid::regprocedure, encode(sha256(convert_to(CASE
                WHEN body IS NULL THEN btrim(regexp_replace(prosrc, '[[:space:]]*\n[[:space:]]*', ' ', 'g'))
                WHEN body ~ 'ARRAY| AND | OR ' THEN regexp_replace(body, '::[a-z ]+([[][]])?|[()]', '', 'g')
                ELSE body END, 'UTF8')), 'hex')), '{}')
            FROM pg_proc p, regexp_replace(pg_get_function_sqlbody(p.oid), ' AS (\"[^\"]+\"|[a-z0-9_]+)', '', 'g') body
            WHERE p.oid = ANY (ARRAY(SELECT refobjid FROM pg_depend WHERE classid = 'pg_attrdef'::regclass
                                     AND objid = ANY (computed.ids) AND refclassid = 'pg_proc'::regclass))
                AND p.oid >= 16384 AND prolang IN (SELECT oid FROM pg_language WHERE lanispl OR lanname = 'sql')
                AND NOT EXISTS (SELECT FROM pg_depend
                                WHERE classid = 'pg_proc'::regclass AND objid = p.oid AND deptype = 'e')),
        'parts', ARRAY(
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
            SELECT json_build_array(path, CASE typtype WHEN 'e' THEN 'enum'
                ELSE replace(format_type(id, modifier), typnamespace::regnamespace || '.', '') END)
            FROM parts, LATERAL (SELECT * FROM pg_type WHERE oid = parts.id OFFSET 0) t
            WHERE typtype IN ('b', 'e') AND typinput <> 'array_in'::regproc ORDER BY place)
    ))::text, '{}')
    FROM pg_attribute a, LATERAL (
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
        FROM expressions) computed
    WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
        AND (a.atttypid >= 16384 OR a.attgenerated <> ''))";
