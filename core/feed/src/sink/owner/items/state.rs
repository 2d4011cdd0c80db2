//! [`ItemState`]: what the owner of a sink of stream items stores in addition to its watermarks. Does no I/O.

use crate::id::{Hlc, SeedNumber};
use crate::sink::owner::progress::SinkProgress;

/// A scan that has not finished. It starts at the sink's watermarks, which stay unchanged until then.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoredScan {
    /// The tree's last seed when it began, by which the destination's snapshot position is recognized.
    pub(super) seed: SeedNumber,
    /// The watermarks afterwards.
    pub(super) target: SinkProgress,
}

/// The state of one instance of the sink.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ItemState {
    /// Whether the position is past writes that the watermarks do not cover.
    pub(super) needs_scan: bool,
    /// Whether it is unknown which items the former owner has delivered.
    pub(super) is_inexact: bool,
    /// The reaping horizon and the watermarks of the tree when the sink was added, until its first scan has finished.
    pub(super) added_at: Option<(Hlc, SinkProgress)>,
    /// The tree's last seed when an operator permitted gaps. The permission does not extend to later seeds.
    pub(super) accepted: Option<SeedNumber>,
    /// The last lost write that this site had recovered when the instance first ran, or zero.
    pub(super) recovered: Option<Hlc>,
    pub(super) scan: Option<StoredScan>,
}

impl ItemState {
    pub(crate) fn is_owing(&self) -> bool {
        self.needs_scan || self.is_inexact || self.scan.is_some()
    }

    /// Returns one line of text for each field that is set.
    pub(crate) fn lines(&self) -> impl Iterator<Item = String> {
        let lines = [
            self.needs_scan.then(|| "due".to_owned()),
            self.is_inexact.then(|| "inexact".to_owned()),
            self.added_at.as_ref().map(|(reaped, progress)| format!("added {} {progress}", reaped.get())),
            self.accepted.map(|seed| format!("accepted {seed}")),
            self.recovered.map(|until| format!("recovered {}", until.get())),
            self.scan.as_ref().map(|StoredScan { seed, target }| format!("scan {seed} {target}")),
        ];
        lines.into_iter().flatten()
    }

    /// Sets the field that a line describes. Returns `None` if the line is invalid.
    pub(crate) fn parse_line(&mut self, line: &str) -> Option<()> {
        let seed_of = |word: &str| word.parse().ok().map(SeedNumber::new);
        match line.splitn(3, ' ').collect::<Vec<_>>()[..] {
            ["due"] => self.needs_scan = true,
            ["inexact"] => self.is_inexact = true,
            ["added", reaped, progress] => {
                self.added_at = Some((Hlc::new(reaped.parse().ok()?), progress.parse().ok()?));
            }
            ["accepted", seed] => self.accepted = Some(seed_of(seed)?),
            ["recovered", until] => self.recovered = Some(Hlc::new(until.parse().ok()?)),
            ["scan", seed, target] => {
                self.scan = Some(StoredScan { seed: seed_of(seed)?, target: target.parse().ok()? });
            }
            _ => return None,
        }
        Some(())
    }
}
