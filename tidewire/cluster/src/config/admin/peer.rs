//! Changes the settings of a peer from an admin command, and restricts the mailboxes that a command can name.
//!
//! An admin client must not be able to read or write arbitrary files on the server. So it can only use the types of
//! mailbox that name no files, and secrets must be in `cluster.secrets_dir`.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use super::changes::with_settings;
use super::sink::{UNCHECKED, resolve};
use crate::config::schema::{SectionSchema, SettingSchema};
use crate::config::{ConfigError, MailboxConfig, Peer, Problem, Types};

/// Returns a copy of `peer` with the `given` changes applied. Null or an empty string restores the default.
///
/// # Errors
/// Returns one problem for each key that is unknown or has an invalid value.
pub(crate) fn peer_with(peer: &Peer, given: BTreeMap<String, Value>) -> Result<Peer, ConfigError> {
    let keys = SectionSchema::named("peers").map_or(&[][..], |section| &section.keys);
    let keys: Vec<&SettingSchema> = keys.iter().filter(|key| key.name != "id").collect();
    with_settings(peer, &keys, given)
}

/// Checks the empty lists among the settings of a new peer, which a [`Peer`] cannot tell from missing keys.
///
/// # Errors
/// Returns one problem for each list that must not be empty.
pub(crate) fn check_empty_lists(mut given: BTreeMap<String, Value>) -> Result<(), ConfigError> {
    given.retain(|_, value| value.as_array().is_some_and(Vec::is_empty));
    peer_with(&Peer::new("", ""), given).map(drop)
}

/// Resolves the file names in a mailbox from an admin command to paths in the `secrets` directory.
///
/// # Errors
/// Returns one problem for each setting that is allowed only in the configuration file.
pub(crate) fn mailbox_of_command(
    mailbox: &MailboxConfig,
    secrets: Option<&Path>,
    types: &Types,
) -> Result<MailboxConfig, ConfigError> {
    let mut problems = Vec::new();
    if types.mailbox_may_use_files(&mailbox.kind) {
        let message = format!(
            "{:?} can use any file on this machine, so a command cannot set it; list this peer under [[peers]] in \
             the configuration file and send SIGHUP, or use type = \"store\"",
            mailbox.kind
        );
        problems.push(Problem::new("mailbox.type", message));
    }
    if mailbox.settings.0.contains_key(UNCHECKED) {
        let message =
            "can name any file or program on this machine, so it is allowed only in the configuration file";
        problems.push(Problem::new(format!("mailbox.{UNCHECKED}"), message));
    }
    let invalid = |message: String| ConfigError::from(Problem::new("mailbox", message));
    let mut table = toml::Table::try_from(mailbox).map_err(|error| invalid(error.to_string()))?;
    resolve("mailbox.", &mut table, secrets, &mut problems);
    ConfigError::unless_empty(problems)?;
    table.try_into().map_err(|error: toml::de::Error| invalid(error.message().to_owned()))
}
