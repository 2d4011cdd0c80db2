//! [`ProgressDisplay`]: a progress bar on a terminal, and an occasional line anywhere else.

use std::io::{self, Write};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

/// The interval between progress lines.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(crate) struct ProgressDisplay {
    /// Hides itself if stderr is not a terminal.
    pub(crate) bar: ProgressBar,
    reported: Duration,
}

impl ProgressDisplay {
    pub(crate) fn new(length: Option<u64>, template: &'static str) -> Self {
        let style = ProgressStyle::with_template(template).expect("the template is a constant");
        let bar = length.map_or_else(ProgressBar::no_length, ProgressBar::new).with_style(style);
        Self { bar, reported: Duration::ZERO }
    }

    /// Prints a line if the bar is hidden and the last line is old enough.
    pub(crate) fn report(&mut self, line: impl FnOnce(&ProgressBar) -> String) -> io::Result<()> {
        if !self.bar.is_hidden() || self.bar.elapsed() < self.reported + REPORT_INTERVAL {
            return Ok(());
        }
        self.reported = self.bar.elapsed();
        writeln!(io::stderr(), "tidewire: {}", line(&self.bar))
    }
}
