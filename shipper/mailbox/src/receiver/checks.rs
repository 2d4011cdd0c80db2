//! Decides whether an authentic bundle continues the history that the tree has. Does no I/O.
//!
//! On a live link, the shipper compares the peer's watermarks with its log before it sends anything. A sender with a
//! mailbox cannot, so the receiver makes that comparison. Without it, the applier would take the new writes of a restored
//! site for duplicates of the lost writes at the same offsets.

use std::collections::BTreeSet;

use tidewire_core::causal::Watermarks;
use tidewire_core::id::{Hlc, OriginTag, PartitionId};
use tidewire_core::record::{Block, Interest};
use tidewire_core::transport::common_capabilities;
use tidewire_core::transport::marks::{decode_vector, decode_watermarks};
use tidewire_core::transport::wire::{self, frame::Body};
use tidewire_core::tree::TreeIdentity;

use crate::format::BundleHeader;
use crate::marks::{contradict, diverged, lacking, marks_at, only};

/// Why a bundle cannot be applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Objection {
    /// Earlier writes, or the start of its unit, are missing.
    Gap,
    /// It has another history of this origin.
    Diverged(OriginTag),
    /// It was filtered for these keys, but the tree holds more.
    Interest(Interest),
    /// It needs this capability.
    Needs(String),
    /// It is a seed, and the applier takes none.
    SeedDeclined,
    /// It cannot be decoded.
    Malformed(String),
}

/// What to do with a bundle.
#[derive(Debug)]
pub(super) enum Plan {
    /// Pass over it, because the tree has everything in it.
    Skip,
    /// Give its unit to the applier.
    Feed {
        /// The watermarks that the unit reaches in the origins that the applier takes.
        after: Watermarks,
        /// Whether the tree has all of its pages already, so that only the other frames matter.
        is_covered: bool,
    },
}

/// What a bundle is compared with.
#[derive(Debug)]
pub(super) struct LocalCopy<'a> {
    pub(super) me: &'a TreeIdentity,
    pub(super) sender: OriginTag,
    pub(super) welcome: &'a wire::Welcome,
    /// The origins that the applier takes from this peer.
    pub(super) taken: &'a BTreeSet<OriginTag>,
    /// The watermarks, including the units in flight.
    pub(super) fed: &'a Watermarks,
}

impl LocalCopy<'_> {
    /// Judges bundle `number` by its header. `is_wanted_seed` says that it must be imported even if it has no new writes.
    pub(super) fn judge(
        &self,
        number: u64,
        header: &BundleHeader,
        is_wanted_seed: bool,
    ) -> Result<Plan, Objection> {
        let supported = common_capabilities(&header.needs);
        if let Some(name) = header.needs.iter().find(|name| !supported.contains(name)) {
            return Err(Objection::Needs(name.chars().take(32).collect()));
        }
        let decode = |marks: &[wire::OriginWatermarks]| {
            decode_watermarks(marks, self.me.partitions)
                .map_err(|error| Objection::Malformed(error.to_string()))
        };
        let taken = |marks: &Watermarks| only(marks, |origin| self.taken.contains(&origin));
        let everything = decode(&header.after)?;
        let (before, after) = (taken(&decode(&header.before)?), taken(&everything));
        if let Some(origin) = diverged(&before, self.fed).or_else(|| diverged(&after, self.fed)) {
            return Err(Objection::Diverged(origin));
        }
        if header.is_seed && self.has_backdated_writes(&after) {
            return Err(Objection::Diverged(self.sender));
        }
        // A seed also brings the writes of origins that the sender does not forward.
        let is_covered = lacking(self.fed, if header.is_seed { &everything } else { &after }) == 0;
        let is_needed = !is_covered || is_wanted_seed;
        let starts_unit = header.first == number;
        if !is_needed && (header.is_seed || !starts_unit) {
            return Ok(Plan::Skip);
        }
        if !starts_unit || !header.is_seed && lacking(self.fed, &before) > 0 {
            return Err(Objection::Gap);
        }
        let interest = |prefixes: &[bytes::Bytes]| {
            Interest::new(prefixes.iter().cloned()).map_err(|error| Objection::Malformed(error.to_string()))
        };
        let filtered_for = interest(&header.interest)?;
        if is_needed && !filtered_for.includes(&interest(&self.welcome.interest)?) {
            return Err(Objection::Interest(filtered_for));
        }
        if header.is_seed && self.welcome.snapshot.is_none() {
            return Err(Objection::SeedDeclined);
        }
        Ok(Plan::Feed { after, is_covered })
    }

    /// Returns whether `after` has new writes of the sender from a time up to which the tree is already complete. The
    /// applier refuses such writes in a page, but an import would take their keys for deleted ones and drop them.
    fn has_backdated_writes(&self, after: &Watermarks) -> bool {
        let closed = decode_vector(&self.welcome.frontier).unwrap_or_default().get(self.sender);
        let Some(theirs) = after.origin(self.sender) else { return false };
        let here = self.fed.origin(self.sender).filter(|here| here.incarnation() == theirs.incarnation());
        theirs.iter().any(|(partition, mark)| {
            let is_new = mark.next.get() > here.map_or(0, |here| here.get(partition).next.get());
            is_new && mark.hlc != Hlc::ZERO && mark.hlc <= closed
        })
    }
}

/// Checks a frame from `sender` against the watermarks from before its unit.
pub(super) fn check_frame(frame: &Body, sender: OriginTag, fed: &Watermarks) -> Result<(), Objection> {
    let (origin, incarnation) = match frame {
        Body::Page(part) => (OriginTag::new(part.origin), part.incarnation),
        Body::Heartbeat(heartbeat) if heartbeat.origin == sender.get() => (sender, heartbeat.incarnation),
        _ => return Ok(()),
    };
    let Some(here) = fed.origin(origin).filter(|here| here.incarnation().get() == incarnation) else {
        return Ok(());
    };
    let differs = match frame {
        // If the page overlaps with the tree, it must contain the same last record.
        Body::Page(part) => {
            let blocks = part.groups.iter().flat_map(|group| &group.blocks);
            let blocks = blocks.filter_map(|block| Block::parse(block.clone()).ok());
            let mut marks = blocks.flat_map(|block| marks_at(&block, |partition| here.get(partition).next));
            marks.any(|(partition, mark)| contradict(mark, here.get(partition)))
        }
        // The heartbeat says that all writes up to `closed` are below its tails, so the tree cannot have one beyond them.
        Body::Heartbeat(heartbeat) => heartbeat.tails.iter().any(|tail| {
            let mark = u16::try_from(tail.partition).map(|partition| here.get(PartitionId::new(partition)));
            mark.is_ok_and(|mark| {
                tail.offset < mark.next.get() && mark.hlc != Hlc::ZERO && mark.hlc.get() <= heartbeat.closed
            })
        }),
        _ => false,
    };
    if differs { Err(Objection::Diverged(origin)) } else { Ok(()) }
}
