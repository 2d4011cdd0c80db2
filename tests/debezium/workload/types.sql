-- Tables of every common type. Each family of types has five tables, whose columns come from `work.samples`:
--
--   FAMILY            nullable columns; row N has the Nth sample of each type
--   FAMILY_required   NOT NULL columns
--   FAMILY_defaults   a nullable and a NOT NULL column for each type, with its first sample as the default
--   FAMILY_arrays     a nullable and a NOT NULL array of each type
--   FAMILY_keys       a primary key of all types that can be in one
CREATE EXTENSION citext;
CREATE EXTENSION hstore;
CREATE EXTENSION ltree;
CREATE TYPE mood AS ENUM ('sad', 'so, so', 'happy');
ALTER TYPE mood ADD VALUE 'angry' BEFORE 'sad';
CREATE TYPE pair AS (a int, b text);
CREATE DOMAIN quantity AS int CHECK (VALUE >= 0);
CREATE DOMAIN small_quantity AS quantity CHECK (VALUE < 100);
CREATE DOMAIN price AS numeric(8, 3);
CREATE DOMAIN label AS varchar(20);
CREATE DOMAIN moment AS timestamp(3);
CREATE DOMAIN feeling AS mood;
CREATE DOMAIN token AS uuid;

CREATE SCHEMA work;
CREATE TABLE work.samples (family text, name text, type text, is_key bool, texts text[], place serial, has_array bool DEFAULT true);
INSERT INTO work.samples VALUES
    ('numbers', 'bool', 'boolean', true, '{t,f}'),
    ('numbers', 'int2', 'smallint', true, '{7,-32768,32767}'),
    ('numbers', 'int4', 'integer', true, '{-7,-2147483648,2147483647}'),
    ('numbers', 'int8', 'bigint', true, '{5000000000,-9223372036854775808,9223372036854775807}'),
    ('numbers', 'oid', 'oid', true, '{7,4294967295,0}'),
    ('numbers', 'float4', 'real', true, '{1.1,100,1e7,0.0001}'),
    ('numbers', 'float8', 'double precision', true, '{1.1,100,12345678.9,0.0001}'),
    ('numbers', 'numeric', 'numeric', true, '{12.50,-0.001,1000,123456789012345678901234567890123456789012.5}'),
    ('numbers', 'numeric_12_2', 'numeric(12,2)', true, '{12.5,-1.28,0,1.28}'),
    ('numbers', 'numeric_5', 'numeric(5)', true, '{12,-129,99999}'),
    ('numbers', 'money', 'money', true, '{12.34,-1234.56,0}'),
    ('times', 'date', 'date', true, '{2026-01-02,1969-12-31,9999-12-31}'),
    ('times', 'time', 'time', true, '{03:04:05.123456,00:00:00,23:59:59.9}'),
    ('times', 'time_0', 'time(0)', true, '{03:04:05}'),
    ('times', 'time_3', 'time(3)', true, '{03:04:05.123}'),
    ('times', 'time_4', 'time(4)', true, '{03:04:05.1234}'),
    ('times', 'timetz', 'timetz', true, '{03:04:05.123456+02,00:00:00+05:30,23:00:00.5-08}'),
    ('times', 'timetz_2', 'timetz(2)', true, '{03:04:05.1+02}'),
    ('times', 'timestamp', 'timestamp', true, '{2026-01-02 03:04:05.123456,1969-12-31 23:59:59.5,9999-12-31 00:00}'),
    ('times', 'timestamp_0', 'timestamp(0)', true, '{2026-01-02 03:04:05}'),
    ('times', 'timestamp_3', 'timestamp(3)', true, '{2026-01-02 03:04:05.123,1969-12-31 23:59:59.5}'),
    ('times', 'timestamp_4', 'timestamp(4)', true, '{2026-01-02 03:04:05.1234}'),
    ('times', 'timestamptz', 'timestamptz', true, '{2026-01-02 03:04:05.123456+02,1969-12-31 23:59:59.5Z,2026-01-02 00:00Z}'),
    ('times', 'timestamptz_0', 'timestamptz(0)', true, '{2026-01-02 03:04:05Z,2026-01-02 00:00Z}'),
    ('times', 'timestamptz_3', 'timestamptz(3)', true, '{2026-01-02 03:04:05.12Z,2026-01-02 00:00Z}'),
    ('times', 'interval', 'interval', true, '{1 year 2 mons 3 days 04:05:06.789,-1 mon +2 days -00:00:00.000001,0,100:00:01.000001}'),
    ('texts', 'text', 'text', true, ARRAY['it''s', '', E'\x01\b\t\n\f\r\x1f\x7f"\\/ä\u2028😀', 'NULL']),
    ('texts', 'varchar', 'varchar', true, '{abc}'),
    ('texts', 'varchar_10', 'varchar(10)', true, '{abc," a "}'),
    ('texts', 'char_5', 'char(5)', true, '{ab,""}'),
    ('texts', 'char', '"char"', true, '{x}'),
    ('texts', 'citext', 'citext', true, '{AbC}'),
    ('texts', 'bytea', 'bytea', true, ARRAY['\x00ff10', '\x']),
    ('texts', 'uuid', 'uuid', true, '{A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11}'),
    ('texts', 'json', 'json', false, ARRAY['{"b":1,  "a":[1.50]}', 'null']),
    ('texts', 'jsonb', 'jsonb', true, ARRAY['{"b":1,  "a":[1.50]}', 'null', '"x"']),
    ('texts', 'xml', 'xml', false, '{<a>b</a>}'),
    ('texts', 'enum', 'mood', true, '{happy,"so, so"}'),
    ('others', 'bit', 'bit', true, '{1,0}'),
    ('others', 'bit_10', 'bit(10)', true, '{1000000011,0000000001,0000000000}'),
    ('others', 'varbit', 'varbit', true, '{101,"",1,00000000100000000}'),
    ('others', 'varbit_12', 'varbit(12)', true, '{101,0,100000000001}'),
    ('others', 'inet', 'inet', true, '{192.0.2.1,2001:db8::1/64}'),
    ('others', 'cidr', 'cidr', true, '{192.0.2.0/24}'),
    ('others', 'macaddr', 'macaddr', true, '{08:00:2b:01:02:03}'),
    ('others', 'macaddr8', 'macaddr8', true, '{08:00:2b:01:02:03:04:05}'),
    ('others', 'hstore', 'hstore', false, ARRAY['b=>1, a=>NULL, "long key"=>"x\"y", zz=>ä, q=>2', '']),
    ('others', 'ltree', 'ltree', true, '{a.b.c}'),
    ('others', 'tsvector', 'tsvector', false, ARRAY['fat:2,4 cat:3A', '']),
    ('ranges', 'int4range', 'int4range', true, '{"[1,5]",empty}'),
    ('ranges', 'int8range', 'int8range', true, '{"[1,)"}'),
    ('ranges', 'numrange', 'numrange', true, '{"(1.50,2]"}'),
    ('ranges', 'daterange', 'daterange', true, '{"[2026-01-02,infinity)"}'),
    ('ranges', 'tsrange', 'tsrange', true, '{"[2026-01-02 03:04:05,2027-01-01)"}'),
    ('ranges', 'tstzrange', 'tstzrange', true, '{"[2026-01-02 03:04:05+02,)"}'),
    ('domains', 'quantity', 'quantity', true, '{7}'),
    ('domains', 'small_quantity', 'small_quantity', true, '{7}'),
    ('domains', 'price', 'price', true, '{12.5}'),
    ('domains', 'label', 'label', true, '{abc}'),
    ('domains', 'moment', 'moment', true, '{2026-01-02 03:04:05.123}'),
    ('domains', 'feeling', 'feeling', true, '{happy}'),
    ('domains', 'token', 'token', true, '{a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11}');
-- Debezium fails at an array of bits.
UPDATE work.samples SET has_array = false WHERE type LIKE 'bit%';

DO $$
DECLARE
    statements text;
BEGIN
    FOR statements IN
        SELECT format(
            'CREATE TABLE %1$s (id int PRIMARY KEY, %2$s);
             CREATE TABLE %1$s_required (id int PRIMARY KEY, %3$s);
             CREATE TABLE %1$s_defaults (id int PRIMARY KEY, %4$s);
             CREATE TABLE %1$s_arrays (id int PRIMARY KEY, %5$s);
             CREATE TABLE %1$s_keys (id int, %6$s, PRIMARY KEY (id, %7$s))',
            family,
            string_agg(format('c_%s %s', name, type), ', ' ORDER BY place),
            string_agg(format('r_%s %s NOT NULL', name, type), ', ' ORDER BY place),
            string_agg(format('c_%1$s %2$s DEFAULT %3$L, r_%1$s %2$s NOT NULL DEFAULT %3$L', name, type, texts[1]), ', ' ORDER BY place),
            string_agg(format('c_%1$s %2$s[], r_%1$s %2$s[] NOT NULL', name, type), ', ' ORDER BY place) FILTER (WHERE has_array),
            string_agg(format('k_%s %s', name, type), ', ' ORDER BY place) FILTER (WHERE is_key),
            string_agg('k_' || name, ', ' ORDER BY place) FILTER (WHERE is_key))
        FROM work.samples GROUP BY family ORDER BY family
    LOOP
        EXECUTE statements;
    END LOOP;
END $$;

-- Inserts the samples with IDs above `base`.
CREATE PROCEDURE work.insert_samples(base int) LANGUAGE plpgsql AS $$
DECLARE
    r record;
BEGIN
    FOR r IN
        SELECT family, n,
            string_agg(quote_nullable(texts[n]), ', ' ORDER BY place) AS scalars,
            string_agg(quote_literal(coalesce(texts[n], texts[1])), ', ' ORDER BY place) FILTER (WHERE is_key) AS keys,
            string_agg(format('%L, %L', array_append(texts, NULL), '{}'), ', ' ORDER BY place) FILTER (WHERE has_array) AS arrays,
            string_agg(format('NULL, %L', texts[1:1]), ', ' ORDER BY place) FILTER (WHERE has_array) AS null_arrays,
            string_agg('NULL, DEFAULT', ', ') AS nulls
        FROM work.samples, generate_series(1, 4) n GROUP BY family, n HAVING count(texts[n]) > 0 ORDER BY family, n
    LOOP
        EXECUTE format('INSERT INTO %s VALUES (%s, %s)', r.family, base + r.n, r.scalars);
        EXECUTE format('INSERT INTO %s_keys VALUES (%s, %s)', r.family, base + r.n, r.keys);
        CONTINUE WHEN r.n > 1;
        EXECUTE format('INSERT INTO %s_required VALUES (%s, %s)', r.family, base + 1, r.scalars);
        EXECUTE format('INSERT INTO %s_defaults VALUES (%s, %s)', r.family, base + 1, r.nulls);
        EXECUTE format('INSERT INTO %s_arrays VALUES (%s, %s), (%s, %s)', r.family, base + 1, r.arrays, base + 2, r.null_arrays);
    END LOOP;
END $$;
