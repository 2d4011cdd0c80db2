//! [`Hosts`]: tries the hosts of a URL and their addresses, so that one that hangs does not hide the others.

use std::io;
use std::net::IpAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tidewire_connectors_base::dial::look_up;
use tokio_postgres::Config;
use tokio_postgres::config::Host;

use crate::{PostgresError, PostgresErrorKind};

/// The longest time before the next host is tried too, and before one that has refused is asked again. A failover of
/// the database goes unnoticed for about this long.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// One place to connect to.
#[derive(Clone)]
pub(crate) struct Endpoint {
    pub(crate) host: Host,
    /// `None` for a Unix socket, and for a name that has not been resolved.
    pub(crate) address: Option<IpAddr>,
    pub(crate) port: u16,
}

impl Endpoint {
    /// Returns the settings of `url` for this endpoint alone. A `Config` has no way to remove hosts.
    pub(crate) fn config(&self, url: &Config) -> Config {
        let mut config = Config::new();
        match &self.host {
            Host::Tcp(name) => config.host(name),
            Host::Unix(folder) => config.host_path(folder),
        };
        config
            .port(self.port)
            .user(url.get_user().unwrap_or_default())
            .dbname(url.get_dbname().unwrap_or_default())
            .application_name(url.get_application_name().unwrap_or_default())
            .ssl_mode(url.get_ssl_mode())
            .ssl_negotiation(url.get_ssl_negotiation())
            .channel_binding(url.get_channel_binding())
            .target_session_attrs(url.get_target_session_attrs())
            .keepalives(url.get_keepalives())
            .keepalives_idle(url.get_keepalives_idle());
        if let Some(address) = self.address {
            config.hostaddr(address);
        }
        if let Some(options) = url.get_options() {
            config.options(options);
        }
        if let Some(timeout) = url.get_connect_timeout() {
            config.connect_timeout(*timeout);
        }
        if let Some(timeout) = url.get_tcp_user_timeout() {
            config.tcp_user_timeout(*timeout);
        }
        if let Some(interval) = url.get_keepalives_interval() {
            config.keepalives_interval(interval);
        }
        if let Some(retries) = url.get_keepalives_retries() {
            config.keepalives_retries(retries);
        }
        config
    }

    /// Returns an endpoint for each address of the host.
    async fn resolve(&self) -> io::Result<Vec<Self>> {
        let (Host::Tcp(name), None) = (&self.host, self.address) else { return Ok(vec![self.clone()]) };
        let addresses = look_up(name, self.port).await?.into_iter();
        Ok(addresses.map(|found| Self { address: Some(found.ip()), ..self.clone() }).collect())
    }
}

/// The hosts of a URL.
pub(crate) struct Hosts {
    endpoints: Vec<Endpoint>,
    /// How long a host may stay silent before the next one is tried too.
    patience: Duration,
    /// The index of the host that has accepted the last connection. It is tried first.
    preferred: AtomicUsize,
}

impl Hosts {
    /// `url` has at least one host. All of them are tried within `timeout`.
    pub(crate) fn new(url: &Config, timeout: Duration) -> Self {
        let ports = url.get_ports();
        let endpoint = |(index, host): (usize, &Host)| Endpoint {
            host: host.clone(),
            address: url.get_hostaddrs().get(index).copied(),
            port: *ports.get(index).or(ports.first()).unwrap_or(&5432),
        };
        let endpoints: Vec<_> = url.get_hosts().iter().enumerate().map(endpoint).collect();
        let patience = share(timeout, endpoints.len()).min(*url.get_connect_timeout().unwrap_or(&timeout));
        Self { endpoints, patience, preferred: AtomicUsize::new(0) }
    }

    /// Returns the hosts and ports, for messages.
    pub(crate) fn describe(&self) -> String {
        let describe = |Endpoint { host, port, .. }: &Endpoint| match host {
            Host::Tcp(name) => format!("{name}:{port}"),
            Host::Unix(path) => format!("{}:{port}", path.display()),
        };
        self.endpoints.iter().map(describe).collect::<Vec<_>>().join(", ")
    }

    /// Returns the first connection that `log_in` opens, or else the last error. The caller must set a time limit.
    pub(crate) async fn connect<T, E, F>(
        &self,
        log_in: impl Fn(Endpoint) -> F,
        convert: fn(PostgresError) -> E,
    ) -> Result<T, E>
    where
        F: Future<Output = Result<T, E>>,
    {
        let (count, first, log_in) = (self.endpoints.len(), self.preferred.load(Ordering::Relaxed), &log_in);
        let try_host = |offset: usize| async move {
            let index = (first + offset) % count;
            let addresses = self.endpoints[index].resolve().await.map_err(|error| {
                let message = format!("the connection to PostgreSQL failed: {error}");
                convert(PostgresError::new(PostgresErrorKind::Unavailable, message))
            })?;
            let patience = share(self.patience, addresses.len());
            let connection =
                first_success(addresses.len(), patience, |index| log_in(addresses[index].clone())).await?;
            self.preferred.store(index, Ordering::Relaxed);
            Ok(connection)
        };
        first_success(count, self.patience, try_host).await
    }
}

fn share(time: Duration, count: usize) -> Duration {
    time / u32::try_from(count).unwrap_or(u32::MAX).max(1)
}

/// Tries up to `count` hosts, and at least one. The next starts when one fails or after `patience`. The earlier ones
/// keep running, so a host that is merely slow can still succeed.
///
/// Until every host has answered, those that have refused are asked again. While a lost primary stays silent, one of its
/// standbys is about to be promoted.
async fn first_success<T, E, F>(
    count: usize,
    patience: Duration,
    attempt: impl Fn(usize) -> F,
) -> Result<T, E>
where
    F: Future<Output = Result<T, E>>,
{
    let (attempt, patience) = (&attempt, patience.min(SEARCH_INTERVAL));
    let ask = |index, is_repeat| async move {
        if is_repeat {
            tokio::time::sleep(SEARCH_INTERVAL).await;
        }
        (index, is_repeat, attempt(index).await)
    };
    let (mut running, mut next, mut answered) = (FuturesUnordered::new(), 0, 0);
    loop {
        if next < count.max(1) {
            running.push(ask(next, false));
            next += 1;
        }
        if let Ok(Some((index, is_repeat, result))) = tokio::time::timeout(patience, running.next()).await {
            answered += usize::from(!is_repeat);
            if result.is_ok() || answered >= count {
                return result;
            }
            running.push(ask(index, true));
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};

    use super::*;

    const NEVER: u64 = 1_000;

    /// Each host responds after its number of seconds, and accepts or refuses. Returns the port and the seconds taken.
    async fn connect(hosts: &Hosts, behavior: [(u64, bool); 3]) -> (Option<u16>, u64) {
        let start = Instant::now();
        let log_in = |endpoint: Endpoint| async move {
            let (seconds, accepts) = behavior[usize::from(endpoint.port) - 1];
            sleep(Duration::from_secs(seconds)).await;
            if accepts { Ok(endpoint.port) } else { Err(()) }
        };
        (hosts.connect(log_in, drop).await.ok(), start.elapsed().as_secs())
    }

    fn hosts(options: &str) -> Hosts {
        let url = format!("postgres://u@127.0.0.1:1,127.0.0.1:2,127.0.0.1:3/d{options}");
        Hosts::new(&url.parse().unwrap(), Duration::from_secs(30))
    }

    #[tokio::test(start_paused = true)]
    async fn a_host_that_hangs_does_not_hide_the_next_one() {
        for (options, behavior, expected) in [
            ("", [(NEVER, true), (0, false), (1, true)], (Some(3), 2)),
            ("?connect_timeout=2", [(NEVER, true), (NEVER, true), (0, true)], (Some(3), 2)),
            ("?connect_timeout=60", [(NEVER, true), (0, true), (0, true)], (Some(2), 1)),
            ("", [(25, true), (0, false), (0, false)], (Some(1), 25)),
            ("", [(1, false), (1, false), (1, false)], (None, 3)),
        ] {
            assert_eq!(connect(&hosts(options), behavior).await, expected, "{options} {behavior:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_host_that_worked_last_is_tried_first() {
        let hosts = hosts("");
        let first_hangs = [(NEVER, true), (0, true), (0, false)];
        assert_eq!(connect(&hosts, first_hangs).await, (Some(2), 1));
        assert_eq!(connect(&hosts, first_hangs).await, (Some(2), 0));
        assert_eq!(connect(&hosts, [(0, true), (NEVER, true), (0, false)]).await, (Some(1), 1));
    }

    #[tokio::test(start_paused = true)]
    async fn a_promotion_is_noticed_within_a_second_while_the_former_primary_hangs() {
        let promoted = Instant::now() + Duration::from_millis(14_500);
        let log_in = |endpoint: Endpoint| async move {
            if endpoint.port == 1 {
                sleep(Duration::from_secs(NEVER)).await;
            }
            if endpoint.port == 3 && Instant::now() >= promoted { Ok(()) } else { Err(()) }
        };
        hosts("").connect(log_in, drop).await.unwrap();
        assert!(promoted.elapsed() <= SEARCH_INTERVAL);
    }

    #[test]
    fn an_endpoint_keeps_the_other_settings_of_the_url() {
        let options = "options=-cx%3Dy&application_name=a&sslmode=require&sslnegotiation=direct&connect_timeout=1\
                       &tcp_user_timeout=2&keepalives=0&keepalives_idle=3&keepalives_interval=4&keepalives_retries=5\
                       &target_session_attrs=read-write&channel_binding=require&hostaddr=127.0.0.1";
        let url: Config = format!("postgres://u@localhost:7/d?{options}").parse().unwrap();
        assert_eq!(Hosts::new(&url, Duration::from_secs(1)).endpoints[0].config(&url), url);
    }
}
