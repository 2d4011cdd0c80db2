//! The cause for backups that keep failing.

use tidewire_core::health::{Ending, causes};

causes! {
    /// The site's last two backups have failed, or the last two with the same name. Earlier backups are intact, but
    /// lack the writes made since. The report survives restarts and takeovers, and ends when the backup succeeds. Names
    /// that differ only in their digits, such as dates, count as the same. If you no longer make this backup, accept
    /// the problem.
    FAILING = "backup.failing", BACKUPS_FAILING {
        ends: Ending::OnAccept,
        message: "backup {name} keeps failing ({count} attempts in a row): {error}",
        remedy: "fix the cause and run `tidewire backup {name}`, unless you no longer need this backup",
    }
}
