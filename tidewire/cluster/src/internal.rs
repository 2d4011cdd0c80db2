//! The private parts of the modules `cluster` and `config` that the server and its commands need. They are listed here
//! because `tidewire` re-exports those two modules whole.

pub use tidewire_mailbox::{BundleReader, Secret};
pub use tidewire_source::matches_tree;

pub use crate::cluster::api::backups::open_backup;
pub use crate::cluster::backup::{
    BackupList, BackupSource, DirectoryBackup, StoreBackup, check, restore, stored_contacts,
};
pub use crate::cluster::certificates::expiry_warning;
pub use crate::cluster::recovery::members_file::MembersFile;
pub use crate::cluster::shutdowns::{AbandonedClients, log_abandoned};
pub use crate::cluster::trees::log_providers::PROVIDER_FILE;
pub use crate::config::admin::tree::tree_of;
pub use crate::config::file::load_with;
pub use crate::config::hosts::{is_other_machine, plaintext_host};
pub use crate::config::members::Members;
pub use crate::config::plugins::Types;
pub use crate::config::print::{example_with, show_with};
pub use crate::config::sections::sink::TRANSACTION_WINDOW_BYTES;
pub use crate::config::validation::peers::url_host;
