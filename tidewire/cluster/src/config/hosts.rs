//! Decides whether a host is this machine, and so whether a secret may be sent to it without TLS.
//!
//! Names other than `localhost` are not looked up, because the answer could change before the connection is made.

use std::net::IpAddr;

/// Whether a host is `localhost` or a loopback address. An IPv6 address may have brackets.
pub(crate) fn is_loopback(host: &str) -> bool {
    address_of(host)
        .map_or(host.eq_ignore_ascii_case("localhost"), |address| address.to_canonical().is_loopback())
}

/// Whether a connection to a host may leave this machine. One to `0.0.0.0` or `::` does not.
pub fn is_other_machine(host: &str) -> bool {
    !is_loopback(host) && !address_of(host).is_some_and(|address| address.is_unspecified())
}

/// Returns the host of an `http://` URL that leads to another machine, and `None` for any other URL.
pub fn plaintext_host(url: &str) -> Option<&str> {
    let (_, rest) = url.split_once("://").filter(|(scheme, _)| scheme.eq_ignore_ascii_case("http"))?;
    let address = rest.split(['/', '?', '#']).next()?.rsplit('@').next()?;
    let host = match address.strip_prefix('[') {
        Some(bracketed) => bracketed.split(']').next()?,
        None => address.split(':').next()?,
    };
    is_other_machine(host).then_some(host)
}

fn address_of(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_of_this_machine_are_loopback() {
        for host in ["localhost", "LocalHost", "127.8.0.1", "[::1]", "::1", "[::ffff:127.0.0.1]"] {
            assert!(is_loopback(host), "{host}");
        }
        for host in ["10.0.0.1", "example.org", "[::]", "0.0.0.0", "localhost.example", "127.0.0.1.example"] {
            assert!(!is_loopback(host), "{host}");
        }
    }

    #[test]
    fn plain_http_is_recognized_however_its_url_is_written() {
        for (url, host) in [
            ("http://shop.test", Some("shop.test")),
            ("HTTP://192.0.2.1:80/localhost", Some("192.0.2.1")),
            ("http://[2001:db8::1]:80", Some("2001:db8::1")),
            ("http://localhost:80@shop.test", Some("shop.test")),
            ("http://shop.test?@localhost", Some("shop.test")),
            ("http://shop.test#@localhost", Some("shop.test")),
            ("https://shop.test/http://", None),
            ("http://me:secret@localhost:80/", None),
            ("http://[::1]", None),
            ("http://0.0.0.0:7401", None),
        ] {
            assert_eq!(plaintext_host(url), host, "{url}");
        }
    }
}
