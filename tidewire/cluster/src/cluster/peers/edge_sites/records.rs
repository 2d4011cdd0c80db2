//! [`EdgeRecord`]: what a hub wants of one edge site and has heard from it, and how both travel and are stored.

use std::collections::BTreeSet;

use prost::Message;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::small_map::SmallMap;

use super::messages::{EdgeReport, HubMessage};
use crate::cluster::peers::links::{Links, LinksState};
use crate::config::{Dial, EdgeSettings, Peer, TreeConfig};

/// The stored facts about an edge site.
#[derive(Clone, PartialEq, Message)]
pub(super) struct EdgeRecord {
    /// [`EdgeSettings`] as TOML, or empty.
    #[prost(string, tag = "1")]
    settings: String,
    #[prost(uint64, tag = "2")]
    pub(super) number: u64,
    /// A renewed certificate as PEM, until the site presents it.
    #[prost(string, tag = "3")]
    pub(super) renewal: String,
    #[prost(uint64, tag = "4")]
    renewal_expires_ms: u64,
    /// Whether the site has ever called.
    #[prost(bool, tag = "5")]
    pub(super) has_called: bool,
    /// Its last report. Release 0.6 sends none.
    #[prost(message, optional, tag = "6")]
    pub(super) report: Option<EdgeReport>,
    /// When the certificate that it last presented expires.
    #[prost(uint64, optional, tag = "7")]
    pub(super) certificate_expires_ms: Option<u64>,
}

#[derive(Default)]
pub(in crate::cluster::peers) struct EdgeRecords {
    pub(super) by_site: SmallMap<ClusterId, EdgeRecord>,
    /// The sites whose calls have changed their records since those were stored.
    unstored: BTreeSet<ClusterId>,
}

impl Links {
    pub(in crate::cluster::peers) async fn load_edge_records(&self) -> Result<(), Error> {
        let prefix = keys::EDGE_SITE.prefix();
        let records = self.context.meta.list(prefix).await?.into_iter().filter_map(|(key, value)| {
            Some((ClusterId::new(&key[prefix.len()..]).ok()?, EdgeRecord::decode(value).ok()?))
        });
        self.state.lock().edges.by_site = records.collect();
        Ok(())
    }

    /// Sets the message that each edge site gets when it calls.
    pub(in crate::cluster::peers) fn update_hub_messages(&self, state: &LinksState) {
        state.roll.peers().for_each(|(id, _)| self.update_hub_message(id, state));
    }

    /// A site that is paused or sealed may have been stolen, and gets no message.
    fn update_hub_message(&self, id: &ClusterId, state: &LinksState) {
        let Some(entry) = state.roll.get(id) else { return };
        let Some(peer) = entry.peer().filter(|peer| peer.dial == Dial::In) else { return };
        let is_trusted = !entry.note.paused && entry.active().is_some();
        let message = if is_trusted { self.message_for(id, peer, state) } else { HubMessage::default() };
        self.transports.offered_by(peer).links.set_message(message.encode_to_vec().into());
    }

    fn message_for(&self, id: &ClusterId, peer: &Peer, state: &LinksState) -> HubMessage {
        let (record, trees) = (state.edges.by_site.get(id), peer.limited_trees());
        let is_sent = |name: &&str| {
            TreeName::new(name).is_ok_and(|tree| peer.gets(&tree)) && self.trees.deleted_at(name).is_none()
        };
        HubMessage {
            settings: record.map(|record| record.settings.clone()).unwrap_or_default(),
            certificate: record.map(|record| record.renewal.clone()).unwrap_or_default(),
            sends_all_trees: trees.is_none(),
            sent_trees: trees.into_iter().flatten().filter(is_sent).map(str::to_owned).collect(),
        }
    }

    /// Enters the newest calls of the edge sites into their records.
    pub(super) fn read_calls(&self, state: &mut LinksState) {
        let LinksState { roll, edges, shippers, .. } = state;
        for (id, peer, _) in roll.active().filter(|(_, peer, paused)| peer.dial == Dial::In && !paused) {
            let Some(heard) = self.transports.offered_by(peer).links.take_heard() else { continue };
            let record = edges.by_site.entry(id.clone()).or_default();
            let before = record.clone();
            record.report = (!heard.report.is_empty()).then(|| EdgeReport::from_bytes(heard.report));
            (record.has_called, record.certificate_expires_ms) = (true, heard.certificate_expires_ms);
            if heard.certificate_expires_ms >= Some(record.renewal_expires_ms) {
                record.renewal.clear();
            }
            if record.number > 0 && record.applied_number() != before.applied_number() {
                // It may have refused a tree that it has now.
                let own =
                    shippers.iter().filter(|((peer, _), shipper)| peer == id && shipper.failure().is_some());
                own.for_each(|(_, shipper)| shipper.restart());
            }
            edges.unstored.extend((*record != before).then(|| id.clone()));
        }
    }

    /// Stores the records that calls have changed, in one commit.
    pub(in crate::cluster::peers) async fn store_edge_records(&self) -> Result<(), Error> {
        let _turn = self.storing_edges.lock().await;
        let (sites, changes) = {
            let mut state = self.state.lock();
            self.read_calls(&mut state);
            let sites = std::mem::take(&mut state.edges.unstored);
            let changes: Vec<_> = sites.iter().map(|id| change_to(id, state.edges.by_site.get(id))).collect();
            (sites, changes)
        };
        if !changes.is_empty() {
            let stored = self.context.meta.commit(changes).await;
            stored.inspect_err(|_| self.state.lock().edges.unstored.extend(sites))?;
        }
        Ok(())
    }

    /// Makes a change of head office visible to the edge site, runs `work`, and stores the change.
    ///
    /// After a crash, the hub thus never has the number of new settings without their rights, and `doctor` notices.
    async fn change_edge_record(
        &self,
        id: &ClusterId,
        change: impl FnOnce(&mut EdgeRecord),
        work: impl Future<Output = Result<(), Error>>,
    ) -> Result<(), Error> {
        let _turn = self.storing_edges.lock().await;
        let (before, after) = {
            let mut state = self.state.lock();
            let record = state.edges.by_site.entry(id.clone()).or_default();
            let before = record.clone();
            change(record);
            let after = record.clone();
            self.update_hub_message(id, &state);
            (before, after)
        };
        let stored = async {
            work.await?;
            Ok(self.context.meta.commit(vec![change_to(id, Some(&after))]).await?)
        };
        stored.await.inspect_err(|_| {
            let mut state = self.state.lock();
            state.edges.by_site.insert(id.clone(), before);
            self.update_hub_message(id, &state);
        })
    }

    /// Forgets a removed peer, because another site may take its name.
    pub(in crate::cluster::peers) async fn forget_edge_record(&self, id: &ClusterId) -> Result<(), Error> {
        let _turn = self.storing_edges.lock().await;
        if self.state.lock().edges.by_site.contains_key(id) {
            self.context.meta.commit(vec![change_to(id, None)]).await?;
            self.state.lock().edges.by_site.remove(id);
        }
        Ok(())
    }

    /// Returns the settings that this hub has for its edge sites.
    pub(in crate::cluster) fn edge_settings(&self) -> Vec<(ClusterId, EdgeSettings)> {
        let records = self.state.lock().edges.by_site.clone();
        records
            .into_iter()
            .filter_map(|(id, record)| Some((id, toml::from_str(&record.settings).ok()?)))
            .collect()
    }

    /// Returns the settings of a peer that dials in and is not sealed.
    pub(in crate::cluster) fn edge_peer(&self, id: &ClusterId) -> Result<Peer, Error> {
        self.active_peer(id)?;
        let peer = self.state.lock().roll.peer(id)?.clone();
        if peer.dial != Dial::In {
            return Err(Error::new(
                ErrorKind::Invalid,
                format!("{id} is not an edge site, because it lacks dial = \"in\""),
            ));
        }
        Ok(peer)
    }

    /// Stores an edge site's settings, and gives it the rights that they need. Repeating the call completes it.
    pub(in crate::cluster) async fn set_edge(
        &self,
        id: &ClusterId,
        settings: &EdgeSettings,
    ) -> Result<(), Error> {
        let _one = self.context.lock_settings().await?;
        let (peer, rights) = (self.edge_peer(id)?, settings.rights_of(id.as_str()));
        let invalid = |problem: String| Error::new(ErrorKind::Invalid, format!("edge site {id}: {problem}"));
        let is_same = rights.len() == peer.rights.len() && rights.iter().all(|it| peer.rights.contains(it));
        let problem = settings.problem(id.as_str(), self.dials_urls).or_else(|| {
            let mut added =
                settings.trees.iter().filter(|tree| peer.rights.iter().all(|it| it.tree != tree.name));
            added.find_map(|tree| self.sharing_problem(tree))
        });
        let other_rights = || "it must have `rights`, and write only the tree of its own name".to_owned();
        let problem = (!peer.takes_edge_settings()).then(other_rights).or(problem);
        problem.map_or(Ok(()), |problem| Err(invalid(problem)))?;
        let text = toml::to_string(settings).map_err(|error| invalid(error.to_string()))?;
        let stored = self.state.lock().edges.by_site.get(id).cloned().unwrap_or_default();
        if settings.number < stored.number || settings.number == stored.number && text != stored.settings {
            let message =
                format!("this hub has newer settings for {id}; use a number above {}", stored.number);
            return Err(Error::new(ErrorKind::Conflict, message));
        }
        if !is_same {
            self.kept(id)?;
        }
        let change = |record: &mut EdgeRecord| {
            (record.settings, record.number) = (text, settings.number);
            record.report.iter_mut().for_each(|report| report.settings_refusal.clear());
        };
        let mut peer = Peer { rights, ..peer };
        peer.read_prefixes.retain(|tree, _| settings.trees.iter().any(|kept| kept.name == *tree));
        let grant = async {
            if is_same {
                return Ok(());
            }
            let replaced = self.replace_kept_locked(id, peer).await;
            // Reconnect even after a failure, which may have come after the links were closed.
            self.start_missing().await.and(replaced)
        };
        // The site hears of the settings first, so that it has a tree by the time that it is sent.
        let _changing = self.changing.lock().await;
        self.change_edge_record(id, change, grant).await
    }

    fn sharing_problem(&self, wanted: &TreeConfig) -> Option<String> {
        let name = &wanted.name;
        let Some(tree) = self.trees.find(name) else {
            return Some(format!("there is no tree {name} on this hub"));
        };
        if ClusterId::new(name).is_ok_and(|site| self.is_edge_site(&site)) {
            return Some(format!("{name} is the tree of an edge site"));
        }
        let partitions = tree.identity().partitions;
        (partitions != wanted.partitions)
            .then(|| format!("tree {name} has {partitions} partitions on this hub"))
    }

    /// Stores a renewed certificate, which the caller has verified.
    pub(in crate::cluster) async fn renew_edge(
        &self,
        id: &ClusterId,
        certificate: &str,
        expires_ms: u64,
    ) -> Result<(), Error> {
        let change = |record: &mut EdgeRecord| {
            let is_later = record.certificate_expires_ms < Some(expires_ms);
            record.renewal = if is_later { certificate.to_owned() } else { String::new() };
            record.renewal_expires_ms = expires_ms;
            record.report.iter_mut().for_each(|report| report.certificate_refusal.clear());
        };
        self.change_edge_record(id, change, async { Ok(()) }).await
    }
}

impl EdgeRecord {
    pub(super) fn applied_number(&self) -> u64 {
        self.report.as_ref().map_or(0, |report| report.applied_number)
    }
}

fn change_to(id: &ClusterId, record: Option<&EdgeRecord>) -> MetaChange {
    let key = keys::EDGE_SITE.of(id);
    match record {
        Some(record) => MetaChange::put(key, record.encode_to_vec()),
        None => MetaChange::delete(key),
    }
}
