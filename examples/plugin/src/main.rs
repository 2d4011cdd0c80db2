//! The Tidewire server with an additional sink type, `type = "ledger"`, and an additional transport, `"tcp"`.

use tidewire::plugin::Server;
use tidewire_ledger::transport::Tcp;
use tidewire_ledger::{Ledger, LedgerConfig};

fn main() -> std::process::ExitCode {
    Server::new().sink::<LedgerConfig>("ledger", Ledger::new).transport("tcp", Tcp::new).main()
}
