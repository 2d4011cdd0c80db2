//! [`LogEnd`]: the stored end of a log, and what a tree has lost if its log is shorter. `log_ends` keeps it up to date.

use std::collections::BTreeMap;

use tidewire_core::causal::{OriginMarks, Watermark};
use tidewire_core::feed::Cursor;
use tidewire_core::id::{Hlc, Offset, OriginTag, PartitionId, SeedNumber, TreeName};
use tidewire_core::record::Interest;
use tidewire_core::tree::{ChangeView, Located, LogProgress, LogView, Tree};

use crate::cluster::findings::revision_of;
use crate::status::causes::losses;
use crate::status::{HealthProblem, ProblemSubject};

/// What is known about the stored end of an open tree's log.
#[derive(Default)]
pub(in crate::cluster) struct LogEndState {
    /// The stored end, which is `Some(None)` if a loss is stored, and `None` if it is unknown.
    pub(in crate::cluster) stored: Option<Option<Cursor>>,
    pub(in crate::cluster) shortened: Option<ShortenedLog>,
}

/// The end of a log, and the writes that the tree had there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::cluster) struct LogEnd {
    pub(in crate::cluster) cursor: Cursor,
    /// The number of records that a start has found missing, or 0.
    pub(in crate::cluster) lost: u64,
    /// The site's own writes in each partition. Their offsets are reused after a loss, so a count would not do.
    own: Vec<Watermark>,
    /// The number of writes of each other site.
    others: BTreeMap<OriginTag, u64>,
}

impl LogEnd {
    pub(in crate::cluster) fn at(standing: &LogProgress, site: OriginTag) -> Self {
        let watermarks = &standing.progress.watermarks;
        let own = watermarks.origin(site).into_iter().flat_map(OriginMarks::iter).map(|(_, mark)| mark);
        let others = watermarks.iter().filter(|(origin, _)| *origin != site);
        let others = others.map(|(origin, marks)| (origin, marks.covered())).collect();
        Self { cursor: standing.end, lost: 0, own: own.collect(), others }
    }

    pub(in crate::cluster) fn of(tree: &Tree) -> Self {
        Self::at(&LogView::standing(tree), tree.identity().origin())
    }

    pub(in crate::cluster) fn encode(&self) -> String {
        let pair = |first: u64, second: u64| format!("{first}:{second}");
        let own: Vec<_> = self.own.iter().map(|mark| pair(mark.next.get(), mark.hlc.get())).collect();
        let others: Vec<_> = self.others.iter().map(|(origin, count)| pair(origin.get(), *count)).collect();
        format!("{}\n{}\n{}\n{}\n", self.cursor, self.lost, own.join(" "), others.join(" "))
    }

    pub(in crate::cluster) fn newest_own(&self) -> Hlc {
        self.own.iter().map(|mark| mark.hlc).max().unwrap_or_default()
    }

    pub(in crate::cluster) fn decode(bytes: &[u8]) -> Option<Self> {
        let pairs = |line: &str| line.split_whitespace().map(parse_pair).collect::<Option<Vec<_>>>();
        let mut lines = std::str::from_utf8(bytes).ok()?.lines();
        let (cursor, lost) = (lines.next()?.parse().ok()?, lines.next()?.parse().ok()?);
        let (own, others) = (pairs(lines.next()?)?.into_iter(), pairs(lines.next()?)?.into_iter());
        // The remaining lines belong to `LastBatches`.
        lines.all(|line| parse_pair(line).is_some()).then(|| Self {
            cursor,
            lost,
            own: own.map(|(next, hlc)| Watermark { next: Offset::new(next), hlc: Hlc::new(hlc) }).collect(),
            others: others.map(|(origin, count)| (OriginTag::new(origin), count)).collect(),
        })
    }

    /// Returns what a log lacks of this stored end, if it was opened with the end `found`.
    pub(in crate::cluster) fn loss(mut self, found: &Self) -> Option<Self> {
        if self.lost > 0 {
            return Some(self);
        }
        let is_same_log = self.cursor.incarnation == found.cursor.incarnation;
        let kept = if is_same_log { found.cursor.lsn.get() } else { 0 };
        self.lost = self.cursor.lsn.get().checked_sub(kept).filter(|lost| *lost > 0)?;
        let count = |end: &Self| end.own.iter().map(|mark| mark.next.get()).sum::<u64>();
        let kept_own = if is_same_log { count(found) } else { 0 };
        if count(&self) <= kept_own {
            self.own.clear();
        }
        Some(self)
    }

    /// Returns whether a seed has brought back the site's own writes. The test is that of a peer which has them all.
    async fn has_own_writes(&self, tree: &Tree) -> bool {
        let identity = tree.identity();
        let mut marks = OriginMarks::new(identity.incarnation, identity.partitions);
        for (partition, mark) in (0..identity.partitions).zip(&self.own) {
            marks.advance(PartitionId::new(partition), mark.next, mark.hlc);
        }
        self.cursor.incarnation == identity.incarnation
            && matches!(
                tree.locate_peer(Some(&marks), Hlc::ZERO, &Interest::all()).await,
                Ok(Located::At(_) | Located::FellOff { .. })
            )
    }

    pub(in crate::cluster) fn problem(&self, tree: &TreeName) -> HealthProblem {
        let revision = revision_of((self.cursor.to_string(), self.lost));
        losses::LOG_SHORTENED.finding(ProblemSubject::of_tree(tree), revision, &[("count", &self.lost)])
    }
}

/// A log that lacks writes which it once had.
#[derive(Clone)]
pub(in crate::cluster) struct ShortenedLog {
    /// The earlier end. Its own writes are cleared once the tree has them.
    pub(in crate::cluster) end: LogEnd,
    /// The tree's last seed and whether it waited for another, when its own writes were last looked for.
    pub(in crate::cluster) searched_at: Option<(SeedNumber, bool)>,
}

impl ShortenedLog {
    pub(in crate::cluster) async fn is_recovered(&mut self, tree: &Tree) -> bool {
        let seeds = Some((tree.seeded(), tree.seed_wish().is_some()));
        if !self.end.own.is_empty()
            && std::mem::replace(&mut self.searched_at, seeds) != seeds
            && self.end.has_own_writes(tree).await
        {
            self.end.own.clear();
        }
        let here = LogEnd::of(tree).others;
        let has_all = |(origin, count): (&OriginTag, &u64)| here.get(origin).unwrap_or(&0) >= count;
        self.end.own.is_empty() && self.end.others.iter().all(has_all)
    }
}

pub(in crate::cluster) fn parse_pair(word: &str) -> Option<(u64, u64)> {
    let (first, second) = word.split_once(':')?;
    first.parse().ok().zip(second.parse().ok())
}
