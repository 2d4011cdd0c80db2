-- A few rows for pgbench's tables, and an outbox. The load never changes account 0.
INSERT INTO pgbench_branches SELECT n, 0 FROM generate_series(1, 10) n;
INSERT INTO pgbench_tellers SELECT n, 1, 0 FROM generate_series(1, 10) n;
INSERT INTO pgbench_accounts SELECT n, 1, 0, '' FROM generate_series(0, 100) n;
CREATE TABLE outbox (
    id uuid PRIMARY KEY DEFAULT gen_random_uuid(), aggregatetype varchar(255) NOT NULL, aggregateid varchar(255) NOT NULL,
    payload jsonb, part int NOT NULL DEFAULT 0);
CREATE TABLE holds (aid int PRIMARY KEY, amount numeric(12, 2) NOT NULL, placed timestamptz NOT NULL DEFAULT now());
