//! [`OwnReport`]: decides when this site makes a new report about itself. Does no I/O.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::report::{SiteCopy, SiteReport};
use crate::causal::VersionVector;
use crate::error::{Error, ErrorKind};
use crate::id::{ClusterId, Hlc};
use crate::limits::{MAX_ATTACHMENT_BYTES, MAX_ATTACHMENTS, MAX_NAME_BYTES};
use crate::record::Interest;

/// The current state of this site's copy of a tree.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LocalProgress {
    /// For each origin, the HLC up to which this site has every write.
    pub frontier: VersionVector,
    /// For each origin, the newest write that this site has seen.
    pub newest: VersionVector,
    /// The keys that this site holds.
    pub interest: Interest,
    /// Whether this site is waiting for a seed to fill some of these keys.
    pub incomplete: bool,
}

/// This site's last report, and the attachments for the next one.
#[derive(Debug, Default)]
pub(super) struct OwnReport {
    pub(super) last: Option<Arc<SiteReport>>,
    pub(super) attachments: BTreeMap<String, Bytes>,
    /// The highest `as_of` among the reports of earlier runs that peers have sent back.
    earlier: Hlc,
}

impl OwnReport {
    /// Sets an attachment, or removes it if `bytes` is empty. Returns whether it changed.
    pub(super) fn attach(&mut self, name: &str, bytes: Bytes) -> Result<bool, Error> {
        if bytes.is_empty() {
            return Ok(self.attachments.remove(name).is_some());
        }
        let others = self.attachments.iter().filter(|(other, _)| *other != name);
        let (count, size) =
            others.fold((1, bytes.len()), |(count, size), (_, other)| (count + 1, size + other.len()));
        if count > MAX_ATTACHMENTS || size > MAX_ATTACHMENT_BYTES || name.len() > MAX_NAME_BYTES {
            let message = format!(
                "cannot attach {name:?} to this site's report: it would have {count} attachments of {size} bytes, \
                 but the limits are {MAX_ATTACHMENTS} attachments, {MAX_ATTACHMENT_BYTES} bytes and \
                 {MAX_NAME_BYTES} bytes for a name"
            );
            return Err(Error::new(ErrorKind::TooLarge, message));
        }
        Ok(self.attachments.insert(name.to_owned(), bytes.clone()) != Some(bytes))
    }

    /// Returns an attachment in which the line of `key` is replaced or removed. The lines are sorted.
    pub(super) fn with_line(&self, name: &str, key: &str, line: Option<&str>) -> String {
        let bytes = self.attachments.get(name).cloned().unwrap_or_default();
        let (text, start) = (String::from_utf8_lossy(&bytes), format!("{key}\t"));
        let new = line.map(|line| format!("{start}{line}"));
        let mut lines: Vec<&str> =
            text.lines().filter(|other| !other.starts_with(&start)).chain(new.as_deref()).collect();
        lines.sort_unstable();
        lines.join("\n")
    }

    /// Notes a report about this site that a peer has sent. Returns whether it outranks the last report of this run,
    /// which happens if the clock was ahead in an earlier run. The next report then gets a higher `as_of`.
    pub(super) fn hear(&mut self, report: &SiteReport, run: Hlc) -> bool {
        if report.copy.run != run {
            self.earlier = self.earlier.max(report.as_of);
        }
        self.is_outranked()
    }

    fn is_outranked(&self) -> bool {
        self.last.as_ref().is_some_and(|last| last.as_of <= self.earlier && last.as_of < Hlc::MAX)
    }

    /// Makes a new report if the last one is out of date, and returns whether it did. `awaited` has the newest write of
    /// each origin that any site has seen.
    pub(super) fn update(
        &mut self,
        (site, run): (&ClusterId, Hlc),
        local: LocalProgress,
        awaited: &VersionVector,
        now: Hlc,
    ) -> bool {
        let LocalProgress { frontier, newest, interest, incomplete } = local;
        let copy = SiteCopy { run, frontier, interest, incomplete };
        let is_current = |last: &Arc<SiteReport>| {
            // Heartbeats raise the frontier forever. That is worth a report only until it covers the last real write,
            // which may be one that this site never receives because it does not hold the key.
            let reported = &last.copy.frontier;
            let has_progress =
                copy.frontier.iter().any(|(origin, hlc)| reported.get(origin) < hlc.min(awaited.get(origin)));
            !has_progress
                && last.copy.continues(&copy)
                && last.newest == newest
                && last.attachments == self.attachments
        };
        if self.last.as_ref().is_some_and(is_current) && !self.is_outranked() {
            return false;
        }
        let before = self.last.as_ref().map_or(run, |last| last.as_of);
        let as_of = now.max(before.max(self.earlier).next());
        let attachments = self.attachments.clone();
        self.last = Some(Arc::new(SiteReport { site: site.clone(), as_of, copy, newest, attachments }));
        true
    }
}
