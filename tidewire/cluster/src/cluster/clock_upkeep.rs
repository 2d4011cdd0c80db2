//! Keeps the site's clock usable: retries a renewal that has failed, and asks the peers to confirm a clock in doubt.

use std::sync::Arc;
use std::time::Duration;

use super::context::SiteContext;
use super::site_tree::TreeTable;

const RENEWAL_RETRY_EVERY: Duration = Duration::from_secs(5);
/// The time between two checks whether the clock is trusted.
const CLOCK_CHECK_EVERY: Duration = Duration::from_secs(1);

pub(super) fn start_clock_upkeep(context: &SiteContext, trees: &Arc<TreeTable>) {
    let (clock, mut rounds) = (context.clock.clone(), context.tasks.background_loop(RENEWAL_RETRY_EVERY));
    context.tasks.spawn_until_stopped("renewal of the clock", async move {
        while rounds.next_round().await {
            clock.retry_renewal().await;
        }
    });
    let (clock, trees, mut rounds) =
        (context.clock.clone(), Arc::downgrade(trees), context.tasks.background_loop(CLOCK_CHECK_EVERY));
    context.tasks.spawn_until_stopped("confirmation of the clock", async move {
        while let Some(trees) = rounds.next_round_with(&trees).await {
            // Asks the peers for their time while the clock is distrusted, because writes fail until one of them confirms it.
            if clock.doubt().is_some() {
                trees.all().iter().for_each(|tree| tree.reports().freshness().request());
            }
        }
    });
}
