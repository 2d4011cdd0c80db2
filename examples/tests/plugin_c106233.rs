//! Compiles the unchanged plugin template of commit c106233, and runs its tests.
//!
//! Every version of the template calls itself `tidewire_ledger`, so each needs a test binary of its own.

extern crate self as tidewire_ledger;

#[rustfmt::skip] // released sources stay as they are
#[path = "../../tests/released/c106233/plugin/src/lib.rs"]
#[allow(clippy::disallowed_methods, unreachable_pub, reason = "it follows the rules of its own project")]
mod ledger;
#[rustfmt::skip]
#[path = "../../tests/released/c106233/plugin/tests/contract.rs"]
#[allow(clippy::disallowed_methods, reason = "it follows the rules of its own project")]
mod ledger_contract;
#[rustfmt::skip]
#[path = "../../tests/released/c106233/plugin/tests/mailbox.rs"]
mod ledger_mailbox;
#[rustfmt::skip]
#[path = "../../tests/released/c106233/plugin/src/main.rs"]
#[allow(dead_code, reason = "a server that is only compiled here")]
mod ledger_server;
#[rustfmt::skip]
#[path = "../../tests/released/c106233/plugin/tests/source.rs"]
mod ledger_source;
#[rustfmt::skip]
#[path = "../../tests/released/c106233/plugin/tests/transport.rs"]
mod ledger_transport;
#[rustfmt::skip]
#[path = "../../tests/released/c106233/plugin/tests/mistakes.rs"]
mod mistakes;

pub use ledger::{Ledger, LedgerConfig, file, mailbox, source, transport};
