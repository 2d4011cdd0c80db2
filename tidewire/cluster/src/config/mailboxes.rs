//! Turns the `mailbox` setting of a peer into mailboxes and a secret.

use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use tidewire_connectors::mailboxes::{DirMailbox, StoreMailbox};
use tidewire_connectors::{InvalidSettings, text_file};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::small_map::SmallMap;
use tidewire_mailbox::{Mailbox, Secret};
use tidewire_site::store::validate_name;

use super::plugins::{BuildResult, PluginType, deserialize, hint, problem, quoted};
use super::serde_names::field_names;
use super::{ClusterConfig, MailboxConfig, Peer, Types};

/// The values of `type` that need no plugin.
const BUILT_IN: [&str; 3] = ["dir", "kafka", "store"];
/// The type of the mailboxes that an embedding program has created.
const PROVIDED: &str = "provided";
/// The longest time between two listings of an idle inbox in a store, unless `interval` is set.
const IDLE_LISTING: Duration = Duration::from_secs(10);
/// The keys that every type has.
const COMMON_KEYS: [&str; 5] = ["type", "send", "receive", "secret_file", "interval"];
/// The key under which a type gets the value of `send` or `receive`.
const ADDRESS: &str = "address";

/// The mailboxes, types of mailbox and secrets that a program adds.
#[derive(Clone, Default)]
pub(super) struct CustomMailboxes {
    types: Vec<PluginType<Arc<dyn Mailbox>>>,
    /// The mailboxes of the type `provided`, by address.
    given: SmallMap<String, Arc<dyn Mailbox>>,
    /// The secrets that replace `secret_file`, by peer.
    secrets: SmallMap<String, Vec<u8>>,
}

#[derive(Deserialize)]
struct AddressOnly {
    address: String,
}

#[derive(Deserialize)]
struct AddressInStore {
    address: String,
    store: String,
}

/// One direction of a valid `mailbox` setting.
enum ParsedMailbox {
    Ready(Arc<dyn Mailbox>),
    InStore(AddressInStore),
}

impl Types {
    /// Registers a type of mailbox. It replaces a built-in type with the same name.
    #[cfg_attr(not(feature = "server"), allow(dead_code, reason = "for `Server`"))]
    pub fn add_mailbox_type<C: DeserializeOwned>(
        &mut self,
        name: &'static str,
        make: impl Fn(C) -> BuildResult<Arc<dyn Mailbox>> + Send + Sync + 'static,
    ) {
        self.mailboxes.types.push(PluginType::new(name, make));
    }

    pub(crate) fn add_mailbox(&mut self, address: String, mailbox: Arc<dyn Mailbox>) {
        self.mailboxes.given.insert(address, mailbox);
    }

    pub(crate) fn add_mailbox_secret(&mut self, peer: String, secret: Vec<u8>) {
        self.mailboxes.secrets.insert(peer, secret);
    }

    fn mailbox_plugin(&self, kind: &str) -> Option<&PluginType<Arc<dyn Mailbox>>> {
        self.mailboxes.types.iter().find(|plugin| plugin.name == kind)
    }

    /// Returns whether the settings of a type can name files, so that an admin command must not choose them.
    #[cfg(feature = "server")]
    pub(super) fn mailbox_may_use_files(&self, kind: &str) -> bool {
        kind == "dir" || self.mailbox_plugin(kind).is_some()
    }

    /// Returns the name of the store that holds a mailbox, if it is in one.
    pub(super) fn store_of_mailbox<'a>(&self, mailbox: &'a MailboxConfig) -> Option<&'a str> {
        let is_in_store = mailbox.kind == "store" && self.mailbox_plugin("store").is_none();
        mailbox.settings.0.get("store")?.as_str().filter(|_| is_in_store)
    }

    /// Returns the name and keys of each type of mailbox that a plugin adds.
    #[cfg(feature = "server")]
    pub(super) fn plugin_mailboxes(&self) -> impl Iterator<Item = (&'static str, Vec<&'static str>)> {
        self.mailboxes.types.iter().map(|plugin| (plugin.name, allowed_keys(plugin.keys.unwrap_or_default())))
    }

    /// Validates the `mailbox` setting of a peer without reading any file. Returns pairs of key and message.
    pub(crate) fn mailbox_problems(&self, peer: &str, mailbox: &MailboxConfig) -> Vec<(String, String)> {
        let mut problems = Vec::new();
        if mailbox.secret_file.is_none() && !self.mailboxes.secrets.contains_key(peer) {
            let message = "is missing; create one with `openssl rand -hex 32`, and copy it to both sites";
            problems.push(("secret_file".to_owned(), message.to_owned()));
        }
        for (direction, address) in mailbox.addresses() {
            let invalid = self.parse_mailbox(mailbox, direction, address).err();
            for (key, message) in invalid.iter().flat_map(InvalidSettings::problems) {
                let is_address = key == ADDRESS && !mailbox.settings.0.contains_key(ADDRESS);
                let found = (if is_address { direction } else { key }.to_owned(), message.clone());
                // Both directions share most settings.
                if !problems.contains(&found) {
                    problems.push(found);
                }
            }
        }
        problems
    }

    /// Creates the mailbox at an address. `direction` is `send` or `receive`. This does not access the mailbox.
    ///
    /// # Errors
    /// Fails if the settings are invalid, or the credentials of a store cannot be read.
    pub(crate) fn open_mailbox(
        &self,
        config: &ClusterConfig,
        mailbox: &MailboxConfig,
        direction: &str,
        address: &str,
    ) -> Result<Arc<dyn Mailbox>, Error> {
        Ok(match self.parse_mailbox(mailbox, direction, address)? {
            ParsedMailbox::Ready(mailbox) => mailbox,
            ParsedMailbox::InStore(AddressInStore { address, store }) => {
                let opened = StoreMailbox::new(self.open_store(config, &store)?.store, &address)?;
                let interval = mailbox.interval_or_default();
                let longest = if mailbox.interval.is_some() { interval } else { IDLE_LISTING };
                Arc::new(if direction == "receive" {
                    opened.with_shared_listing(interval, longest)
                } else {
                    opened
                })
            }
        })
    }

    /// Reads the secret of a mailbox peer. Whitespace around the contents of the file is ignored.
    ///
    /// # Errors
    /// Returns `Invalid` if the file cannot be read, or the secret is too short.
    pub fn mailbox_secret(&self, peer: &Peer) -> Result<Vec<u8>, Error> {
        let file = peer.mailbox.as_ref().and_then(|mailbox| mailbox.secret_file.clone()).unwrap_or_default();
        let invalid = |cause: &dyn std::fmt::Display| {
            let message = format!("peer {}: cannot use the secret_file {}: {cause}", peer.id, file.display());
            Error::new(ErrorKind::Invalid, message)
        };
        let secret = match self.mailboxes.secrets.get(&peer.id) {
            Some(given) => given.clone(),
            None => text_file::read_secret(&file).map_err(|error| invalid(&error))?,
        };
        Secret::new(&secret).map_err(|error| invalid(&error))?;
        Ok(secret)
    }

    fn parse_mailbox(
        &self,
        mailbox: &MailboxConfig,
        direction: &str,
        address: &str,
    ) -> BuildResult<ParsedMailbox> {
        let table = |keys| with_address(mailbox, address, keys);
        if let Some(plugin) = self.mailbox_plugin(&mailbox.kind) {
            return (plugin.make)(table(plugin.keys)?).map(ParsedMailbox::Ready);
        }
        match mailbox.kind.as_str() {
            "dir" => {
                let AddressOnly { address } = deserialize(table(field_names::<AddressOnly>())?)?;
                Ok(ParsedMailbox::Ready(Arc::new(DirMailbox::new(address))))
            }
            "store" => {
                validate_name(address).map_err(|error| problem(ADDRESS, &error.to_string()))?;
                deserialize(table(field_names::<AddressInStore>())?).map(ParsedMailbox::InStore)
            }
            "kafka" => kafka(mailbox, direction, address).map(ParsedMailbox::Ready),
            PROVIDED if !self.mailboxes.given.is_empty() => {
                table(field_names::<AddressOnly>())?;
                let unknown = || problem(ADDRESS, &format!("the program provides no mailbox {address:?}"));
                self.mailboxes.given.get(address).cloned().map(ParsedMailbox::Ready).ok_or_else(unknown)
            }
            kind => {
                let names =
                    || BUILT_IN.into_iter().chain(self.mailboxes.types.iter().map(|plugin| plugin.name));
                let mistake = match kind {
                    "" => "is missing".to_owned(),
                    kind => format!("{kind:?} is not known{}", hint(kind, names())),
                };
                Err(problem("type", &format!("{mistake}; allowed: {}", quoted(names()))))
            }
        }
    }
}

/// Returns the keys that a `mailbox` table may have, given the fields of the type's settings.
fn allowed_keys(fields: &[&'static str]) -> Vec<&'static str> {
    COMMON_KEYS.iter().chain(fields).copied().filter(|key| *key != ADDRESS).collect()
}

/// Returns the settings for one direction. Keys that are not among the `fields` of the type are an error.
fn with_address(
    mailbox: &MailboxConfig,
    address: &str,
    fields: Option<&'static [&'static str]>,
) -> BuildResult<toml::Table> {
    let mut table = mailbox.settings.0.clone();
    if let Some(allowed) = fields.map(allowed_keys) {
        let describe = |key: &String| {
            let suggestion = hint(key, allowed.iter().copied());
            (key.clone(), format!("unknown key{suggestion}; allowed: {}", allowed.join(", ")))
        };
        let unknown = table.keys().filter(|key| !allowed.contains(&key.as_str()));
        InvalidSettings::unless_empty(unknown.map(describe).collect())?;
    }
    table.insert(ADDRESS.to_owned(), address.into());
    Ok(table)
}

#[cfg(feature = "kafka")]
fn kafka(mailbox: &MailboxConfig, direction: &str, address: &str) -> BuildResult<Arc<dyn Mailbox>> {
    use tidewire_connectors::mailboxes::{KafkaMailbox, KafkaMailboxConfig};
    let topic = KafkaMailbox::new(deserialize(with_address(
        mailbox,
        address,
        field_names::<KafkaMailboxConfig>(),
    )?)?)?;
    Ok(Arc::new(if direction == "send" { topic.write_only() } else { topic }))
}

#[cfg(not(feature = "kafka"))]
fn kafka(_: &MailboxConfig, _: &str, _: &str) -> BuildResult<Arc<dyn Mailbox>> {
    Err(problem("type", &tidewire_connectors::missing_feature("Kafka mailboxes", "kafka")))
}
