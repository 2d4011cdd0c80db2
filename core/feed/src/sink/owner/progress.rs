//! [`SinkProgress`]: the position of a sink in a form that is valid on every site. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use super::ownership::{SinkOwner, parse_owner};
use crate::causal::{VersionVector, Watermarks};
use crate::contract::Change;
use crate::error::{Error, ErrorKind};
use crate::id::{Dot, Hlc, Incarnation, Offset, OriginTag, PartitionId, Version};
use crate::limits::{MAX_KNOWN_CLUSTERS, MAX_PARTITIONS};
use crate::record::{Group, Interest};
use crate::small_map::SmallMap;

/// The most unsettled spans that are listed. With more, the progress counts as incomplete.
pub(super) const MAX_UNSETTLED: usize = 1_000;

/// The most keys that are listed for unfinished range deletes. A successor repeats a range delete that has no list.
pub(super) const MAX_LEFT_OUT: usize = 1_000;

/// The checksums of the keys that a range delete has left out because they were written again.
pub(super) type LeftOut = BTreeSet<u64>;

/// Consecutive writes of one origin in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Span {
    pub(super) origin: OriginTag,
    pub(super) partition: PartitionId,
    pub(super) first: Offset,
    pub(super) end: Offset,
}

impl Span {
    pub(super) fn of_dot(Dot { origin, partition, offset, .. }: Dot) -> Self {
        Self { origin, partition, first: offset, end: offset.next() }
    }

    /// Returns the spans of a group, each with the timestamp of the last write in its block.
    pub(super) fn of_group(group: &Group) -> impl Iterator<Item = (Self, Hlc)> + '_ {
        group.blocks().iter().flat_map(|framed| {
            let (origin, hlc) = (framed.block.origin(), framed.block.last_hlc());
            let runs = framed.block.runs();
            runs.map(move |run| {
                (Self { origin, partition: run.partition, first: run.first, end: run.end() }, hlc)
            })
        })
    }

    fn overlaps(&self, other: &Self) -> bool {
        (self.origin, self.partition) == (other.origin, other.partition)
            && self.first < other.end
            && other.first < self.end
    }
}

/// The writes of one origin that a sink has passed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Passed {
    incarnation: Incarnation,
    /// The timestamp of the last one.
    newest: Hlc,
    /// Their number in each partition.
    offsets: Vec<Offset>,
}

/// How far a sink has come: for each origin and partition, the number of writes that it has passed.
///
/// It converts to and from one line of text, so a destination can store it. Treat that text as opaque.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SinkProgress {
    /// The owner that made this progress.
    pub(super) author: SinkOwner,
    /// Stays the same across takeovers, and changes when the sink is reset.
    pub(super) series: u64,
    /// One more than the author's log position in its last transaction, or 0. Reveals a destination that lost data.
    pub(super) commit: u64,
    /// A checksum of the author's interest.
    pub(super) interest: u64,
    /// Whether the watermarks are not exact, for example while snapshot rows are delivered. A successor then delivers
    /// the whole tree.
    pub(super) is_incomplete: bool,
    pub(super) origins: SmallMap<OriginTag, Passed>,
    /// Writes below the watermarks that a successor must deliver, such as dead letters.
    pub(super) unsettled: BTreeSet<Span>,
    /// The unsettled writes that were delivered, with the keys that a successor must still correct. These are range
    /// deletes that left out keys, and writes to merged values whose delivered value may include a lost write.
    pub(super) left_out: BTreeMap<Span, LeftOut>,
    /// The deadline up to which the sink has deleted expired values, in milliseconds since 1970, or 0.
    pub(super) expiry_mark: u64,
}

impl SinkProgress {
    /// Creates the progress of a sink that has passed nothing.
    pub(super) fn new(author: SinkOwner, series: u64) -> Self {
        let (origins, unsettled, left_out) = (SmallMap::new(), BTreeSet::new(), BTreeMap::new());
        Self {
            author,
            series,
            commit: 0,
            interest: 0,
            is_incomplete: false,
            origins,
            unsettled,
            left_out,
            expiry_mark: 0,
        }
    }

    /// Returns whether the sink has passed a write. A dead letter does not count as passed.
    pub fn covers(&self, dot: Dot) -> bool {
        self.covers_span(&Span::of_dot(dot))
    }

    /// Like [`covers`](Self::covers), for a write whose dot may be unknown. Returns `None` if the progress cannot tell.
    pub fn has_passed(&self, version: Version, dot: Option<Dot>) -> Option<bool> {
        match dot {
            _ if self.is_incomplete => None,
            Some(dot) => Some(self.covers(dot)),
            None => self.covers_version(version).then_some(true),
        }
    }

    /// Returns whether an item of the log was delivered before. A restored site reuses offsets, so the timestamp must be
    /// covered too.
    pub(super) fn covers_item(&self, item: &Change) -> bool {
        let passed = self.origins.get(&item.version.origin);
        passed.is_some_and(|passed| item.version.hlc <= passed.newest)
            && item.dot.is_some_and(|dot| self.covers(dot))
    }

    pub(super) fn covers_span(&self, span: &Span) -> bool {
        span.end <= self.passed(span.origin, span.partition) && !self.is_unsettled(span)
    }

    pub(super) fn is_unsettled(&self, span: &Span) -> bool {
        self.unsettled.iter().any(|unsettled| unsettled.overlaps(span))
    }

    pub(super) fn covers_group(&self, group: &Group) -> bool {
        Span::of_group(group).all(|(span, _)| self.covers_span(&span))
    }

    /// Returns whether the write with this version is certainly covered. An origin's writes are passed in order.
    pub(super) fn covers_version(&self, version: Version) -> bool {
        let is_passed = self.origins.get(&version.origin).is_some_and(|passed| version.hlc <= passed.newest);
        is_passed && self.is_settled()
    }

    /// Returns the timestamp of the last write of each origin that the sink has passed.
    pub(super) fn newest(&self) -> VersionVector {
        self.origins.iter().map(|(origin, passed)| (*origin, passed.newest)).collect()
    }

    /// Returns whether every write of a site with the watermarks `held` is covered.
    pub(super) fn covers_all(&self, held: &Watermarks) -> bool {
        let is_held = |span: &Span| {
            held.origin(span.origin).is_some_and(|marks| span.first < marks.get(span.partition).next)
        };
        !self.is_incomplete
            && !self.unsettled.iter().any(is_held)
            && self.origins_behind(held).next().is_none()
    }

    /// Returns whether the sink has come to the end of the writes in `held`, but has set some of them aside.
    pub(super) fn lacks_only_unsettled(&self, held: &Watermarks) -> bool {
        self.unsettled.len() > self.left_out.len() && self.origins_behind(held).next().is_none()
    }

    /// Returns whether the watermarks are at least as high as those of `other`.
    pub(super) fn reaches(&self, other: &Self) -> bool {
        other.origins.iter().all(|(origin, passed)| {
            let mut offsets = (0..).map(PartitionId::new).zip(&passed.offsets);
            offsets.all(|(partition, next)| *next <= self.passed(*origin, partition))
        })
    }

    /// Returns whether a write that `held` has and the sink has not passed may be as old as `hlc`.
    pub(super) fn may_lack_older(&self, held: &Watermarks, hlc: Hlc) -> bool {
        let newest = |origin| self.origins.get(&origin).map_or(Hlc::ZERO, |passed| passed.newest);
        hlc > Hlc::ZERO
            && (!self.is_settled() || self.origins_behind(held).any(|origin| newest(origin) < hlc))
    }

    /// Returns each origin of which the sink has passed writes that `held` lacks, with the number of those writes.
    pub(super) fn missing_in(&self, held: &Watermarks) -> Vec<(OriginTag, u64)> {
        let missing = self.origins.iter().map(|(origin, passed)| {
            let marks = held.origin(*origin).filter(|marks| marks.incarnation() == passed.incarnation);
            let has = |partition| marks.map_or(0, |marks| marks.get(partition).next.get());
            let offsets = (0..).map(PartitionId::new).zip(&passed.offsets);
            let lacks = offsets.map(|(partition, next)| next.get().saturating_sub(has(partition)));
            (*origin, lacks.fold(0, u64::saturating_add))
        });
        missing.filter(|(_, count)| *count > 0).collect()
    }

    /// Returns whether the watermarks count writes in another log of some origin than `held` does.
    pub(super) fn is_foreign_to(&self, held: &Watermarks) -> bool {
        self.origins.iter().any(|(origin, passed)| {
            held.origin(*origin).is_some_and(|marks| marks.incarnation() != passed.incarnation)
        })
    }

    /// Returns whether the author has passed a write of its own that is newer than all of those in `held`, which must
    /// have every offset that it has passed. The author then runs on a restored copy, and has used offsets again.
    pub(super) fn counts_other_writes_than(&self, held: &Watermarks) -> bool {
        let author = self.author.site.tag();
        let Some((passed, marks)) = self.origins.get(&author).zip(held.origin(author)) else { return false };
        // A timestamp of zero is unknown, and proves nothing.
        passed.newest > Hlc::ZERO
            && marks.iter().all(|(_, mark)| {
                mark.next == Offset::ZERO || (mark.hlc > Hlc::ZERO && mark.hlc < passed.newest)
            })
    }

    /// Records that the sink has passed a span, whose last write has at most the timestamp `hlc`.
    pub(super) fn pass(&mut self, span: Span, incarnation: Incarnation, hlc: Hlc) {
        self.unsettled.retain(|unsettled| !unsettled.overlaps(&span));
        self.left_out.retain(|range, _| !range.overlaps(&span));
        self.raise((span.origin, incarnation), span.partition, span.end, hlc);
    }

    /// Records that the sink has passed every write of a site with the watermarks `held`.
    pub(super) fn pass_all(&mut self, held: &Watermarks) {
        for (origin, marks) in held.iter() {
            for (partition, mark) in marks.iter() {
                self.raise((origin, marks.incarnation()), partition, mark.next, mark.hlc);
            }
        }
    }

    /// Raises the watermarks to those of `other`.
    pub(super) fn join(&mut self, other: &Self) {
        for (origin, passed) in &other.origins {
            for (partition, next) in (0..).map(PartitionId::new).zip(&passed.offsets) {
                self.raise((*origin, passed.incarnation), partition, *next, passed.newest);
            }
        }
    }

    /// Lowers the watermarks so that they cover no write that `held` lacks.
    pub(super) fn limit_to(&mut self, held: &Watermarks) {
        self.origins.retain(|origin, passed| {
            let Some(marks) = held.origin(*origin).filter(|marks| marks.incarnation() == passed.incarnation)
            else {
                return false;
            };
            for (partition, next) in (0..).map(PartitionId::new).zip(&mut passed.offsets) {
                *next = marks.get(partition).next.min(*next);
            }
            passed.newest =
                passed.newest.min(marks.iter().map(|(_, mark)| mark.hlc).max().unwrap_or_default());
            true
        });
    }

    /// Lowers the watermarks so that they do not cover a group.
    pub(super) fn rewind(&mut self, group: &Group) {
        for block in group.blocks().iter().map(|framed| &framed.block) {
            let Some(passed) = self.origins.get_mut(&block.origin()) else { continue };
            passed.newest = passed.newest.min(Hlc::new(block.first_hlc().get().saturating_sub(1)));
            for run in block.runs() {
                if let Some(offset) = passed.offsets.get_mut(run.partition.index()) {
                    *offset = run.first.min(*offset);
                }
            }
        }
    }

    /// Lists a span as unsettled, if it is below the watermarks.
    pub(super) fn unsettle(&mut self, span: Span) {
        if span.first >= self.passed(span.origin, span.partition) {
            return;
        }
        self.left_out.retain(|range, _| !range.overlaps(&span));
        if self.unsettled.len() < MAX_UNSETTLED {
            self.unsettled.insert(span);
        } else {
            self.is_incomplete = true;
        }
    }

    /// Lists a range delete that the sink has passed as unsettled. `keys` are those that it left out, if they are known.
    pub(super) fn unsettle_range(&mut self, span: Span, keys: Option<&LeftOut>) {
        // A successor that has not passed an inherited range delete yet still owes all that it inherited.
        if self.is_unsettled(&span) {
            return;
        }
        self.unsettle(span);
        let room = MAX_LEFT_OUT.saturating_sub(self.left_out.values().map(LeftOut::len).sum());
        if let Some(keys) = keys.filter(|keys| keys.len() <= room && self.unsettled.contains(&span)) {
            self.left_out.insert(span, keys.clone());
        }
    }

    /// Lists a write to the merged value `key` as unsettled, so that a successor repeats the value as a snapshot row.
    pub(super) fn unsettle_value(&mut self, span: Span, key: &[u8]) {
        if self.is_incomplete || !self.covers_span(&span) {
            return;
        }
        self.unsettle_range(span, Some(&LeftOut::from([key_checksum(key)])));
        // Without its key, the write would look like a dead letter, and a successor would repeat its increment.
        self.is_incomplete |= !self.left_out.contains_key(&span);
    }

    /// A watermark never falls. A successor reads writes that the former owner had passed, and if it counted them
    /// again, the next successor would repeat the ones that follow.
    fn raise(
        &mut self,
        (origin, incarnation): (OriginTag, Incarnation),
        partition: PartitionId,
        next: Offset,
        hlc: Hlc,
    ) {
        let new = || Passed { incarnation, newest: Hlc::ZERO, offsets: Vec::new() };
        let passed = self.origins.entry(origin).or_insert_with(new);
        if passed.offsets.len() <= partition.index() {
            passed.offsets.resize(partition.index() + 1, Offset::ZERO);
        }
        let offset = &mut passed.offsets[partition.index()];
        *offset = next.max(*offset);
        passed.newest = hlc.max(passed.newest);
    }

    fn passed(&self, origin: OriginTag, partition: PartitionId) -> Offset {
        let offsets = self.origins.get(&origin).map(|passed| &passed.offsets);
        offsets.and_then(|offsets| offsets.get(partition.index())).copied().unwrap_or_default()
    }

    fn is_settled(&self) -> bool {
        !self.is_incomplete && self.unsettled.is_empty()
    }

    /// Returns the origins of which `held` has writes above the watermarks.
    fn origins_behind<'a>(&'a self, held: &'a Watermarks) -> impl Iterator<Item = OriginTag> + 'a {
        held.iter().filter_map(|(origin, marks)| {
            marks.iter().any(|(partition, mark)| mark.next > self.passed(origin, partition)).then_some(origin)
        })
    }

    fn parse(text: &str) -> Option<Self> {
        let hex = |word: &str| u64::from_str_radix(word, 16).ok();
        let offset = |word: &str| word.parse().ok().map(Offset::new);
        let mut words = text.strip_prefix("1 ")?.split(' ');
        let mut progress = Self::new(parse_owner(&mut words)?, hex(words.next()?)?);
        progress.commit = words.next()?.parse().ok()?;
        progress.interest = hex(words.next()?)?;
        progress.is_incomplete = words.next()?.parse().ok()?;
        for word in words {
            let fields: Vec<&str> = word.splitn(6, ':').collect();
            match fields[..] {
                ["w", origin, incarnation, newest, offsets]
                    if progress.origins.len() < MAX_KNOWN_CLUSTERS =>
                {
                    let most = usize::from(MAX_PARTITIONS);
                    let passed = Passed {
                        incarnation: Incarnation::new(hex(incarnation)?),
                        newest: Hlc::new(newest.parse().ok()?),
                        offsets: offsets.splitn(most, ',').map(offset).collect::<Option<_>>()?,
                    };
                    progress.origins.insert(OriginTag::new(hex(origin)?), passed);
                }
                ["u", origin, partition, first, end] if progress.unsettled.len() < MAX_UNSETTLED => {
                    progress.unsettled.insert(Span {
                        origin: OriginTag::new(hex(origin)?),
                        partition: PartitionId::new(partition.parse().ok()?),
                        first: offset(first)?,
                        end: offset(end)?,
                    });
                }
                ["k", keys] if progress.left_out.len() < progress.unsettled.len() => {
                    let keys = keys.splitn(MAX_LEFT_OUT, ',').map(hex).collect::<Option<LeftOut>>()?;
                    progress.left_out.insert(*progress.unsettled.last()?, keys);
                }
                ["e", mark] => progress.expiry_mark = mark.parse().ok()?,
                _ => return None,
            }
        }
        Some(progress)
    }
}

/// Returns a checksum of an interest, by which two sites notice that they hold different keys.
pub(super) fn interest_checksum(interest: &Interest) -> u64 {
    let bytes =
        interest.prefixes().iter().flat_map(|prefix| prefix.iter().map(|byte| u64::from(*byte)).chain([256]));
    fnv_1a(bytes)
}

/// Returns the checksum that stands for a key in [`LeftOut`].
pub(super) fn key_checksum(key: &[u8]) -> u64 {
    fnv_1a(key.iter().map(|byte| u64::from(*byte)))
}

fn fnv_1a(bytes: impl Iterator<Item = u64>) -> u64 {
    bytes.fold(0xcbf2_9ce4_8422_2325, |sum: u64, byte| (sum ^ byte).wrapping_mul(0x0100_0000_01b3))
}

impl fmt::Display for SinkProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { author: SinkOwner { epoch, site }, series, commit, interest, is_incomplete, .. } = self;
        write!(f, "1 {epoch} {site} {series:x} {commit} {interest:x} {is_incomplete}")?;
        for (origin, Passed { incarnation, newest, offsets }) in &self.origins {
            let offsets: Vec<String> = offsets.iter().map(|offset| offset.get().to_string()).collect();
            write!(
                f,
                " w:{:x}:{:x}:{}:{}",
                origin.get(),
                incarnation.get(),
                newest.get(),
                offsets.join(",")
            )?;
        }
        for span @ Span { origin, partition, first, end } in &self.unsettled {
            write!(f, " u:{:x}:{}:{}:{}", origin.get(), partition.get(), first.get(), end.get())?;
            if let Some(keys) = self.left_out.get(span) {
                let keys: Vec<String> = keys.iter().map(|key| format!("{key:x}")).collect();
                write!(f, " k:{}", keys.join(","))?;
            }
        }
        if self.expiry_mark > 0 { write!(f, " e:{}", self.expiry_mark) } else { Ok(()) }
    }
}

impl FromStr for SinkProgress {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        Self::parse(text)
            .ok_or_else(|| Error::new(ErrorKind::Corrupt, "the watermarks of a sink cannot be read"))
    }
}

#[cfg(test)]
#[path = "progress_tests.rs"]
mod tests;
