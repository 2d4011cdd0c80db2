//! The part of `config check` that compares the names in a certificate with the addresses that it serves.
//!
//! It resolves no names, and clients may come through a proxy, so its findings are warnings.

use std::net::IpAddr;

use tidewire_cluster::config::{Listen, Problem};

/// Returns a warning for each address that clients could not verify. `hosts` are the certificate's names and IP addresses.
pub(super) fn unserved_addresses(listen: &Listen, hosts: &[String]) -> Vec<String> {
    let ports = [
        ("listen.http", listen.http_tls.then_some(listen.http)),
        ("listen.redis", listen.redis.filter(|_| listen.redis_tls)),
    ];
    let bound = ports.into_iter().filter_map(|(key, address)| Some((key, address?.ip())));
    let bound = bound.filter(|(_, ip)| !hosts.iter().any(|host| may_lead_to(host, *ip)));
    let bound = bound.map(|(key, ip)| (key, (!ip.is_unspecified()).then(|| ip.to_string())));
    let named =
        listen.names.iter().filter(|name| listen.http_tls && !hosts.iter().any(|host| covers(host, name)));
    let valid = if hosts.is_empty() {
        "names no host".to_owned()
    } else {
        format!("is valid only for {}", hosts.join(", "))
    };
    let warning = |(key, host): (&str, Option<String>)| {
        let clients =
            host.as_ref().map_or_else(|| "on other machines".to_owned(), |host| format!("of {host}"));
        let message = format!(
            "the certificate {valid}, so clients {clients} will refuse it; issue another with `tidewire certificates \
             issue --dns {}`, or set listen.certificate",
            host.as_deref().unwrap_or("HOST")
        );
        Problem::new(key, message).to_string()
    };
    bound.chain(named.map(|name| ("listen.names", Some(name.clone())))).map(warning).collect()
}

/// Returns whether the clients for which a listener is bound to `bound` can be expected to reach it as `host`.
fn may_lead_to(host: &str, bound: IpAddr) -> bool {
    match host.parse::<IpAddr>() {
        Ok(ip) => ip == bound || (bound.is_unspecified() && !ip.is_loopback()),
        Err(_) => (host == "localhost" || host.ends_with(".localhost")) == bound.is_loopback(),
    }
}

fn covers(host: &str, name: &str) -> bool {
    match (host.strip_prefix("*."), name.parse::<IpAddr>()) {
        (_, Ok(ip)) => host.parse() == Ok(ip),
        (Some(domain), _) => name.split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(domain)),
        (None, _) => host.eq_ignore_ascii_case(name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_address_that_the_certificate_cannot_serve_is_reported() {
        let words = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        for (address, names, hosts, warnings) in [
            ("127.0.0.1:1", "", "localhost", 0),
            ("127.0.0.1:1", "", "eu.example", 1),
            ("[::1]:1", "0::1", "::1", 0),
            ("0.0.0.0:1", "", "", 1),
            ("0.0.0.0:1", "", "localhost 127.0.0.1", 1),
            ("0.0.0.0:1", "", "192.0.2.1", 0),
            ("192.0.2.2:1", "", "192.0.2.1", 1),
            ("192.0.2.2:1", "EU.example", "*.example", 0),
            ("192.0.2.2:1", "a.eu.example example", "*.example", 2),
        ] {
            let http = address.parse().expect("an address");
            let listen = Listen { http, http_tls: true, names: words(names), ..Listen::default() };
            assert_eq!(
                unserved_addresses(&listen, &words(hosts)).len(),
                warnings,
                "{address} {names} {hosts}"
            );
        }
    }
}
