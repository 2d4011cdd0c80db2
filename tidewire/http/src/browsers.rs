//! Protects the server from requests that other web pages send through a user's browser.
//!
//! A browser sends requests from any page, even to a loopback address, and a page can make its own host name resolve to
//! one (DNS rebinding). Browsers report the origin and the target host of each request, which lets the server refuse
//! both cases. Other clients send no origin.

use std::net::IpAddr;
use std::sync::OnceLock;

use axum::http::header::{HOST, HeaderName, ORIGIN};
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, Method};
use tidewire_core::error::{Error, ErrorKind};

use super::config::HttpConfig;
use super::cors::admitted;

const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
/// The header that the dashboard sends with its requests.
const REQUESTED_WITH: HeaderName = HeaderName::from_static("x-requested-with");

/// Refuses cross-origin requests, and requests for a host name that is not this server's.
///
/// # Errors
/// Returns `Refused` with a message that names the setting to change.
pub(super) fn check_page(parts: &Parts, host: Option<&Authority>, config: &HttpConfig) -> Result<(), Error> {
    let all = |name| parts.headers.get_all(name).iter().map(|value| value.as_bytes());
    let foreign_site = all(SEC_FETCH_SITE).any(|site| !matches!(site, b"none" | b"same-origin"));
    let other_origin = all(ORIGIN).find(|origin| !is_own(origin, host));
    if (foreign_site || other_origin.is_some()) && admitted(&parts.headers, config).is_none() {
        let origin = other_origin.filter(|_| !foreign_site).and_then(parse_origin);
        let (origin, _) = origin.ok_or_else(foreign_page)?;
        check_proxied(parts, &origin, config)?;
    }
    match host.map(Authority::host) {
        // `/healthz` is exempt, because it only reveals that the process is alive.
        Some(host) if parts.uri.path() != "/healthz" => check_name(host, config),
        _ => Ok(()),
    }
}

fn foreign_page() -> Error {
    Error::new(
        ErrorKind::Refused,
        "this request came from a web page of another origin; only this server's pages and the origins in \
         listen.cors_origins are allowed",
    )
}

/// Checks a request whose `Origin` differs from its `Host`. That is normal behind a proxy, which replaces the host or
/// drops its port, so the request passes if something else shows that the page is this server's.
fn check_proxied(parts: &Parts, origin: &Authority, config: &HttpConfig) -> Result<(), Error> {
    // Pages cannot set this header. Browsers send it only over HTTPS and to localhost, where DNS rebinding fails.
    if parts.headers.get(SEC_FETCH_SITE).is_some_and(|site| site == "same-origin") {
        return Ok(());
    }
    // The dashboard's files contain no data.
    if parts.method.is_safe() && parts.uri.path().starts_with("/ui/") {
        return Ok(());
    }
    // A page of another origin can add a header only after a preflight, which this server does not grant. A page that
    // uses DNS rebinding can add one, but its origin then reveals the name that the proxy has replaced.
    if parts.headers.contains_key(REQUESTED_WITH) {
        return check_name(origin.host(), config);
    }
    Err(foreign_page())
}

/// Refuses a host name that a foreign page may have pointed at this server.
fn check_name(host: &str, config: &HttpConfig) -> Result<(), Error> {
    // On other addresses, the server knows its names only if they are listed. Clients may also use any IP address
    // there, because DNS rebinding needs a name.
    let is_exempt = !config.address.ip().to_canonical().is_loopback()
        && (config.names.is_empty() || bare(host).parse::<IpAddr>().is_ok());
    let is_known = is_loopback(host) || config.names.iter().any(|name| same_name(name, host));
    if config.asks_for_token() || is_exempt || is_known {
        return Ok(());
    }
    let message = format!(
        "without a token, this server accepts requests for localhost but not for {host:?}; if that is a name \
         of this server, add it to listen.names"
    );
    Err(Error::new(ErrorKind::Refused, message))
}

/// Caches the `Host` of a request that passed [`check_page`]. Nearly all requests use the same host and do not come
/// from a page, so skipping the check for them saves about 5% of the server's work for a put.
#[derive(Default)]
pub(super) struct UsualHost(OnceLock<HeaderValue>);

impl UsualHost {
    /// Whether a request with these special headers names the usual host and nothing else that [`check_page`] would look at.
    pub(super) fn is_that_of(&self, parts: &Parts, special: &HeaderMap) -> bool {
        self.0.get().is_some_and(|usual| Self::alone(parts, special) == Some(usual))
    }

    /// Caches the host of an accepted request, if none is cached yet. Only paths under `/v1` qualify, because other
    /// paths accept more pages and hosts.
    pub(super) fn remember(&self, parts: &Parts, special: &HeaderMap) {
        if self.0.get().is_none()
            && parts.uri.path().starts_with("/v1/")
            && let Some(host) = Self::alone(parts, special)
        {
            drop(self.0.set(host.clone()));
        }
    }

    /// Returns the `Host` of a request that has exactly one and gives no other sign of its origin or target.
    fn alone<'r>(parts: &'r Parts, special: &HeaderMap) -> Option<&'r HeaderValue> {
        if !special.is_empty() || parts.method == Method::OPTIONS || parts.uri.authority().is_some() {
            return None;
        }
        let mut hosts = parts.headers.get_all(HOST).iter();
        hosts.next().filter(|_| hosts.next().is_none())
    }
}

/// Parses an origin into its host and the default port of its scheme.
fn parse_origin(origin: &[u8]) -> Option<(Authority, u16)> {
    let (scheme, host) = std::str::from_utf8(origin).ok()?.split_once("://")?;
    let default_port = match scheme {
        "http" => 80,
        "https" => 443,
        _ => return None,
    };
    Some((host.parse().ok()?, default_port))
}

/// Whether an origin is the host that was asked.
fn is_own(origin: &[u8], host: Option<&Authority>) -> bool {
    parse_origin(origin).zip(host).is_some_and(|((origin, default_port), host)| {
        let port = |of: &Authority| of.port_u16().unwrap_or(default_port);
        same_name(origin.host(), host.host()) && port(&origin) == port(host)
    })
}

/// Normalizes a host by removing the brackets of an address or the trailing dot of a name.
fn bare(host: &str) -> &str {
    let address = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    address.unwrap_or_else(|| host.strip_suffix('.').unwrap_or(host))
}

fn same_name(a: &str, b: &str) -> bool {
    let address = |host: &str| bare(host).parse::<IpAddr>().ok();
    bare(a).eq_ignore_ascii_case(bare(b)) || address(a).is_some_and(|a| address(b) == Some(a))
}

/// Whether a host is this machine, whatever a name server says.
fn is_loopback(host: &str) -> bool {
    match bare(host).parse::<IpAddr>() {
        Ok(address) => address.to_canonical().is_loopback(),
        Err(_) => bare(host).rsplit('.').next().is_some_and(|last| last.eq_ignore_ascii_case("localhost")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loopback_is_an_address_or_a_name_that_no_server_resolves() {
        for host in [
            "localhost",
            "LocalHost.",
            "a.localhost",
            "127.0.0.1",
            "127.8.9.1",
            "[::1]",
            "[::ffff:127.0.0.1]",
        ] {
            assert!(is_loopback(host), "{host}");
        }
        for host in
            ["localhost.example", "notlocalhost", "127.0.0.1.example", "10.0.0.1", "[::2]", "0.0.0.0", "x"]
        {
            assert!(!is_loopback(host), "{host}");
        }
    }

    #[test]
    fn listed_names_turn_on_the_check_for_other_addresses() {
        let mut config =
            HttpConfig::new("0.0.0.0:7401".parse().unwrap(), &tidewire_cluster::Limits::default());
        assert!(check_name("other.example", &config).is_ok());
        config.names = vec!["eu-west".to_owned()];
        for host in ["eu-west", "localhost", "127.0.0.1", "172.18.0.2", "[fd00::2]"] {
            assert!(check_name(host, &config).is_ok(), "{host}");
        }
        assert_eq!(check_name("other.example", &config).unwrap_err().kind(), ErrorKind::Refused);
        config.token = Some("s3cret".to_owned());
        assert!(check_name("other.example", &config).is_ok());
    }

    #[test]
    fn an_origin_is_own_if_scheme_host_and_port_lead_to_the_host_that_was_asked() {
        let own = |origin: &str, host: &str| is_own(origin.as_bytes(), host.parse().ok().as_ref());
        for (origin, host) in [
            ("http://127.0.0.1:7401", "127.0.0.1:7401"),
            ("http://[::1]:7401", "[0:0:0:0:0:0:0:1]:7401"),
            ("http://Data.example", "data.example"),
            ("http://data.example", "data.example:80"),
            ("https://data.example", "data.example"),
        ] {
            assert!(own(origin, host), "{origin} {host}");
        }
        for (origin, host) in [
            ("null", "127.0.0.1:7401"),
            ("", "127.0.0.1:7401"),
            ("http://127.0.0.1:3000", "127.0.0.1:7401"),
            ("http://localhost:7401", "127.0.0.1:7401"),
            ("https://data.example", "data.example:80"),
            ("file://data.example", "data.example"),
        ] {
            assert!(!own(origin, host), "{origin} {host}");
        }
        assert!(!is_own(b"http://a", None));
    }
}
