//! Tests that cover the whole path from the text of a file to a validated configuration.

mod declarations;
mod every_setting;
mod leaks;
mod plugin_keys;
mod reference;
mod sources;
mod stores;
mod wrong_files;
