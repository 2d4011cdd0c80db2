//! Compiles the unchanged plugin template of commit 1c3e35a, and runs its tests.
//!
//! Every version of the template calls itself `tidewire_ledger`, so each needs a test binary of its own.

extern crate self as tidewire_ledger;

#[rustfmt::skip] // released sources stay as they are
#[path = "../../tests/released/1c3e35a/plugin/src/lib.rs"]
#[allow(clippy::disallowed_methods, unreachable_pub, reason = "it follows the rules of its own project")]
mod ledger;
#[rustfmt::skip]
#[path = "../../tests/released/1c3e35a/plugin/tests/contract.rs"]
#[allow(clippy::disallowed_methods, reason = "it follows the rules of its own project")]
mod ledger_contract;
#[rustfmt::skip]
#[path = "../../tests/released/1c3e35a/plugin/tests/mailbox.rs"]
mod ledger_mailbox;
#[rustfmt::skip]
#[path = "../../tests/released/1c3e35a/plugin/src/main.rs"]
#[allow(dead_code, reason = "a server that is only compiled here")]
mod ledger_server;
#[rustfmt::skip]
#[path = "../../tests/released/1c3e35a/plugin/tests/source.rs"]
mod ledger_source;
#[rustfmt::skip]
#[path = "../../tests/released/1c3e35a/plugin/tests/transport.rs"]
mod ledger_transport;
#[rustfmt::skip]
#[path = "../../tests/released/1c3e35a/plugin/tests/mistakes.rs"]
mod mistakes;

pub use ledger::{Ledger, LedgerConfig, file, mailbox, source, transport};
