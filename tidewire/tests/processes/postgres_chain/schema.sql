-- The tables of both databases, in addition to those that pgbench creates.
ALTER TABLE pgbench_history ADD id bigserial PRIMARY KEY;
CREATE TABLE events (id bigserial PRIMARY KEY, note text);
CREATE TABLE documents (id int PRIMARY KEY, revision int NOT NULL, body text NOT NULL);
ALTER TABLE documents ALTER body SET STORAGE EXTERNAL;

CREATE TYPE mood AS ENUM ('fine', 'so "so"');
CREATE TYPE pair AS (a int, b text);
CREATE DOMAIN quantity AS int CHECK (VALUE >= 0);
CREATE SCHEMA "Odd.schema";
CREATE TABLE "Odd.schema"."a""; DROP TABLE events; --/%" (
    "id'); --" int, "part/""\" text, "$1" boolean, "select" bigint, "a.b" real, "é 🌊" float8, "Amount" numeric, "amount" money,
    padded char(4), large text, bytes bytea, bits bit(3), id uuid, address inet, day date, clock timetz, local timestamp,
    instant timestamptz, span interval, doc json, docb jsonb, mood mood, quantity quantity, pair pair, range int4range,
    matrix int[], words text[], floats float8[], instants timestamptz[], docs jsonb[], boxes box[], moods mood[],
    PRIMARY KEY ("part/""\", "id'); --")
);
