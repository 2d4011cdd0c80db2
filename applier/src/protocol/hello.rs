//! Validates the Hello, the first frame of a link, before a session starts. Does no I/O.
//!
//! The caller's claims are compared with the local configuration, starting with the most basic mistakes, and each
//! refusal says what to do. Nothing is stored and the tree is not changed until all checks pass.

use tidewire_core::id::{BootId, ClusterId, Incarnation, OriginTag, TreeName};
use tidewire_core::limits::MAX_KNOWN_CLUSTERS;
use tidewire_core::record::Interest;
use tidewire_core::reports::HomeCheck;
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::refusal::RefusalCause;
use tidewire_core::transport::wire::{Hello, LEVELLING, PARTIAL, RELAY, REPORTS};
use tidewire_core::transport::{
    PROTOCOLS, PeerPace, Protocols, ZSTD, common_capabilities, is_older_release, upgrade_advice,
};
use tidewire_core::tree::TreeIdentity;

use crate::protocol::refusal::{Refusal, RefusalKind};

/// The caller, once its names are well formed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Caller {
    pub(crate) peer: ClusterId,
    pub(crate) tree: TreeName,
    /// The version of the protocol that is spoken with it.
    pub(crate) protocol: u32,
    /// The optional parts that are used with it.
    pub(crate) capabilities: Vec<String>,
    /// How it expects to learn of progress.
    pub(crate) pace: PeerPace,
    /// The starts of homes that it knows.
    pub(crate) home_offer: Option<String>,
    pub(crate) boot: BootId,
    pub(crate) incarnation: Incarnation,
    /// Whether the caller forwards other origins on demand.
    pub(crate) relays: bool,
    /// Whether the caller forwards on demand only the sites that are being sealed or retired here.
    pub(crate) levels: bool,
    /// The other origins that the caller offers to forward.
    pub(crate) forwarded: Vec<(ClusterId, Incarnation)>,
    /// Whether the caller may compress pages.
    pub(crate) packs: bool,
    /// Which keys it holds.
    pub(crate) interest: Interest,
    /// Whether the caller is waiting for a seed itself, and so cannot provide a complete one.
    pub(crate) partial: bool,
    /// The caller's wall clock time, or 0 if unknown.
    pub(crate) clock_ms: u64,
    /// How often rights had changed when it was admitted.
    pub(crate) rights: u64,
}

impl Caller {
    /// Whether an acknowledgement may ask the caller to forward origins.
    pub(crate) fn takes_requests(&self) -> bool {
        self.relays || self.levels
    }

    /// Why it cannot seed a tree here, if that is so.
    pub(crate) fn unfit(&self, own_interest: &Interest) -> Option<String> {
        if !self.interest.includes(own_interest) {
            return Some(format!("{} holds only {}", self.peer, self.interest));
        }
        self.partial.then(|| format!("{} is waiting for a snapshot itself", self.peer))
    }
}

/// The local state that a Hello is checked against.
#[derive(Clone, Debug)]
pub(crate) struct Known<'a> {
    /// This cluster.
    pub(crate) cluster: &'a ClusterId,
    /// This run of it.
    pub(crate) boot: BootId,
    /// The peers that are configured, for collisions of tags.
    pub(crate) peers: Vec<&'a ClusterId>,
    /// Whether the caller may ship the tree: None if it is no peer at all.
    pub(crate) allowed: Option<bool>,
    /// The refusal to send if the caller has no right to write to the tree.
    pub(crate) barred: Option<Refusal>,
    /// Whether the operator has paused its links.
    pub(crate) paused: bool,
    /// Whether the operator has sealed it out.
    pub(crate) sealed: bool,
    /// Whether the tree is not open because its files are damaged.
    pub(crate) is_damaged: bool,
    /// If the tree is open: its identity, its interest, and the incarnation of the caller's log if any of it is
    /// applied.
    pub(crate) tree: Option<(TreeIdentity, Interest, Option<Incarnation>)>,
}

fn refuse<T>(kind: RefusalKind, detail: impl Into<String>) -> Result<T, Refusal> {
    Err(Refusal::new(kind, detail))
}

/// Reads who calls.
pub(crate) fn identify(hello: &Hello) -> Result<Caller, Refusal> {
    let theirs = Protocols { lowest: hello.protocol_min, highest: hello.protocol_max };
    let Some(protocol) = PROTOCOLS.common(theirs) else {
        let Protocols { lowest, highest } = PROTOCOLS;
        return refuse(
            RefusalKind::Protocol,
            format!(
                "the caller supports protocol versions {} to {}, but the receiver supports {lowest} to \
                 {highest}; upgrade the older site",
                theirs.lowest, theirs.highest
            ),
        );
    };
    let malformed = |what: &dyn std::fmt::Display| Refusal::new(RefusalKind::Malformed, what.to_string());
    if hello.boot_id == 0 {
        return Err(malformed(&"the hello has no boot id; upgrade the caller, or report a bug"));
    }
    if hello.forwarded.len() > MAX_KNOWN_CLUSTERS {
        return Err(malformed(&"the hello lists too many forwarded origins"));
    }
    let interest = Interest::new(hello.interest.iter().cloned()).map_err(|error| malformed(&error))?;
    let forwarded = hello.forwarded.iter().map(|origin| {
        let name = ClusterId::new(&origin.name).map_err(|error| malformed(&error))?;
        Ok((name, Incarnation::new(origin.incarnation)))
    });
    let capabilities = common_capabilities(&hello.capabilities);
    let can = |name: &str| capabilities.iter().any(|capability| capability == name);
    Ok(Caller {
        protocol,
        forwarded: forwarded.collect::<Result<_, Refusal>>()?,
        partial: can(PARTIAL),
        relays: can(RELAY),
        levels: can(LEVELLING),
        packs: can(ZSTD),
        capabilities,
        pace: PeerPace::of(&hello.capabilities),
        home_offer: HomeCheck::offer_in(&hello.capabilities).map(str::to_owned),
        peer: ClusterId::new(&hello.cluster).map_err(|error| malformed(&error))?,
        tree: TreeName::new(&hello.tree).map_err(|error| malformed(&error))?,
        boot: BootId::new(hello.boot_id),
        incarnation: Incarnation::new(hello.incarnation),
        interest,
        clock_ms: hello.clock_ms,
        rights: 0,
    })
}

/// Checks the caller's claims against the state here.
pub(crate) fn check(hello: &Hello, caller: &Caller, known: &Known<'_>) -> Result<(), Refusal> {
    let (me, peer, tree) = (known.cluster, &caller.peer, &caller.tree);
    if peer == me && caller.boot == known.boot {
        let detail =
            format!("{me} connected to itself; correct the url of the peer that points back to this site");
        return refuse(RefusalKind::UnknownPeer, detail);
    }
    if peer == me {
        let detail = format!(
            "the caller claims to be {me}, which is also the receiver's id; stop or rename one of the two"
        );
        return refuse(RefusalKind::TwoCopies, detail);
    }
    if known.sealed {
        return refuse(RefusalKind::Sealed, sealed(peer, me));
    }
    let allowed = match known.allowed {
        None => {
            return refuse(RefusalKind::UnknownPeer, format!("{peer} is not a peer of {me}; add it there"));
        }
        Some(allowed) => allowed,
    };
    if let Some(refusal) = &known.barred {
        return Err(refusal.clone());
    }
    if !allowed {
        return refuse(
            RefusalKind::UnknownTree,
            format!("{peer} may not ship tree {tree} to {me}; add it to the peer's trees there"),
        );
    }
    if known.paused {
        let detail =
            format!("{me} has paused its links with {peer}; run `tidewire peers resume {peer}` there");
        return refuse(RefusalKind::Paused, detail);
    }
    // A restored site sends a Hello with only this capability to read the Welcome, and sends no writes.
    if hello.capabilities != [REPORTS] {
        check_release(hello, me, peer)?;
    }
    // A site that lacks a tree is not waited for, but this one may hold writes that no other site has.
    if known.is_damaged {
        let detail = format!("tree {tree} is damaged on {me}; `tidewire status` there shows the remedy");
        return refuse(RefusalKind::Unavailable, detail);
    }
    let Some((identity, own_interest, incarnation)) = &known.tree else {
        let cause = RefusalCause::NoSuchTree(me.clone());
        return refuse(
            RefusalKind::UnknownTree,
            format!(
                "{cause} {tree}; create it there with `tidewire doctor --fix` or `trees create --all`, or delete it on every site"
            ),
        );
    };
    check_tree(hello, identity)?;
    check_interest(caller, identity, own_interest)?;
    check_tags(hello, caller, known)?;
    match incarnation {
        Some(before) if *before != caller.incarnation => refuse(
            RefusalKind::Incarnation,
            format!(
                "the log of {tree} on {}: it is incarnation {}, but {me} holds writes of \
                 incarnation {before}; `tidewire problems` shows the remedy",
                RefusalCause::LogRecreated(peer.clone()),
                caller.incarnation
            ),
        ),
        _ => Ok(()),
    }
}

/// Refuses a caller that runs release 0.5 or earlier.
pub(crate) fn check_release(hello: &Hello, me: &ClusterId, peer: &ClusterId) -> Result<(), Refusal> {
    if is_older_release(&hello.capabilities) {
        return refuse(RefusalKind::Protocol, upgrade_advice(me, peer));
    }
    Ok(())
}

/// Returns the message for refusing a sealed site.
pub(crate) fn sealed(peer: &ClusterId, me: &ClusterId) -> String {
    format!(
        "{peer} was sealed by the operator of {me}, which has not waited for its writes since; to let it \
         return, run `tidewire peers resume {peer}` there"
    )
}

fn check_tree(hello: &Hello, identity: &TreeIdentity) -> Result<(), Refusal> {
    let TreeIdentity { cluster: me, tree, partitions, merge, .. } = identity;
    if hello.partitions != u32::from(*partitions) {
        let theirs = hello.partitions;
        return refuse(
            RefusalKind::Partitions,
            format!(
                "tree {tree} has {theirs} partitions on the caller and {partitions} on {me}; recreate one of \
                 them"
            ),
        );
    }
    if hello.merge_mode != merge.name() {
        let theirs: String = hello.merge_mode.chars().take(32).collect();
        return refuse(
            RefusalKind::MergeMode,
            format!(
                "tree {tree} uses merge mode {theirs:?} on the caller and {merge} on {me}; recreate one of \
                 them"
            ),
        );
    }
    Ok(())
}

/// A relay cannot forward keys that it does not hold, and its peers would wrongly treat those records as covered.
fn check_interest(caller: &Caller, identity: &TreeIdentity, own_interest: &Interest) -> Result<(), Refusal> {
    let TreeIdentity { cluster: me, tree, .. } = identity;
    let Caller { peer, interest: theirs, forwarded, .. } = caller;
    // A relay on demand leaves out the origins that it cannot send.
    if forwarded.is_empty() || caller.takes_requests() || theirs.includes(own_interest) {
        return Ok(());
    }
    let detail = format!(
        "{peer} is a relay but holds only {theirs} of tree {tree}, while {me} holds {own_interest}; let {peer} hold \
         those keys too, or set forward = false for {me} there and let other sites send it the rest"
    );
    refuse(RefusalKind::Interest, detail)
}

fn check_tags(hello: &Hello, caller: &Caller, known: &Known<'_>) -> Result<(), Refusal> {
    if hello.known_clusters.len() > MAX_KNOWN_CLUSTERS {
        let detail = format!(
            "the caller knows {} sites, but the limit is {MAX_KNOWN_CLUSTERS}",
            hello.known_clusters.len()
        );
        return refuse(RefusalKind::Malformed, detail);
    }
    let theirs: Vec<ClusterId> = hello
        .known_clusters
        .iter()
        .map(ClusterId::new)
        .collect::<Result<_, _>>()
        .map_err(|error| Refusal::new(RefusalKind::Malformed, error.to_string()))?;
    let forwarded = caller.forwarded.iter().map(|(name, _)| name);
    let named: Vec<&ClusterId> =
        theirs.iter().chain(forwarded).chain([&caller.peer, known.cluster]).collect();
    // A hub has thousands of peers. Two of them with one tag are found when either calls.
    let tags: Vec<OriginTag> = named.iter().map(|name| name.tag()).collect();
    let all = named.iter().chain(known.peers.iter().filter(|peer| tags.contains(&peer.tag()))).copied();
    match collision(all.map(|name| (name.tag(), name))) {
        Some((one, other)) => refuse(
            RefusalKind::TagCollision,
            format!(
                "the names {one} and {other} have the same tag, so their writes cannot be told apart; rename \
                 one of them"
            ),
        ),
        None => Ok(()),
    }
}

/// Two different names under one tag.
fn collision<'a>(
    names: impl Iterator<Item = (OriginTag, &'a ClusterId)>,
) -> Option<(&'a ClusterId, &'a ClusterId)> {
    let mut seen = SmallMap::new();
    names.into_iter().find_map(|(tag, name)| {
        let before = *seen.entry(tag).or_insert(name);
        (before != name).then_some((before, name))
    })
}

#[cfg(test)]
#[path = "hello_tests.rs"]
mod tests;
