//! The code around the fragment in `docs/data/consumers.md`.

use tidewire::prelude::*;

#[derive(serde::Deserialize)]
struct Order {
    cents: i64,
}

#[derive(Clone)]
struct Mailer;

impl Mailer {
    async fn send(&self, _: &Order) -> std::io::Result<()> {
        Ok(())
    }
}

async fn run(shop: Tree, mailer: Mailer) -> Result<(), BoxError> {
    // FRAGMENT
    Ok(())
}
