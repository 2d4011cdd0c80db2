//! The code around the fragment in `docs/data/streams.md`.

use tidewire::StreamStart;
use tidewire::prelude::*;

async fn run(orders: Tree) -> Result<(), BoxError> {
    // FRAGMENT
    Ok(())
}
