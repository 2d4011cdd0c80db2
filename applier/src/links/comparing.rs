//! Serves a peer that compares its copy of a tree with this site's. Each link carries one request and its response.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, Incarnation, TreeName};
use tidewire_core::record::Interest;
use tidewire_core::transport::marks::encode_vector;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::transport::{Link, LinkSender};
use tidewire_core::tree::{Feature, KeyRanges, Listing, LogView, RangeSums, SumTerms, Tree};
use tokio::time::sleep;

use super::link::farewell;
use super::server::{Server, ServerInner};
use crate::links::returned_copies::{self, ASK_SEED};
use crate::protocol::hello::{Caller, check_release, identify};
use crate::protocol::known_log::KnownLog;
use crate::protocol::refusal::{Refusal, RefusalKind};

/// The interval between keep-alive frames during a long scan.
const ALIVE: Duration = Duration::from_secs(3);
/// Sums in a frame: 20 bytes each.
const SUMS_PER_FRAME: usize = 12_000;
/// Bytes of entries in a frame.
const FRAME_BYTES: usize = 256 * 1024;
/// The size of the pieces of a value. A whole value may be larger than the largest frame that the peer accepts.
const VALUE_PIECE_BYTES: usize = 128 * 1024;
/// The maximum encoded size of an entry, excluding its keys.
const ENTRY_BYTES: usize = 64;
/// The `bits` of a request that only asks which incarnation of the caller's log is known here. The answer is a refusal,
/// which [`KnownLog::parse`] reads.
pub const ASK_INCARNATION: u32 = u32::MAX;

/// Looks up a tree on behalf of a peer. Returns an error if the tree does not exist or the peer may not read all of
/// the given keys.
pub type ReadableTree = Arc<dyn Fn(&ClusterId, &TreeName, &Interest) -> Result<Tree, Error> + Send + Sync>;

impl Server {
    /// Allows peers to compare the trees that `readable` returns for them. Until this is called, comparisons are
    /// refused.
    pub fn let_compare(&self, readable: ReadableTree) {
        *self.inner.readable.lock() = Some(readable);
    }
}

/// A validated comparison request.
struct Question {
    caller: Caller,
    tree: Tree,
    terms: SumTerms,
    ranges: BTreeSet<u32>,
    /// The keys whose values a repair needs.
    keys: Vec<Bytes>,
}

/// Answers a request, and ends the link.
pub(super) async fn answer(mut link: Link, request: wire::DigestRequest, server: &ServerInner) {
    let question = match understand(&request, &link, server) {
        Ok(question) => question,
        Err(refusal) => {
            // The ordinary answer to this question has the form of a refusal, and the caller reports any other.
            if request.bits != ASK_INCARNATION {
                server.log_refusal("comparison refused", &link.remote, &refusal);
            }
            return farewell(link.sender, link.receiver, vec![refused(&refusal)]).await;
        }
    };
    link.receiver.admitted();
    if request.bits == ASK_SEED {
        let sending = returned_copies::send(&question.tree, &question.terms.interest, link.sender.as_mut());
        let failure = server.stop.run_until_cancelled(sending).await.and_then(Result::err);
        return farewell(link.sender, link.receiver, failure.iter().map(|it| refused(&unable(it))).collect())
            .await;
    }
    let frames = tokio::select! { biased;
        () = server.stop.cancelled() => return,
        frames = make(&question, &mut link.sender) => frames,
    };
    let frames = match frames {
        // A scan can take long, and the peer may have been paused or lost its rights in the meantime.
        Some(Ok(frames)) => match server.tree_to_read(&question.caller) {
            Ok(_) => frames,
            Err(refusal) => vec![refused(&refusal)],
        },
        Some(Err(error)) => vec![refused(&unable(&error))],
        None => return,
    };
    for frame in numbered(frames) {
        let sent = tokio::select! { biased;
            () = server.stop.cancelled() => return,
            sent = link.sender.send(frame) => sent,
        };
        if sent.is_err() {
            return;
        }
    }
    farewell(link.sender, link.receiver, Vec::new()).await;
}

/// Numbers the frames of a response, so that the caller can detect missing and duplicate frames.
fn numbered(frames: Vec<Frame>) -> impl Iterator<Item = Frame> {
    (1..).zip(frames).map(|(number, mut frame)| {
        match &mut frame.body {
            Some(Body::RangeDigests(digests)) => digests.part = number,
            Some(Body::RangeEntries(entries)) => entries.part = number,
            _ => {}
        }
        frame
    })
}

pub(super) fn refused(refusal: &Refusal) -> Frame {
    Frame::new(0, Body::Refusal(refusal.to_wire()))
}

fn unable(error: &Error) -> Refusal {
    let kind = if error.kind() == ErrorKind::Busy { RefusalKind::Busy } else { RefusalKind::Unavailable };
    Refusal::new(kind, error.to_string())
}

/// Authenticates the caller, then validates the request.
fn understand(request: &wire::DigestRequest, link: &Link, server: &ServerInner) -> Result<Question, Refusal> {
    let malformed = |what: &str| Refusal::new(RefusalKind::Malformed, what);
    let hello =
        request.hello.as_ref().ok_or_else(|| malformed("the request does not identify its sender"))?;
    let caller = identify(hello)?;
    server.recognise(&caller.peer, link.receiver.identity(), &link.remote)?;
    if request.bits == ASK_INCARNATION {
        return Err(known_incarnation(&caller, server));
    }
    check_release(hello, &server.config.cluster, &caller.peer)?;
    let tree = server.tree_to_read(&caller)?;
    // A repair must not copy values to or from a late copy.
    let offers = tree.reports().home_check().offer().zip(caller.home_offer.as_ref());
    if offers.is_some_and(|(own, theirs)| own != *theirs) {
        return Err(super::home_check::home_changed());
    }
    let supports = |feature: Feature| caller.capabilities.iter().any(|name| name == feature.name());
    if let Some(missing) = Feature::all().find(|feature| tree.has_feature(*feature) && !supports(*feature)) {
        let used = missing.description();
        let detail = format!("tree {} uses {used}; upgrade {} to compare it", caller.tree, caller.peer);
        return Err(Refusal::new(RefusalKind::Protocol, detail));
    }
    let ranges = KeyRanges::new(if request.bits == ASK_SEED { 0 } else { request.bits })
        .ok_or_else(|| malformed("the request asks for too many ranges"))?;
    let common = caller.interest.common(&tree.interest());
    let none = || Refusal::new(RefusalKind::Interest, "the two sites hold no keys in common");
    let terms = SumTerms { ranges, at_ms: request.at_ms, interest: common.ok_or_else(none)? };
    Ok(Question {
        caller,
        tree,
        terms,
        ranges: request.ranges.iter().copied().collect(),
        keys: request.keys.clone(),
    })
}

/// Tells a site that has lost its files which log it had.
fn known_incarnation(caller: &Caller, server: &ServerInner) -> Refusal {
    let Caller { peer, tree, interest, .. } = caller;
    let readable = server.readable.lock().clone();
    let copy = match readable.map(|readable| readable(peer, tree, interest)) {
        Some(Ok(tree)) => tree,
        Some(Err(error)) if error.kind() == ErrorKind::NotFound => {
            return Refusal::new(RefusalKind::Incarnation, KnownLog::describe_absence(&error));
        }
        Some(Err(error)) if error.kind() == ErrorKind::Refused => {
            return Refusal::new(RefusalKind::UnknownTree, error.to_string());
        }
        Some(Err(error)) => return unable(&error),
        None => return Refusal::new(RefusalKind::Unavailable, "the site has no open tree yet"),
    };
    let known = copy.origins().into_iter().find(|(origin, _)| origin == peer);
    let incarnation = known.map_or(Incarnation::ZERO, |(_, incarnation)| incarnation);
    Refusal::new(RefusalKind::Incarnation, KnownLog::describe(tree, copy.identity().partitions, incarnation))
}

/// Builds the response. Returns `None` if the caller has disconnected.
async fn make(question: &Question, sender: &mut Box<dyn LinkSender>) -> Option<Result<Vec<Frame>, Error>> {
    let Question { tree, terms, ranges, keys, .. } = question;
    let sums = ranges.is_empty() && keys.is_empty();
    let waiting = Frame::new(0, pending(sums));
    let work = async {
        if sums {
            tree.comparisons().range_sums(terms).await.map(|sums| digests(&sums))
        } else if !keys.is_empty() {
            tree.comparisons().list_keys(terms, keys).await.map(|listing| entries(&listing))
        } else {
            tree.comparisons().list_ranges(terms, ranges).await.map(|mut listing| {
                tree.comparisons().mark_refusals(&mut listing);
                entries(&listing)
            })
        }
    };
    tokio::pin!(work);
    loop {
        tokio::select! { biased;
            made = &mut work => return Some(made),
            () = sleep(ALIVE) => sender.send(waiting.clone()).await.ok()?,
        }
    }
}

fn pending(sums: bool) -> Body {
    if sums {
        Body::RangeDigests(wire::RangeDigests::default())
    } else {
        Body::RangeEntries(wire::RangeEntries::default())
    }
}

fn digests(sums: &RangeSums) -> Vec<Frame> {
    let parts = sums.sums.chunks(SUMS_PER_FRAME);
    let (last, prefixes) = (parts.len(), |interest: &Interest| interest.prefixes().to_vec());
    let frame = |(number, part): (usize, &[_])| {
        let mut bytes = BytesMut::with_capacity(part.len() * 20);
        for range in part {
            let tidewire_core::tree::RangeSum { sum, count } = range;
            bytes.put_u128_le(*sum);
            bytes.put_u32_le(*count);
        }
        let is_last = number == last;
        let interest = if is_last { prefixes(&sums.interest) } else { Vec::new() };
        let sums = bytes.freeze();
        Frame::new(0, Body::RangeDigests(wire::RangeDigests { interest, sums, last: is_last, part: 0 }))
    };
    (1..).zip(parts).map(frame).collect()
}

fn entries(listing: &Listing) -> Vec<Frame> {
    let (mut frames, mut next, mut bytes) = (Vec::new(), wire::RangeEntries::default(), 0);
    let mut take = |next: &mut wire::RangeEntries, more: usize| {
        bytes += more + ENTRY_BYTES;
        if bytes > FRAME_BYTES {
            bytes = 0;
            frames.push(Frame::new(0, Body::RangeEntries(std::mem::take(next))));
        }
    };
    for range in &listing.deleted {
        next.deleted.push(wire::DeletedKeys {
            first: range.from.clone(),
            end: range.to.clone(),
            origin: range.version.origin.get(),
            hlc: range.version.hlc.get(),
        });
        take(&mut next, range.from.len() + range.to.len());
    }
    for row in &listing.rows {
        let mut pieces =
            row.stored_value.chunks(VALUE_PIECE_BYTES).map(|piece| row.stored_value.slice_ref(piece));
        let stored_value = pieces.next().unwrap_or_default();
        let size = row.key.len() + row.contributions.len() + stored_value.len();
        next.entries.push(wire::EntryVersion {
            key: row.key.clone(),
            origin: row.version.origin.get(),
            hlc: row.version.hlc.get(),
            value: row.value,
            deadline_ms: row.deadline_ms.unwrap_or_default(),
            contributions: row.contributions.clone(),
            stored_value,
        });
        take(&mut next, size);
        for stored_value in pieces {
            let size = stored_value.len();
            next.entries.push(wire::EntryVersion { stored_value, ..Default::default() });
            take(&mut next, size);
        }
    }
    let wire::RangeEntries { deleted, entries, .. } = next;
    // The list of dropped writes may be as large as a frame of entries, so they do not share one.
    frames.push(Frame::new(
        0,
        Body::RangeEntries(wire::RangeEntries { deleted, entries, ..Default::default() }),
    ));
    frames.push(Frame::new(
        0,
        Body::RangeEntries(wire::RangeEntries {
            ranges: listing.ranges.iter().copied().collect(),
            frontier: encode_vector(&listing.reach.frontier),
            claimed: encode_vector(&listing.reach.claimed),
            reaped: listing.reach.reaped.get(),
            clock_ms: listing.reach.clock_ms,
            dropped: listing.reach.dropped.clone(),
            answered_keys: u32::try_from(listing.answered_keys).unwrap_or(u32::MAX),
            last: true,
            ..wire::RangeEntries::default()
        }),
    ));
    frames
}
