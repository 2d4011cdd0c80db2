//! [`History`], the last hour of status samples, which the dashboard uses to show trends. Does no I/O.
//!
//! Each peer link, tree and sink has a line, with a few figures per sample. The numbers of samples and lines are
//! bounded, so the history takes a few hundred kilobytes regardless of the number of trees.

use std::collections::VecDeque;
use std::time::Duration;

use serde::{Serialize, Serializer};

use crate::status::{Direction, Status};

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
                // A line whose subject is gone gives way.
                let gone = |line: &Line| line.columns[0].points.back().is_some_and(|point| point.is_nan());
                let Some(at) =
                    self.lines.iter().position(|line| gone(line) && line.columns[0].counted.is_none())
                else {
                    self.left_out += 1;
                    continue;
                };
                self.lines.swap_remove(at);
            }
            let mut columns = vec![Column::default(); figures.len()];
            columns.iter_mut().zip(&figures).for_each(|(column, figure)| column.push(Some(*figure)));
            self.lines.push(Line { subject, columns });
        }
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
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn status(trees: &[(&str, u64)], peers: &[(&str, f64)]) -> Status {
        let tree = |(name, next): &(&str, u64)| {
            json!({"name": name, "partitions": 4, "entries": 0, "frontier": {}, "log": {"first": "0",
                "next": next.to_string(), "retained_bytes": 0, "physical_bytes": next * 100, "pinned_by": null}})
        };
        let peer = |(id, seconds): &(&str, f64)| {
            json!({"id": id, "tree": "t", "direction": "send", "state": "streaming", "reason": null,
                "lag": {"entries": 2, "bytes": 3, "seconds": seconds}, "last_ack": null})
        };
        let status = json!({"cluster": "a", "version": "1", "boot": "2", "uptime_seconds": 3, "listen": {},
            "health": {"state": "ok", "reasons": []}, "sinks": [],
            "trees": trees.iter().map(tree).collect::<Vec<_>>(), "peers": peers.iter().map(peer).collect::<Vec<_>>()});
        serde_json::from_value(status).expect("a status")
    }

    fn take(history: &mut History, status: &Status, free_bytes: u64) {
        let wall_ms = history.times_ms.back().map_or(1_000, |last| last + 10_000);
        let moment = Moment { wall_ms, status, conflicts: &|_| 7, free_bytes: Some(free_bytes) };
        history.take(&moment);
    }

    fn shown(history: &History) -> Value {
        serde_json::to_value(history.report(None)).expect("plain data")
    }

    #[test]
    fn a_line_shows_levels_as_they_are_and_counts_by_what_came() {
        let mut history = History::default();
        take(&mut history, &status(&[("t", 5)], &[("b", 0.25), ("b", 1.5)]), 100);
        take(&mut history, &status(&[("t", 8)], &[("b", 2.0)]), 100);
        take(&mut history, &status(&[("t", 1)], &[]), 100);
        let shown = shown(&history);
        assert_eq!(shown["trees"][0]["records"], json!([null, 3, null]), "a log that began anew has no rate");
        assert_eq!(shown["trees"][0]["conflicts"], json!([null, 0, 0]));
        assert_eq!(shown["trees"][0]["log_bytes"], json!([500, 800, 100]));
        assert_eq!(shown["links"][0]["lag_seconds"], json!([1.5, 2, null]), "the slowest of its trees");
        assert_eq!(shown["links"][0]["lag_entries"], json!([4, 2, null]));
        assert_eq!(shown["times_ms"], json!([1_000, 11_000, 21_000]));
    }

    #[test]
    fn an_hour_of_a_thousand_trees_takes_a_few_hundred_kilobytes() {
        let names: Vec<String> = (0..1_000).map(|at| format!("tree-{at}")).collect();
        let trees: Vec<(&str, u64)> = names.iter().zip(0..).map(|(name, at)| (name.as_str(), at)).collect();
        let status = status(&trees, &[("b", 1.0)]);
        let mut history = History::default();
        (0..MOMENTS + 5).for_each(|_| take(&mut history, &status, 1));
        assert_eq!((history.times_ms.len(), history.lines.len()), (MOMENTS, MOST_LINES));
        let points =
            history.lines.iter().flat_map(|line| &line.columns).map(|column| column.points.capacity());
        assert!(points.sum::<usize>() * size_of::<f32>() < 500_000);
        let shown = shown(&history);
        assert_eq!(shown["left_out"], 1_002 - MOST_LINES);
        assert_eq!(shown["links"][0]["peer"], "b", "links have a place before trees");
        assert!(
            shown["trees"].as_array().expect("a list").iter().any(|tree| tree["name"] == "tree-999"),
            "large ones"
        );
    }

    #[test]
    fn a_tree_that_is_gone_gives_its_place_to_another_one() {
        let names: Vec<String> = (0..MOST_LINES - 1).map(|at| format!("tree-{at}")).collect();
        let mut trees: Vec<(&str, u64)> = names.iter().map(|name| (name.as_str(), 1)).collect();
        let mut history = History::default();
        take(&mut history, &status(&trees, &[]), 1);
        trees[3] = ("new", 1);
        take(&mut history, &status(&trees, &[]), 1);
        let shown = shown(&history);
        assert_eq!(shown["left_out"], 0);
        assert!(shown["trees"].as_array().expect("a list").iter().any(|tree| tree["name"] == "new"));
    }

    #[test]
    fn the_disk_is_full_when_its_room_has_gone_at_the_rate_of_the_last_hour() {
        let mut history = History::default();
        let status = status(&[], &[]);
        (0..60).for_each(|at| take(&mut history, &status, 1_000 - at * 10));
        assert_eq!(history.full_in_seconds(), None, "too early to say");
        take(&mut history, &status, 400);
        assert_eq!(history.full_in_seconds(), Some(400), "10 bytes in 10 s");
        take(&mut history, &status, 999);
        assert_eq!(history.full_in_seconds(), None, "too far away to say");
        take(&mut history, &status, 2_000);
        assert_eq!(history.full_in_seconds(), None, "there is more room than before");
    }

    #[test]
    fn who_sees_one_tree_sees_nothing_of_the_others() {
        let mut history = History::default();
        take(&mut history, &status(&[("t", 5), ("u", 5)], &[("b", 0.0)]), 100);
        let shown = serde_json::to_value(history.report(Some(&|tree| tree == "t"))).expect("plain data");
        assert_eq!(
            (shown["trees"].as_array().map(Vec::len), &shown["trees"][0]["name"]),
            (Some(1), &json!("t"))
        );
        assert_eq!((&shown["links"], &shown["free_bytes"]), (&json!([]), &Value::Null));
        assert_eq!(shown.get("all_trees"), None);
    }
}
