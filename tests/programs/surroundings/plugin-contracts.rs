//! The code around the fragment in `docs/reference/plugin-contracts.md`.

use tidewire::plugin::testing::{Sides, TransportSuite};

fn tcp() -> std::sync::Arc<dyn tidewire::plugin::Transport> {
    unreachable!("this is only compiled")
}

// FRAGMENT
