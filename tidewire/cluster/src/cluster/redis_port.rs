//! [`RedisPort`]: what a site knows about its Redis server, for the status and the metrics.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tidewire_core::id::TreeName;
use tidewire_core::metrics::Metrics;

use crate::metrics::SiteSeries;
use crate::status::HealthProblem;

/// The Redis server of a site.
#[derive(Clone)]
#[cfg_attr(not(feature = "server"), allow(dead_code, reason = "only the server has a Redis port"))]
pub(super) struct RedisPort {
    pub(super) address: SocketAddr,
    pub(super) connections: Arc<AtomicU64>,
    pub(super) notices: Arc<dyn Fn() -> Vec<HealthProblem> + Send + Sync>,
    pub(super) has_database: Arc<dyn Fn(&TreeName) -> bool + Send + Sync>,
}

impl RedisPort {
    pub(super) fn connections(&self) -> u64 {
        self.connections.load(Ordering::Relaxed)
    }

    pub(super) fn show(&self, metrics: &Metrics) {
        SiteSeries::new(metrics, []).redis_connections.set(Some(self.connections()));
    }
}
