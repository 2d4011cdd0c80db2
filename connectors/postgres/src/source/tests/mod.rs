//! Tests of the PostgreSQL source. Most of them need the server that `scripts/stores run` starts.

mod changes;
mod database;
mod failover;
mod gaps;
mod loops;
mod migrations;
mod parsing;
mod recovery;
mod values;
