//! [`Board`]: the standard output of the demo. A terminal shows a live table below the text; pipes, files and terminals
//! that cannot move the cursor get the text only.

use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::process::Command;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use super::layout::{MAX_WIDTH, Paragraph, render};
use super::table::{self, Progress};

/// The width that is assumed for a terminal of unknown size.
const DEFAULT_TERMINAL_WIDTH: usize = 80;

/// Prints the text of the demo and keeps the live table below it.
pub(super) struct Board {
    /// Holds the whole table as its message, so that a redraw is a single write and does not flicker.
    table: ProgressBar,
    width: usize,
}

impl Board {
    pub(super) fn new() -> Self {
        // This target is hidden if standard output is not a terminal, or if TERM is unset or "dumb".
        let table = ProgressBar::with_draw_target(None, ProgressDrawTarget::stdout());
        table.set_style(ProgressStyle::with_template("{msg}").expect("the template is a constant"));
        let width = if io::stdout().is_terminal() { terminal_width().min(MAX_WIDTH) } else { MAX_WIDTH };
        Self { table, width }
    }

    /// The number of columns that text is wrapped to.
    pub(super) fn width(&self) -> usize {
        self.width
    }

    /// Whether the live table is visible.
    pub(super) fn has_table(&self) -> bool {
        !self.table.is_hidden()
    }

    /// Prints text above the table.
    pub(super) fn print(&self, paragraphs: &[Paragraph]) -> io::Result<()> {
        let text = render(paragraphs, self.width);
        // `ProgressBar::println` pads lines instead of ending them, which garbles them when they are copied.
        self.table.suspend(|| {
            let mut out = io::stdout().lock();
            out.write_all(text.as_bytes())?;
            out.flush()
        })
    }

    /// Redraws the table in place.
    pub(super) fn update_table(&self, progress: &Progress) {
        // The terminal echoes Ctrl-C or Enter below the table, which moves the cursor down, so the next redraw misses the
        // top line. That line is blank, and no part of the table is left behind.
        self.table.set_message(format!("\n{}", table::render(progress, self.width).join("\n")));
    }

    /// Erases the table permanently.
    pub(super) fn remove_table(&self) {
        self.table.finish_and_clear();
    }
}

/// The width of the terminal on standard output. `indicatif` does not expose it, so it comes from `stty` or `COLUMNS`.
fn terminal_width() -> usize {
    let parse = |text: &str| text.parse().ok().filter(|width| *width > 0);
    let from_stty = || {
        let terminal = io::stdout().as_fd().try_clone_to_owned().ok()?;
        let output = Command::new("stty").arg("size").stdin(terminal).output().ok()?;
        // The output is "ROWS COLUMNS".
        parse(String::from_utf8_lossy(&output.stdout).split_whitespace().nth(1)?)
    };
    from_stty().or_else(|| parse(&std::env::var("COLUMNS").ok()?)).unwrap_or(DEFAULT_TERMINAL_WIDTH)
}
