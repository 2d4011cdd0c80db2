//! Checks the CORS origins in `[listen]`.

use crate::config::{Listen, Problem};

impl Listen {
    /// Returns the problems with the CORS origins.
    pub(super) fn origin_problems(&self) -> Vec<Problem> {
        let wrong = self.cors_origins.iter().enumerate().filter(|(_, origin)| !is_origin(origin));
        let origins = wrong.map(|(index, origin)| {
            Problem::new(
                format!("listen.cors_origins[{index}]"),
                format!(
                    "{origin:?} is not an origin; write the scheme, the host and an optional port, such \
                    as \"https://app.example\", or \"*\""
                ),
            )
        });
        origins.collect()
    }
}

/// Whether a browser could send this as the origin of a page.
fn is_origin(text: &str) -> bool {
    let host = text.strip_prefix("http://").or_else(|| text.strip_prefix("https://"));
    let part =
        |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.' | b':' | b'[' | b']');
    text == "*" || host.is_some_and(|host| !host.is_empty() && host.bytes().all(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_origin_is_what_browsers_send() {
        for right in ["*", "https://app.example", "http://localhost:3000", "http://[::1]:80"] {
            assert!(is_origin(right), "{right}");
        }
        for wrong in ["", "app.example", "https://", "https://app.example/", "https://*.example", "null"] {
            assert!(!is_origin(wrong), "{wrong}");
        }
        let listen = Listen { cors_origins: vec!["*".into(), "app.example".into()], ..Listen::default() };
        let problems = listen.origin_problems();
        assert_eq!(problems.len(), 1);
    }
}
