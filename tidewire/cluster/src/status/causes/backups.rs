//! The cause for backups that keep failing.

use tidewire_core::health::{Ending, causes};

causes! {
    /// The last two backups have failed, or the last two with the same name, ignoring digits. Earlier backups are intact.
    FAILING = "backup.failing", BACKUPS_FAILING {
        ends: Ending::OnAccept,
        message: "backup {name} keeps failing ({count} attempts in a row): {error}",
        remedy: "fix the cause and run `tidewire backup {name}`, unless you no longer need this backup",
    }
}
