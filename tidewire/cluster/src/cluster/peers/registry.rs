//! [`PeerRegistry`]: the only list of the peers that this site replicates with.
//!
//! A peer is either *listed* in the configuration (by the file or by the embedding program) or *kept*: added
//! by an admin command and stored in the metadata. Whether a peer is paused or sealed is stored for both
//! kinds. A change takes effect only after it has been stored.

mod index;

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::meta::{MetaChange, MetaStore, keys};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::{LogView, Members, Tree};

use self::index::RegistryIndex;
use crate::config::{Dial, Peer};
use crate::status::{Member, PeerSource};

/// The number of peers that an error message lists.
const NAMED_PEERS: usize = 20;

/// The stored facts about one cluster, as TOML.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(in crate::cluster) struct StoredPeer {
    /// Whether its links are paused.
    pub(in crate::cluster) paused: bool,
    /// Whether it is sealed, so that it is not waited for and its writes are refused.
    pub(in crate::cluster) sealed: bool,
    /// Added at run time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::cluster) kept: Option<Peer>,
}

/// One peer in the registry.
#[derive(Clone, Debug, Default)]
pub(in crate::cluster) struct PeerEntry {
    /// As the configuration file or the program lists it.
    pub(super) listed: Option<Peer>,
    /// The stored facts about it.
    pub(in crate::cluster) note: StoredPeer,
    /// Why the stored settings are invalid, if they are. Nothing is replicated with such a peer, but logs are still
    /// retained for it.
    pub(super) bad: Option<String>,
    /// Whether `members.toml` lists it as retired. It then has no links until it is resumed or this site restarts.
    pub(in crate::cluster) is_ignored: bool,
}

impl PeerEntry {
    /// How writes are exchanged with it, if it is a peer at all.
    pub(in crate::cluster) fn peer(&self) -> Option<&Peer> {
        self.listed.as_ref().or(self.note.kept.as_ref()).filter(|_| self.bad.is_none())
    }

    /// Like [`peer`](Self::peer), but `None` if the site is sealed or ignored.
    pub(super) fn active(&self) -> Option<&Peer> {
        self.peer().filter(|_| !self.note.sealed && !self.is_ignored)
    }
}

/// All known clusters, by name.
#[derive(Clone, Debug, Default)]
pub(in crate::cluster) struct PeerRegistry {
    entries: SmallMap<ClusterId, PeerEntry>,
    /// Built when it is first needed after a change.
    index: OnceLock<Arc<RegistryIndex>>,
}

impl PeerRegistry {
    /// Loads the stored peers.
    ///
    /// # Errors
    /// When the metadata cannot be read.
    pub(in crate::cluster) async fn read(meta: &dyn MetaStore) -> Result<Self, Error> {
        let mut roll = SmallMap::new();
        for (key, value) in meta.list(keys::PEER.prefix()).await? {
            let read =
                std::str::from_utf8(&value).ok().and_then(|text| toml::from_str::<StoredPeer>(text).ok());
            let Ok(id) = ClusterId::new(&key[keys::PEER.prefix().len()..]) else {
                tracing::error!(key, "the metadata has a peer whose name is not valid; it is ignored");
                continue;
            };
            let unread =
                || format!("cannot read the metadata entry {key}; a newer version may have written it");
            let bad = read.is_none().then(unread);
            roll.insert(id, PeerEntry { note: read.unwrap_or_default(), bad, ..PeerEntry::default() });
        }
        Ok(Self { entries: roll, index: OnceLock::new() })
    }

    fn entries_mut(&mut self) -> &mut SmallMap<ClusterId, PeerEntry> {
        self.index.take();
        &mut self.entries
    }

    pub(super) fn index(&self) -> &RegistryIndex {
        self.index.get_or_init(|| Arc::new(RegistryIndex::of(&self.entries)))
    }

    /// Returns the registry without the edge sites that neither exchange a tree nor have written to it.
    pub(super) fn for_tree(&self, tree: &Tree) -> Self {
        let origins = tree.origins();
        let ids = self
            .index()
            .sites_of(tree.identity().tree.as_str())
            .iter()
            .chain(origins.iter().map(|(id, _)| id));
        let entries =
            BTreeSet::from_iter(ids).into_iter().filter_map(|id| Some((id.clone(), self.get(id)?.clone())));
        Self { entries: entries.collect(), index: OnceLock::new() }
    }

    /// Like [`active`](Self::active), but without the edge sites that are limited to other trees.
    pub(in crate::cluster) fn active_in(
        &self,
        tree: &TreeName,
    ) -> impl Iterator<Item = (&ClusterId, &Peer, bool)> {
        self.active_among(self.index().sites_of(tree.as_str()))
    }

    /// Like [`active`](Self::active), but only the peers with a mailbox.
    pub(in crate::cluster) fn active_by_mailbox(&self) -> impl Iterator<Item = (&ClusterId, &Peer, bool)> {
        self.active_among(&self.index().general).filter(|(_, peer, _)| peer.mailbox.is_some())
    }

    fn active_among<'a>(
        &'a self,
        ids: &'a [ClusterId],
    ) -> impl Iterator<Item = (&'a ClusterId, &'a Peer, bool)> {
        ids.iter()
            .filter_map(|id| self.get(id).and_then(|entry| Some((id, entry.active()?, entry.note.paused))))
    }

    /// Merges the stored facts into the peers that are already listed.
    pub(super) fn remember(&mut self, remembered: Self) {
        for (id, entry) in remembered.entries {
            let known = self.entries_mut().entry(id).or_default();
            (known.note, known.bad) = (entry.note, entry.bad);
        }
    }

    /// Disables the stored peers that fail `check`. Returns all disabled peers with their reasons.
    pub(in crate::cluster) fn doubt(
        &mut self,
        check: impl Fn(&Peer) -> Result<(), Error>,
    ) -> Vec<(ClusterId, String)> {
        for entry in self.entries_mut().values_mut().filter(|entry| entry.bad.is_none()) {
            let broken = entry.note.kept.as_ref().and_then(|kept| check(kept).err());
            entry.bad = broken.map(|error| error.to_string());
        }
        self.doubtful().map(|(id, why)| (id.clone(), why.to_owned())).collect()
    }

    /// The peers that are set aside, and why.
    pub(in crate::cluster) fn doubtful(&self) -> impl Iterator<Item = (&ClusterId, &str)> {
        self.entries.iter().filter_map(|(id, entry)| Some((id, entry.bad.as_deref()?)))
    }

    pub(in crate::cluster) fn get(&self, id: &ClusterId) -> Option<&PeerEntry> {
        self.entries.get(id)
    }

    /// The stored facts about a cluster.
    pub(super) fn note(&self, id: &ClusterId) -> StoredPeer {
        self.entries.get(id).map(|entry| entry.note.clone()).unwrap_or_default()
    }

    /// The peer of this name.
    ///
    /// # Errors
    /// `NotFound`, with who is there.
    pub(in crate::cluster) fn peer(&self, id: &ClusterId) -> Result<&Peer, Error> {
        self.entries.get(id).and_then(PeerEntry::peer).ok_or_else(|| {
            let mut names: Vec<&str> =
                self.peers().map(|(id, _)| id.as_str()).take(NAMED_PEERS + 1).collect();
            names.iter_mut().skip(NAMED_PEERS).for_each(|name| *name = "and more");
            let there = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
            Error::new(ErrorKind::NotFound, format!("there is no peer {id}; known peers: {there}"))
        })
    }

    pub(in crate::cluster) fn is_edge_site(&self, id: &ClusterId) -> bool {
        self.get(id).and_then(PeerEntry::peer).is_some_and(|peer| peer.dial == Dial::In)
    }

    /// Lists a peer, or takes it off the list.
    pub(in crate::cluster) fn list(&mut self, id: &ClusterId, peer: Option<Peer>) {
        self.entries_mut().entry(id.clone()).or_default().listed = peer;
        self.tidy(id);
    }

    /// Sets whether a peer is ignored. The peer may be listed or loaded later.
    pub(in crate::cluster) fn set_ignored(&mut self, id: &ClusterId, is_ignored: bool) {
        self.entries_mut().entry(id.clone()).or_default().is_ignored = is_ignored;
    }

    /// Replaces the stored facts about a site in memory.
    pub(super) fn set_note(&mut self, id: &ClusterId, note: StoredPeer) {
        let entry = self.entries_mut().entry(id.clone()).or_default();
        (entry.note, entry.bad) = (note, None);
        self.tidy(id);
    }

    fn tidy(&mut self, id: &ClusterId) {
        if self.entries.get(id).is_some_and(|entry| {
            entry.listed.is_none() && entry.note == StoredPeer::default() && entry.bad.is_none()
        }) {
            self.entries_mut().remove(id);
        }
    }

    /// The peers, whether or not they are paused or sealed.
    pub(in crate::cluster) fn peers(&self) -> impl Iterator<Item = (&ClusterId, &Peer)> + Clone {
        self.entries.iter().filter_map(|(id, entry)| Some((id, entry.peer()?)))
    }

    /// The peers that are not sealed out, and whether each is paused.
    pub(in crate::cluster) fn active(&self) -> impl Iterator<Item = (&ClusterId, &Peer, bool)> {
        self.entries.iter().filter_map(|(id, entry)| Some((id, entry.active()?, entry.note.paused)))
    }

    /// The sealed clusters.
    pub(in crate::cluster) fn sealed(&self) -> impl Iterator<Item = &ClusterId> {
        self.index().sealed.iter()
    }

    /// Whether a tree is sent to a cluster, so that its log is held for it: also while it is paused.
    pub(in crate::cluster) fn sends(&self, id: &ClusterId, tree: &TreeName) -> bool {
        let entry = self.entries.get(id);
        let sends = |peer: &Peer| peer.gets(tree);
        entry.is_some_and(|entry| {
            entry.bad.is_some() && !entry.note.sealed || entry.active().is_some_and(sends)
        })
    }

    /// The clusters that a tree is sent to.
    pub(in crate::cluster) fn receivers(&self, tree: &TreeName) -> BTreeSet<ClusterId> {
        self.index().sites_of(tree.as_str()).iter().filter(|id| self.sends(id, tree)).cloned().collect()
    }

    /// The members of a tree, and the sealed ones.
    pub(super) fn members(&self, tree: &TreeName) -> Members {
        // A peer that never sends here is not waited for; if the log holds writes of it, it counts all the same.
        let joined = self.active().filter(|(_, peer, _)| peer.brings(tree)).map(|(id, ..)| id);
        let doubtful = self.doubtful().filter(|(id, _)| !self.note(id).sealed).map(|(id, _)| id);
        Members {
            joined: joined.chain(doubtful).cloned().collect(),
            sealed: self.sealed().cloned().collect(),
        }
    }

    /// All known clusters, for people and programs.
    pub(in crate::cluster) fn show(&self) -> Vec<Member> {
        let show = |(id, entry): (&ClusterId, &PeerEntry)| Member {
            id: id.to_string(),
            source: match (&entry.listed, &entry.note.kept) {
                (Some(_), _) => PeerSource::Listed,
                (None, Some(_)) => PeerSource::Kept,
                (None, None) => PeerSource::None,
            },
            paused: entry.note.paused,
            sealed: entry.note.sealed,
            // Nothing is forwarded to a peer that nothing is sent to, whatever the default says.
            peer: entry.peer().map(|peer| {
                peer.clone().forward(if peer.sends() { peer.forwarding() } else { false.into() })
            }),
        };
        self.entries.iter().map(show).collect()
    }
}

/// Stores the facts about a site durably.
///
/// # Errors
/// Fails if the metadata cannot be written. The previous facts then remain.
pub(in crate::cluster) async fn store(
    meta: &Arc<dyn MetaStore>,
    id: &ClusterId,
    note: &StoredPeer,
) -> Result<(), Error> {
    let key = keys::PEER.of(id);
    let change = if *note == StoredPeer::default() {
        MetaChange::delete(key)
    } else {
        let text = toml::to_string(note).map_err(|error| {
            Error::new(ErrorKind::Invalid, format!("cannot store the settings of peer {id}"))
                .with_source(error)
        })?;
        MetaChange::put(key, text.into_bytes())
    };
    Ok(meta.commit(vec![change]).await?)
}

#[cfg(test)]
mod tests {
    use tidewire_core::meta::MemMeta;

    use super::*;

    fn id(name: &str) -> ClusterId {
        ClusterId::new(name).expect("a name")
    }

    #[tokio::test]
    async fn the_empty_lists_that_earlier_releases_stored_still_mean_no_limit() {
        let meta: Arc<dyn MetaStore> = Arc::new(MemMeta::new());
        let text = "[kept]\nid = 'b'\nurl = 'http://127.0.0.1:1'\ntrees = []\nrights = []\n";
        meta.commit(vec![MetaChange::put(keys::PEER.of(id("b")), text.as_bytes().to_vec())])
            .await
            .expect("stored");
        let registry = PeerRegistry::read(meta.as_ref()).await.expect("read");
        assert_eq!(registry.note(&id("b")).kept, Some(Peer::new("b", "http://127.0.0.1:1")));
    }

    #[tokio::test]
    async fn what_is_remembered_is_read_again_and_an_empty_note_is_nothing() {
        let meta: Arc<dyn MetaStore> = Arc::new(MemMeta::new());
        let peer = Peer { trees: vec!["t".into()], ..Peer::new("b", "http://127.0.0.1:1") };
        let kept = StoredPeer { kept: Some(peer.clone()), ..StoredPeer::default() };
        let sealed = StoredPeer { sealed: true, paused: true, kept: None };
        store(&meta, &id("b"), &kept).await.expect("stored");
        store(&meta, &id("c"), &sealed).await.expect("stored");
        store(&meta, &id("d"), &StoredPeer::default()).await.expect("stored");
        let roll = PeerRegistry::read(meta.as_ref()).await.expect("read");
        assert_eq!(roll.note(&id("b")), kept);
        assert_eq!(roll.note(&id("c")), sealed);
        assert_eq!((roll.show().len(), roll.peers().count()), (2, 1));
        assert_eq!(roll.peer(&id("b")).expect("a peer"), &peer);
        store(&meta, &id("b"), &StoredPeer::default()).await.expect("stored");
        assert_eq!(PeerRegistry::read(meta.as_ref()).await.expect("read").show().len(), 1);
    }

    #[tokio::test]
    async fn what_nobody_can_read_is_no_empty_roll() {
        let meta: Arc<dyn MetaStore> = Arc::new(MemMeta::new());
        let change = MetaChange::put("peer/b", "paused = true\nsince = 7\n");
        meta.commit(vec![change]).await.expect("stored");
        let mut roll = PeerRegistry::read(meta.as_ref()).await.expect("read");
        let (doubtful, tree) = (roll.doubt(|_| Ok(())), TreeName::new("t").expect("a name"));
        assert!(doubtful.len() == 1 && doubtful[0].1.contains("peer/b"), "{doubtful:?}");
        // It may have been paused or sealed: the configuration that lists it does not say.
        roll.list(&id("b"), Some(Peer::new("b", "http://127.0.0.1:1")));
        assert_eq!(roll.active().count(), 0);
        assert!(roll.sends(&id("b"), &tree) && roll.members(&tree).joined.contains(&id("b")));
        roll.set_note(&id("b"), StoredPeer::default());
        assert_eq!(roll.active().count(), 1);
    }

    #[test]
    fn what_is_listed_wins_over_what_is_kept_and_a_sealed_cluster_is_no_member() {
        let mut roll = PeerRegistry::default();
        let (old, new) = (Peer::new("b", "http://127.0.0.1:1"), Peer::new("b", "http://127.0.0.1:2"));
        roll.set_note(&id("b"), StoredPeer { kept: Some(old.clone()), ..StoredPeer::default() });
        roll.list(&id("b"), Some(new.clone()));
        assert_eq!(roll.peer(&id("b")).expect("a peer"), &new);
        roll.list(&id("b"), None);
        assert_eq!(roll.peer(&id("b")).expect("a peer"), &old);
        let tree = TreeName::new("t").expect("a name");
        assert!(roll.sends(&id("b"), &tree) && roll.members(&tree).joined.contains(&id("b")));
        roll.set_note(&id("b"), StoredPeer { sealed: true, kept: Some(old), ..StoredPeer::default() });
        assert!(!roll.sends(&id("b"), &tree), "a log holds nothing for a sealed cluster");
        let members = roll.members(&tree);
        assert!(members.joined.is_empty() && members.sealed.contains(&id("b")));
        roll.set_note(&id("b"), StoredPeer::default());
        assert!(roll.show().is_empty());
    }
}
