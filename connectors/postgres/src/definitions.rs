//! The query with which both the source and the sink read the definitions of columns.

/// An expression for `TableDescription::definitions` of the table `c.oid`, as JSON. Its spelling depends on the
/// session's settings, so the sink adopts those of the source.
///
/// The recursion takes domains, arrays, ranges and composite types apart. OIDs, dropped attributes, schemas and enum
/// labels are left out, because they can differ without changing a value.
pub(crate) const DEFINITIONS: &str = "(
    SELECT coalesce(json_object_agg(a.attname, json_build_object(
        'expression', (SELECT pg_get_expr(adbin, adrelid, true) FROM pg_attrdef
                       WHERE a.attgenerated <> '' AND adrelid = a.attrelid AND adnum = a.attnum),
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
    FROM pg_attribute a WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
        AND (a.atttypid >= 16384 OR a.attgenerated <> ''))";
