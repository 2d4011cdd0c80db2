//! Finds the writes that are not stable yet: which site lacks them, for how long, and where they are in the log.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::causal::VersionVector;
use crate::contract::TreeIdentity;
use crate::id::{ClusterId, Hlc, Lsn, Offset, OriginTag};
use crate::reports::{ReportBoard, StableOrigin};
use crate::tree::handle::Tree;
use crate::tree::write::applied_state::AppliedState;
use crate::wal::Writer;

/// How far the writes of one origin have reached every site.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OriginStability {
    /// The name of the origin.
    pub origin: String,
    /// The timestamp up to which every site has the origin's writes.
    pub stable: Hlc,
    /// The site that is furthest behind, or `None` if every write that this site has is stable.
    pub held_by: Option<ClusterId>,
    /// How long the oldest write that is not stable has been waiting, in whole seconds. Zero if there is none.
    pub age: Duration,
    /// Like `age`, but counting only the sites that are known to receive the origin's writes, and disconnected peers.
    /// It stays zero in layouts in which writes are not meant to reach every site.
    pub unconfirmed_age: Duration,
}

/// Writes of another origin that the log keeps because a site lacks them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnstableWrites {
    /// The name of their origin.
    pub origin: String,
    /// The site that is furthest behind.
    pub site: ClusterId,
    /// The timestamp up to which that site has the origin's writes.
    pub held_until: Hlc,
    /// A log position at or before the first write that it lacks.
    pub from: Lsn,
}

/// The part of a tree that reports its progress, and finds the writes that other sites have.
#[derive(Clone, Copy)]
pub struct Stability<'a> {
    pub(super) tree: &'a Tree,
    pub(super) identity: &'a TreeIdentity,
    pub(super) writer: &'a Writer,
    pub(super) applied: &'a Arc<AppliedState>,
    pub(super) reports: &'a Arc<ReportBoard>,
}

impl Tree {
    #[doc(hidden)]
    pub fn stability(&self) -> Stability<'_> {
        Stability {
            tree: self,
            identity: &self.0.identity,
            writer: &self.0.writer,
            applied: &self.0.applied,
            reports: &self.0.reports,
        }
    }
}

impl Stability<'_> {
    /// Returns the stable frontier of each origin, with the site that holds it back. Sealed origins are left out once
    /// all their writes are stable.
    pub fn by_origin(self) -> Vec<OriginStability> {
        let (stable, behind) = (self.tree.stable(), self.note_stability());
        let (now, settled) = (self.tree.0.clock.wall_millis(), self.tree.0.stable_at.lock().clone());
        let sealed =
            self.tree.0.members.lock().as_ref().map(|members| members.sealed.clone()).unwrap_or_default();
        let supplied = self.reports.supplied(&self.last_writes());
        let mut origins = self.tree.seen_now();
        origins.raise(self.identity.origin(), Hlc::MAX);
        let of_origin = |(origin, _): (OriginTag, Hlc)| {
            let held_by = behind.get(&origin).cloned();
            if held_by.is_none() && sealed.iter().any(|site| site.tag() == origin) {
                return None;
            }
            // Idle sites behind a relay do not report, so an old frontier alone does not prove a long wait.
            let age_of = |reached: Hlc| {
                let since = reached.max(settled.get(origin)).max(self.reports.run());
                Duration::from_secs(now.saturating_sub(since.millis()) / 1_000)
            };
            let unconfirmed = supplied.get(&origin).filter(|supplied| supplied.slowest.is_some());
            Some(OriginStability {
                origin: self.tree.origin_name(origin),
                stable: stable.get(origin),
                age: held_by.as_ref().map_or(Duration::ZERO, |_| age_of(stable.get(origin))),
                unconfirmed_age: unconfirmed.map_or(Duration::ZERO, |supplied| age_of(supplied.hlc)),
                held_by,
            })
        };
        let mut all: Vec<OriginStability> = origins.iter().filter_map(of_origin).collect();
        all.sort_by(|one, other| one.origin.cmp(&other.origin));
        all
    }

    /// Records the current time for each origin whose writes are all stable. For the others, returns the site that is
    /// furthest behind.
    pub(super) fn note_stability(self) -> BTreeMap<OriginTag, ClusterId> {
        let (last, held) = (self.last_writes(), self.held_frontier());
        let slowest = |(origin, stable): (OriginTag, StableOrigin)| {
            // This site is the slowest if it has a dead letter, or waits for a seed.
            let is_here = held.get(origin) < stable.hlc;
            Some((origin, if is_here { self.identity.cluster.clone() } else { stable.slowest? }))
        };
        let behind: BTreeMap<_, _> = self.reports.stable(&last).into_iter().filter_map(slowest).collect();
        let (now, mut stable_at) =
            (Hlc::from_millis(self.tree.0.clock.wall_millis()), self.tree.0.stable_at.lock());
        let origins = held.iter().map(|(origin, _)| origin).chain([self.identity.origin()]);
        for origin in origins.filter(|origin| !behind.contains_key(origin)) {
            stable_at.raise(origin, now);
        }
        behind
    }

    /// Returns the timestamp of each origin's last write that has arrived here.
    fn last_writes(self) -> VersionVector {
        let shown = self.applied.shown();
        let mut last = VersionVector::default();
        for (origin, marks) in shown.claimed.watermarks.iter() {
            for (_, mark) in marks.iter().filter(|(_, mark)| mark.next > Offset::ZERO) {
                // The timestamp is unknown if the record was filtered out or is unreadable.
                let hlc = if mark.hlc == Hlc::ZERO { self.writer.observed().get(origin) } else { mark.hlc };
                last.raise(origin, hlc);
            }
        }
        last
    }

    /// Returns a log position at or before the first write of another origin that some site lacks, and that site.
    ///
    /// The positions that peers acknowledge do not protect these writes, because a link that does not forward skips
    /// them. If their origin is lost, this log may have the only copy that can be forwarded.
    pub(crate) fn first_unstable(self) -> Option<(Lsn, ClusterId)> {
        self.unstable_writes().into_iter().map(|writes| (writes.from, writes.site)).min()
    }

    /// Returns the writes that the log keeps for other sites, for each origin except this site.
    pub fn unstable_writes(self) -> Vec<UnstableWrites> {
        let (own, storage) = (self.identity.origin(), &self.tree.0.storage);
        let others =
            self.reports.supplied(&self.last_writes()).into_iter().filter(|(origin, _)| *origin != own);
        let holds = others.filter_map(|(origin, StableOrigin { hlc, slowest })| {
            let site = slowest?;
            let from = storage.first_uncovered(origin, None).max(storage.first_at_or_above(hlc.next()));
            Some(UnstableWrites { origin: self.tree.origin_name(origin), site, held_until: hlc, from })
        });
        holds.collect()
    }
}
