//! [`Report`]: tables for people, JSON for programs.

use std::fmt::Write;

use serde::Serialize;

use crate::client::{Case, Figures};
use crate::figures::Quartiles;
use crate::rounds::{Side, Turn};

/// One system in one case.
#[derive(Clone, Debug, Serialize)]
pub struct Row {
    pub who: &'static str,
    pub per_second: Quartiles,
    pub p50_ms: Quartiles,
    pub p99_ms: Quartiles,
    /// How much of its one thread the program that asks used.
    pub client_busy: Quartiles,
    /// Its rate by that of each system of this section, itself too: turn by turn of one round.
    pub by: Vec<Quartiles>,
}

/// One case.
#[derive(Clone, Debug, Serialize)]
pub struct Section {
    pub streams: u64,
    pub clients: usize,
    pub rows: Vec<Row>,
}

/// Everything.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    pub machine: Vec<String>,
    pub left_out: Vec<String>,
    pub pairs: usize,
    pub seconds: f64,
    /// Before each turn.
    pub synced_write_ms: Quartiles,
    /// Cores that others kept busy during each turn.
    pub others: Quartiles,
    pub sections: Vec<Section>,
}

impl Report {
    pub fn new(
        machine: Vec<String>,
        left_out: Vec<String>,
        seconds: f64,
        cases: &[Case],
        sides: &[Side],
    ) -> Self {
        let turns =
            |figure: fn(&Turn) -> f64| Quartiles::of(sides.iter().flat_map(|side| &side.turns).map(figure));
        Self {
            machine,
            left_out,
            pairs: sides.first().map_or(0, |side| side.turns.len()),
            seconds,
            synced_write_ms: turns(|turn| turn.synced_write_ms),
            others: turns(|turn| turn.others),
            sections: cases.iter().enumerate().map(|(at, case)| section(at, *case, sides)).collect(),
        }
    }

    /// As a piece of Markdown.
    pub fn markdown(&self) -> String {
        let mut text = self.machine.join("; ") + "\n";
        for line in &self.left_out {
            let _ = write!(text, "\n{line}\n");
        }
        let _ = writeln!(
            text,
            "\n{} rounds of {} s; medians, and quartiles in brackets. Meanwhile others kept {} cores busy, and a synced \
             write of 4 KiB took {} ms.",
            self.pairs,
            self.seconds,
            spread(self.others, 1),
            spread(self.synced_write_ms, 2)
        );
        for section in &self.sections {
            text += &section.markdown();
        }
        text
    }
}

fn section(at: usize, case: Case, sides: &[Side]) -> Section {
    let figures =
        |side: &Side| -> Vec<Figures> { side.turns.iter().filter_map(|turn| turn.figures[at]).collect() };
    let all: Vec<(&'static str, Vec<Figures>)> = sides
        .iter()
        .filter(|side| side.system.has(case.streams))
        .map(|side| (side.system.name(), figures(side)))
        .collect();
    let rows = all.iter().map(|(who, ours)| {
        let of = |figure: fn(&Figures) -> f64| Quartiles::of(ours.iter().map(figure));
        let by = all.iter().map(|(_, theirs)| {
            Quartiles::of(ours.iter().zip(theirs).map(|(a, b)| a.per_second / b.per_second))
        });
        Row {
            who,
            per_second: of(|figures| figures.per_second),
            p50_ms: of(|figures| figures.p50_ms),
            p99_ms: of(|figures| figures.p99_ms),
            client_busy: of(|figures| figures.client_busy),
            by: by.collect(),
        }
    });
    Section { streams: case.streams, clients: case.clients, rows: rows.collect() }
}

impl Section {
    fn markdown(&self) -> String {
        let count = |count: u64, what: &str| format!("{count} {what}{}", if count == 1 { "" } else { "s" });
        let mut text = format!(
            "\n### {}, {}\n\n| who | requests/s | p50 ms | p99 ms | client busy |",
            count(self.streams, "stream"),
            count(self.clients as u64, "client")
        );
        for row in &self.rows {
            let _ = write!(text, " / {} |", row.who);
        }
        text += "\n|---|--:|--:|--:|--:|";
        text += &"--:|".repeat(self.rows.len());
        for (at, row) in self.rows.iter().enumerate() {
            let _ = write!(
                text,
                "\n| {} | {} | {} | {} | {:.0} % |",
                row.who,
                spread(row.per_second, 0),
                spread(row.p50_ms, 2),
                spread(row.p99_ms, 2),
                row.client_busy.median * 100.0
            );
            for (other, ratio) in row.by.iter().enumerate() {
                let ratio = if other == at { "-".to_owned() } else { spread(*ratio, 2) };
                let _ = write!(text, " {ratio} |");
            }
        }
        text + "\n"
    }
}

fn spread(Quartiles { first, median, third }: Quartiles, digits: usize) -> String {
    format!("{median:.digits$} ({first:.digits$} to {third:.digits$})")
}
