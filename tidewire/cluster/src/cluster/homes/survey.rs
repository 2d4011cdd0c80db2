//! [`HomeSurvey`]: reads the facts about this site and the others on which the home of a tree depends.

use std::collections::{BTreeMap, BTreeSet};

use tidewire_core::causal::VersionVector;
use tidewire_core::id::{ClusterId, Hlc, OriginTag};
use tidewire_core::tree::{Consistency, LogView, Tree};

use super::registry::TreeHomes;
use crate::cluster::peers::links::PEER;
use crate::cluster::site_tree::home::messages::{HomeBulletin, HomeTerm, StoredHome};
use crate::cluster::site_tree::home::wait::{HomeWait, OtherSite, SiteVoice, WaitNeeds};
use crate::config::{OnStall, Peer, TreeConfig};
use crate::retirement::RetirementStage;

#[derive(Clone, Copy)]
pub(super) struct HomeSurvey<'a> {
    pub(super) homes: &'a TreeHomes,
    pub(super) tree: &'a Tree,
}

impl HomeSurvey<'_> {
    pub(super) fn serves_redis(self) -> bool {
        let port = self.homes.context.redis.lock().clone();
        port.is_some_and(|port| (port.has_database)(&self.tree.identity().tree))
    }

    pub(super) fn now(self) -> Hlc {
        let clock = &self.homes.context.clock;
        clock.last().max(Hlc::from_millis(clock.wall_millis()))
    }

    fn read_settings<T>(self, read: impl FnOnce(&TreeConfig) -> T) -> Option<T> {
        let (config, name) = (self.homes.context.config(), self.tree.identity().tree.as_str());
        config.trees.iter().find(|settings| settings.name == name).map(read)
    }

    pub(super) fn setting(self) -> Option<String> {
        self.read_settings(|settings| settings.home.clone())?
    }

    /// Returns the site that the record names. Without a record, returns the site in the settings, or its heir.
    pub(super) fn home(self, stored: &StoredHome) -> Option<ClusterId> {
        if let Some(record) = &stored.record {
            return ClusterId::new(&record.home).ok();
        }
        let first = ClusterId::new(self.setting()?).ok()?;
        Some(self.homes.recovery_status.succession(&first).map_or(first, |succession| succession.heir))
    }

    pub(super) fn term(self, stored: &StoredHome) -> HomeTerm {
        HomeTerm {
            epoch: stored.record.as_ref().map(|record| record.epoch),
            own_notice: self.homes.recovery_status.notice_number(self.homes.context.id()),
            restore_end: self.homes.recovery_status.restore_end().get(),
            incarnation: self.tree.identity().incarnation.get(),
        }
    }

    /// Ask [`absence`](Self::absence) first, because a restore changes the term only when it ends.
    pub(super) fn has_started(self, stored: &StoredHome) -> bool {
        stored.started == Some(self.term(stored))
    }

    /// Returns why this site cannot act as a home at all: it is retired, or is catching up after a restore.
    pub(super) fn absence(self) -> Option<String> {
        self.homes
            .recovery_status
            .own_retirement()
            .map(|problem| problem.to_string())
            .or_else(|| self.homes.recovery_status.catching_up_of(self.tree))
    }

    /// Returns a reason if this site lacks some of the tree's keys.
    pub(super) fn partial_copy(self) -> Option<String> {
        let is_complete = LogView::whole(self.tree).is_some_and(|whole| whole.is_all());
        (!is_complete)
            .then(|| "it holds only some keys: remove its `interest`, and wait for the seed".to_owned())
    }

    /// Returns why this site could not start as a home, whatever the others answer.
    pub(super) fn unfitness(self) -> Option<String> {
        let (me, name) = (self.homes.context.id(), &self.tree.identity().tree);
        let skips_causes =
            self.read_settings(|settings| settings.on_stall == OnStall::ApplyAfter) == Some(true);
        if skips_causes || self.tree.identity().consistency != Consistency::Causal {
            Some(
                "it needs consistency = \"causal\" and on_stall = \"wait\": set them, and restart it"
                    .to_owned(),
            )
        } else if !self.tree.dead_letters().is_empty() {
            Some(format!(
                "it has dead letters: run `tidewire dead-letters list {name}` on {me}, and replay or drop them"
            ))
        } else if self.tree.seed_wish().is_some() {
            Some("it is waiting for a seed".to_owned())
        } else {
            let refusal = || self.homes.check_can_be_home(self.tree, me).err().map(|error| error.to_string());
            self.partial_copy().or_else(refusal)
        }
    }

    /// Returns how far this site has the writes of each origin.
    pub(super) fn applied(self) -> VersionVector {
        let mut applied = self.tree.stability().last_received();
        applied.join(&self.tree.frontier());
        applied
    }

    pub(super) fn begin_wait(self, others: &[OtherSite]) -> HomeWait {
        HomeWait::begin(self.homes.context.random.next_u64(), self.now(), others)
    }

    pub(super) fn sealed(self) -> BTreeSet<ClusterId> {
        self.homes.links.state.lock().roll.sealed().cloned().collect()
    }

    /// Returns the peers of earlier runs that an embedding program has not added again yet. The log is kept for them.
    fn expected_peers(self) -> Vec<ClusterId> {
        let links = self.homes.links.state.lock();
        let readers =
            links.trees.get(&self.tree.identity().tree).map(|enrolled| enrolled.cursors.consumers());
        let peers = readers
            .iter()
            .flatten()
            .filter_map(|reader| ClusterId::new(reader.name.strip_prefix(PEER)?).ok());
        peers.filter(|peer| links.roll.peer(peer).is_err()).collect()
    }

    /// Returns the other sites that are neither retired nor sealed, sorted by name.
    pub(super) fn other_sites(self) -> Vec<OtherSite> {
        let Self { homes, tree } = self;
        let (views, members, sealed) = (tree.reports().sites(), self.writers(), self.sealed());
        let roles = homes.links.peer_roles(&tree.identity().tree);
        let mut names: BTreeSet<ClusterId> =
            views.iter().map(|view| &view.site).chain(members.values()).cloned().collect();
        names.extend(self.expected_peers());
        names.retain(|name| {
            name != homes.context.id()
                && !sealed.contains(name)
                && homes.recovery_status.succession(name).is_none()
        });
        let describe = |name: ClusterId| {
            let report = views.iter().find(|view| view.site == name).and_then(|view| view.report.as_deref());
            let cannot_report = tree.reports().exchanges_reports(&name) == Some(false)
                || roles.get(&name).is_some_and(|role| !role.may_read);
            let voice = match report.and_then(HomeBulletin::of) {
                Some(bulletin) if !cannot_report => SiteVoice::Bulletin(Box::new(bulletin)),
                None if report.is_none() && !cannot_report => SiteVoice::Unheard,
                _ => SiteVoice::Unaware,
            };
            let last_write = report.map_or(Hlc::ZERO, |report| report.newest.get(name.tag()));
            let reported_at = report.map_or(Hlc::ZERO, |report| report.as_of);
            OtherSite { is_writer: members.contains_key(&name.tag()), name, last_write, reported_at, voice }
        };
        names.into_iter().map(describe).collect()
    }

    /// Returns the sites whose writes this site accepts, directly or through a relay.
    pub(super) fn writers(self) -> BTreeMap<OriginTag, ClusterId> {
        let (mut members, name) = (self.tree.members().unwrap_or_default(), &self.tree.identity().tree);
        let links = self.homes.links.state.lock();
        let is_barred = |peer: &Peer| peer.grants().writes.is_some_and(|trees| !trees.contains(name));
        members.retain(|_, site| !links.roll.peer(site).is_ok_and(is_barred));
        members
    }

    /// Returns the peers whose writes this site does not accept.
    pub(super) fn readers(self) -> Vec<OriginTag> {
        let (writers, peers) = (self.writers(), self.homes.links.peer_roles(&self.tree.identity().tree));
        peers.keys().map(ClusterId::tag).filter(|peer| !writers.contains_key(peer)).collect()
    }

    /// Returns the origins whose writes will never arrive, because this site or the site in between refuses them.
    fn refused_origins(self, others: &[OtherSite]) -> BTreeSet<OriginTag> {
        let writers = self.writers();
        let heard = others.iter().filter_map(OtherSite::bulletin).flat_map(|theirs| &theirs.readers);
        let heard = heard.map(|tag| OriginTag::new(*tag)).filter(|origin| !writers.contains_key(origin));
        self.sealed().iter().map(ClusterId::tag).chain(self.readers()).chain(heard).collect()
    }

    /// Returns everything that keeps this site from starting as the home, each with its remedy.
    pub(super) fn obstacles(self, needs: &WaitNeeds, others: &[OtherSite]) -> Vec<String> {
        let Self { homes, tree } = self;
        let mut obstacles = Vec::from_iter(self.unfitness());
        obstacles.extend(needs.silent.iter().map(no_answer));
        for origin in needs.origins.difference(&self.refused_origins(others)) {
            let origin = tree.origin_name(*origin);
            obstacles.push(format!(
                "writes of {origin} have not arrived: check the link or relay that carries them, or deny them in its \
                 `rights`"
            ));
        }
        // Once a retired site is sealed here, this site has all of its writes that the others had.
        for retired in homes
            .recovery_status
            .retirements()
            .iter()
            .filter(|retired| retired.stage == RetirementStage::Announced)
        {
            obstacles.push(format!(
                "the retirement of {0} is unfinished: run `tidewire peers retire {0}` again",
                retired.id
            ));
        }
        obstacles
    }
}

pub(super) fn no_answer(site: &ClusterId) -> String {
    format!(
        "{site} has not answered: check that it is reachable and has the tree, or run `tidewire peers retire {site}` if \
         it is lost"
    )
}
