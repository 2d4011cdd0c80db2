//! Lists the streams, consumers and sinks of a lost site, and takes them and its sources over on its heir. The heir
//! may then also end the site's sagas.

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::tree::Tree;

use super::table::{Estate, NoticeRecord};
use crate::cluster::handle::Cluster;
use crate::retirement::NameList;
use crate::status::OwnedSink;

impl Cluster {
    /// Lists what belongs to `lost` in a tree now. Whatever cannot be read is left out; the handover reports it.
    pub(super) fn estate(&self, tree: &Tree, lost: &ClusterId) -> Estate {
        let sinks = self.sinks_of(tree, lost).into_iter().map(|sink| sink.name);
        Estate {
            streams: NameList::new(self.streams_homed_at(tree, lost).unwrap_or_default()),
            consumers: NameList::new(tree.consumers_with_home(lost.as_str()).unwrap_or_default()),
            sinks: NameList::new(sinks.collect()),
        }
    }

    /// Adds what belongs to the lost site now to its record, so that it can still be reported after the handover.
    pub(super) fn list_estates(&self, record: &mut NoticeRecord) {
        for tree in self.trees() {
            let estate = self.estate(&tree, &record.notice.site);
            if estate != Estate::default() {
                record.estates.entry(tree.identity().tree.to_string()).or_default().join(estate);
            }
        }
    }

    fn sinks_of(&self, tree: &Tree, owner: &ClusterId) -> Vec<OwnedSink> {
        let mut sinks = self.sinks_owned_by(owner.as_str());
        sinks.retain(|sink| sink.tree == tree.identity().tree.as_str());
        sinks
    }

    /// Returns the sinks of `lost` that `heir` cannot take over, because it is not a standby for them.
    pub(super) fn stranded_sinks(&self, lost: &ClusterId, heir: &ClusterId) -> Vec<OwnedSink> {
        let mut sinks = self.sinks_owned_by(lost.as_str());
        sinks.retain(|sink| !has_standby(sink, heir));
        sinks
    }

    /// Checks that `heir` can be the home of the streams and consumers of `lost`.
    pub(super) fn check_heir(&self, lost: &ClusterId, heir: &ClusterId) -> Result<(), Error> {
        for tree in self.trees() {
            let Estate { streams, consumers, .. } = self.estate(&tree, lost);
            if streams.count + consumers.count > 0 {
                self.check_can_be_home(&tree, heir).map_err(|error| {
                    error.reworded(format!(
                        "{heir} cannot be the heir of {lost}: {error}; name another with --heir"
                    ))
                })?;
            }
        }
        Ok(())
    }

    /// Takes over from `lost` in every tree, and returns whether that succeeded. A tree that fails does not hold up the
    /// others, and its error is kept for the bulletin.
    pub(super) async fn inherit(&self, lost: &ClusterId) -> bool {
        let before = self.0.retirements.state.lock().problems.clone();
        let mut failed = Vec::new();
        for tree in self.trees() {
            let Err(error) = self.inherit_in(&tree, lost).await else { continue };
            let key = (lost.clone(), tree.identity().tree.clone());
            if !before.contains_key(&key) {
                tracing::warn!(tree = %key.1, %lost, %error, "cannot take over from a retired site; retrying");
            }
            failed.push((key, error.to_string()));
        }
        let (is_done, mut state) = (failed.is_empty(), self.0.retirements.state.lock());
        state.problems.retain(|(site, _), _| site != lost);
        state.problems.extend(failed);
        is_done
    }

    /// Checks that this site may end the sagas of `site`.
    ///
    /// The handover begins only when all survivors have the same writes of the lost site, and of an earlier heir that
    /// was lost too. From then on, the heir knows of every commit that any survivor has.
    pub(in crate::cluster) fn check_inherits_sagas(&self, site: &ClusterId) -> Result<(), Error> {
        let state = self.0.retirements.state.lock();
        let Some(record) = state.table.retirement(site) else {
            let message = format!(
                "the saga belongs to {site}; end it there, or if {site} is lost, run `tidewire peers retire {site}` and \
                 end it on the heir"
            );
            return Err(Error::new(ErrorKind::Conflict, message));
        };
        let heir = state.table.heir(&record.notice);
        if heir != self.id() {
            let message = format!("the saga belongs to the retired site {site}; end it on its heir {heir}");
            return Err(Error::new(ErrorKind::Conflict, message));
        }
        if record.inherited_at.is_none() {
            let message = format!(
                "this site has not taken over from {site} yet; retry once its retirement is complete"
            );
            return Err(Error::new(ErrorKind::Unavailable, message));
        }
        Ok(())
    }

    /// Returns the number of the latest notice that has retired or readmitted this site, or 0 if there is none.
    pub(in crate::cluster) fn own_notice_number(&self) -> u32 {
        self.0.retirements.state.lock().table.get(self.id()).map_or(0, |record| record.notice.number)
    }

    async fn inherit_in(&self, tree: &Tree, lost: &ClusterId) -> Result<(), Error> {
        let name = &tree.identity().tree;
        let streams = self.inherit_streams(tree, lost).await?.len();
        if !tree.consumers_with_home(lost.as_str())?.is_empty() {
            self.check_can_be_home(tree, self.id())?;
        }
        let consumers = tree.take_over_consumers(lost.as_str()).await?.len();
        let sources = self.inherit_sources(tree, lost).await?;
        let mut sinks = self.sinks_of(tree, lost);
        sinks.retain(|sink| has_standby(sink, self.id()));
        // Each takeover waits a while for its sink to start.
        let takeovers: Vec<_> =
            sinks.iter().map(|sink| self.take_over_sink(&sink.tree, &sink.name)).collect();
        for takeover in futures::future::join_all(takeovers).await {
            takeover?;
        }
        if streams + consumers + sources + sinks.len() > 0 {
            tracing::info!(tree = %name, %lost, streams, consumers, sources, sinks = sinks.len(), "took over from a retired site");
        }
        Ok(())
    }
}

fn has_standby(sink: &OwnedSink, site: &ClusterId) -> bool {
    sink.standbys.iter().any(|standby| standby == site.as_str())
}

/// Says what to do about a sink that the heir cannot take over.
pub(super) fn stranded_sink_advice(sink: &OwnedSink, heir: &ClusterId) -> String {
    let OwnedSink { tree, name, owner, standbys, .. } = sink;
    let place = match standbys.first() {
        Some(standby) => format!("on {standby}"),
        None => "on a site to which you have added the sink".to_owned(),
    };
    format!(
        "sink {name} ({tree}) still belongs to {owner}, because {heir} is not a standby for it; run `tidewire sinks \
         takeover {name} --tree {tree}` {place}"
    )
}
