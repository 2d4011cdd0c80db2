-- A transaction for pgbench: a transfer, an event that is deleted at once, and rows that come, change their keys and go.
\set account random(1, 100)
\set branch random(1, 10)
\set amount random(-999, 999)
BEGIN;
UPDATE pgbench_branches SET bbalance = bbalance + :amount WHERE bid = :branch;
UPDATE pgbench_tellers SET tbalance = tbalance + :amount WHERE tid = :branch;
UPDATE pgbench_accounts SET abalance = abalance + :amount WHERE aid = :account;
INSERT INTO pgbench_history VALUES (:branch, :branch, :account, :amount, now());
INSERT INTO outbox VALUES (DEFAULT, 'transfer', :account, jsonb_build_object('aid', :account, 'mtime', now()::timestamp::text));
DELETE FROM outbox;
DELETE FROM holds WHERE aid = -:account;
UPDATE holds SET aid = -aid WHERE aid = :account;
INSERT INTO holds SELECT :account, :amount / 100.0 WHERE :amount > 0;
COMMIT;
