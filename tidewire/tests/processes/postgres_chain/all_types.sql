-- Ordinary values, extreme values and nulls. $PART stands for the second half of their keys.
INSERT INTO "Odd.schema"."a""; DROP TABLE events; --/%" VALUES (
    1, '$PART', true, 42, 0.1, 0.1::float8 + 0.2, 12.50, 1234.5,
    'a', E'tab\t "quote" back\\slash\nline é🌊', '\x00ff5c', B'101', gen_random_uuid(), '10.0.0.1/8', '2026-03-04', '01:02:03.5+05:45',
    '2026-03-04 05:06:07', '2026-03-04 05:06:07.000008+02', '1 year -2 days 3.5 seconds', '{"b": 1,  "b": 1e400}', '{"a": [1.10, null]}',
    'so "so"', 7, ROW(1, 'a "b"'), '[1,3]',
    '{{1,2},{NULL,4}}', ARRAY['NULL', NULL, '', 'a,b', '{"\}'], '{NaN,-Infinity,1e-300}', '{infinity,2026-03-04 05:06+00}',
    ARRAY['null', NULL, '[1]', '"x"']::jsonb[], '{(1,1),(0,0);(2,2),(1,1)}', ARRAY['so "so"']::mood[]
), (
    2, '$PART', false, -9223372036854775808, 'NaN', '-0', 1e-60 + 1e60, -0.01,
    '', (SELECT string_agg(md5(i::text), '') FROM generate_series(1, 15000) i), '', B'000', NULL, '::1', '4713-01-01 BC', '24:00-15:59',
    '-infinity', '0044-03-15 12:00+00 BC', '-178000000 years', '"text"', 'null',
    'fine', 0, ROW(NULL, NULL), 'empty',
    '[0:1]={1,2}', '{}', '{{{-0}}}', '{12026-03-04 12:00+00}', '{}', '{}', '{NULL}'
);
INSERT INTO "Odd.schema"."a""; DROP TABLE events; --/%" VALUES (3, '$PART');
