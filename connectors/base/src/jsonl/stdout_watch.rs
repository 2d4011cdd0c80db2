//! [`StdoutWatch`]: reports that the file behind standard output was truncated soon after a write. Does no I/O.
//!
//! The sink knows neither the path of that file nor its copies, and the descriptor is write-only, so it compares lengths.

use tidewire_core::sink::Findings;
use tokio::time::Instant;

use super::kept_lines::RECENT;

#[derive(Default)]
pub(super) struct StdoutWatch {
    findings: Findings,
    /// The time until which the last write counts as recent, and the length of the file after it.
    last_write: Option<(Instant, u64)>,
}

impl StdoutWatch {
    pub(super) fn new(findings: Findings) -> Self {
        Self { findings, last_write: None }
    }

    /// Returns when to check the file of an idle sink, or `None` if no write is recent.
    pub(super) fn next_look(&self) -> Option<Instant> {
        self.last_write.map(|(until, _)| until)
    }

    /// Checks the `length` of the file after the sink has written `added` more bytes. A pipe has no length.
    pub(super) fn observe(&mut self, length: Option<u64>, added: u64, now: Instant) {
        if length.zip(self.last_write).is_some_and(|(length, (_, before))| length < before + added) {
            let cause = "had just written to standard output when its file was truncated, so a rotated copy may lack \
                         some lines";
            let remedy = "set `path` to a file, and reset the sink to the beginning if lines are missing";
            self.findings.note_risk("rotated_lines", || (cause.to_owned(), remedy.to_owned()));
        }
        self.last_write = if added > 0 {
            length.map(|length| (now + RECENT, length))
        } else {
            // Growth may come from a write that is about to be counted.
            let recent = self.last_write.filter(|(until, _)| *until > now);
            recent.zip(length).map(|((until, before), length)| (until, before.min(length)))
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_truncation_soon_after_a_write_is_reported() {
        for (was_idle, length, added, is_reported) in [
            (false, 100, 0, false),
            (false, 150, 10, false),
            (false, 0, 0, true),
            (false, 200, 200, true),
            (true, 10, 10, false),
        ] {
            let (findings, start) = (Findings::default(), Instant::now());
            let mut watch = StdoutWatch::new(findings.clone());
            watch.observe(Some(100), 100, start);
            assert_eq!(watch.next_look(), Some(start + RECENT));
            watch.observe(Some(150), 0, start);
            if was_idle {
                watch.observe(Some(100), 0, start + RECENT);
                assert_eq!(watch.next_look(), None);
            }
            watch.observe(Some(length), added, start + RECENT);
            assert_eq!(findings.gap().is_some(), is_reported, "{was_idle} {length} {added}");
        }
    }
}
