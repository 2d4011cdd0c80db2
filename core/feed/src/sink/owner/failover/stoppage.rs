//! [`Stoppage`]: a pause or a halt of a sink's owner, which its standbys must not mistake for a failure.

use std::fmt;

use crate::error::Error;
use crate::id::{SinkName, TreeName};
use crate::meta::{MetaChange, MetaStore};
use crate::sink::owner::owned_sink::{OwnedSink, stored_owner_key};
use crate::sink::owner::ownership::{SinkOwner, parse_owner};

/// Returns the metadata key of the stoppage that a sink's owner reported last.
#[doc(hidden)]
pub fn stored_stoppage_key(tree: &TreeName, sink: &SinkName) -> String {
    format!("{}/stopped", stored_owner_key(tree, sink))
}

/// Why an owner does not deliver until an operator acts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stoppage {
    /// An operator has paused the sink.
    Paused,
    /// The sink has halted.
    Halted,
}

impl Stoppage {
    /// Parses the form in which it is displayed.
    pub fn parse(word: &str) -> Option<Self> {
        [Self::Paused, Self::Halted].into_iter().find(|stoppage| stoppage.to_string() == word)
    }
}

impl fmt::Display for Stoppage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Paused => "paused",
            Self::Halted => "halted",
        })
    }
}

/// The stoppages that one site knows, each with the owner that it applies to.
pub(crate) struct Stoppages {
    /// What this site tells the others: its own as the owner, or else what it has heard from the owner.
    reported: Option<(SinkOwner, Stoppage)>,
    /// What it has heard from the owner. Reports are kept only in memory, and the owner may be gone after a restart.
    stored: Option<(SinkOwner, Stoppage)>,
}

impl Stoppages {
    pub(crate) async fn load(meta: &dyn MetaStore, tree: &TreeName, sink: &SinkName) -> Result<Self, Error> {
        let stored = meta.get(&stored_stoppage_key(tree, sink)).await?.unwrap_or_default();
        let text = String::from_utf8_lossy(&stored);
        let mut words = text.split(' ');
        let stored = parse_owner(&mut words).zip(words.next().and_then(Stoppage::parse));
        Ok(Self { reported: None, stored })
    }

    /// Returns what to report about `owner`.
    pub(crate) fn to_report(&self, owner: &SinkOwner) -> Option<Stoppage> {
        stoppage_of(self.reported.as_ref(), owner)
    }
}

fn stoppage_of(known: Option<&(SinkOwner, Stoppage)>, owner: &SinkOwner) -> Option<Stoppage> {
    known.filter(|(of, _)| of == owner).map(|(_, stoppage)| *stoppage)
}

impl OwnedSink {
    /// Sets what the next report says about this site's own sink. A standby's pause says nothing about the owner.
    pub(crate) fn set_stoppage(&self, stoppage: Option<Stoppage>) {
        let owner = Some(self.ownership().owner).filter(|owner| owner.site == self.site);
        self.stoppages.lock().reported = owner.zip(stoppage);
    }

    /// Durably notes what `owner` reported last, and returns it. The next report passes it on, for standbys that have
    /// missed it.
    pub(super) async fn remember_stoppage(&self, owner: &SinkOwner) -> Result<Option<Stoppage>, Error> {
        let stored = self.stoppages.lock().stored.clone();
        let own_report = self
            .heard()
            .into_iter()
            .find(|(site, report)| *site == owner.site && report.ownership.owner == *owner);
        let stoppage = match own_report {
            Some((_, report)) => report.stoppage,
            None => stoppage_of(stored.as_ref(), owner),
        };
        let known = stoppage.map(|stoppage| (owner.clone(), stoppage));
        if known != stored {
            let key = stored_stoppage_key(&self.tree, &self.name);
            let change = match &known {
                Some((SinkOwner { epoch, site }, stoppage)) => {
                    MetaChange::put(key, format!("{epoch} {site} {stoppage}"))
                }
                None => MetaChange::delete(key),
            };
            self.meta.commit(vec![change]).await?;
        }
        *self.stoppages.lock() = Stoppages { reported: known.clone(), stored: known };
        Ok(stoppage)
    }
}
