//! [`KnownLog`]: the answer to a site that asks which log it had.
//!
//! The answer is the detail of a refusal, so its phrases are part of the protocol.

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, Incarnation, TreeName};
use tidewire_core::transport::refusal::{DELETED_AT, KNOWN_AS, PARTITIONS, RefusalCause};

/// A peer's answer about one tree of the asking site.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KnownLog {
    /// The log of the asking site, if the peer knows one.
    pub log: Option<Incarnation>,
    /// The number of partitions of the peer's copy.
    pub partitions: Option<u64>,
    /// Whether the peer has no such tree.
    pub lacks_tree: bool,
    /// The time of the tree's deletion on the peer, in milliseconds since 1970.
    pub deleted_ms: Option<u64>,
}

impl KnownLog {
    /// Reads the detail of a refusal. Returns `None` if the peer has not answered the question.
    pub fn parse(detail: &str) -> Option<Self> {
        let number = |phrase: &str| detail.rsplit_once(phrase)?.1.split(')').next()?.parse::<u64>().ok();
        Some(Self {
            log: Some(Incarnation::new(number(KNOWN_AS)?)).filter(|log| *log != Incarnation::ZERO),
            partitions: number(PARTITIONS),
            lacks_tree: RefusalCause::is_missing_tree(detail),
            deleted_ms: number(DELETED_AT),
        })
    }

    /// Returns the error with which `site` tells a peer that it lacks a tree.
    pub fn no_tree(site: &ClusterId, tree: &TreeName, deleted_ms: Option<u64>) -> Error {
        let deleted = deleted_ms.map(|time| format!("{DELETED_AT}{time})")).unwrap_or_default();
        Error::new(ErrorKind::NotFound, format!("{} {tree}{deleted}", RefusalCause::NoSuchTree(site.clone())))
    }

    pub(crate) fn describe_absence(error: &Error) -> String {
        format!("{error}, so its log is known{KNOWN_AS}{}", Incarnation::ZERO)
    }

    pub(crate) fn describe(tree: &TreeName, partitions: u16, log: Incarnation) -> String {
        format!("the log of {tree}{PARTITIONS}{partitions}) is known{KNOWN_AS}{log}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answers_of_this_release_and_the_last_are_understood() {
        let (site, tree) = (ClusterId::new("a").expect("a name"), TreeName::new("t").expect("a name"));
        let known = KnownLog { log: Some(Incarnation::new(7)), ..KnownLog::default() };
        let absent = |deleted_ms| {
            let detail = KnownLog::describe_absence(&KnownLog::no_tree(&site, &tree, deleted_ms));
            (detail, Some(KnownLog { lacks_tree: true, deleted_ms, ..KnownLog::default() }))
        };
        for (detail, expected) in [
            ("the log of t on b is known as incarnation 7".to_owned(), Some(known)),
            (
                KnownLog::describe(&tree, 4, Incarnation::new(7)),
                Some(KnownLog { partitions: Some(4), ..known }),
            ),
            absent(None),
            absent(Some(12)),
            ("b is paused".to_owned(), None),
        ] {
            assert_eq!(KnownLog::parse(&detail), expected, "{detail}");
        }
    }
}
