//! The Tidewire server with one additional sink type, `type = "ledger"`.

use tidewire::plugin::Server;
use tidewire_ledger::{Ledger, LedgerConfig};

fn main() -> std::process::ExitCode {
    Server::new().sink::<LedgerConfig>("ledger", Ledger::new).main()
}
