-- Inserts rows with IDs above `:base`. It runs before the snapshot with 0, and again afterwards with 100.
CALL work.insert_samples(:base);

INSERT INTO edge_floats SELECT :base + n, x::real, x::float8
FROM unnest('{NaN,Infinity,-Infinity,-0,0.001,9999999,1e20,1.5e-38,0.30000000000000004}'::text[]) WITH ORDINALITY t (x, n);
INSERT INTO edge_floats VALUES (:base + 20, '1.5e-10', '1.5e-300'), (:base + 21, '3.4028235e38', '1.7976931348623157e308');
INSERT INTO edge_numerics VALUES
    (:base + 1, 'NaN', 'NaN', NULL), (:base + 2, 'Infinity', NULL, NULL), (:base + 3, '0.000', NULL, '{1,NaN}');
INSERT INTO edge_times SELECT :base + n, x::date, x::timestamp, x::timestamp, x::timestamptz
FROM unnest('{infinity,-infinity,0044-03-15 12:00 BC,0001-01-01,1500-06-01,12345-01-02}'::text[]) WITH ORDINALITY t (x, n);
INSERT INTO edge_times (id, t, ttz) VALUES (:base + 20, '24:00', '24:00+00');
INSERT INTO edge_arrays VALUES (:base + 1, '[0:1]={1,2}');
INSERT INTO omitted VALUES (:base + 1, '(1,a)', '{"(1,a)"}', 'a & b', '1/2', '{[1,2)}', '$.a', 'pg_class', '7', '(1,2)');
INSERT INTO shapes VALUES (:base + 1, '(1.5,-2)');

INSERT INTO serials DEFAULT VALUES;
INSERT INTO generated (id, note) VALUES (:base + 1, 'a');
INSERT INTO function_defaults SELECT * FROM jsonb_populate_record(
    NULL::function_defaults, jsonb_build_object('id', :base + 1, 'u', md5('a'), 'tz', '2026-01-02 03:04:05Z'));
INSERT INTO constant_defaults VALUES (:base + 1);
INSERT INTO domain_rules VALUES (:base + 1, 1, '{a}');

INSERT INTO plain VALUES (:base + 1, 'a', 1), (:base + 2, NULL, 2);
INSERT INTO full_identity VALUES (:base + 1, 'a', 1);
INSERT INTO key_uuid VALUES (md5(:'base')::uuid);
SELECT format('INSERT INTO %I VALUES (%s, %L, %s)', tablename, :base + 1, 'b' || :base, :base + 3)
FROM pg_tables WHERE tablename ~ '^(key_(order|include|and)|keyless|unique_)' ORDER BY tablename \gexec
INSERT INTO unique_nullable VALUES (:base + 2, NULL, 0);

INSERT INTO toast SELECT
    :base + 1, 0, repeat('x', 2100), t, t::bytea, to_jsonb(t), t::xml, hstore('a', t), ARRAY[t], '{1,2,3,4}', '{1,2,3,4}',
    ARRAY[md5(t)::uuid], ARRAY[to_jsonb(t)], ARRAY[t::bytea]
FROM repeat('y', 30) t;
INSERT INTO toast_rare VALUES (
    :base + 1, 0, repeat('x', 2100), '{1,2}', '{1,2,3,4,5}', '{2026-01-02,2026-01-03}', '{1,2}', '{sad,sad}', '{t,t,t,t,t}',
    '{2026-01-02 00:00Z}', repeat('9', 60)::numeric, 'one two three four', repeat('1', 200)::varbit);
INSERT INTO toast_full VALUES (:base + 1, 0, repeat('x', 2100));

INSERT INTO parted VALUES (:base + 1, 'east'), (:base + 2, 'west');
INSERT INTO migrated VALUES (:base + 1, 'a');
INSERT INTO "Odd-Schema"."Order Items" VALUES (:base + 1, 'a', 1, 2);
INSERT INTO "2nd$größe" VALUES (:base + 1);
INSERT INTO "dot.ted" VALUES (:base + 1);
