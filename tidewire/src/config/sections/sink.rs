//! `[[sinks]]`: the settings that all types of sink have in common.

use serde::{Deserialize, Serialize};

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

/// One of `[[sinks]]`: the keys that every type has, and those of its type.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub struct SinkConfig {
    /// The sink's name.
    pub name: String,
    /// The tree that feeds it.
    pub tree: String,
    /// Its type.
    #[serde(rename = "type")]
    pub kind: String,
    /// How often it may deliver one record.
    #[serde(default)]
    pub delivery: Delivery,
    /// Where it begins when it has never run.
    #[serde(default)]
    pub start: SinkStart,
    /// How to handle a record that the destination will never take.
    #[serde(default)]
    pub on_poison: OnPoison,
    /// What it does when its position is lost.
    #[serde(default)]
    pub on_position_lost: OnPositionLost,
    /// It gets the keys with one of these beginnings; none: all.
    #[serde(default)]
    pub key_prefixes: Vec<String>,
    /// The keys of its type; the connector reads and checks them.
    #[serde(flatten)]
    pub settings: toml::Table,
}

impl SinkConfig {
    /// A sink with the defaults and no keys of its type yet.
    pub fn new(name: impl Into<String>, tree: impl Into<String>, kind: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            tree: tree.into(),
            kind: kind.into(),
            delivery: Delivery::default(),
            start: SinkStart::default(),
            on_poison: OnPoison::default(),
            on_position_lost: OnPositionLost::default(),
            key_prefixes: Vec::new(),
            settings: toml::Table::new(),
        }
    }
}
