//! The clients that talk to the brokers. This is the only module that uses `rdkafka`.
//!
//! A function that asks the brokers blocks unless it says otherwise, and so belongs on the blocking thread pool.

pub(crate) mod admin;
#[cfg(feature = "kafka-full")]
pub(crate) mod authorities;
mod connection_reports;
mod error_codes;
pub(crate) mod faults;
pub(crate) mod fetch_size;
pub(crate) mod leaders;
pub(crate) mod login;
pub(crate) mod lookup;
pub(crate) mod mailbox;
pub(crate) mod message;
pub(crate) mod producer;
pub(crate) mod properties;
pub(crate) mod reader;
pub(crate) mod sharing;
pub(crate) mod slowdown;
pub(crate) mod source_consumer;
mod timestamps;
pub(crate) mod topic_settings;
pub(crate) mod transactions;
