//! The messages between sessions and their applier: sessions send [`Input`], and the applier publishes a [`View`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidewire_core::dead_letters::Letter;
use tidewire_core::id::{ClusterId, OriginTag};
use tidewire_core::transport::pages::Page;
use tidewire_core::tree::Progress;

use crate::admission::budget::Permit;
use crate::admission::gate::Waiting;
use crate::links::port::Port;
use crate::protocol::heartbeat::Heartbeat;
use crate::protocol::pause::Stall;

/// A message of a session.
#[derive(Debug)]
pub(crate) enum Input {
    Page(Page, Permit, Vec<Letter>),
    Heartbeat(Heartbeat),
}

/// The progress of the tree after a round of the applier.
#[derive(Clone, Debug, Default)]
pub(crate) struct View {
    /// The applied progress.
    pub(crate) progress: Progress,
    /// The groups that wait for dependencies.
    pub(crate) waiting: Vec<Waiting>,
    /// For each origin with records that are not applied yet, the number of records received in all.
    pub(crate) received: BTreeMap<OriginTag, u64>,
    /// The origins whose writes neighbours are asked for.
    pub(crate) wanted: BTreeSet<OriginTag>,
    /// The peer that is asked for a seed, to get writes that cannot be forwarded.
    pub(crate) seed_from: Option<ClusterId>,
    /// Why the tree is currently not accepting writes.
    pub(crate) stalled: Option<Arc<Stall>>,
    /// Whether the applier has stopped.
    pub(crate) closed: bool,
    /// Incremented by each imported seed and each change of interest. A session from an earlier epoch has outdated
    /// positions or an outdated filter.
    pub(crate) epoch: u64,
}

impl View {
    /// The groups that wait for dependencies, of the origins that a link carries.
    pub(crate) fn waiting<'a>(&'a self, port: &'a Port) -> impl Iterator<Item = &'a Waiting> + 'a {
        self.waiting.iter().filter(|waiting| port.carries(waiting.origin))
    }
}
