//! The vocabulary of refusals: their kinds ([`RefusalKind`]), and the phrases that sites recognize in their details
//! ([`RefusalCause`]).
//!
//! Released sites write and read these names and phrases, so they are part of the protocol. The rest of a detail may be
//! reworded. Other code takes them from here, and decides by these types instead of comparing text.

use std::fmt;

use super::wire::RetirementNotice;
use crate::id::ClusterId;

const NO_TREE: &str = " has no tree";
const CLOCK_OF: &str = "the clock of ";
const CLOCK_IS: &str = " is";
const RECREATED: &str = " was recreated";
const TWO_PROCESSES: &str = "two processes";
const RETIRED_BY: &str = " was retired by ";
const NOTICE: &str = " (notice ";
const HEIR: &str = ", heir ";

/// Precedes the incarnation in the answer to a site that asks which log it had. That answer is a refusal's detail.
pub const KNOWN_AS: &str = " as incarnation ";
/// Precedes the number of partitions in that answer, since release 0.5.
pub const PARTITIONS: &str = " (partitions: ";
/// Precedes the time of the tree's deletion in that answer, since release 0.5.
pub const DELETED_AT: &str = " (deleted at ";

/// Declares [`RefusalKind`], so that each name is written once for both directions.
macro_rules! refusal_kinds {
    ($($(#[$doc:meta])* $kind:ident = $name:literal,)*) => {
        /// The machine-readable reason for refusing a link, an origin or a page.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum RefusalKind {
            $($(#[$doc])* $kind,)*
        }

        impl RefusalKind {
            /// Returns the name on the wire and in status.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$kind => $name,)*
                }
            }

            /// Returns the kind with this name, or `None` if only a later version knows it.
            pub fn from_name(name: &str) -> Option<Self> {
                match name {
                    $($name => Some(Self::$kind),)*
                    _ => None,
                }
            }
        }
    };
}

refusal_kinds! {
    /// No protocol version in common, or the peer runs a release that is too old.
    Protocol = "protocol",
    /// The caller is not a peer here.
    UnknownPeer = "unknown_peer",
    /// The tree is not open here, or not for this peer.
    UnknownTree = "unknown_tree",
    /// The number of partitions differs.
    Partitions = "partitions",
    /// Concurrent writes are merged in another way.
    MergeMode = "merge_mode",
    /// Two site names have the same tag.
    TagCollision = "tag_collision",
    /// The origin's log is not the one that is known here.
    Incarnation = "incarnation",
    /// Two processes use the same site ID.
    TwoCopies = "two_copies",
    /// Records came back to their origin.
    OwnOrigin = "own_origin",
    /// Something before this is missing.
    Gap = "gap",
    /// Bytes were damaged.
    Checksum = "checksum",
    /// The origin's clock is too far ahead of the local clock.
    ClockSkew = "clock_skew",
    /// A record exceeds this site's size limit.
    TooLarge = "too_large",
    /// A frame makes no sense.
    Malformed = "malformed",
    /// The log here cannot be written now.
    Unavailable = "unavailable",
    /// A seed comes in over another link.
    Busy = "busy",
    /// The operator here has paused the links of the caller.
    Paused = "paused",
    /// The operator here has sealed the caller, or an origin, out.
    Sealed = "sealed",
    /// A record is older than tombstones that this site has removed.
    Reaped = "reaped",
    /// A record can never be applied, and there is no room to park it.
    DeadLettersFull = "dead_letters_full",
    /// A relay does not hold all the keys that are held here.
    Interest = "interest",
    /// The caller's certificate does not prove its name.
    WrongCertificate = "wrong_certificate",
    /// The rights of a peer here do not include it.
    NotPermitted = "not_permitted",
    /// A copy has writes that the tree's home has started without.
    LateCopy = "late_copy",
    /// Only one of the two sites has checked its copy against the last start of a home.
    HomeChanged = "home_changed",
    /// The site is shutting down.
    ShuttingDown = "shutting_down",
    /// A frame was damaged, missing or out of order. On a link with checksums, either side may send this.
    Damaged = "damaged",
    /// The peer's version lacks a feature that the tree uses. The shipper finds this out itself, so it is never sent.
    Features = "features",
}

impl RefusalKind {
    /// Returns the kind in the status of a receiving link, whose reason has the form `KIND: DETAIL` after a refusal.
    pub fn from_reason(reason: &str) -> Option<Self> {
        Self::from_name(reason.split_once(':')?.0)
    }

    /// Whether this also happens while sites are started or changed one after another. If it lasts, the caller warns.
    pub const fn is_ordinary(self) -> bool {
        matches!(
            self,
            Self::UnknownPeer
                | Self::UnknownTree
                | Self::Gap
                | Self::Unavailable
                | Self::Busy
                | Self::Paused
                | Self::Sealed
                | Self::Interest
                | Self::HomeChanged
        )
    }

    /// Whether the same attempt may succeed later. A peer or a tree that is not known yet may be added at any moment, and a
    /// certificate or a right changed.
    pub const fn may_retry(self) -> bool {
        match self {
            Self::UnknownPeer
            | Self::UnknownTree
            | Self::Gap
            | Self::Checksum
            | Self::ClockSkew
            | Self::Unavailable
            | Self::Busy
            | Self::Paused
            | Self::WrongCertificate
            | Self::NotPermitted
            | Self::Reaped
            | Self::LateCopy
            | Self::HomeChanged
            | Self::ShuttingDown
            | Self::Damaged
            | Self::DeadLettersFull => true,
            Self::Protocol
            | Self::Partitions
            | Self::MergeMode
            | Self::TagCollision
            | Self::Incarnation
            | Self::TwoCopies
            | Self::OwnOrigin
            | Self::TooLarge
            | Self::Interest
            | Self::Malformed
            | Self::Features
            | Self::Sealed => false,
        }
    }
}

/// A fact that the refused site needs, and that the protocol only carries as a phrase in the detail.
///
/// `Display` writes the phrase, and [`find`](Self::find) reads it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RefusalCause {
    /// This site does not have the tree. The same kind of refusal is also used for missing rights.
    NoSuchTree(ClusterId),
    /// The clock of this site is too far ahead.
    ClockAhead(ClusterId),
    /// The log of this site was recreated. The same kind of refusal is also used for colliding tags.
    LogRecreated(ClusterId),
    /// Two processes have connected with the caller's ID. The same kind of refusal is also used if a wrong URL leads to
    /// a site with that ID.
    TwoProcesses,
    /// A site was retired. The phrase must start the detail, and carries only the site, issuer, number and heir.
    Retired(RetirementNotice),
}

impl RefusalCause {
    /// Finds the cause in a detail, or in a message that quotes one.
    pub fn find(text: &str) -> Option<Self> {
        site_before(text, &format!("{NO_TREE} "))
            .map(Self::NoSuchTree)
            .or_else(|| site_with_clock_ahead(text).map(Self::ClockAhead))
            .or_else(|| site_before(text, RECREATED).map(Self::LogRecreated))
            .or_else(|| text.contains(TWO_PROCESSES).then_some(Self::TwoProcesses))
            .or_else(|| retirement_notice(text).map(Self::Retired))
    }

    /// Returns whether the cause in a text is [`NoSuchTree`](Self::NoSuchTree), for any site.
    pub fn is_missing_tree(text: &str) -> bool {
        matches!(Self::find(text), Some(Self::NoSuchTree(_)))
    }
}

impl fmt::Display for RefusalCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoSuchTree(site) => write!(f, "{site}{NO_TREE}"),
            Self::ClockAhead(site) => write!(f, "{CLOCK_OF}{site}{CLOCK_IS}"),
            Self::LogRecreated(site) => write!(f, "{site}{RECREATED}"),
            Self::TwoProcesses => f.write_str(TWO_PROCESSES),
            Self::Retired(RetirementNotice { site, by, number, heir, .. }) => {
                write!(f, "{site}{RETIRED_BY}{by}{NOTICE}{number}{HEIR}{heir})")
            }
        }
    }
}

fn site_before(text: &str, phrase: &str) -> Option<ClusterId> {
    ClusterId::new(text.split_once(phrase)?.0.rsplit(' ').next()?).ok()
}

fn site_with_clock_ahead(text: &str) -> Option<ClusterId> {
    let (site, _) = text.split_once(CLOCK_OF)?.1.split_once(&format!("{CLOCK_IS} "))?;
    ClusterId::new(site).ok()
}

fn retirement_notice(detail: &str) -> Option<RetirementNotice> {
    let (site, rest) = detail.split_once(RETIRED_BY)?;
    let (by, rest) = rest.split_once(NOTICE)?;
    let (number, rest) = rest.split_once(HEIR)?;
    let (heir, _) = rest.split_once(')')?;
    let (site, by, heir) = (ClusterId::new(site).ok()?.to_string(), by.to_owned(), heir.to_owned());
    Some(RetirementNotice { site, number: number.parse().ok()?, by, heir, ..RetirementNotice::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn site() -> ClusterId {
        ClusterId::new("eu").expect("a name")
    }

    #[test]
    fn kinds_keep_their_released_names() {
        use RefusalKind as Kind;
        for (kind, name) in [
            (Kind::Protocol, "protocol"),
            (Kind::UnknownPeer, "unknown_peer"),
            (Kind::UnknownTree, "unknown_tree"),
            (Kind::Partitions, "partitions"),
            (Kind::MergeMode, "merge_mode"),
            (Kind::TagCollision, "tag_collision"),
            (Kind::Incarnation, "incarnation"),
            (Kind::TwoCopies, "two_copies"),
            (Kind::OwnOrigin, "own_origin"),
            (Kind::Gap, "gap"),
            (Kind::Checksum, "checksum"),
            (Kind::ClockSkew, "clock_skew"),
            (Kind::TooLarge, "too_large"),
            (Kind::Malformed, "malformed"),
            (Kind::Unavailable, "unavailable"),
            (Kind::Busy, "busy"),
            (Kind::Paused, "paused"),
            (Kind::Sealed, "sealed"),
            (Kind::Reaped, "reaped"),
            (Kind::DeadLettersFull, "dead_letters_full"),
            (Kind::Interest, "interest"),
            (Kind::WrongCertificate, "wrong_certificate"),
            (Kind::NotPermitted, "not_permitted"),
            (Kind::LateCopy, "late_copy"),
            (Kind::HomeChanged, "home_changed"),
            (Kind::ShuttingDown, "shutting_down"),
            (Kind::Damaged, "damaged"),
            (Kind::Features, "features"),
        ] {
            assert_eq!((kind.name(), Kind::from_name(name)), (name, Some(kind)));
            assert_eq!(Kind::from_reason(&format!("{name}: a detail: more")), Some(kind));
        }
        assert_eq!(Kind::from_name("of_a_later_version"), None);
        assert_eq!(Kind::from_reason("paused by the operator: no reason"), None);
    }

    #[test]
    fn causes_are_written_and_found_as_released_versions_do() {
        let (no_tree, clock) = (RefusalCause::NoSuchTree(site()), RefusalCause::ClockAhead(site()));
        let (recreated, two) = (RefusalCause::LogRecreated(site()), RefusalCause::TwoProcesses);
        for (cause, before, phrase, after) in [
            (&no_tree, "", "eu has no tree", " t: create it there"),
            (&no_tree, "", "eu has no tree", " t; create it there with `tidewire doctor --fix`"),
            (&clock, "", "the clock of eu is", " 60000 ms ahead of this cluster's"),
            (&clock, "", "the clock of eu is", " 60000 ms ahead of the receiver's"),
            (&recreated, "the log of t on ", "eu was recreated", ": it is incarnation 2"),
            (&recreated, "the log of ", "eu was recreated", "; positions in its old log are not valid"),
            (&two, "", "two processes", " speak as eu: stop the copy"),
            (&two, "", "two processes", " are running as eu; stop the copy"),
        ] {
            assert_eq!(cause.to_string(), phrase);
            let detail = format!("{before}{phrase}{after}");
            assert_eq!(RefusalCause::find(&detail).as_ref(), Some(cause));
            assert_eq!(RefusalCause::find(&format!("us refused: {detail}")).as_ref(), Some(cause));
            assert_eq!(RefusalCause::is_missing_tree(&detail), *cause == no_tree);
        }
    }

    #[test]
    fn a_retirement_is_written_and_found_as_released_versions_do() {
        let (site, by, heir) = ("c".to_owned(), "a".to_owned(), "b".to_owned());
        let cause =
            RefusalCause::Retired(RetirementNotice { site, number: 7, by, heir, ..Default::default() });
        let phrase = "c was retired by a (notice 7, heir b)";
        assert_eq!(cause.to_string(), phrase);
        assert_eq!(RefusalCause::find(&format!("{phrase}; to let it return, run")), Some(cause));
        assert_eq!(RefusalCause::find(&format!("us refused: {phrase}")), None);
    }

    #[test]
    fn similar_details_have_no_cause() {
        for detail in [
            "a seed is 60000 ms ahead of the clock of this cluster",
            "a seed is 60000 ms ahead of the clock of this cluster, more than is accepted",
            "us may not ship tree t to eu",
            "sites us and eu have the same 64-bit tag; rename one of them",
        ] {
            assert_eq!(RefusalCause::find(detail), None, "{detail}");
        }
    }

    #[test]
    fn the_answer_about_a_known_log_keeps_its_released_phrases() {
        assert_eq!(
            [KNOWN_AS, PARTITIONS, DELETED_AT],
            [" as incarnation ", " (partitions: ", " (deleted at "]
        );
    }
}
