//! [`RequestLine`]: detects a request target that the parser truncated at a `#`.
//!
//! The parser drops the fragment of a URL. Without this check, a client that does not percent-encode its keys
//! would write or delete the wrong key.

use std::sync::atomic::{AtomicBool, Ordering};

use memchr::memchr;

/// Marks a request whose target the parser truncated.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TruncatedTarget;

/// Inspects the first line of each request on a connection before the parser sees it.
#[derive(Debug)]
pub(crate) struct RequestLine {
    /// The next bytes begin a request.
    awaited: AtomicBool,
    cut: AtomicBool,
}

impl Default for RequestLine {
    fn default() -> Self {
        Self { awaited: AtomicBool::new(true), cut: AtomicBool::new(false) }
    }
}

impl RequestLine {
    /// Sets whether the next bytes start a request, which is the case once the previous request is complete. A
    /// pipelined request that arrived together with the previous one is not inspected.
    pub(crate) fn expect(&self, next: bool) {
        self.awaited.store(next, Ordering::Relaxed);
    }

    /// Looks at bytes that came.
    pub(super) fn see(&self, bytes: &[u8]) {
        if bytes.is_empty() || !self.awaited.load(Ordering::Relaxed) {
            return;
        }
        // Empty lines before a request are passed over.
        let begin = bytes.iter().position(|byte| !matches!(byte, b'\r' | b'\n')).unwrap_or(bytes.len());
        let end = memchr(b'\n', &bytes[begin..]).map(|end| begin + end);
        self.awaited.store(end.is_none(), Ordering::Relaxed);
        if memchr(b'#', &bytes[begin..end.unwrap_or(bytes.len())]).is_some() {
            self.cut.store(true, Ordering::Relaxed);
        }
    }

    /// Whether the line that was seen last had a `#`.
    pub(super) fn was_cut(&self) -> bool {
        self.cut.swap(false, Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_line_of_a_request_counts() {
        for (cut, pieces) in [
            (false, &["PUT /k HTTP/1.1\r\nHost: #\r\n\r\n", "#"][..]),
            (true, &["PUT /k#2 HTTP/1.1\r\n\r\n"]),
            (true, &["\r\n\r\nPU", "T /k", "#2 HTTP/1.1\r\n\r\n"]),
        ] {
            let line = RequestLine::default();
            for _ in 0..2 {
                pieces.iter().for_each(|piece| line.see(piece.as_bytes()));
                assert_eq!((line.was_cut(), line.was_cut()), (cut, false), "{pieces:?}");
                line.expect(true);
            }
        }
    }
}
