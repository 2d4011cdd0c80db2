//! Derives the limits and the settings of the client ports from the configuration.

use std::sync::Arc;

use tidewire_cluster::config::ClusterConfig;
use tidewire_cluster::frontend::tls::read_certificate;
use tidewire_cluster::frontend::token_files::read_tokens;
use tidewire_cluster::memory::{process_bound, share_of_what_there_is, used_bytes};
use tidewire_cluster::status::SharedSettings;
use tidewire_core::error::Error;
use tidewire_core::limits::Limits;
use tidewire_http::{HttpConfig, WebhookConfig};
use tidewire_redis::RedisConfig;

/// Returns the configured limits. Unlike the library, the server limits its memory by default.
pub(super) fn server_limits(config: &ClusterConfig) -> Limits {
    let default = share_of_what_there_is().unwrap_or_default();
    let most = config.limits.max_memory_bytes.map_or(default, |most| most.get());
    let memory = process_bound(most, config.listen.redis.is_some()).with_default(default);
    Limits { memory: Arc::new(memory), ..config.limits() }
}

/// Logs a warning if this system cannot enforce the memory limit.
pub(super) fn check_memory_limit(config: &ClusterConfig) {
    let configured = config.limits.max_memory_bytes.map(|most| most.get());
    if let Some(obstacle) = memory_limit_obstacle(configured, used_bytes(), share_of_what_there_is()) {
        tracing::warn!(
            obstacle,
            "the memory limit does not work here; the node accepts writes until the system stops it"
        );
    }
}

/// Returns why the limit has no effect, given the measured usage and the default. A limit of zero is turned off on purpose.
fn memory_limit_obstacle(
    configured: Option<u64>,
    used: Option<u64>,
    default: Option<u64>,
) -> Option<&'static str> {
    match (configured, used, default) {
        (Some(0), ..) => None,
        (_, None, _) => Some(
            "memory use can be measured only on Linux, with /proc mounted; set limits.max_memory_bytes to \"0B\" to \
             run without a limit",
        ),
        (None, _, None) => Some("the size of the memory is unknown; set limits.max_memory_bytes"),
        (Some(most), _, Some(default)) if most / 10 * 9 > default => {
            Some("limits.max_memory_bytes is above the memory of this machine or container; lower it")
        }
        _ => None,
    }
}

pub(super) fn http_config(config: &ClusterConfig) -> Result<HttpConfig, Error> {
    let mut http = HttpConfig::new(config.listen.http, &config.limits());
    http.tokens = read_tokens(config)?;
    http.metrics_token = config.listen.metrics_token;
    http.names.clone_from(&config.listen.names);
    http.cors_origins.clone_from(&config.listen.cors_origins);
    http.streams_tree = SharedSettings::of(config).streams_tree;
    http.long_poll = config.streams.long_poll.get();
    http.webhooks = WebhookConfig::read(&config.streams)?;
    if config.listen.http_tls {
        http.certificate = read_certificate(config)?.map(Arc::new);
    }
    Ok(http)
}

/// Returns the configuration of the Redis port if it is on. It accepts the same tokens as the HTTP API.
pub(super) fn redis_config(
    config: &ClusterConfig,
    limits: &Limits,
    http: &HttpConfig,
) -> Result<Option<RedisConfig>, Error> {
    let Some(address) = config.listen.redis else { return Ok(None) };
    let mut redis = RedisConfig::new(address, limits);
    redis.tokens.clone_from(&http.tokens);
    redis.keyspace_events.clone_from(&config.redis.keyspace_events);
    redis.databases = SharedSettings::of(config).redis_databases;
    if config.listen.redis_tls {
        redis.certificate = read_certificate(config)?.map(Arc::new);
    }
    Ok(Some(redis))
}

#[cfg(test)]
mod tests {
    use tidewire_cluster::config::ByteSize;

    use super::*;

    #[test]
    fn a_memory_limit_that_cannot_work_is_explained() {
        for (configured, used, default, expected) in [
            (None, Some(1), Some(900), None),
            (Some(1_000), Some(1), Some(900), None),
            (Some(500), Some(1), None, None),
            (Some(0), None, None, None),
            (None, None, None, Some("only on Linux")),
            (Some(500), None, None, Some("only on Linux")),
            (None, Some(1), None, Some("is unknown")),
            (Some(2_000), Some(1), Some(900), Some("lower it")),
        ] {
            let obstacle = memory_limit_obstacle(configured, used, default);
            assert_eq!(obstacle.is_some(), expected.is_some(), "{obstacle:?}");
            assert!(obstacle.unwrap_or_default().contains(expected.unwrap_or_default()), "{obstacle:?}");
        }
    }

    #[test]
    fn only_a_redis_port_extends_the_memory_allowance_to_plain_trees() {
        for max_memory_bytes in [None, Some(ByteSize::new(1 << 30))] {
            for redis in [None, Some(([127, 0, 0, 1], 0).into())] {
                let mut config = ClusterConfig::new("a", "data");
                (config.limits.max_memory_bytes, config.listen.redis) = (max_memory_bytes, redis);
                let memory = server_limits(&config).memory;
                assert!(memory.most() > 0);
                assert_eq!(memory.covers_plain_trees(), redis.is_some(), "{max_memory_bytes:?}, {redis:?}");
            }
        }
    }
}
