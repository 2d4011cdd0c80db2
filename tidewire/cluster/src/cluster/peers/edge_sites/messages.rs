//! The messages that a hub and an edge site exchange with each offered link. `docs/internals/format.md` describes both.

use bytes::Bytes;
use prost::Message;

/// The most problems in a report, and the most characters in each of its texts.
pub(in crate::cluster) const MAX_PROBLEMS: usize = 8;
const MAX_TEXT_CHARS: usize = 400;
/// No report within those limits is larger.
const MAX_REPORT_BYTES: usize = 24 * 1024;

/// A hub's message to one edge site.
#[derive(Clone, PartialEq, Message)]
pub(in crate::cluster) struct HubMessage {
    /// [`EdgeSettings`](crate::config::EdgeSettings) as TOML, or empty.
    #[prost(string, tag = "1")]
    pub(in crate::cluster) settings: String,
    /// A renewed certificate as PEM, or empty.
    #[prost(string, tag = "2")]
    pub(in crate::cluster) certificate: String,
    #[prost(bool, tag = "3")]
    pub(in crate::cluster) sends_all_trees: bool,
    #[prost(string, repeated, tag = "4")]
    pub(in crate::cluster) sent_trees: Vec<String>,
}

/// An edge site's report. A hub takes no rights from it.
#[derive(Clone, PartialEq, Message)]
pub(in crate::cluster) struct EdgeReport {
    #[prost(string, tag = "1")]
    pub(in crate::cluster) release: String,
    /// The number of the newest settings that are in force completely, or 0.
    #[prost(uint64, tag = "2")]
    pub(in crate::cluster) applied_number: u64,
    /// Why newer settings are not.
    #[prost(string, tag = "3")]
    pub(in crate::cluster) settings_refusal: String,
    /// Why the renewed certificate is not in use.
    #[prost(string, tag = "4")]
    pub(in crate::cluster) certificate_refusal: String,
    #[prost(message, repeated, tag = "5")]
    pub(in crate::cluster) problems: Vec<ReportedProblem>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::cluster) struct ReportedProblem {
    #[prost(string, tag = "1")]
    pub(in crate::cluster) cause: String,
    #[prost(string, tag = "2")]
    pub(in crate::cluster) description: String,
    /// The peer that it is about, or empty.
    #[prost(string, tag = "3")]
    pub(in crate::cluster) peer: String,
}

impl HubMessage {
    /// Returns whether the hub sends a tree, or `None` if it does not say, as when it is starting or has paused this site.
    pub(in crate::cluster) fn sends(&self, tree: &str) -> Option<bool> {
        let is_sent = self.sends_all_trees || self.sent_trees.iter().any(|sent| sent == tree);
        (is_sent || !self.sent_trees.is_empty()).then_some(is_sent)
    }
}

impl EdgeReport {
    /// Returns the report of this release about nothing else.
    pub(in crate::cluster::peers) fn plain() -> Self {
        Self { release: env!("CARGO_PKG_VERSION").to_owned(), ..Self::default() }
    }

    /// Returns the report for a peer that is not a hub of this site.
    pub(in crate::cluster::peers) fn for_other_peers() -> Self {
        let refusal = "its entry for this hub has other rights than `invite --edge` writes".to_owned();
        Self { settings_refusal: refusal.clone(), certificate_refusal: refusal, ..Self::plain() }
    }

    pub(in crate::cluster::peers) fn to_bytes(&self) -> Bytes {
        self.clone().bounded().encode_to_vec().into()
    }

    /// Reads a report from a machine that may have been stolen.
    pub(super) fn from_bytes(bytes: Bytes) -> Self {
        let report = (bytes.len() <= MAX_REPORT_BYTES).then(|| Self::decode(bytes).ok());
        report.flatten().unwrap_or_default().bounded()
    }

    fn bounded(mut self) -> Self {
        let shorten = |text: &mut String, most: usize| {
            *text = text.chars().map(|it| if it.is_control() { ' ' } else { it }).take(most).collect();
        };
        shorten(&mut self.release, 32);
        shorten(&mut self.settings_refusal, MAX_TEXT_CHARS);
        shorten(&mut self.certificate_refusal, MAX_TEXT_CHARS);
        self.problems.truncate(MAX_PROBLEMS);
        for ReportedProblem { cause, description, peer } in &mut self.problems {
            shorten(cause, 64);
            shorten(peer, 64);
            shorten(description, MAX_TEXT_CHARS);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_is_bounded_and_has_no_control_characters() {
        let text = "\u{1b}[2J\u{e4}\n".repeat(100);
        let problem = ReportedProblem { cause: text.clone(), description: text.clone(), peer: text.clone() };
        let sent = EdgeReport {
            release: text.clone(),
            settings_refusal: text,
            problems: vec![problem; 10],
            ..EdgeReport::default()
        };
        let read = EdgeReport::from_bytes(sent.encode_to_vec().into());
        assert!(read.encoded_len() < 8_000 && read.problems.len() == MAX_PROBLEMS);
        assert!(!read.release.contains('\u{1b}') && !read.problems[0].description.contains('\n'));
        assert_eq!(EdgeReport::from_bytes(Bytes::from_static(b"\xff\xff")), EdgeReport::default());
    }
}
