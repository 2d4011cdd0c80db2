//! Claims about sinks and change readers.

mod copies;
mod delete_where;
mod delivery;
mod destinations;
mod divergence;
mod effective;
mod exactly_once;
mod expiry;
mod failover;
mod handover;
mod leases;
mod merged_values;
mod outbox;
mod owners;
mod readers;
mod resend;
mod resolved;
mod restores;
mod seeded_sinks;
mod shared_keys;
mod standby_position;
mod standby_reports;
mod takeover;
