//! The step that reloads `[limits]` and `[log]` with random values.

use std::time::Duration;

use tidewire_cluster::config::ByteSize;

use super::run::Run;
use super::steps::Step;

impl Run {
    pub(super) async fn reload_limits(&self, at: usize) -> Option<()> {
        let random = &self.world.random;
        let seconds = |least: u64, spread| Duration::from_secs(least + random.below(spread)).into();
        let reloading = self.world.sites[at].reload_with(|config| {
            config.limits.commit_deadline = seconds(10, 10);
            config.limits.max_clock_skew = seconds(30, 10);
            config.limits.relay_after = seconds(1, 5);
            config.limits.lease_ttl = seconds(3, 13);
            config.log.segment_bytes_min = ByteSize::new(4 << 10);
            config.log.segment_bytes_max = ByteSize::new((4 << 10) << random.below(4));
            config.log.recent_bytes = ByteSize::new(random.below(3) * (4 << 10));
        });
        let reloaded = reloading.await.ok()?;
        self.done(Step::ReloadLimits, &format!("on {}: {:?}", self.id(at), reloaded.settings));
        Some(())
    }
}
