//! The Tidewire server with four plugins: the sink `"ledger"`, the source `"lines"`, the transport `"tcp"` and the
//! mailbox `"spool"`.

use tidewire::plugin::Server;
use tidewire_ledger::mailbox::Spool;
use tidewire_ledger::source::Lines;
use tidewire_ledger::transport::Tcp;
use tidewire_ledger::{Ledger, LedgerConfig};

fn main() -> std::process::ExitCode {
    Server::new()
        .sink::<LedgerConfig>("ledger", Ledger::new)
        .source("lines", Lines::new)
        .transport("tcp", Tcp::new)
        .mailbox("spool", Spool::new)
        .main()
}
