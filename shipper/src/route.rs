//! [`Route`]: which origins a link carries, where it starts, and which origins it excludes. Does no I/O.
//!
//! Every session carries the local origin. It carries another origin if the peer accepts it and both sides agree on its
//! history. The remaining origins are excluded and listed in the status, and the link continues without them.

use std::collections::BTreeSet;
use std::time::Duration;

use tidewire_core::causal::OriginMarks;
use tidewire_core::feed::Cursor;
use tidewire_core::id::{ClusterId, Incarnation, OriginTag};
use tidewire_core::logging::{log_at, warn_if};
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::refusal::RefusalCause;
use tidewire_core::tree::{Located, TreeIdentity};

use crate::handshake::PeerWelcome;

/// How long a session runs before an excluded origin is retried.
const LOOK_AGAIN: Duration = Duration::from_secs(30);
/// The retry interval for an origin that the peer has barred. Bars usually last, and most commands that lift one end
/// the session immediately.
const LOOK_AGAIN_BARRED: Duration = Duration::from_mins(10);

/// Which origins a link carries.
#[derive(Clone, Debug)]
pub(crate) struct Route {
    /// The peer's watermarks for each origin that is carried.
    pub(crate) carried: SmallMap<OriginTag, OriginMarks>,
    /// Origins whose blocks are skipped on purpose: the peer itself, and those that cannot be carried.
    pub(crate) omitted: BTreeSet<OriginTag>,
    /// Why not all is carried: one line for each origin.
    pub(crate) reasons: Vec<String>,
    /// The lines of `reasons` about origins of which the two sites have different histories. Waiting does not help them.
    pub(crate) conflicts: Vec<String>,
    /// Everything before this is covered by the peer, or not carried.
    pub(crate) from: Cursor,
    /// Whether other origins than the local one are carried at all.
    pub(crate) forwards: bool,
    /// The origins that the peer has asked for, if this shipper forwards on demand; None: it does not.
    pub(crate) requested_origins: Option<BTreeSet<OriginTag>>,
    /// The origins that cannot be carried.
    left_out: BTreeSet<OriginTag>,
}

impl Route {
    /// A route for the local origin, of which the peer covers `peer_marks`, which is everything before `from`.
    pub(crate) fn new(me: &TreeIdentity, peer_marks: Option<OriginMarks>, from: Cursor) -> Self {
        let peer_marks = peer_marks.unwrap_or_else(|| OriginMarks::new(me.incarnation, me.partitions));
        let carried = [(me.origin(), peer_marks)].into();
        Self {
            carried,
            omitted: BTreeSet::new(),
            reasons: Vec::new(),
            conflicts: Vec::new(),
            from,
            forwards: false,
            requested_origins: None,
            left_out: BTreeSet::new(),
        }
    }

    /// From here on other origins are carried too, never the peer's own.
    pub(crate) fn forward(&mut self, peer: &ClusterId) {
        self.forwards = true;
        self.omitted.insert(peer.tag());
    }

    /// From here on other origins are carried too if the peer asks for them; it has asked for these.
    pub(crate) fn forward_on_demand(&mut self, peer: &ClusterId, requested_origins: BTreeSet<OriginTag>) {
        if !requested_origins.is_empty() {
            self.forward(peer);
        }
        self.requested_origins = Some(requested_origins);
    }

    /// Returns how long to wait before reconnecting to retry the excluded origins, or `None` if none is missing.
    pub(crate) fn recheck_after(&self, barred: &BTreeSet<OriginTag>) -> Option<Duration> {
        let owes = self.requested_origins.iter().flatten().any(|origin| !self.carried.contains_key(origin));
        if owes || !self.left_out.is_subset(barred) {
            return Some(LOOK_AGAIN);
        }
        (!self.left_out.is_empty()).then_some(LOOK_AGAIN_BARRED)
    }

    /// Logs why origins are left out. It is no fault of this link if the peer has barred all of them.
    pub(crate) fn log_reasons(&self, me: &TreeIdentity, peer: &ClusterId, barred: &BTreeSet<OriginTag>) {
        for reason in &self.reasons {
            if self.left_out.is_subset(barred) {
                tracing::info!(tree = %me.tree, %peer, reason, "the peer does not accept a forwarded origin");
            } else {
                log_at!(
                    warn_if(self.conflicts.contains(reason)), tree = %me.tree, %peer, reason,
                    "an origin cannot be forwarded over a link"
                );
            }
        }
    }

    /// Adds an origin that the peer accepts, given the peer's position in the local log.
    pub(crate) fn carry(&mut self, name: &ClusterId, peer_marks: OriginMarks, located: Located) {
        match located {
            Located::At(cursor) => {
                self.carried.insert(name.tag(), peer_marks);
                if cursor.lsn < self.from.lsn {
                    self.from = cursor;
                }
            }
            Located::WentBack { partition, held: peer_mark, .. } => self.leave_out_conflicting(
                name,
                &format!(
                    "in partition {partition} at offset {}, its last write on the peer differs from the one \
                     here, so {name} went back to an older copy of its data; check the status of its direct \
                     link",
                    peer_mark.next
                ),
            ),
            Located::FellOff { lowest } => {
                self.leave_out(
                    name,
                    &format!(
                        "the peer needs writes that were trimmed from the log here, which starts at \
                         {lowest}; they must come from {name} itself or from a snapshot"
                    ),
                );
            }
        }
    }

    /// Leaves out an origin for which [`peer_marks_of`] has failed.
    pub(crate) fn leave_out_refused(&mut self, name: &ClusterId, why: &str) {
        if RefusalCause::find(why) == Some(RefusalCause::LogRecreated(name.clone())) {
            self.leave_out_conflicting(name, why)
        } else {
            self.leave_out(name, why)
        }
    }

    fn leave_out_conflicting(&mut self, name: &ClusterId, why: &str) {
        self.leave_out(name, why);
        self.conflicts.extend(self.reasons.last().cloned());
    }

    /// Leaves an origin out, and says why.
    pub(crate) fn leave_out(&mut self, name: &ClusterId, why: &str) {
        self.omitted.insert(name.tag());
        self.left_out.insert(name.tag());
        self.reasons.push(format!("writes of {name} are not forwarded: {why}"));
    }
}

/// Returns the peer's watermarks for an origin to forward.
///
/// # Errors
/// Returns the reason if the peer refuses the origin or knows another incarnation of its log.
pub(crate) fn peer_marks_of(
    welcomed: &PeerWelcome,
    name: &ClusterId,
    incarnation: Incarnation,
    partitions: u16,
) -> Result<OriginMarks, String> {
    let origin = name.tag();
    if let Some(detail) = welcomed.not_taken.get(&origin) {
        return Err(detail.clone());
    }
    if !welcomed.taken.contains(&origin) {
        return Err("the peer accepts only this site's own writes; upgrade it".to_owned());
    }
    match welcomed.watermarks.origin(origin) {
        Some(peer_marks) if peer_marks.covered() == 0 => Ok(OriginMarks::new(incarnation, partitions)),
        Some(peer_marks) if peer_marks.incarnation() != incarnation => Err(format!(
            "the peer holds writes of incarnation {} of its log, but this site has incarnation \
             {incarnation}: the log of {} under the old name; restore the old log, delete \
             the tree on every site, or give {name} a new name",
            peer_marks.incarnation(),
            RefusalCause::LogRecreated(name.clone())
        )),
        Some(peer_marks) => Ok(peer_marks.clone()),
        None => Ok(OriginMarks::new(incarnation, partitions)),
    }
}

#[cfg(test)]
#[path = "route_tests.rs"]
mod tests;
