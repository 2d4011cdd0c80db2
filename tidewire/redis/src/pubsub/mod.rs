//! Pub/sub and keyspace events. They need a tree with a single writer, whose clients all reach one process.
//!
//! `PUBLISH` runs like a write. Its decision only *stages* the message, because a decision can run twice or fail to
//! commit. The broker delivers the committed messages in the order of their decisions.

mod broker;
mod commands;
pub(crate) mod events;
mod inbox;
mod outbox;
mod subscriptions;

use tidewire_core::tree::Tree;

pub(crate) use self::broker::{Broker, StagedMessage};
pub(crate) use self::commands::{COMMANDS, check_subscriber_command, subscriber_ping};
pub(crate) use self::outbox::Outbox;
pub(crate) use self::subscriptions::Subscriptions;
use crate::error::CommandError;

/// The three separate kinds of subscriptions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TopicKind {
    Channel,
    Pattern,
    Shard,
}

impl TopicKind {
    const ALL: [Self; 3] = [Self::Channel, Self::Pattern, Self::Shard];

    /// Returns the prefix of `subscribe`, `unsubscribe` and `message`.
    fn prefix(self) -> &'static str {
        ["", "p", "s"][self as usize]
    }
}

/// Checks that all clients of the tree reach this process.
fn check_single_writer(tree: &Tree) -> Result<(), CommandError> {
    let name = &tree.identity().tree;
    if !tree.is_single_writer() {
        return Err(CommandError::new(format_args!(
            "pub/sub needs one site that all clients reach, but several sites write to tree {name}; set `home` for \
             the tree on every site, because `local_conditions` does not cover pub/sub"
        )));
    }
    if !tree.home().accepts_writes() {
        return Err(CommandError::loading(format_args!("the home of tree {name} is moving")));
    }
    Ok(())
}
