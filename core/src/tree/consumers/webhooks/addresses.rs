//! [`WebhookAllowList`]: the addresses that webhooks may call.
//!
//! Only plain URLs are accepted, and a request is addressed from the parsed parts. An HTTP client therefore cannot read
//! another host from a URL than the one that was checked.

use std::net::{IpAddr, Ipv6Addr};

/// The longest URL of a webhook.
const MAX_URL_BYTES: usize = 2_048;

/// A parsed URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebhookUrl {
    is_secure: bool,
    /// In lowercase. An IPv6 address has its brackets.
    host: String,
    port: u16,
    path: String,
}

impl WebhookUrl {
    /// Parses a URL.
    ///
    /// # Errors
    /// Returns a message that continues "the URL". It does not repeat the URL, whose path may be secret.
    pub fn parse(url: &str) -> Result<Self, String> {
        let is_plain = |byte: u8| byte.is_ascii_graphic() && !b"#\\<>`\"".contains(&byte);
        if url.len() > MAX_URL_BYTES || !url.bytes().all(is_plain) {
            return Err(format!(
                "must be percent-encoded, with at most {MAX_URL_BYTES} bytes and no fragment"
            ));
        }
        let (is_secure, rest) = match url.split_once("://") {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("https") => (true, rest),
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => (false, rest),
            _ => return Err("must begin with https:// or http://".to_owned()),
        };
        let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        if authority.contains('@') {
            return Err("must not contain a user name or a password".to_owned());
        }
        let (host, port) = match authority.rsplit_once(':').filter(|_| !authority.ends_with(']')) {
            Some((host, port)) => {
                (host, port.parse().ok().filter(|number| *number > 0 && !port.starts_with('+')))
            }
            None => (authority, Some(default_port(is_secure))),
        };
        Ok(Self {
            is_secure,
            host: canonical_host(host).ok_or("must have a host name or an IP address, without wildcards")?,
            port: port.ok_or("must have a port from 1 to 65535")?,
            path: format!("/{}", path.strip_prefix('/').unwrap_or(path)),
        })
    }

    /// Returns the scheme, the host, and the port unless it is the default.
    pub fn origin(&self) -> String {
        let Self { is_secure, host, port, .. } = self;
        let scheme = if *is_secure { "https" } else { "http" };
        if *port == default_port(*is_secure) {
            format!("{scheme}://{host}")
        } else {
            format!("{scheme}://{host}:{port}")
        }
    }

    /// Returns the path and the query.
    pub fn path(&self) -> &str {
        &self.path
    }

    fn is_loopback(&self) -> bool {
        let address = self.host.trim_matches(['[', ']']).parse::<IpAddr>();
        self.host == "localhost" || address.is_ok_and(|address| address.is_loopback())
    }
}

fn default_port(is_secure: bool) -> u16 {
    if is_secure { 443 } else { 80 }
}

fn canonical_host(host: &str) -> Option<String> {
    if let Some(address) = host.strip_prefix('[') {
        return Some(format!("[{}]", address.strip_suffix(']')?.parse::<Ipv6Addr>().ok()?));
    }
    let is_name =
        !host.is_empty() && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte));
    is_name.then(|| host.to_ascii_lowercase())
}

#[derive(Clone, Debug)]
struct AllowedOrigin {
    url: WebhookUrl,
    has_any_port: bool,
}

impl AllowedOrigin {
    fn parse(entry: &str) -> Result<Self, String> {
        let without_port = entry.trim_end_matches('/').strip_suffix(":*");
        let (url, has_any_port) = (WebhookUrl::parse(without_port.unwrap_or(entry))?, without_port.is_some());
        if url.path != "/" {
            return Err(
                "must have only a scheme, a host and a port, such as https://worker.example".to_owned()
            );
        }
        if (has_any_port || !url.is_secure) && !url.is_loopback() {
            return Err("must use https:// and a fixed port, because it is not a loopback address".to_owned());
        }
        Ok(Self { url, has_any_port })
    }

    fn allows(&self, url: &WebhookUrl) -> bool {
        self.url.is_secure == url.is_secure
            && self.url.host == url.host
            && (self.has_any_port || self.url.port == url.port)
    }
}

/// The origins that a site's webhooks may call. The default allows none.
#[derive(Clone, Debug, Default)]
pub struct WebhookAllowList(Vec<AllowedOrigin>);

impl WebhookAllowList {
    /// Parses the entries of `streams.webhook_allow`.
    ///
    /// # Errors
    /// Returns a message about the first invalid entry.
    pub fn parse(entries: &[String]) -> Result<Self, String> {
        let parse = |(entry, number): (&String, usize)| {
            AllowedOrigin::parse(entry).map_err(|message| format!("entry {number} {message}"))
        };
        entries.iter().zip(1..).map(parse).collect::<Result<_, _>>().map(Self)
    }

    pub(super) fn entries(&self) -> usize {
        self.0.len()
    }

    /// Returns the index of the entry that allows a URL, and the parsed URL. It resolves no name and opens no connection.
    ///
    /// # Errors
    /// Returns a message if the URL is invalid or not allowed.
    pub fn check(&self, url: &str) -> Result<(usize, WebhookUrl), String> {
        let url = WebhookUrl::parse(url).map_err(|message| format!("the webhook URL {message}"))?;
        match self.0.iter().position(|entry| entry.allows(&url)) {
            Some(index) => Ok((index, url)),
            None => Err(format!("{} is not listed in streams.webhook_allow", url.origin())),
        }
    }
}
