-- Updates, deletes, truncations and migrations. They follow the second run of rows.sql.
SELECT format('DELETE FROM %I WHERE id = 1', tablename)
FROM pg_tables WHERE schemaname = 'public' AND tablename ~ '_(required|defaults|arrays|keys|rules)$|^(serials|generated)$'
ORDER BY tablename \gexec

BEGIN;
UPDATE plain SET note = 'b' WHERE id = 1;
UPDATE plain SET note = note WHERE id = 1;
UPDATE plain SET id = 3 WHERE id = 1;
DELETE FROM plain WHERE id = 2;
COMMIT;
UPDATE full_identity SET note = 'b' WHERE id = 1;
UPDATE full_identity SET id = 3 WHERE id = 1;
DELETE FROM full_identity WHERE id = 3;

SELECT format('UPDATE %I SET b = ''new'' WHERE a = 1', name), format('UPDATE %I SET c = 4 WHERE a = 1', name),
    format('UPDATE %I SET a = 2 WHERE a = 1', name), format('DELETE FROM %I WHERE a = 2', name)
FROM unnest('{key_order,key_and_index,keyless_full,unique_full,unique_identity}'::text[]) name \gexec
SELECT DISTINCT format('UPDATE %s_keys SET id = id + 100 WHERE id > 100', family) FROM work.samples ORDER BY 1 \gexec
UPDATE serials SET id = 200;
UPDATE "Odd-Schema"."Order Items" SET "Item ID" = 2 WHERE "Item ID" = 1;

UPDATE toast SET n = 1 WHERE id = 1;
UPDATE toast SET id = 2 WHERE id = 1;
UPDATE toast_rare SET n = 1 WHERE id = 1;
UPDATE toast_full SET n = 1 WHERE id = 1;
UPDATE parted SET region = 'west' WHERE id = 1;
TRUNCATE plain, keyless, parted;

ALTER TABLE migrated ADD added int NOT NULL DEFAULT 5, ADD optional text;
INSERT INTO migrated VALUES (200, 'a', 6, 'b');
DELETE FROM migrated WHERE id = 1;
CREATE TABLE created_later (id int PRIMARY KEY);
INSERT INTO created_later VALUES (1);
