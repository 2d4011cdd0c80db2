//! Checks whether a site can be the home of a tree's streams and consumers, before any of them is given to it.
//!
//! A home must hold all keys of the tree, and its writes must reach the other sites.

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, Hlc, TreeName};
use tidewire_core::record::Interest;
use tidewire_core::transport::refusal::RefusalKind;
use tidewire_core::tree::{LogView, Tree};
use tidewire_shipper::{ShipError, ShipperHandle};

use super::registry::TreeHomes;
use crate::cluster::peers::links::LinksState;

/// The refusal by which a peer bars a site's writes on every link.
const BARRED: RefusalKind = RefusalKind::NotPermitted;
/// The refusals that last until the peer's operator changes a setting.
const LASTING: [RefusalKind; 4] =
    [BARRED, RefusalKind::UnknownPeer, RefusalKind::UnknownTree, RefusalKind::Sealed];

impl TreeHomes {
    /// Checks that `site`, which is this site or a peer, can be a home in `tree`. Changes nothing.
    ///
    /// # Errors
    /// Returns `Refused` if the site's settings or rights rule it out, and `Unavailable` if the link to it is paused
    /// or it is too early to tell.
    pub(crate) fn check_can_be_home(&self, tree: &Tree, site: &ClusterId) -> Result<(), Error> {
        let name = &tree.identity().tree;
        let checked = if site == self.context.id() {
            let is_complete = LogView::whole(tree).is_some_and(|whole| whole.is_all());
            check_keys(&tree.interest(), is_complete)
                .and_then(|()| check_own_links(&self.links.state.lock(), name))
        } else {
            let is_paused = self.links.members().iter().any(|peer| peer.paused && peer.id == site.as_str());
            let links = self.links.state.lock();
            let link = check_peer_settings(&links, name, site)
                .and_then(|()| check_pauses(&links, tree, site, is_paused));
            drop(links);
            link.and_then(|()| check_peer_copy(tree, site))
        };
        checked.map_err(|error| error.reworded(format!("{site} cannot be a home in tree {name}: {error}")))
    }
}

fn refuse(reason: impl Into<String>) -> Result<(), Error> {
    Err(Error::new(ErrorKind::Refused, reason.into()))
}

fn postpone(reason: &str) -> Result<(), Error> {
    Err(Error::new(ErrorKind::Unavailable, format!("{reason}; check `tidewire status`, then try again")))
}

fn check_keys(interest: &Interest, is_complete: bool) -> Result<(), Error> {
    if !interest.is_all() {
        return refuse(format!("it holds only {interest}; choose another site, or remove its `interest`"));
    }
    if is_complete { Ok(()) } else { postpone("it is waiting for a seed") }
}

/// Returns the kind and the explanation of a lasting refusal of this site's writes.
fn lasting_refusal(shipper: &ShipperHandle) -> Option<(RefusalKind, String)> {
    let ShipError::Refused { kind, detail, .. } = shipper.failure()? else { return None };
    let kind = RefusalKind::from_name(&kind)?;
    LASTING.contains(&kind).then_some((kind, detail))
}

/// Checks that the other sites take this site's writes. A peer without a direct link may get them through a relay.
fn check_own_links(links: &LinksState, tree: &TreeName) -> Result<(), Error> {
    let shippers = links.shippers.iter().filter(|((peer, of), _)| of == tree && links.roll.sends(peer, tree));
    let answers: Vec<_> = shippers.map(|((peer, _), shipper)| (peer, lasting_refusal(shipper))).collect();
    let all_refuse = answers.iter().all(|(_, refusal)| refusal.is_some());
    for (peer, refusal) in answers {
        if let Some((_, detail)) = refusal.filter(|(kind, _)| all_refuse || *kind == BARRED) {
            return refuse(format!(
                "{peer} does not accept its writes ({detail}); choose another site, or run `tidewire peers pause \
                 {peer}` to go ahead without {peer}"
            ));
        }
    }
    // Sealed peers count as receivers here, or the last of two sites could never take over.
    let only_receives = !links.roll.peers().any(|(_, peer)| peer.gets(tree));
    let mut senders =
        links.roll.peers().filter(|(id, peer)| peer.brings(tree) && !links.roll.sealed().any(|it| it == *id));
    match senders.next().filter(|_| only_receives) {
        Some((id, _)) => refuse(format!(
            "it receives the tree from {id} but sends it to no peer; choose another site, or set `send = true` for {id}"
        )),
        None => Ok(()),
    }
}

/// Checks that writes can flow between this site and a peer in both directions.
fn check_peer_settings(links: &LinksState, tree: &TreeName, site: &ClusterId) -> Result<(), Error> {
    if links.roll.sealed().any(|sealed| sealed == site) {
        return refuse(format!("it is sealed; run `tidewire peers resume {site}` first"));
    }
    let Some(peer) = links.roll.peer(site).ok().filter(|peer| peer.gets(tree)) else {
        return refuse("this site does not send the tree there");
    };
    if !peer.readable_keys(tree).is_all() {
        return refuse("it may read only some keys of the tree; check `read_prefixes` of that peer");
    }
    if !peer.brings(tree) {
        return refuse(
            "this site accepts no writes to the tree from it; check `receive` and `rights` of that peer",
        );
    }
    match links.shippers.get(&(site.clone(), tree.clone())).and_then(lasting_refusal) {
        Some((_, detail)) => refuse(format!("it does not accept the writes of this site ({detail})")),
        None => Ok(()),
    }
}

/// Checks that neither site has paused the other. The new home would not learn of the move, and get no appends.
fn check_pauses(links: &LinksState, tree: &Tree, site: &ClusterId, is_paused: bool) -> Result<(), Error> {
    let failure =
        links.shippers.get(&(site.clone(), tree.identity().tree.clone())).and_then(ShipperHandle::failure);
    let reason = if is_paused {
        format!("it is paused; run `tidewire peers resume {site}` first")
    } else if failure.as_ref().and_then(ShipError::refusal_kind) == Some(RefusalKind::Paused) {
        format!(
            "it has paused this site; run `tidewire peers resume {}` on {site} first",
            tree.identity().cluster
        )
    } else {
        return Ok(());
    };
    Err(Error::new(ErrorKind::Unavailable, reason))
}

/// Checks what a peer has told this site about itself.
fn check_peer_copy(tree: &Tree, site: &ClusterId) -> Result<(), Error> {
    let Some(copy) = tree.reports().site(site).and_then(|view| view.copy) else {
        return postpone("it has not been reached since this node started or last resumed it");
    };
    check_keys(&copy.interest, !copy.incomplete)?;
    // Heartbeats advance the frontier, so a site that sends is heard even if it has never written.
    if tree.frontier().get(site.tag()) == Hlc::ZERO {
        return postpone("nothing has arrived from it, so it may not be sending the tree to this site");
    }
    Ok(())
}
