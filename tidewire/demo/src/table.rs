//! The live table of the demo: one row for each site, with as many columns as the terminal has room for.

use super::layout::{count, number};

/// The state of a site, as far as the story is concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SiteState {
    Running,
    LinkCut,
    Down,
    CatchingUp,
}

/// One site at one moment.
#[derive(Clone, Debug)]
pub(super) struct SiteRow {
    pub(super) name: &'static str,
    pub(super) state: SiteState,
    /// Writes that this site has accepted from its own clients.
    pub(super) writes: u64,
    /// Writes that the running sites still have to deliver to this one.
    pub(super) behind: u64,
    /// Keys that it holds; `None` while it is down.
    pub(super) keys: Option<u64>,
}

/// All sites at one moment.
#[derive(Clone, Debug)]
pub(super) struct Progress {
    pub(super) sites: Vec<SiteRow>,
    /// Changes that the Kafka sink still has to deliver; `None` if no sink is running.
    pub(super) sink_behind: Option<u64>,
}

impl Progress {
    /// Writes that all sites together have accepted.
    pub(super) fn writes(&self) -> u64 {
        self.sites.iter().map(|site| site.writes).sum()
    }

    /// Deliveries that are pending, to sites and to Kafka.
    pub(super) fn backlog(&self) -> u64 {
        self.sites.iter().map(|site| site.behind).chain(self.sink_behind).sum()
    }
}

/// The headings in order of importance, with minimum widths that keep the columns from moving as the values change.
const COLUMNS: [(&str, usize); 5] =
    [("SITE", 8), ("STATE", 11), ("WRITES TAKEN", 0), ("WRITES BEHIND", 0), ("KEYS", 5)];
/// The first columns hold text and are aligned left. The others hold numbers and are aligned right.
const TEXT_COLUMNS: usize = 2;
const GAP: &str = "  ";

/// The lines of the table. Columns that do not fit into `width` are left out, starting from the right.
pub(super) fn render(progress: &Progress, width: usize) -> Vec<String> {
    let mut rows = vec![COLUMNS.map(|(heading, _)| heading.to_owned())];
    rows.extend(progress.sites.iter().map(cells));
    let mut lines = vec![String::new(); rows.len()];
    let mut used = 0;
    for (column, (_, minimum)) in COLUMNS.into_iter().enumerate() {
        let size = rows.iter().map(|row| row[column].len()).fold(minimum, usize::max);
        used += GAP.len() + size;
        if used > width {
            break;
        }
        for (line, row) in lines.iter_mut().zip(&rows) {
            let cell = &row[column];
            *line += &if column < TEXT_COLUMNS {
                format!("{GAP}{cell:<size$}")
            } else {
                format!("{GAP}{cell:>size$}")
            };
        }
    }
    let sink =
        progress.sink_behind.map(|behind| format!("{GAP}Kafka sink: {} behind", count(behind, "change")));
    lines.extend(sink.filter(|line| line.len() <= width));
    lines
}

fn cells(site: &SiteRow) -> [String; COLUMNS.len()] {
    let state = match site.state {
        SiteState::Running => "running",
        SiteState::LinkCut => "link cut",
        SiteState::Down => "down",
        SiteState::CatchingUp => "catching up",
    };
    let keys = site.keys.map_or_else(|| "-".to_owned(), number);
    [site.name.to_owned(), state.to_owned(), number(site.writes), number(site.behind), keys]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::MAX_WIDTH;

    fn progress() -> Progress {
        let sites = vec![
            SiteRow {
                name: "eu-west",
                state: SiteState::Running,
                writes: 13_000,
                behind: 2,
                keys: Some(3_800),
            },
            SiteRow { name: "ap-south", state: SiteState::Down, writes: 12_000, behind: 2_000, keys: None },
        ];
        Progress { sites, sink_behind: Some(40) }
    }

    #[test]
    fn the_whole_table_fits_60_columns() {
        let expected = [
            "  SITE      STATE        WRITES TAKEN  WRITES BEHIND   KEYS",
            "  eu-west   running            13,000              2  3,800",
            "  ap-south  down               12,000          2,000      -",
            "  Kafka sink: 40 changes behind",
        ];
        assert_eq!(render(&progress(), 60), expected);
    }

    #[test]
    fn a_narrow_terminal_loses_whole_columns() {
        let expected = ["  SITE      STATE      ", "  eu-west   running    ", "  ap-south  down       "];
        assert_eq!(render(&progress(), 30), expected);
    }

    #[test]
    fn extreme_values_fit_every_width() {
        let (most, state) = (u64::MAX, SiteState::CatchingUp);
        let site = SiteRow { name: "ap-south", state, writes: most, behind: most, keys: Some(most) };
        let progress = Progress { sites: vec![site; 3], sink_behind: Some(most) };
        for width in 0..=MAX_WIDTH {
            let lines = render(&progress, width);
            assert!(lines.iter().all(|line| line.len() <= width), "{width}: {lines:#?}");
        }
    }

    #[test]
    fn the_totals_cover_all_sites_and_the_sink() {
        assert_eq!((progress().writes(), progress().backlog()), (25_000, 2_042));
    }
}
