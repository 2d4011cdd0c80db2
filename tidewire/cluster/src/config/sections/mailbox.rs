//! The `mailbox` setting of a peer, and what it implies for the peer's other settings.

use std::path::PathBuf;
use std::time::Duration;

use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize};

use crate::config::{Forward, HumanDuration, Peer, ProviderSettings};

/// The name with which the links of mailbox receivers are labelled, as those of a plugin transport are with its name.
pub(crate) const MAILBOX_TRANSPORT: &str = "(mailbox)";
/// The default of `interval`.
const INTERVAL: Duration = Duration::from_secs(1);
/// The default of `resend_window`.
const RESEND_WINDOW: Duration = Duration::from_secs(7 * 24 * 3_600);
/// The default of `expect_every`.
const EXPECT_EVERY: Duration = Duration::from_secs(3_600);

/// The mailboxes through which a peer is reached when there is no connection to it. Each carries one direction.
///
/// Later versions may add fields, so create it with [`new`](Self::new).
///
/// # Examples
///
/// ```
/// # extern crate tidewire_cluster as tidewire;
/// use tidewire::config::{MailboxConfig, Peer};
///
/// let mailbox = MailboxConfig {
///     send: Some("/media/out".to_owned()),
///     receive: Some("/media/in".to_owned()),
///     secret_file: Some("ship-7.secret".into()),
///     ..MailboxConfig::new("dir")
/// };
/// assert!(Peer::by_mailbox("ship-7", mailbox).url.is_none());
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct MailboxConfig {
    /// The type of the mailboxes: `dir`, `kafka`, `store`, the name of a plugin, or `provided` for those given to
    /// [`ClusterBuilder::named_mailbox`](crate::ClusterBuilder::named_mailbox).
    #[serde(rename = "type", skip_serializing_if = "String::is_empty")]
    pub kind: String,
    /// The address of the mailbox that this site writes to, such as a directory or a topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub send: Option<String>,
    /// The address of the mailbox that the peer writes to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub receive: Option<String>,
    /// The file with the secret that encrypts and authenticates messages. Both sites need the same secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_file: Option<PathBuf>,
    /// How often new writes and receipts are written, and an empty mailbox is checked. Defaults to 1 s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval: Option<HumanDuration>,
    /// The settings that depend on the type, such as `brokers`.
    #[serde(flatten)]
    pub settings: ProviderSettings,
}

// A derived implementation would not say which key has a wrong value.
impl<'de> Deserialize<'de> for MailboxConfig {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        fn take<T: DeserializeOwned, E: Error>(table: &mut toml::Table, key: &str) -> Result<Option<T>, E> {
            let value = table.remove(key).map(T::deserialize).transpose();
            value.map_err(|error: toml::de::Error| E::custom(format!("mailbox.{key}: {}", error.message())))
        }
        let mut table = toml::Table::deserialize(deserializer)?;
        Ok(Self {
            kind: take::<String, D::Error>(&mut table, "type")?.unwrap_or_default(),
            send: take::<_, D::Error>(&mut table, "send")?,
            receive: take::<_, D::Error>(&mut table, "receive")?,
            secret_file: take::<_, D::Error>(&mut table, "secret_file")?,
            interval: take::<_, D::Error>(&mut table, "interval")?,
            settings: ProviderSettings(table),
        })
    }
}

impl MailboxConfig {
    /// Creates settings of the given type, without addresses.
    pub fn new(kind: impl Into<String>) -> Self {
        Self { kind: kind.into(), ..Self::default() }
    }

    pub(crate) fn interval_or_default(&self) -> Duration {
        self.interval.map_or(INTERVAL, HumanDuration::get)
    }

    /// Returns the addresses that are set, each with its key.
    #[doc(hidden)]
    pub fn addresses(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let both = [("send", &self.send), ("receive", &self.receive)];
        both.into_iter().filter_map(|(key, address)| Some((key, address.as_deref()?)))
    }
}

impl Peer {
    /// Creates a peer that replicates all trees through mailboxes.
    pub fn by_mailbox(id: impl Into<String>, mailbox: MailboxConfig) -> Self {
        Self { mailbox: Some(mailbox), ..Self::with_defaults(id.into()) }
    }

    /// Whether this site sends writes to the peer. A mailbox peer also needs an address for that.
    #[doc(hidden)]
    pub fn sends(&self) -> bool {
        self.send && self.mailbox.as_ref().is_none_or(|mailbox| mailbox.send.is_some())
    }

    /// Whether this site accepts writes from the peer. A mailbox peer also needs an address for that.
    pub(crate) fn receives(&self) -> bool {
        self.receive && !self.is_never_heard()
    }

    /// Whether the peer has no way back to this site, so that nothing may wait for it.
    pub(crate) fn is_never_heard(&self) -> bool {
        self.mailbox.as_ref().is_some_and(|mailbox| mailbox.receive.is_none())
    }

    /// Returns which writes are forwarded. A mailbox peer cannot request any, so by default it gets all.
    pub(crate) fn forwarding(&self) -> Forward {
        match self.forward {
            Forward::OnDemand if self.mailbox.is_some() => Forward::Always,
            forward => forward,
        }
    }

    pub(crate) fn resend_window_or_default(&self) -> Duration {
        self.resend_window.map_or(RESEND_WINDOW, HumanDuration::get)
    }

    pub(crate) fn expect_every_or_default(&self) -> Duration {
        self.expect_every.map_or(EXPECT_EVERY, HumanDuration::get)
    }
}
