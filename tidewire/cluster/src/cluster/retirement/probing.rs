//! Finds out whether a retired site has retired this site too.
//!
//! Two sites that have retired each other have no links left, so neither would ever notice. A site therefore calls each
//! retired site that is still among its peers from time to time, and reads the refusal if there is one. A restored
//! site uses a [`Probe`] too, to ask its sealed peers which writes they have.

use std::sync::Arc;
use std::time::Duration;

use tidewire_applier::ASK_INCARNATION;
use tidewire_core::id::ClusterId;
use tidewire_core::limits::extend_timeout;
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::wire::frame::Body;
use tidewire_core::transport::wire::{self, Frame};
use tidewire_core::transport::{CertificateNames, DialTarget, Link, PROTOCOLS, Transport};
use tidewire_core::tree::Tree;
use tokio::time::{sleep, timeout};

use super::driver::Retirements;
use super::notice::Notice;
use crate::config::Peer;
use crate::retirement::RetirementStage;

const PROBE_INTERVAL: Duration = Duration::from_secs(10);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// A call to one sealed or retired site.
pub(in crate::cluster) struct Probe {
    transport: Arc<dyn Transport>,
    target: DialTarget,
    certificate: CertificateNames,
    hello: wire::Hello,
}

impl Probe {
    /// Returns the time limit for a dial and one request, each of which may take several round trips.
    fn time_limit(&self) -> Duration {
        extend_timeout(PROBE_TIMEOUT, self.transport.round_trip().saturating_mul(2))
    }

    async fn dial(&self) -> Option<Link> {
        let link = self.transport.dial(&self.target).await.ok()?;
        let is_proven = link.receiver.identity().is_none_or(|identity| self.certificate.proven_by(identity));
        is_proven.then_some(link)
    }

    /// Opens a replication link and closes it without sending any writes. Returns the site's answer to the Hello.
    pub(in crate::cluster) async fn greet(mut self) -> Option<Body> {
        // Exactly this list marks a probe. The other site would refuse any other without `receipts` as an older release.
        self.hello.capabilities.push(wire::REPORTS.to_owned());
        let call = async {
            let mut link = self.dial().await?;
            link.sender.send(Frame::new(0, Body::Hello(self.hello.clone()))).await.ok()?;
            let answer = link.receiver.receive().await.ok()??;
            link.sender.close().await;
            answer.body
        };
        timeout(self.time_limit(), call).await.ok()?
    }

    /// Asks the site which incarnation of this site's log it knows, which has no effect there. Returns its answer.
    pub(in crate::cluster) async fn ask_incarnation(self) -> Option<wire::Refusal> {
        let call = async {
            let mut link = self.dial().await?;
            let hello = Some(self.hello.clone());
            let request = wire::DigestRequest { hello, bits: ASK_INCARNATION, ..Default::default() };
            link.sender.send(Frame::new(0, Body::DigestRequest(request))).await.ok()?;
            let answer = link.receiver.receive().await.ok()??;
            link.sender.close().await;
            let Body::Refusal(refusal) = answer.body? else { return None };
            Some(refusal)
        };
        timeout(self.time_limit(), call).await.ok()?
    }

    /// Opens a link for forwarded appends and closes it without sending any, which has no effect on the other site.
    async fn run(self) -> Option<(ClusterId, Notice)> {
        let call = async {
            let mut link = self.dial().await?;
            let request = wire::AppendRequest { hello: Some(self.hello.clone()), ..Default::default() };
            link.sender.send(Frame::new(0, Body::AppendRequest(request))).await.ok()?;
            link.sender.close().await;
            match link.receiver.receive().await.ok()??.body? {
                Body::Refusal(refusal) => Notice::from_refusal(&refusal.detail),
                _ => None,
            }
        };
        let notice = timeout(self.time_limit(), call).await.ok()??;
        Some((self.target.peer, notice))
    }
}

impl Retirements {
    /// Returns the loop that calls the retired sites. It runs no timer while there are none.
    pub(super) fn probe_retired_sites(self: &Arc<Self>) -> impl Future<Output = ()> + Send + use<> {
        let weak = Arc::downgrade(self);
        async move {
            loop {
                let Some(retirements) = weak.upgrade() else { return };
                let (table, peers) = (retirements.changed.follow(), retirements.links.changes.follow());
                let probes = retirements.probes();
                drop(retirements);
                let is_idle = probes.is_empty();
                let calls: Vec<_> = probes.into_iter().map(Probe::run).collect();
                let answers = futures::future::join_all(calls).await;
                let Some(retirements) = weak.upgrade() else { return };
                retirements.note_answers(answers.into_iter().flatten().collect());
                drop(retirements);
                tokio::select! { biased;
                    () = table.changed(), if is_idle => {}
                    () = peers.changed(), if is_idle => {}
                    () = sleep(PROBE_INTERVAL), if !is_idle => {}
                }
            }
        }
    }

    fn probes(&self) -> Vec<Probe> {
        let table = self.table();
        let sealed = table.retirements().filter(|record| record.stage >= RetirementStage::Sealed);
        let trees = self.trees.all();
        sealed
            .filter_map(|record| trees.iter().find_map(|tree| self.probe_of(&record.notice.site, tree)))
            .collect()
    }

    /// Prepares a call about a tree. Returns `None` unless the settings of the peer send that tree to it.
    pub(in crate::cluster) fn probe_of(&self, site: &ClusterId, tree: &Tree) -> Option<Probe> {
        let identity = tree.identity();
        let peer = self
            .links
            .state
            .lock()
            .roll
            .peer(site)
            .ok()
            .filter(|peer| peer.send && peer.gets(&identity.tree))?
            .clone();
        let hello = wire::Hello {
            tree: identity.tree.to_string(),
            incarnation: identity.incarnation.get(),
            partitions: u32::from(identity.partitions),
            merge_mode: identity.merge.name().to_owned(),
            interest: tree.interest().prefixes().to_vec(),
            ..wire::Hello::default()
        };
        self.probe_with(&peer, hello)
    }

    /// Prepares a call about the tree that `hello` describes. Returns `None` if the peer cannot be dialled.
    pub(in crate::cluster) fn probe_with(&self, peer: &Peer, hello: wire::Hello) -> Option<Probe> {
        let (site, url) = (ClusterId::new(&peer.id).ok()?, peer.link_url()?);
        let transport = self.links.transports.of(peer)?;
        let certificate = CertificateNames::of(&site, Some(url.as_str()), peer.certificate.as_deref());
        let hello = wire::Hello {
            cluster: self.context.id().to_string(),
            boot_id: self.links.boot.get(),
            protocol_min: PROTOCOLS.lowest,
            protocol_max: PROTOCOLS.highest,
            ..hello
        };
        Some(Probe { transport, target: DialTarget { peer: site, url }, certificate, hello })
    }

    /// Returns whether a peer responds to a call. A frozen or unreachable one does not, although its links seem to work.
    pub(super) async fn responds(&self, site: &ClusterId) -> bool {
        let Some(probe) = self.trees.all().iter().find_map(|tree| self.probe_of(site, tree)) else {
            return false;
        };
        probe.ask_incarnation().await.is_some()
    }

    fn note_answers(&self, answers: SmallMap<ClusterId, Notice>) {
        let before = std::mem::replace(&mut self.state.lock().probed, answers.clone());
        if before != answers {
            self.changed.set(());
        }
    }
}
