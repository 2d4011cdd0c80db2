//! [`Proxy`]: the HTTP proxy that the environment or a setting selects for a destination.

use std::net::IpAddr;

use hyper_util::client::proxy::matcher::Matcher;

use crate::settings::urls::PROXY_FROM_ENVIRONMENT;

/// An HTTP proxy. It does not implement `Debug`, because it may contain a password.
#[derive(Clone)]
pub struct Proxy {
    /// The value of the variable, including any user name and password.
    pub url: String,
    /// The host, without the brackets of an IPv6 address.
    pub host: String,
    /// The port.
    pub port: u16,
    /// Whether the connection to the proxy itself uses TLS.
    pub is_secure: bool,
    /// The value of the `Proxy-Authorization` header.
    pub authorization: Option<Vec<u8>>,
    variable: &'static str,
}

impl std::fmt::Display for Proxy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the proxy {}:{} ({})", self.host, self.port, self.variable)
    }
}

impl Proxy {
    /// Returns the proxy for a destination, or `None` to connect directly. An IPv6 `host` has no brackets.
    ///
    /// # Errors
    /// Returns a message if the variable that applies does not name an HTTP proxy.
    pub fn from_environment(is_secure: bool, host: &str, port: u16) -> Result<Option<Self>, String> {
        Self::select(is_secure, host, port, |name| std::env::var(name).ok())
    }

    /// Returns the proxy that a `proxy` setting selects for a destination. Without a setting, there is none.
    ///
    /// # Errors
    /// Returns a message if the setting, or the variable that applies, does not name an HTTP proxy.
    pub fn for_setting(
        setting: Option<&str>,
        is_secure: bool,
        host: &str,
        port: u16,
        environment: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<Self>, String> {
        match setting {
            None => Ok(None),
            Some(PROXY_FROM_ENVIRONMENT) => Self::select(is_secure, host, port, environment),
            Some(url) => Self::parse("setting `proxy`", url.to_owned())
                .map(Some)
                .ok_or_else(|| "proxy is not a valid URL".to_owned()),
        }
    }

    /// Like [`from_environment`](Self::from_environment), with the variables that `environment` returns.
    fn select(
        is_secure: bool,
        host: &str,
        port: u16,
        environment: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<Self>, String> {
        let first_set = |names: &[&'static str]| {
            let mut values =
                names.iter().filter_map(|name| Some((*name, environment(name)?.trim().to_owned())));
            values.find(|(_, value)| !value.is_empty())
        };
        let for_scheme =
            if is_secure { ["https_proxy", "HTTPS_PROXY"] } else { ["http_proxy", "HTTP_PROXY"] };
        let Some((variable, url)) = first_set(&for_scheme).or_else(|| first_set(&["all_proxy", "ALL_PROXY"]))
        else {
            return Ok(None);
        };
        let exceptions = first_set(&["no_proxy", "NO_PROXY"]).unwrap_or_default().1;
        if is_this_machine(host) || is_excepted(host, port, &exceptions) {
            return Ok(None);
        }
        Self::parse(variable, with_escaped_credentials(&url)).map(Some).ok_or_else(|| {
            format!(
                "{variable} does not name an HTTP proxy (SOCKS is not supported); set it to http://HOST:PORT, \
                 or add {host} to NO_PROXY"
            )
        })
    }

    fn parse(variable: &'static str, url: String) -> Option<Self> {
        let parsed =
            Matcher::builder().all(&url).build_lossy().intercept(&"http://destination".parse().ok()?)?;
        let is_secure = match parsed.uri().scheme_str()? {
            "http" => false,
            "https" => true,
            _ => return None,
        };
        let has_port =
            !parsed.uri().authority()?.as_str().trim_end_matches(':').ends_with(parsed.uri().host()?);
        if has_port && parsed.uri().port_u16().is_none() {
            return None;
        }
        Some(Self {
            host: parsed.uri().host()?.trim_matches(['[', ']']).to_owned(),
            port: parsed.uri().port_u16().unwrap_or(if is_secure { 443 } else { 80 }),
            authorization: parsed.basic_auth().map(|value| value.as_bytes().to_vec()),
            is_secure,
            url,
            variable,
        })
    }
}

/// Escapes the characters that would end a user name or password early. Otherwise their parts are taken for the proxy's
/// host and port, which are dialled and appear in messages.
fn with_escaped_credentials(url: &str) -> String {
    let Some((start, address)) = url.rsplit_once('@') else { return url.to_owned() };
    let (scheme, credentials) = start.split_once("://").unwrap_or(("http", start));
    let credentials =
        credentials.replace('@', "%40").replace('/', "%2F").replace('?', "%3F").replace('#', "%23");
    format!("{scheme}://{credentials}@{address}")
}

fn is_this_machine(host: &str) -> bool {
    match host.parse::<IpAddr>() {
        Ok(address) => address.to_canonical().is_loopback() || address.is_unspecified(),
        Err(_) => {
            let last_label = host.trim_end_matches('.').rsplit('.').next();
            last_label.is_some_and(|label| label.eq_ignore_ascii_case("localhost"))
        }
    }
}

/// Whether `NO_PROXY` lists a destination.
fn is_excepted(host: &str, port: u16, exceptions: &str) -> bool {
    let entries: Vec<&str> = exceptions.split([',', ' ']).collect();
    if entries.contains(&"*") {
        return true;
    }
    // The matcher knows domains, addresses and networks. Reduce `*.example.com`, `example.com:443` and `[fd00::1]` to
    // those forms.
    let own_port = format!(":{port}");
    let plain = entries.iter().map(|entry| {
        let is_address = entry.parse::<IpAddr>().is_ok();
        let entry = if is_address { entry } else { entry.strip_suffix(&own_port).unwrap_or(entry) };
        entry.trim_start_matches('*').trim_matches(['[', ']'])
    });
    let matcher =
        Matcher::builder().all("http://proxy").no(plain.collect::<Vec<_>>().join(",")).build_lossy();
    let url = if host.contains(':') { format!("http://[{host}]") } else { format!("http://{host}") };
    url.parse().is_ok_and(|url| matcher.intercept(&url).is_none())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn select(is_secure: bool, host: &str, variables: &[(&str, &str)]) -> Result<Option<Proxy>, String> {
        let environment = |name: &str| variables.iter().find(|set| set.0 == name).map(|set| set.1.to_owned());
        Proxy::select(is_secure, host, 8443, environment)
    }

    #[test]
    fn the_variable_of_the_scheme_takes_precedence_and_empty_ones_are_ignored() {
        let variables = [
            ("https_proxy", ""),
            ("HTTPS_PROXY", "me:p%40ss@gate.test:3128"),
            ("ALL_PROXY", "https://all.test"),
        ];
        let secure = select(true, "shop.test", &variables).unwrap().unwrap();
        assert_eq!(secure.to_string(), "the proxy gate.test:3128 (HTTPS_PROXY)");
        assert_eq!(secure.authorization.as_deref(), Some(b"Basic bWU6cEBzcw==".as_slice()));
        let plain = select(false, "shop.test", &variables).unwrap().unwrap();
        assert_eq!((plain.host.as_str(), plain.port, plain.is_secure), ("all.test", 443, true));
        assert!(select(true, "shop.test", &[("HTTP_PROXY", "gate.test:1")]).unwrap().is_none());
    }

    #[test]
    fn no_part_of_a_password_is_taken_for_the_address_of_the_proxy() {
        let parse = |url: &str| select(true, "shop.test", &[("HTTPS_PROXY", url)]).unwrap().unwrap();
        for (password, escaped) in
            [("12/ab", "12%2Fab"), ("12#ab", "12%23ab"), ("a?b", "a%3Fb"), ("a@b", "a%40b")]
        {
            let proxy = parse(&format!("http://me:{password}@gate.test:3128/"));
            assert_eq!(proxy.to_string(), "the proxy gate.test:3128 (HTTPS_PROXY)");
            assert_eq!(proxy.authorization, parse(&format!("me:{escaped}@gate.test:3128")).authorization);
        }
    }

    #[test]
    fn an_invalid_port_is_not_replaced_by_the_default() {
        for url in ["http://gate.test:312800", "http://gate.test:port"] {
            assert!(select(true, "shop.test", &[("HTTPS_PROXY", url)]).is_err(), "{url}");
        }
        let proxy = select(true, "shop.test", &[("HTTPS_PROXY", "http://[2001:db8::1]")]).unwrap().unwrap();
        assert_eq!(proxy.port, 80);
    }

    #[test]
    fn this_machine_is_reached_directly_even_if_the_variable_is_invalid() {
        let variables = [("ALL_PROXY", "socks5://me:secret@gate.test")];
        for host in
            ["localhost", "LocalHost.", "a.localhost", "127.9.0.1", "::1", "::ffff:127.0.0.1", "0.0.0.0"]
        {
            assert!(select(false, host, &variables).unwrap().is_none(), "{host}");
        }
        let message = select(false, "localhost.test", &variables).err().unwrap();
        assert!(message.contains("ALL_PROXY") && !message.contains("secret"), "{message}");
    }

    #[test]
    fn no_proxy_lists_domains_addresses_networks_and_ports() {
        for (exceptions, host, is_direct) in [
            ("*", "192.0.2.1", true),
            ("a.test, shop.test", "eu.Shop.test", true),
            (".shop.test", "shop.test", true),
            ("*.shop.test", "eu.shop.test", true),
            ("shop.test", "workshop.test", false),
            ("shop.test:8443", "shop.test", true),
            ("shop.test:443", "shop.test", false),
            ("192.0.2.0/24", "192.0.2.7", true),
            ("192.0.2.0/24", "198.51.100.7", false),
            ("[2001:db8::1]:8443", "2001:db8::1", true),
            ("2001:db8::8443", "2001:db8::8443", true),
            ("", "shop.test", false),
        ] {
            let proxy = select(true, host, &[("HTTPS_PROXY", "gate.test:1"), ("NO_PROXY", exceptions)]);
            assert_eq!(proxy.unwrap().is_none(), is_direct, "{host} with {exceptions}");
        }
    }
}
