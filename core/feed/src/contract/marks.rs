//! [`MarkTracker`]: decides what a `resolved` mark may promise to a sink or a reader. Does no I/O.
//!
//! A destination closes a time window once every site in a mark has passed its end. A mark therefore lists every site
//! from which a write may still come, even one that has never been heard from, and no other site.

use std::collections::{BTreeMap, BTreeSet};

use super::{LogProgress, LogView};
use crate::causal::VersionVector;
use crate::feed::Batch;
use crate::id::{ClusterId, Hlc, Lsn, OriginTag};

/// The sites that write to a tree, or have written to it.
#[derive(Clone, Debug, Default)]
pub struct Writers {
    /// All of them, including this site and the sealed ones.
    pub sites: BTreeMap<OriginTag, ClusterId>,
    /// The sealed sites, except those of which the tree has dead letters.
    pub ended: BTreeSet<OriginTag>,
    /// Whether the tree is waiting for a seed, so that its frontier covers writes of other sites that it lacks.
    pub awaits_keys: bool,
}

/// The writers of a tree, and how far each has come at the end of the log.
#[derive(Clone, Debug)]
pub struct Outlook {
    writers: Writers,
    standing: LogProgress,
}

impl Outlook {
    /// Captures the current state of a log.
    pub async fn of(log: &dyn LogView) -> Self {
        // Read the writers first, so that the standing includes the last write of each site that has ended.
        let writers = log.writers();
        let mut standing = log.outlook().await;
        if writers.awaits_keys {
            let (own, frontier) = (log.identity().origin(), &mut standing.progress.frontier);
            *frontier = frontier.iter().filter(|(origin, _)| *origin == own).collect();
        }
        Self { writers, standing }
    }

    /// Asks the other sites for fresh timestamps if `batch` has changes, so that a mark soon closes their time. Without
    /// changes, the marks of a sink follow the pulses of links.
    pub fn request_after(batch: &Batch, log: &dyn LogView) {
        if (!batch.groups().is_empty() || batch.snapshot().is_some())
            && let Some(board) = log.report_board()
        {
            board.freshness().request();
        }
    }

    /// Returns the log position at which the outlook applies.
    pub fn end(&self) -> Lsn {
        self.standing.end.lsn
    }
}

/// The timestamps of a mark, by the names of their sites.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ResolvedMark {
    /// The sites from which changes may still come. All changes up to the timestamp have been delivered.
    pub resolved: BTreeMap<String, Hlc>,
    /// The sealed sites whose changes have all been delivered, each with its last timestamp.
    pub retired: BTreeMap<String, Hlc>,
    /// For a reader, the oldest write since its previous mark that an earlier mark had already covered.
    pub late: Option<Hlc>,
}

impl ResolvedMark {
    /// Returns whether the mark covers no change at all.
    pub fn promises_nothing(&self) -> bool {
        self.resolved.values().all(|hlc| *hlc == Hlc::ZERO)
    }

    /// Returns `resolved` and `retired` with their timestamps in decimal, as JSON has them.
    pub fn as_text(&self) -> [BTreeMap<String, String>; 2] {
        [&self.resolved, &self.retired]
            .map(|sites| sites.iter().map(|(name, hlc)| (name.clone(), hlc.to_string())).collect())
    }
}

/// Follows one reader of a log, and knows up to which timestamps it has been given all writes.
#[derive(Debug, Default)]
pub struct MarkTracker {
    /// The writers in the latest outlook.
    writers: Writers,
    frontier: VersionVector,
    /// The sites that had ended at a position that the reader has reached.
    ended: BTreeSet<OriginTag>,
    /// An outlook that applies once its log position is reached.
    ahead: Option<Outlook>,
}

impl MarkTracker {
    /// Takes a new outlook, for a reader that has been given everything before `reached`. The caller must have checked
    /// afterwards that the reader has the rows of every seed, because a seed raises the frontier without any record.
    pub fn advance(&mut self, outlook: Outlook, reached: Lsn) {
        self.writers.clone_from(&outlook.writers);
        if let Some(ahead) = self.ahead.take_if(|ahead| ahead.end() <= reached) {
            self.reach(ahead);
        }
        if outlook.end() <= reached {
            self.reach(outlook);
        } else {
            // Under continuous writes the reader never is at the end of the log, but it does reach an earlier end.
            self.ahead.get_or_insert(outlook);
        }
        // A site that is readmitted has not ended.
        self.ended.retain(|origin| self.writers.ended.contains(origin));
    }

    fn reach(&mut self, outlook: Outlook) {
        self.frontier.join(&outlook.standing.progress.frontier);
        self.ended = outlook.writers.ended;
    }

    /// Records that the reader has been given all writes of `origin` up to `closed`.
    pub fn raise(&mut self, origin: OriginTag, closed: Hlc) {
        self.frontier.raise(origin, closed);
    }

    /// Returns the timestamps of the sites that have not ended.
    pub fn frontier(&self) -> VersionVector {
        self.frontier.iter().filter(|(origin, _)| !self.ended.contains(origin)).collect()
    }

    /// Returns the mark. `rejected` has the first write of each origin that the reader has set aside as a dead letter,
    /// and `name_of` names the origins that are not among the writers.
    pub fn mark(
        &self,
        rejected: &BTreeMap<OriginTag, Hlc>,
        name_of: impl Fn(OriginTag) -> String,
    ) -> ResolvedMark {
        let heard = self.frontier.iter().map(|(origin, _)| origin);
        let origins: BTreeSet<OriginTag> = heard.chain(self.writers.sites.keys().copied()).collect();
        let mut mark = ResolvedMark::default();
        for origin in origins {
            let name = self.writers.sites.get(&origin).map_or_else(|| name_of(origin), ToString::to_string);
            let hlc = self.frontier.get(origin);
            match rejected.get(&origin) {
                Some(first) => mark.resolved.insert(name, hlc.min(Hlc::new(first.get().saturating_sub(1)))),
                None if self.ended.contains(&origin) => mark.retired.insert(name, hlc),
                None => mark.resolved.insert(name, hlc),
            };
        }
        mark
    }
}
