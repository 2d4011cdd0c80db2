//! [`History`], the last hour of status samples, which the dashboard uses to show trends. Does no I/O.
//!
//! Each peer link, tree and sink has a line, with a few figures per sample. The numbers of samples and lines are
//! bounded, so the history takes a few hundred kilobytes regardless of the number of trees.

use std::collections::VecDeque;
use std::time::Duration;

use serde::{Serialize, Serializer};
use tidewire_cluster::status::{Direction, Status};

/// The sampling interval.
pub(crate) const EVERY: Duration = Duration::from_secs(10);
/// The number of samples to keep, which covers one hour.
const MOMENTS: usize = 360;
/// The maximum number of lines. Each takes up to 4.3 KB.
const MOST_LINES: usize = 80;
/// The minimum observation time for a prediction. Over less, another program writing a large file could distort it.
const PREDICTS_AFTER_MS: u64 = 600_000;
/// How far ahead to predict, as a multiple of the observed time: ten days from one hour.
const REACH: u128 = 240;

/// The inputs of one sample.
pub(crate) struct Moment<'a> {
    /// Milliseconds since 1970.
    pub(crate) wall_ms: u64,
    pub(crate) status: &'a Status,
    /// Conflicts of a tree since the start.
    pub(crate) conflicts: &'a dyn Fn(&str) -> u64,
    /// The free disk space, in bytes.
    pub(crate) free_bytes: Option<u64>,
}

/// The subject of a line.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Subject {
    AllTrees,
    /// All links with a peer in one direction.
    Link(String, Direction),
    Sink {
        tree: String,
        name: String,
    },
    Tree(String),
}

/// A figure at one moment.
#[derive(Clone, Copy, Debug)]
enum Figure {
    Level(f32),
    /// A counter. The line shows its increase per sample.
    Count(u64),
}

#[derive(Clone, Debug)]
struct Line {
    subject: Subject,
    columns: Vec<Column>,
}

/// One figure of a line. The last point belongs to the last moment.
#[derive(Clone, Debug, Default)]
struct Column {
    points: VecDeque<f32>,
    counted: Option<u64>,
}

impl Column {
    fn push(&mut self, figure: Option<Figure>) {
        let before = self.counted.take();
        let point = match figure {
            None => f32::NAN,
            Some(Figure::Level(level)) => level,
            Some(Figure::Count(count)) => {
                self.counted = Some(count);
                before.and_then(|before| count.checked_sub(before)).map_or(f32::NAN, |more| more as f32)
            }
        };
        if self.points.len() == MOMENTS {
            self.points.pop_front();
        }
        self.points.push_back(point);
    }
}

/// The figures of the last hour.
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    times_ms: VecDeque<u64>,
    free_bytes: VecDeque<Option<u64>>,
    lines: Vec<Line>,
    left_out: usize,
    taken: u64,
}

impl History {
    /// Records a sample, which must be later than all previous ones.
    pub(crate) fn take(&mut self, moment: &Moment<'_>) {
        if self.times_ms.len() == MOMENTS {
            self.times_ms.pop_front();
            self.free_bytes.pop_front();
        }
        self.times_ms.push_back(moment.wall_ms);
        self.free_bytes.push_back(moment.free_bytes);
        self.taken += 1;
        let mut now = figures(moment);
        for line in &mut self.lines {
            let at = now.iter().position(|(subject, _)| *subject == line.subject);
            let figures = at.map(|at| now.swap_remove(at).1);
            for (place, column) in line.columns.iter_mut().enumerate() {
                column.push(figures.as_ref().map(|figures| figures[place]));
            }
        }
        self.lines.retain(|line| line.columns.iter().any(|column| column.points.iter().any(|p| !p.is_nan())));
        now.sort_by_key(|(subject, figures)| (rank(subject), std::cmp::Reverse(size(figures))));
        self.left_out = 0;
        for (subject, figures) in now {
            if self.lines.len() == MOST_LINES {
                let gone = |line: &Line| {
                    let first = &line.columns[0];
                    first.points.back().is_some_and(|point| point.is_nan()) && first.counted.is_none()
                };
                let free = self.lines.iter().position(gone);
                // Without a free line, either this subject or the one that it displaces is left out.
                self.left_out += usize::from(free.is_none());
                let Some(at) = free.or_else(|| self.displaced_by(&subject, size(&figures))) else { continue };
                self.lines.swap_remove(at);
            }
            let mut columns = vec![Column::default(); figures.len()];
            columns.iter_mut().zip(&figures).for_each(|(column, figure)| column.push(Some(*figure)));
            self.lines.push(Line { subject, columns });
        }
    }

    /// Returns the line of the tree with the smallest log, if `subject` is more important. Another tree must have more
    /// than twice the log, so that similar trees do not keep erasing each other's history.
    fn displaced_by(&self, subject: &Subject, log_bytes: u64) -> Option<usize> {
        let trees =
            self.lines.iter().enumerate().filter(|(_, line)| matches!(line.subject, Subject::Tree(_)));
        let sizes = trees.filter_map(|(at, line)| Some((*line.columns.last()?.points.back()? as u64, at)));
        let (smallest, at) = sizes.min()?;
        (!matches!(subject, Subject::Tree(_)) || log_bytes / 2 > smallest).then_some(at)
    }

    /// Returns the number of samples taken. The history is unchanged as long as this number is.
    pub(crate) fn taken(&self) -> u64 {
        self.taken
    }

    /// Returns the observed time in milliseconds, and the free bytes at its start and end. Returns `None` if the time
    /// is too short for a prediction.
    fn trend(&self) -> Option<(u64, u64, u64)> {
        let known =
            || self.times_ms.iter().zip(&self.free_bytes).filter_map(|(at, free)| Some((*at, (*free)?)));
        let ((from, before), (to, now)) = (known().next()?, known().next_back()?);
        Some((to.checked_sub(from).filter(|time| *time >= PREDICTS_AFTER_MS)?, before, now))
    }

    /// Returns the seconds until the disk is full at the last hour's rate.
    fn full_in_seconds(&self) -> Option<u64> {
        let (time, before, now) = self.trend()?;
        let used = before.checked_sub(now).filter(|used| *used > 0)?;
        let left_ms = u128::from(now) * u128::from(time) / u128::from(used);
        (left_ms <= REACH * u128::from(time)).then(|| u64::try_from(left_ms / 1_000).ok()).flatten()
    }

    /// Returns the history that a caller may see. A caller restricted to some trees gets no site-wide figures.
    pub(crate) fn report<'a>(&'a self, sees: Option<&dyn Fn(&str) -> bool>) -> Report<'a> {
        let shows = |tree: &str| sees.is_none_or(|sees| sees(tree));
        let mut report = Report {
            every_seconds: EVERY.as_secs(),
            times_ms: &self.times_ms,
            links: Vec::new(),
            trees: Vec::new(),
            sinks: Vec::new(),
            all_trees: None,
            free_bytes: self.free_bytes.back().copied().flatten().filter(|_| sees.is_none()),
            predicts: sees.is_none() && self.trend().is_some(),
            full_in_seconds: self.full_in_seconds().filter(|_| sees.is_none()),
            left_out: self.left_out,
        };
        for Line { subject, columns } in &self.lines {
            let points = |place: usize| Points(&columns[place].points);
            let tree =
                |name| TreeReport { name, records: points(0), conflicts: points(1), log_bytes: points(2) };
            match subject {
                Subject::AllTrees if sees.is_none() => report.all_trees = Some(tree(None)),
                Subject::Link(peer, direction) if sees.is_none() => report.links.push(LinkReport {
                    peer,
                    direction: *direction,
                    lag_seconds: points(0),
                    lag_entries: points(1),
                }),
                Subject::Tree(name) if shows(name) => report.trees.push(tree(Some(name))),
                Subject::Sink { tree, name } if shows(tree) => {
                    let (lag_seconds, lag_entries) = (points(0), points(1));
                    report.sinks.push(SinkReport { tree, name, lag_seconds, lag_entries });
                }
                _ => {}
            }
        }
        report
    }
}

/// Which lines come first when not all have a place.
fn rank(subject: &Subject) -> u8 {
    match subject {
        Subject::AllTrees => 0,
        Subject::Link(..) => 1,
        Subject::Sink { .. } => 2,
        Subject::Tree(_) => 3,
    }
}

/// The last figure, by which the larger ones of a kind come first.
fn size(figures: &[Figure]) -> u64 {
    match figures.last() {
        Some(Figure::Level(level)) => *level as u64,
        Some(Figure::Count(count)) => *count,
        None => 0,
    }
}

fn figures(moment: &Moment<'_>) -> Vec<(Subject, Vec<Figure>)> {
    let Status { trees, peers, sinks, .. } = moment.status;
    let mut all = Vec::with_capacity(trees.len() + sinks.len() + 1);
    let (mut records, mut conflicts, mut log_bytes) = (0, 0, 0);
    for tree in trees {
        // Positions are decimal strings; one that is none counts as the first.
        let next: u64 = tree.log.next.parse().unwrap_or_default();
        let met = (moment.conflicts)(&tree.name);
        records += next;
        conflicts += met;
        log_bytes += tree.log.physical_bytes;
        all.push((Subject::Tree(tree.name.clone()), of_tree(next, met, tree.log.physical_bytes)));
    }
    all.push((Subject::AllTrees, of_tree(records, conflicts, log_bytes)));
    let mut links: Vec<(&str, Direction, f64, u64)> = Vec::new();
    for link in peers {
        let of_peer = links.iter_mut().find(|(peer, way, ..)| *peer == link.id && *way == link.direction);
        match of_peer {
            Some((_, _, seconds, entries)) => {
                *seconds = seconds.max(link.lag.seconds);
                *entries += link.lag.entries;
            }
            None => links.push((&link.id, link.direction, link.lag.seconds, link.lag.entries)),
        }
    }
    let lag = |seconds: f64, entries: u64| vec![Figure::Level(seconds as f32), Figure::Level(entries as f32)];
    all.extend(
        links.into_iter().map(|(peer, way, seconds, entries)| {
            (Subject::Link(peer.to_owned(), way), lag(seconds, entries))
        }),
    );
    all.extend(sinks.iter().map(|sink| {
        let subject = Subject::Sink { tree: sink.tree.clone(), name: sink.name.clone() };
        (subject, lag(sink.lag.seconds, sink.lag.entries))
    }));
    all
}

fn of_tree(records: u64, conflicts: u64, log_bytes: u64) -> Vec<Figure> {
    vec![Figure::Count(records), Figure::Count(conflicts), Figure::Level(log_bytes as f32)]
}

/// The history as JSON. The last point of every list belongs to the last entry of `times_ms`, whatever the list's
/// length. Unknown values are null.
#[derive(Serialize)]
pub(crate) struct Report<'a> {
    every_seconds: u64,
    times_ms: &'a VecDeque<u64>,
    links: Vec<LinkReport<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    all_trees: Option<TreeReport<'a>>,
    trees: Vec<TreeReport<'a>>,
    sinks: Vec<SinkReport<'a>>,
    free_bytes: Option<u64>,
    full_in_seconds: Option<u64>,
    /// Whether the disk was watched long enough to say that.
    predicts: bool,
    /// Trees, sinks and links without a line.
    left_out: usize,
}

#[derive(Serialize)]
struct LinkReport<'a> {
    peer: &'a str,
    direction: Direction,
    lag_seconds: Points<'a>,
    lag_entries: Points<'a>,
}

#[derive(Serialize)]
struct TreeReport<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<&'a str>,
    records: Points<'a>,
    conflicts: Points<'a>,
    log_bytes: Points<'a>,
}

#[derive(Serialize)]
struct SinkReport<'a> {
    tree: &'a str,
    name: &'a str,
    lag_seconds: Points<'a>,
    lag_entries: Points<'a>,
}

struct Points<'a>(&'a VecDeque<f32>);

impl Serialize for Points<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(|point| Point(*point)))
    }
}

/// A value that serializes with at most one decimal.
struct Point(f32);

impl Serialize for Point {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let tenths = (f64::from(self.0) * 10.0).round();
        if self.0.is_nan() {
            serializer.serialize_none()
        } else if tenths % 10.0 == 0.0 {
            serializer.serialize_u64((tenths / 10.0) as u64)
        } else {
            serializer.serialize_f64(tenths / 10.0)
        }
    }
}

#[cfg(test)]
#[path = "history_tests.rs"]
mod tests;
