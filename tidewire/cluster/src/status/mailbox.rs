//! [`MailboxStatus`], the part of a link's status that only mailbox peers have.

use serde::{Deserialize, Serialize};

/// The progress of one tree through a mailbox, in one direction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct MailboxStatus {
    /// The type of the mailbox, such as `dir`.
    #[serde(rename = "type")]
    pub kind: String,
    /// Whether the peer has mailboxes for both directions, so that receipts can travel.
    pub two_way: bool,
    /// The number of the last bundle that was written (when sending) or applied (when receiving).
    pub bundle: u64,
    /// When sending, the number of the last bundle that the peer has confirmed.
    pub receipted: Option<u64>,
    /// Whether this link has nothing left to do in the mailboxes. When sending, every write is in a bundle. When
    /// receiving, every bundle has been read and answered.
    #[serde(default)]
    pub complete: bool,
    /// When the last new message from the peer was read, in milliseconds since 1970.
    pub last_heard_ms: Option<u64>,
    /// What holds the link up, such as `missing`, `truncated` or `unavailable`. The link's `reason` has the details.
    pub problem: Option<String>,
    /// The number of the bundle that the problem is about.
    pub problem_bundle: Option<u64>,
    /// When receiving, how many bundles were ignored since the link started, because they arrived twice or a later one
    /// had replaced them.
    #[serde(default)]
    pub repeated: u64,
    /// The number of the last such bundle.
    pub last_repeated: Option<u64>,
    /// When receiving, why the last rejected message was rejected, even if it does not hold the link up.
    pub last_rejected: Option<String>,
}
