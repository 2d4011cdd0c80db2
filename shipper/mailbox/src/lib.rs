//! Replication without a live connection. Sites exchange numbered messages through a [`Mailbox`], and need not run at the
//! same time.
//!
//! A [`MailboxSender`] runs an ordinary shipper and acts as its peer: it writes the shipper's frames to the mailbox as
//! *bundles*, and acknowledges them once they are durable there. A [`MailboxReceiver`] replays the frames to the ordinary
//! applier. Causality, rights, merged values and loop prevention therefore work as on a live link. If there is a mailbox
//! in the other direction, the receiver answers with *receipts*.
//!
//! # Invariants
//!
//! - A [`MessageId`] is never used for two different messages.
//! - Messages are encrypted, unless the peer's latest message shows that it cannot read them.
//! - A bundle is applied only if it is authentic, is addressed to this site, and continues the history that the tree
//!   has. That is decided by watermarks. Numbers only order the bundles and name them for operators.
//! - A bundle is removed only after its writes are durable in the tree, or a later bundle has replaced it. One with
//!   writes that its sender has lost is kept and reported.
//! - A tree that was deleted and created again takes no bundle of the deleted tree, unless an operator orders a seed.
//! - The sender retains its log until a receipt confirms the bundles, or for `resend_window` if there is no way back.
//!
//! # Examples
//!
//! ```
//! use tidewire_core::id::TreeName;
//! use tidewire_mailbox::{Channel, Mailbox, MemMailbox, MessageId};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let (mailbox, channel) = (MemMailbox::new(), Channel::bundles(&TreeName::new("orders")?));
//! let id = MessageId { series: 1, number: 1 };
//! mailbox.put(&channel, id, "a bundle".into()).await?;
//! assert_eq!(mailbox.list(&channel, MessageId::MIN, 10).await?, [id]);
//! assert_eq!(mailbox.get(&channel, id).await?, Some("a bundle".into()));
//! # Ok(())
//! # }
//! ```

mod bundle_reader;
#[cfg(any(test, feature = "test-util"))]
mod conformance;
mod format;
mod lineage;
mod mailbox;
mod marks;
mod memory;
mod offload;
mod pace;
mod peer;
mod peer_format;
mod pipe;
mod problem;
mod receiver;
mod sender;
mod stored;
#[cfg(test)]
mod tests;
mod unread;

pub use bundle_reader::BundleReader;
#[cfg(any(test, feature = "test-util"))]
pub use conformance::mailbox_conformance;
#[cfg(any(test, feature = "test-util"))]
pub use format::DECODERS;
pub use format::{MAX_MESSAGE_BYTES, Secret};
pub use mailbox::{Channel, Mailbox, MessageId};
pub use memory::{MailboxFaults, MemMailbox};
pub use peer::{MailboxPeer, MailboxSettings};
pub use peer_format::PeerFormat;
pub use pipe::{LinkInlet, listener, no_transport};
pub use problem::{Problem, ProblemKind};
pub use receiver::{MailboxReceiver, ReceiverStatus};
pub use sender::{MailboxSender, SenderStatus};
pub use stored::{begin_restore, damaged_keys, dismiss_kept_bundles, forget, was_used};
pub use unread::{TreeReading, UnreadMail};
