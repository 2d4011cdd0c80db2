//! The admin commands about peers that do more than call one method of the library.

use std::collections::BTreeMap;

use serde_json::Value;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;

use crate::admin::peers::{AffectedPeer, ConfiguredPeer};
use crate::cluster::Cluster;
use crate::config::{ClusterConfig, ConfigError, Peer, Problem, mailbox_of_command, peer_with};
use crate::status::{Member, PeerSource};

impl Cluster {
    pub(crate) async fn add_peer_by_command(&self, peer: Peer) -> Result<ConfiguredPeer, Error> {
        let peer = self.with_permitted_mailbox(peer)?;
        self.check_against_configuration(&peer)?;
        let answer = ConfiguredPeer { peer: peer.id.clone() };
        self.keep_peer(peer).await.map(|()| answer)
    }

    pub(crate) async fn set_peer_by_command(
        &self,
        id: &str,
        settings: BTreeMap<String, Value>,
    ) -> Result<ConfiguredPeer, Error> {
        // Another command could otherwise change the peer between reading and storing its settings.
        let _one = self.0.context.lock_settings().await?;
        let current = self.0.links.kept(&ClusterId::new(id)?)?;
        let sets_mailbox = settings.contains_key("mailbox");
        let peer = peer_with(&current, settings).map_err(|error| invalid_peer(id, &error))?;
        let peer = if sets_mailbox { self.with_permitted_mailbox(peer)? } else { peer };
        self.check_against_configuration(&peer)?;
        self.set_peer(peer).await.map(|()| ConfiguredPeer { peer: id.to_owned() })
    }

    pub(crate) async fn resume_peer_by_command(&self, id: String) -> Result<AffectedPeer, Error> {
        let was_retired = self.retirements().iter().any(|retired| retired.id == id);
        let was_sealed = self.peers().iter().any(|member| member.sealed && member.id == id);
        self.resume_peer(&id).await?;
        // The consumers and streams of a site that is only sealed can have failed over too.
        let mut warning = (was_retired || was_sealed).then(|| {
            format!(
                "{id} may bring commits of sagas that only it had, and another site may have repeated them; \
                 stream items that only {id} had are listed by `tidewire streams rolled-back`"
            )
        });
        if let Some(late_writes) = self.0.homes.readmission_warning(&id).filter(|_| was_retired) {
            warning = warning.map(|warning| format!("{warning}; {late_writes}"));
        }
        Ok(AffectedPeer { readmitted: was_retired.then_some(true), warning, ..AffectedPeer::new(id) })
    }

    /// Refuses to remove a peer that the configuration lists, because it would come back at the next start.
    pub(crate) fn demand_unlisted(&self, id: &str) -> Result<(), Error> {
        let listed = |member: &Member| member.id == id && member.source == PeerSource::Listed;
        if !self.peers().iter().any(listed) {
            return Ok(());
        }
        let message = format!(
            "peer {id} is listed in the configuration and would return at the next start or reload; \
             delete it from the file and send SIGHUP, or remove it temporarily with until_restart"
        );
        Err(Error::new(ErrorKind::Conflict, message))
    }

    fn with_permitted_mailbox(&self, peer: Peer) -> Result<Peer, Error> {
        let Some(mailbox) = &peer.mailbox else { return Ok(peer) };
        let config = self.0.context.config();
        let mailbox =
            mailbox_of_command(mailbox, config.cluster.secrets_dir.as_deref(), &self.0.context.types);
        Ok(Peer { mailbox: Some(mailbox.map_err(|error| invalid_peer(&peer.id, &error))?), ..peer })
    }

    /// Validates a peer against the rules of the configuration.
    fn check_against_configuration(&self, peer: &Peer) -> Result<(), Error> {
        let mut config = ClusterConfig::clone(&self.0.context.config());
        config.peers = vec![peer.clone()];
        config.validate_with(&self.0.context.types).map(drop).map_err(|error| invalid_peer(&peer.id, &error))
    }
}

fn invalid_peer(id: &str, error: &ConfigError) -> Error {
    // Shorten "peers[0].url" to "url", the name that the command uses.
    let describe =
        |problem: &Problem| format!("{}: {}", problem.key.trim_start_matches("peers[0]."), problem.message);
    let problems: Vec<String> = error.problems().iter().map(describe).collect();
    Error::new(ErrorKind::Invalid, format!("peer {id}: {}", problems.join("; ")))
}
