//! [`OwnedWork`]: one interface for everything that runs on one site at a time, and that another site can take over.
//!
//! Each kind has its own protocol and stored format, and implements the trait next to its commands. A retirement knows
//! the kinds only through the list in `retirement::handover`.

use std::fmt::Display;
use std::time::Duration;

use async_trait::async_trait;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::tree::Tree;
use tokio::time::{Instant, sleep};

/// How long a takeover command waits for the new owner to start working, and how often it checks.
const COMMAND_PATIENCE: Duration = Duration::from_secs(10);
const CHECK_EVERY: Duration = Duration::from_millis(20);

/// A kind of owned work. The order is that of reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WorkKind {
    Home,
    Stream,
    Consumer,
    Sink,
    Source,
}

impl WorkKind {
    /// Returns the singular noun. For a kind with standbys, its plural is the command.
    pub(super) fn noun(self) -> &'static str {
        match self {
            Self::Home => "home",
            Self::Stream => "stream",
            Self::Consumer => "consumer",
            Self::Sink => "sink",
            Self::Source => "source",
        }
    }

    /// Returns whether items of this kind must be configured on a site before that site can take them over.
    pub(super) fn has_standbys(self) -> bool {
        match self {
            Self::Home | Self::Stream | Self::Consumer => false,
            Self::Sink | Self::Source => true,
        }
    }
}

/// One tree, stream, consumer, sink or source that a site owns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct OwnedItem {
    pub(super) name: String,
    /// The only sites that can take the item over, in order. `None` if it needs no standby.
    pub(super) standbys: Option<Vec<ClusterId>>,
}

impl OwnedItem {
    /// Creates an item that any site can take over, provided that it passes [`OwnedWork::check_heir`].
    pub(super) fn without_standbys(name: String) -> Self {
        Self { name, standbys: None }
    }

    pub(super) fn can_move_to(&self, heir: &ClusterId) -> bool {
        self.standbys.as_ref().is_none_or(|standbys| standbys.contains(heir))
    }
}

/// All items of one kind that run on one site at a time.
#[async_trait]
pub(super) trait OwnedWork: Send + Sync {
    fn kind(&self) -> WorkKind;

    /// Lists what `owner` owns in a tree, sorted by name. This includes items that are not configured on this site.
    fn owned_by(&self, tree: &Tree, owner: &ClusterId) -> Result<Vec<OwnedItem>, Error>;

    /// Checks that `heir` can own items of this kind in a tree. An error refuses a retirement that would give it any.
    ///
    /// Kinds that have standbys need no check. An item for which the heir is no standby stays behind, with a warning.
    fn check_heir(&self, _tree: &Tree, _heir: &ClusterId) -> Result<(), Error> {
        Ok(())
    }

    /// Takes over the items of `lost` in a tree that [can move](OwnedItem::can_move_to) to this site, and returns their
    /// number. The caller must have sealed `lost`. After an error, call it again to take over the rest.
    async fn inherit(&self, tree: &Tree, lost: &ClusterId) -> Result<usize, Error>;
}

/// The time for which a takeover command waits for its sink or source. The takeover itself continues after that.
pub(super) struct TakeoverDeadline(Instant);

impl TakeoverDeadline {
    pub(super) fn start() -> Self {
        Self(Instant::now() + COMMAND_PATIENCE)
    }

    /// Reads a state until it is no longer pending or the deadline has passed, and returns the last one.
    pub(super) async fn wait<S>(&self, read: impl Fn() -> S, is_pending: impl Fn(&S) -> bool) -> S {
        loop {
            let state = read();
            if !is_pending(&state) || Instant::now() >= self.0 {
                return state;
            }
            sleep(CHECK_EVERY).await;
        }
    }
}

/// Returns the error of a takeover that a concurrent one has outranked.
pub(super) fn outranked_by(rival: impl Display) -> Error {
    Error::new(ErrorKind::Conflict, format!("{rival} took it over at the same time"))
}
