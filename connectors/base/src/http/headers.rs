//! Reads `headers_file`, whose headers the sink adds to each request.

use std::path::Path;

use hyper::header::{AUTHORIZATION, HeaderMap, HeaderName, HeaderValue};
use tidewire_core::error::{SinkError, SinkErrorKind};

/// The headers that describe the connection or the body, or that belong to the signature.
const RESERVED: [&str; 12] = [
    "connection",
    "content-encoding",
    "content-length",
    "expect",
    "host",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "webhook-id",
    "webhook-signature",
    "webhook-timestamp",
];
/// Common servers refuse requests with more headers.
const MAX_HEADERS: usize = 90;
/// Nor do they accept larger ones, and each request in flight has a copy.
const MAX_HEADER_BYTES: usize = 64 * 1024;
const EXAMPLE: &str = "write one header on each line, as in `Authorization: Bearer TOKEN`";

/// Reads a file with one header per line.
///
/// # Errors
/// Returns a `Config` error that names the file and the line, but never includes its contents.
pub(super) fn read(path: &Path) -> Result<HeaderMap, SinkError> {
    let invalid = |cause: &str| {
        SinkError::new(SinkErrorKind::Config, format!("headers_file {}: {cause}", path.display()))
    };
    let text = crate::text_file::read(path)
        .map_err(|error| invalid("cannot be read; check the path and the permissions").with_source(error))?;
    parse(&text).map_err(|cause| invalid(&cause))
}

fn parse(text: &str) -> Result<HeaderMap, String> {
    let (mut headers, mut bytes) = (HeaderMap::new(), 0);
    let lines = text.lines().map(str::trim).zip(1..);
    for (line, number) in lines.filter(|(line, _)| !line.is_empty() && !line.starts_with('#')) {
        bytes += line.len();
        if bytes > MAX_HEADER_BYTES {
            return Err(format!(
                "line {number} takes the headers over the limit of {} KiB",
                MAX_HEADER_BYTES >> 10
            ));
        }
        let (name, value) = parse_line(line).map_err(|cause| format!("line {number} {cause}"))?;
        if headers.len() == MAX_HEADERS {
            return Err(format!("has more than {MAX_HEADERS} headers"));
        }
        headers.append(name, value);
    }
    if headers.is_empty() { Err(format!("is empty; {EXAMPLE}")) } else { Ok(headers) }
}

fn parse_line(line: &str) -> Result<(HeaderName, HeaderValue), String> {
    let (name, value) = line.split_once(':').ok_or_else(|| format!("has no colon; {EXAMPLE}"))?;
    let name = HeaderName::try_from(name.trim_end()).map_err(|_| format!("has no valid name; {EXAMPLE}"))?;
    if RESERVED.contains(&name.as_str()) {
        return Err(format!("sets the header {name}, which only the sink may set; remove that line"));
    }
    let mut value = HeaderValue::try_from(value.trim_start()).map_err(|_| "has a control character")?;
    // A script that writes the file leaves only the scheme if its variable is not set.
    if value.is_empty() || name == AUTHORIZATION && (value == "Bearer" || value == "Basic") {
        return Err(format!("has no value; {EXAMPLE}"));
    }
    value.set_sensitive(true);
    Ok((name, value))
}

/// Checks that a sink could send the headers in this file.
///
/// # Errors
/// Returns the error that would halt the sink. It has a source if the file cannot be read.
pub fn check_headers_file(path: &Path) -> Result<(), SinkError> {
    read(path).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_and_spaces_are_ignored_and_a_header_can_repeat() {
        let headers = parse("# Shop\r\n\r\n Authorization :  Basic a:hunter2 \r\nX-Tag:a\nx-tag: b").unwrap();
        assert_eq!(headers["authorization"], "Basic a:hunter2");
        assert_eq!(Vec::from_iter(headers.get_all("x-tag")), ["a", "b"]);
        assert!(!format!("{headers:?}").contains("hunter2"));
    }

    #[test]
    fn a_wrong_file_gets_its_line_and_cause_and_is_not_quoted() {
        for (text, cause) in [
            ("# hunter2\n", "is empty"),
            ("\nBearer hunter2", "line 2 has no colon"),
            ("Bearer hunter2: x", "line 1 has no valid name"),
            ("Authorization: Bearer ", "line 1 has no value"),
            ("hunter2:", "line 1 has no value"),
            ("A: hunter2\rB: c", "line 1 has a control character"),
            ("A: b\nContent-Length: hunter2", "line 2 sets the header content-length"),
            (&"A: hunter2\n".repeat(100), "more than 90"),
            (
                &format!("A: b\nB: {}", "hunter2".repeat(10_000)),
                "line 2 takes the headers over the limit of 64 KiB",
            ),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(cause) && !error.contains("hunter2"), "{text:?}: {error}");
        }
    }
}
