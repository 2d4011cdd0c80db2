//! [`Stoppage`]: a pause or a halt of a sink's owner, which its standbys must not mistake for a failure.

use std::fmt;

use crate::error::Error;
use crate::id::{Hlc, SinkName, TreeName};
use crate::meta::{MetaChange, MetaStore, keys};
use crate::sink::owner::owned_sink::OwnedSink;
use crate::sink::owner::ownership::{SinkOwner, parse_owner};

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

/// Whether an owner was stopped at one time.
#[derive(Clone)]
struct OwnerState {
    owner: SinkOwner,
    stoppage: Option<Stoppage>,
    /// The time of the owner's report that said so, or zero on the owner itself.
    as_of: Hlc,
}

/// What one site knows about the stoppages of a sink.
pub(crate) struct Stoppages {
    /// Whether the sink is paused on this site.
    is_paused: bool,
    /// The last change: this site's own halt as the owner, or else what it has heard about the owner. It is durable,
    /// because the owner may be gone after a restart, and a restart does not end a halt.
    stored: Option<OwnerState>,
}

impl Stoppages {
    pub(crate) async fn load(meta: &dyn MetaStore, tree: &TreeName, sink: &SinkName) -> Result<Self, Error> {
        let stored = meta.get(&keys::SINK_STOPPAGE.of_pair(tree, sink)).await?.unwrap_or_default();
        let parse = |text: &str| {
            let mut words = text.split(' ');
            let owner = parse_owner(&mut words)?;
            let as_of = Hlc::new(words.next()?.parse().ok()?);
            Some(OwnerState { owner, stoppage: words.next().and_then(Stoppage::parse), as_of })
        };
        Ok(Self { is_paused: false, stored: parse(&String::from_utf8_lossy(&stored)) })
    }

    fn state_of(&self, owner: &SinkOwner) -> Option<OwnerState> {
        self.stored.clone().filter(|state| state.owner == *owner)
    }
}

impl OwnedSink {
    /// Returns what this site reports about `owner`: its stoppage, and on a standby the time of that knowledge.
    pub(crate) fn stoppage_to_report(&self, owner: &SinkOwner) -> (Option<Stoppage>, Option<Hlc>) {
        let stoppages = self.stoppages.lock();
        let state = stoppages.state_of(owner);
        let stoppage = state.as_ref().and_then(|state| state.stoppage);
        if owner.site == self.site {
            (stoppages.is_paused.then_some(Stoppage::Paused).or(stoppage), None)
        } else {
            (stoppage, state.map(|state| state.as_of))
        }
    }

    pub(crate) fn set_paused(&self, is_paused: bool) {
        self.stoppages.lock().is_paused = is_paused;
    }

    /// Durably notes whether this site has halted as the owner. Call it repeatedly, because a failure is only logged.
    pub(crate) async fn set_halted(&self, is_halted: bool) {
        let (owner, stoppage) = (self.ownership().owner, is_halted.then_some(Stoppage::Halted));
        if owner.site != self.site {
            return;
        }
        if let Err(error) = self.store_change(OwnerState { owner, stoppage, as_of: Hlc::ZERO }).await {
            tracing::debug!(sink = %self.name, %error, "cannot store whether the sink has halted; retrying");
        }
    }

    /// Durably notes the newest state of `owner` that this site or another standby has heard, and returns its stoppage.
    pub(super) async fn remember_stoppage(&self, owner: &SinkOwner) -> Result<Option<Stoppage>, Error> {
        // Read the time first, so that an old state never gets the time of a newer report.
        let owners_report = self.host.report_board().site(&owner.site).and_then(|view| view.report);
        let mut newest = self.stoppages.lock().state_of(owner);
        for (site, report) in self.heard().into_iter().filter(|(_, report)| report.ownership.owner == *owner)
        {
            let as_of = if site == owner.site {
                owners_report.as_ref().map(|own| own.as_of)
            } else {
                report.heard_as_of
            };
            if let Some(as_of) =
                as_of.filter(|as_of| newest.as_ref().is_none_or(|known| known.as_of < *as_of))
            {
                newest = Some(OwnerState { owner: owner.clone(), stoppage: report.stoppage, as_of });
            }
        }
        let Some(newest) = newest else { return Ok(None) };
        let stoppage = newest.stoppage;
        self.store_change(newest).await.map(|()| stoppage)
    }

    /// Stores a state if its stoppage is not the stored one.
    async fn store_change(&self, state: OwnerState) -> Result<(), Error> {
        let stored = self.stoppages.lock().state_of(&state.owner);
        if stored.and_then(|stored| stored.stoppage) == state.stoppage {
            return Ok(());
        }
        let word = state.stoppage.map(|stoppage| format!(" {stoppage}")).unwrap_or_default();
        let text = format!("{} {} {}{word}", state.owner.epoch, state.owner.site, state.as_of.get());
        self.meta
            .commit(vec![MetaChange::put(keys::SINK_STOPPAGE.of_pair(&self.tree, &self.name), text)])
            .await?;
        self.stoppages.lock().stored = Some(state);
        Ok(())
    }
}
