//! `[[sinks]]`: the settings that all types of sink have in common.

use serde::{Deserialize, Serialize};

use crate::config::declaration::settings;

/// What a sink that delivers in transactions may have taken over without having committed it: more than it can deliver until
/// a transaction ends. It holds none of that in memory once the destination has it.
pub(crate) const TRANSACTION_WINDOW_BYTES: u64 = 64 << 20;

/// How often a sink may deliver one record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Delivery {
    /// Once, and again after a failure.
    #[default]
    AtLeastOnce,
    /// Once, whatever happens.
    ExactlyOnce,
}

/// Where a sink begins that has never run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum SinkStart {
    /// With the oldest change that the log retains.
    #[default]
    Beginning,
    /// With the next change.
    Now,
}

/// How to handle a record that the destination will never take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum OnPoison {
    /// The sink stops and says so; nothing is left out.
    #[default]
    Stop,
    /// It is parked among the dead letters, and the sink goes on.
    DeadLetter,
}

/// What a sink does when the destination is another one, or the log no longer holds its position.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum OnPositionLost {
    /// It stops and names the command that lets it begin anew.
    #[default]
    Stop,
    /// It begins anew by itself, with all that the tree holds.
    Resnapshot,
}

settings! {
    /// One of `[[sinks]]`: the keys that every type has, and those of its type.
    #[derive(Clone, Debug, PartialEq)]
    pub struct SinkConfig {
        #[required]
        /// Required; the position is kept under it. [a-z0-9][a-z0-9_.-]{0,62}
        pub name: String,
        #[required]
        /// Required: the tree that feeds it.
        pub tree: String,
        #[required]
        /// Required: the type of the sink.
        #[serde(rename = "type")]
        pub kind: String,
        /// "at_least_once"; or "exactly_once", which kafka can.
        pub delivery: Delivery = Delivery::default(),
        /// Where a new one begins: "beginning" of what the log retains, or "now".
        pub start: SinkStart = SinkStart::default(),
        /// A record that the destination refuses: "stop", or "dead_letter" parks it and goes on.
        pub on_poison: OnPoison = OnPoison::default(),
        /// Another destination, or a log without the position: "stop", or "resnapshot" delivers all anew.
        pub on_position_lost: OnPositionLost = OnPositionLost::default(),
        /// It gets the keys that begin so; []: all.
        pub key_prefixes: Vec<String> = Vec::new(),
        #[other_keys]
        /// The keys of its type; the connector reads and checks them.
        pub settings: toml::Table,
    }
}

impl SinkConfig {
    /// A sink with the defaults and no keys of its type yet.
    pub fn new(name: impl Into<String>, tree: impl Into<String>, kind: impl Into<String>) -> Self {
        Self::with_defaults(name.into(), tree.into(), kind.into())
    }
}
