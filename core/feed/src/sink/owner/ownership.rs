//! Who owns a sink, in the forms in which sites store and exchange that fact.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use super::failover::stoppage::Stoppage;
use super::progress::SinkProgress;
use crate::error::{Error, ErrorKind};
use crate::id::{ClusterId, Hlc, SinkName};
use crate::ownership::OwnerRank;

/// The site that delivers a sink. Of two owners the greater one wins: the higher epoch, and then the higher name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SinkOwner {
    /// 1 for the owner named in the settings, and higher after each takeover. 0 until that first owner has started.
    pub epoch: u64,
    /// The name of the site.
    pub site: ClusterId,
}

impl SinkOwner {
    pub(crate) fn rank(&self) -> OwnerRank<'_> {
        OwnerRank::new(self.epoch, &self.site)
    }
}

impl Ord for SinkOwner {
    fn cmp(&self, other: &Self) -> Ordering {
        self.rank().cmp(&other.rank())
    }
}

impl PartialOrd for SinkOwner {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The owner of a sink, and the facts from which all sites derive the same names at the destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ownership {
    /// The current owner.
    pub owner: SinkOwner,
    /// The sink's first owner.
    pub first_owner: ClusterId,
    /// Whether the sink already ran on its first owner before it had the `owner` setting.
    pub predates_owner: bool,
}

impl fmt::Display for Ownership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { owner: SinkOwner { epoch, site }, first_owner, predates_owner } = self;
        write!(f, "1 {epoch} {site} {first_owner} {predates_owner}")
    }
}

impl FromStr for Ownership {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let parse = || {
            let mut words = text.strip_prefix("1 ")?.split(' ');
            let owner = parse_owner(&mut words)?;
            let first_owner = ClusterId::new(words.next()?).ok()?;
            let predates_owner = words.next()?.parse().ok()?;
            words.next().is_none().then_some(Self { owner, first_owner, predates_owner })
        };
        parse().ok_or_else(|| Error::new(ErrorKind::Corrupt, "the owner of a sink cannot be read"))
    }
}

/// Parses an epoch and a site. An epoch has 32 bits.
pub(super) fn parse_owner<'a>(words: &mut impl Iterator<Item = &'a str>) -> Option<SinkOwner> {
    let epoch: u32 = words.next()?.parse().ok()?;
    Some(SinkOwner { epoch: epoch.into(), site: ClusterId::new(words.next()?).ok()? })
}

/// What a destination stores about a sink that has an owner.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnerRecord {
    /// The site that claimed the destination last, if any has.
    pub owner: Option<SinkOwner>,
    /// The progress that was committed with the last changes.
    pub progress: Option<SinkProgress>,
}

/// What one site tells the others about a sink that has an owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SinkReport {
    /// The name of the sink.
    pub sink: SinkName,
    /// The owner, as far as the site knows. A former owner names itself until it has stopped delivering.
    pub ownership: Ownership,
    /// The site's own progress, if it is or was the owner.
    pub progress: Option<Arc<SinkProgress>>,
    /// Set if that owner is paused or halted, as far as the site knows.
    pub stoppage: Option<Stoppage>,
    /// On a standby that has seen `stoppage` change, the time of the owner's report that it knows this from.
    pub heard_as_of: Option<Hlc>,
}

/// The part that this site plays for a sink that has an owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SinkRole {
    /// This site delivers.
    Owner,
    /// This site has become the owner, but does not deliver yet.
    TakingOver,
    /// Another site delivers.
    Standby,
}

/// The status of a sink that has an owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnerStatus {
    /// The current owner.
    pub owner: SinkOwner,
    /// The part that this site plays.
    pub role: SinkRole,
    /// The other sites that have the sink, in order. This site is among them unless it is the owner.
    pub standbys: Vec<ClusterId>,
    /// What a standby or a takeover is waiting for, with advice, and how long it has made no progress. A standby leaves
    /// this to an owner that is connected.
    pub waiting: Option<(String, Duration)>,
}
