//! The task that supervises one source on one site, and the handle through which it is observed and commanded.

mod commands;
mod handle;
mod status;
mod supervisor;
mod takeover;

use parking_lot::Mutex;
use tidewire_core::error::Error;

pub use handle::SourceHandle;
pub use status::{SourceReport, SourceState};

use crate::host::SourceHost;
use crate::ownership::Ownership;
use crate::settings::SourceSettings;
use crate::source::Source;

/// What the supervisor, the current run and the handles of a source share.
pub(crate) struct SourceShared {
    pub(crate) name: String,
    pub(crate) host: SourceHost,
    pub(crate) source: Box<dyn Source>,
    pub(crate) settings: SourceSettings,
    pub(crate) status: Mutex<status::StatusBoard>,
}

impl SourceShared {
    fn ownership(&self) -> Result<Ownership, Error> {
        self.host.ownership(&self.name, self.settings.owner.as_ref())
    }

    /// Any other site that holds the whole tree counts as a standby here. Which of them have the source is not known
    /// after a restart until they have reported, and a position must not be confirmed too early in the meantime.
    pub(crate) fn min_replicas(&self) -> usize {
        self.settings.min_replicas.unwrap_or_else(|| {
            // A successor of a source of blocks gets its position from the sink, and needs no replica.
            let hands_over = {
                let status = self.status.lock();
                status.has_owner && !status.writes_blocks
            };
            if hands_over { self.host.tree().stability().possible_sites().len().min(2) } else { 1 }
        })
    }

    /// Completes the commands in a message of the source, which does not know its own name.
    pub(crate) fn complete_advice(&self, message: &str) -> String {
        message.replace("{source}", &format!("{} --tree {}", self.name, self.host.tree().identity().tree))
    }

    /// Returns the admin command `verb` for this source, for use in advice.
    fn command(&self, verb: &str) -> String {
        format!("`tidewire sources {verb} {} --tree {}`", self.name, self.host.tree().identity().tree)
    }
}
