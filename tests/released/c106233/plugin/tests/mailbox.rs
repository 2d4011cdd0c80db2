//! Runs the conformance suite for mailboxes.

use tidewire::plugin::testing::mailbox_conformance;
use tidewire_ledger::mailbox::{Spool, SpoolConfig};

#[tokio::test]
async fn the_mailbox_conforms() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    // Each call opens the same mailbox again, as another process would.
    let open = || Spool::new(SpoolConfig { address: folder.path().into() }).expect("valid settings");
    mailbox_conformance(open).await;
}
