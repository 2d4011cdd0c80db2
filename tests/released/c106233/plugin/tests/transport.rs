//! Runs Tidewire's transport suite against the transport.

use std::sync::Arc;

use tidewire::plugin::testing::{Sides, TransportSuite};
use tidewire_ledger::transport::{Tcp, TcpConfig};

fn tcp() -> Arc<Tcp> {
    let config = TcpConfig { listen: ([127, 0, 0, 1], 0).into(), round_trip: None };
    Arc::new(Tcp::new(config).expect("valid settings"))
}

#[test]
fn the_transport_meets_its_contract() {
    // `url` turns the listener's address into the URL that a peer dials.
    TransportSuite::new(|| Sides { dialler: tcp(), answerer: tcp(), url: str::to_owned }).run();
}
