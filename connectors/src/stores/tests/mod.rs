//! Tests of the stores: their settings, their clients against scripted servers, and real servers.
// Clippy recognizes test code only by this exact attribute.
#![cfg(test)]

mod buckets;
mod hosted;
mod real;
mod scripted_server;
mod settings;

use super::StoreConfig;

fn parse(text: &str) -> StoreConfig {
    toml::from_str(text).unwrap()
}

/// Returns the reason why a store cannot be opened.
fn open_error(config: &StoreConfig) -> String {
    super::open(config).err().expect("the store cannot be opened").to_string()
}
