//! [`Estate`]: the names of what a lost site owned in one tree, for the report of its retirement. Does no I/O.

use serde::{Deserialize, Serialize};
use tidewire_core::id::{ClusterId, TreeName};

use crate::cluster::owned_work::{OwnedItem, WorkKind};
use crate::retirement::NameList;

/// The streams, consumers, sinks and sources that belong to a site in one tree.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct Estate {
    pub(super) streams: NameList,
    pub(super) consumers: NameList,
    pub(super) sinks: NameList,
    /// Releases up to 0.3 ignore this list, and do not store it.
    pub(super) sources: NameList,
    /// The tree itself, if the site is its home.
    pub(super) homes: NameList,
}

impl Estate {
    fn list(&mut self, kind: WorkKind) -> &mut NameList {
        match kind {
            WorkKind::Home => &mut self.homes,
            WorkKind::Stream => &mut self.streams,
            WorkKind::Consumer => &mut self.consumers,
            WorkKind::Sink => &mut self.sinks,
            WorkKind::Source => &mut self.sources,
        }
    }

    /// Keeps the longer list of a kind. A later listing may be shorter, because the heir has begun to take over.
    pub(super) fn add(&mut self, kind: WorkKind, listed: NameList) {
        let known = self.list(kind);
        if listed.count > known.count {
            *known = listed;
        }
    }

    /// Removes an item that does not move to the heir.
    pub(super) fn leave_out(&mut self, StrandedItem { kind, item, .. }: &StrandedItem) {
        let list = self.list(*kind);
        let before = list.names.len();
        list.names.retain(|name| *name != item.name);
        list.count -= (before - list.names.len()) as u64;
    }
}

/// An item of a lost site that its heir cannot take over, because the heir is not a standby for it.
pub(super) struct StrandedItem {
    pub(super) kind: WorkKind,
    pub(super) tree: TreeName,
    pub(super) item: OwnedItem,
}

impl StrandedItem {
    /// Says where the operator can take the item over.
    pub(super) fn advice(&self, lost: &ClusterId, heir: &ClusterId) -> String {
        let (noun, tree, OwnedItem { name, standbys }) = (self.kind.noun(), &self.tree, &self.item);
        let place = match standbys.iter().flatten().next() {
            Some(standby) => standby.to_string(),
            None => format!("a site to which you have added the {noun}"),
        };
        format!(
            "{noun} {name} ({tree}) still belongs to {lost}, because {heir} is not a standby for it; run `tidewire \
             {noun}s takeover {name} --tree {tree}` on {place}"
        )
    }
}
