//! Tests of the PostgreSQL source. Most of them need the server that `scripts/stores run` starts.

mod advice;
mod automatic;
mod changes;
mod claims;
mod consistency;
mod database;
mod descriptions;
mod events;
mod failover;
mod gaps;
mod history;
mod loops;
mod migrations;
mod parsing;
mod recovery;
mod resync;
mod transient;
mod urls;
mod values;
