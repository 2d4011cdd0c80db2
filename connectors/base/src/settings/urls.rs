//! Checks the URLs in settings that several sections have.

/// The value of a `proxy` setting that selects the proxy variables.
pub const PROXY_FROM_ENVIRONMENT: &str = "environment";

/// Returns what is wrong with a `proxy` setting. The message omits the value, which may contain a password.
pub fn proxy_problem(setting: &str) -> Option<&'static str> {
    (setting != PROXY_FROM_ENVIRONMENT && !is_plain_url(setting)).then_some(
        "must be \"environment\", or an http or https URL without a user; for a proxy that needs a password, use \
         \"environment\" and set HTTPS_PROXY",
    )
}

/// Returns whether `url` is an `http` or `https` URL without a user, a query or escapes.
pub fn is_plain_url(url: &str) -> bool {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "-_.:/[]".contains(letter);
    let address = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
    address.is_some_and(|address| {
        !address.is_empty() && !address.starts_with(['/', ':']) && address.chars().all(is_allowed)
    })
}
