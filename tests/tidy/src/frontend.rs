//! The rule that keeps HTTP out of `tidewire/cluster/src/frontend`, which all client protocols share.

use super::source::Source;

const FOLDER: &str = "tidewire/cluster/src/frontend/";
/// HTTP crates. `http` also matches the module `crate::http`, however it is imported.
const CRATES: &[&str] = &["axum", "http", "hyper", "tonic", "ureq"];

/// Finds identifiers that name an HTTP crate, module or type. Comments and string literals may mention HTTP.
pub(super) fn http_names(source: &Source) -> Vec<String> {
    if !source.path.starts_with(FOLDER) {
        return Vec::new();
    }
    let mut identifiers: Vec<&str> = source.code.split(|c: char| !c.is_alphanumeric() && c != '_').collect();
    identifiers.retain(|identifier| is_http(identifier));
    identifiers.sort_unstable();
    identifiers.dedup();
    let findings = identifiers.into_iter().flat_map(|name| {
        let message = format!("`{name}` belongs to HTTP; move this code to tidewire/http/src");
        source.words(name).map(move |at| source.finding(at, &message))
    });
    findings.collect()
}

/// Only the part before the first underscore counts, so that `hyper_util` and `http_body` match too.
fn is_http(identifier: &str) -> bool {
    let first = identifier.split('_').next().unwrap_or_default();
    CRATES.contains(&first) || first.starts_with("Http")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn caught(path: &str, text: &str) -> usize {
        http_names(&Source::new(path, text)).len()
    }

    #[test]
    fn http_crates_modules_and_types_in_the_frontend_are_caught() {
        for bad in [
            "use axum::body::Body;",
            "fn f(body: hyper::body::Incoming) {}",
            "use hyper_util::rt::TokioIo;",
            "use http_body::Frame;",
            "use crate::http::Site;",
            "use crate::{config, http as web};",
            "use super::super::http::*;",
            "fn f(config: &HttpConfig) {}",
        ] {
            assert_eq!(caught("tidewire/cluster/src/frontend/x.rs", bad), 1, "{bad}");
            assert_eq!(caught("tidewire/cluster/src/frontend/deeper/x.rs", bad), 1, "{bad}");
        }
    }

    #[test]
    fn comments_strings_and_other_folders_may_name_http() {
        let mentions = "// Unlike hyper.\nconst NAME: &str = \"http\";\nfn hyperlink() {}";
        assert_eq!(caught("tidewire/cluster/src/frontend/x.rs", mentions), 0);
        assert_eq!(caught("tidewire/http/src/x.rs", "use axum::body::Body;"), 0);
    }
}
