//! Builds a shipper's Hello and validates the peer's reply. Does no I/O.

use std::collections::BTreeSet;
use std::time::Duration;

use tidewire_core::causal::{OriginMarks, VersionVector, Watermarks};
use tidewire_core::error::LinkError;
use tidewire_core::id::{BootId, ClusterId, Hlc, Incarnation, OriginTag, SessionNumber};
use tidewire_core::limits::MAX_KNOWN_CLUSTERS;
use tidewire_core::record::Interest;
use tidewire_core::reports::HomeCheck;
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::marks::{decode_vector, decode_watermarks};
use tidewire_core::transport::refusal::RefusalKind;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::transport::{PROTOCOLS, PeerPace, ZSTD};
use tidewire_core::tree::{Feature, LogView, TreeIdentity};

use crate::error::ShipError;
use crate::seed::SeedTerms;

/// The contents of a peer's Welcome.
#[derive(Clone, Debug, Default)]
pub(crate) struct PeerWelcome {
    /// The number that every frame of the session carries.
    pub(crate) session: SessionNumber,
    /// The peer's watermarks for the local log, or `None` if it has no records from it.
    pub(crate) marks: Option<OriginMarks>,
    /// How many records of the local log it has received, if it has not applied all of them, and otherwise 0.
    pub(crate) received: u64,
    /// Its watermarks for every origin.
    pub(crate) watermarks: Watermarks,
    /// Up to which HLC it is complete, by origin.
    pub(crate) frontier: VersionVector,
    /// The other origins that the peer accepts over this link.
    pub(crate) taken: BTreeSet<OriginTag>,
    /// The origins that the peer refuses, with reasons.
    pub(crate) not_taken: SmallMap<OriginTag, String>,
    /// The refused origins that are sealed or lack the right to write.
    pub(crate) barred: BTreeSet<OriginTag>,
    /// The number of unacknowledged bytes that may be in flight.
    pub(crate) credit: u64,
    /// The conditions under which the peer accepts a snapshot, or `None` if it currently accepts none.
    pub(crate) snapshot: Option<SeedTerms>,
    /// Whether the peer can decompress pages.
    pub(crate) unpacks: bool,
    /// The features of trees that it supports.
    pub(crate) features: Vec<Feature>,
    /// Whether it may ask a shipper that does not forward for the writes of lost sites.
    pub(crate) levels: bool,
    /// Whether it can resume an interrupted seed.
    pub(crate) resumes_seeds: bool,
    /// Whether it confirms bytes as they arrive.
    pub(crate) sends_receipts: bool,
    /// Whether another site is seeding it.
    pub(crate) is_being_seeded: bool,
    /// Whether a seed can replace its copy.
    pub(crate) is_replaceable: bool,
    /// The time between the Hello and the Welcome.
    pub(crate) round_trip: Duration,
    /// The round trip that the transport states, or zero.
    pub(crate) stated_round_trip: Duration,
    /// Whether it exchanges reports.
    pub(crate) reports: bool,
    /// How it expects to learn of progress.
    pub(crate) pace: PeerPace,
    /// The starts of homes that it knows.
    pub(crate) home_offer: Option<String>,
    /// When it opened the tree, or zero if it keeps no reports.
    pub(crate) run: Hlc,
    /// Whether it may be waiting for a seed to fill some of its keys.
    pub(crate) incomplete: bool,
    /// Which keys it holds.
    pub(crate) interest: Interest,
    /// The peer's wall clock time, or 0 if unknown.
    pub(crate) clock_ms: u64,
}

/// Builds the first frame of a link, which identifies this site and the tree.
///
/// - `forwarded`: the other origins that this site offers to forward.
/// - `packs`: whether pages may be compressed.
/// - `relays`: whether this site forwards other origins on demand.
/// - `partial`: whether this site currently cannot provide a seed of all the keys that it holds.
/// - `clock_ms`: the local wall clock time.
pub(crate) fn hello(
    identity: &TreeIdentity,
    boot: BootId,
    known: &[ClusterId],
    forwarded: &[(ClusterId, Incarnation)],
    packs: bool,
    relays: bool,
    (interest, partial, clock_ms): (&Interest, bool, u64),
) -> Frame {
    let names = known.iter().chain([&identity.cluster]).chain(forwarded.iter().map(|(name, _)| name));
    // Release 0.6 turns off whatever a peer does not list, so every capability is sent.
    let offers = [
        (packs, ZSTD),
        (relays, wire::RELAY),
        (partial, wire::PARTIAL),
        (true, wire::STREAMS),
        (true, wire::VERIFY),
        (true, wire::VERIFY_2),
        (true, wire::REPAIR),
        (true, wire::HOLDINGS),
        (true, wire::APPEND_PARTS),
        (true, wire::CONSUMERS),
        (true, wire::CONSUMERS_2),
        (true, wire::RESUME),
        (true, wire::RECEIPTS),
    ];
    let mut known: Vec<String> = names.map(ToString::to_string).collect();
    known.sort_unstable();
    known.dedup();
    let hello = wire::Hello {
        cluster: identity.cluster.to_string(),
        boot_id: boot.get(),
        protocol_min: PROTOCOLS.lowest,
        protocol_max: PROTOCOLS.highest,
        tree: identity.tree.to_string(),
        incarnation: identity.incarnation.get(),
        partitions: u32::from(identity.partitions),
        merge_mode: identity.merge.name().to_owned(),
        known_clusters: known,
        capabilities: offers
            .into_iter()
            .filter(|(offered, _)| *offered)
            .map(|(_, word)| word)
            .chain(Feature::all().map(Feature::name))
            .map(str::to_owned)
            .collect(),
        interest: interest.prefixes().to_vec(),
        clock_ms,
        forwarded: forwarded
            .iter()
            .map(|(name, incarnation)| wire::ForwardedOrigin {
                name: name.to_string(),
                incarnation: incarnation.get(),
            })
            .collect(),
    };
    Frame::new(0, Body::Hello(hello))
}

/// Returns the Welcome, or the error that any other reply to the Hello means.
fn welcome_in(reply: Option<Body>, peer: &ClusterId) -> Result<wire::Welcome, ShipError> {
    match reply {
        Some(Body::Welcome(welcome)) => Ok(welcome),
        Some(Body::Refusal(wire::Refusal { kind, detail, retry })) => {
            Err(ShipError::Refused { peer: peer.clone(), kind, detail, retry })
        }
        Some(Body::Goodbye(wire::Goodbye { reason, .. })) => {
            Err(ShipError::Ended { peer: peer.clone(), reason })
        }
        _ => Err(ShipError::protocol(peer, "expected a welcome or a refusal in reply to the hello")),
    }
}

/// Parses the reply to the Hello.
///
/// # Errors
/// Fails if the reply is not a valid Welcome, comes from the wrong site, or names another incarnation of this site's
/// log.
pub(crate) fn answer(frame: Frame, peer: &ClusterId, me: &TreeIdentity) -> Result<PeerWelcome, ShipError> {
    let welcome = welcome_in(frame.body, peer)?;
    if welcome.cluster != peer.as_str() {
        return Err(ShipError::WrongPeer {
            meant: peer.clone(),
            found: welcome.cluster.chars().take(64).collect(),
        });
    }
    if !PROTOCOLS.include(welcome.protocol) || welcome.session == 0 || frame.session != welcome.session {
        return Err(ShipError::protocol(
            peer,
            "the welcome has an invalid protocol version or session number",
        ));
    }
    let link = |error: LinkError| ShipError::Link { peer: peer.clone(), error };
    let watermarks = decode_watermarks(&welcome.watermarks, me.partitions).map_err(link)?;
    let frontier = decode_vector(&welcome.frontier).map_err(link)?;
    let seed_origins = welcome.snapshot.as_ref().map_or(0, |request| request.origins.len());
    if (welcome.forwarded.len() + welcome.not_forwarded.len()).max(seed_origins) > MAX_KNOWN_CLUSTERS {
        return Err(ShipError::protocol(peer, "the welcome lists too many origins"));
    }
    let interest = Interest::new(welcome.interest).map_err(|error| {
        ShipError::protocol(peer, format!("the welcome has an invalid interest: {error}"))
    })?;
    let barred = barred_origins(&welcome.not_forwarded);
    let not_taken = welcome.not_forwarded.into_iter();
    let marks = watermarks.origin(me.origin()).filter(|marks| marks.covered() > 0).cloned();
    check_incarnation(marks.as_ref(), peer, me)?;
    let supports = |name: &str| welcome.capabilities.iter().any(|capability| capability == name);
    let reports = supports(wire::REPORTS);
    // A tree without reports does not say why it wants a snapshot.
    let wants_seed = welcome.snapshot.as_ref().is_some_and(|request| request.now);
    Ok(PeerWelcome {
        reports,
        pace: PeerPace::of(&welcome.capabilities),
        home_offer: HomeCheck::offer_in(&welcome.capabilities).map(str::to_owned),
        run: Hlc::new(welcome.run),
        incomplete: if reports { welcome.incomplete } else { wants_seed },
        session: SessionNumber::new(welcome.session),
        marks,
        received: welcome.received,
        watermarks,
        frontier,
        taken: welcome.forwarded.into_iter().map(OriginTag::new).collect(),
        not_taken: not_taken.map(|refused| (OriginTag::new(refused.origin), refused.detail)).collect(),
        barred,
        interest,
        clock_ms: welcome.clock_ms,
        credit: welcome.credit_bytes,
        unpacks: supports(ZSTD),
        features: Feature::all().filter(|feature| supports(feature.name())).collect(),
        resumes_seeds: supports(wire::RESUME),
        sends_receipts: supports(wire::RECEIPTS),
        is_being_seeded: supports(wire::SEEDING),
        is_replaceable: supports(wire::REPLACE),
        round_trip: Duration::ZERO,
        stated_round_trip: Duration::ZERO,
        levels: supports(wire::LEVELLING),
        snapshot: welcome.snapshot.map(|request| SeedTerms {
            now: request.now,
            replaces: false,
            resume_token: request.resume_token,
            range_bytes: request.range_bytes,
            origins: request.origins.into_iter().map(OriginTag::new).collect(),
        }),
    })
}

/// Returns the refused origins that are sealed or lack the right to write.
fn barred_origins(refused: &[wire::OriginRefusal]) -> BTreeSet<OriginTag> {
    let is_barred = |refused: &&wire::OriginRefusal| {
        matches!(RefusalKind::from_name(&refused.kind), Some(RefusalKind::Sealed | RefusalKind::NotPermitted))
    };
    refused.iter().filter(is_barred).map(|refused| OriginTag::new(refused.origin)).collect()
}

/// Positions of two incarnations are never compared.
pub(crate) fn check_incarnation(
    marks: Option<&OriginMarks>,
    peer: &ClusterId,
    me: &TreeIdentity,
) -> Result<(), ShipError> {
    match marks.map(OriginMarks::incarnation).filter(|known| *known != me.incarnation) {
        Some(held) => Err(ShipError::IncarnationChanged { peer: peer.clone(), held, here: me.incarnation }),
        None => Ok(()),
    }
}

/// Returns whether the peer is about to apply writes that a restored log lacks. Its watermarks do not show them yet, and
/// it would drop new writes at the same offsets as duplicates, so this site must not accept writes.
///
/// The session opens nevertheless. Those writes may be waiting for writes of a third site that only this link forwards.
pub(crate) fn holds_lost_writes(log: &dyn LogView, welcomed: &PeerWelcome) -> bool {
    log.is_catching_up() && welcomed.received > log.tails().covered()
}

/// Checks that the peer supports everything that the tree uses. A tree can gain a feature at any time, so
/// call this after reading records or rows and before sending them.
pub(crate) fn check_features(
    log: &dyn LogView,
    peer: &ClusterId,
    supported: &[Feature],
) -> Result<(), ShipError> {
    let is_missing = |feature: &Feature| !supported.contains(feature) && log.has_feature(*feature);
    Feature::all().find(is_missing).map_or(Ok(()), |missing| Err(too_old(log, peer, missing.description())))
}

fn too_old(log: &dyn LogView, peer: &ClusterId, used: &str) -> ShipError {
    let detail = format!(
        "tree {} uses {used}, which the version of Tidewire on {peer} does not support; upgrade {peer}. Until then, it \
         receives no writes of this tree",
        log.identity().tree
    );
    let kind = RefusalKind::Features.name().to_owned();
    ShipError::Refused { peer: peer.clone(), kind, detail, retry: false }
}
