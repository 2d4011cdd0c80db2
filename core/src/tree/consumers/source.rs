//! [`Source`]: the streams that a consumer reads.

/// The streams that a consumer reads, and the point at which it starts.
///
/// # Examples
/// ```
/// # use tidewire_core::tree::Source;
/// let source = Source::stream("mail/eu").and_pattern("events/*");
/// assert!(source.has("mail/eu") && source.has("events/us"));
/// assert!(!source.has("events/us/east"));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Source {
    pub(super) streams: Vec<String>,
    pub(super) pattern: String,
    /// Whether `**` as a whole segment also matches no segment.
    pub(super) has_optional_segments: bool,
    pub(super) is_from_now: bool,
    pub(super) is_shared: bool,
    pub(super) retries_forever: bool,
    pub(super) webhook_url: String,
    pub(super) has_default_root: bool,
    /// The site that may create the consumer. It is not stored, because the consumer can move.
    pub(super) home: Option<String>,
}

impl Source {
    /// Selects one stream, starting at its first item. The stream does not have to exist yet.
    pub fn stream(path: impl Into<String>) -> Self {
        Self::streams([path.into()])
    }

    /// Selects several streams, each starting at its first item.
    pub fn streams(paths: impl IntoIterator<Item = String>) -> Self {
        Self { streams: paths.into_iter().collect(), ..Self::default() }
    }

    /// Selects all streams whose paths match `pattern`, including streams that are created later. `*` matches any text
    /// without a slash, and `**` matches any text.
    pub fn pattern(pattern: impl Into<String>) -> Self {
        Self { pattern: pattern.into(), ..Self::default() }
    }

    /// Names the site that creates the consumer, so that every site can start the same handler.
    ///
    /// Handlers on other sites wait in the background until the consumer reaches them, and then take turns with the
    /// home's. The site must be this one or a peer. Once the consumer exists, the name is ignored, so a later move takes
    /// precedence.
    #[must_use]
    pub fn home(mut self, site: impl Into<String>) -> Self {
        self.home = Some(site.into());
        self
    }

    /// Skips the items that already exist when the consumer is created.
    #[must_use]
    pub fn from_now(mut self) -> Self {
        self.is_from_now = true;
        self
    }

    /// Leases each stream separately, so that several workers can share the consumer. Each stream is still processed in
    /// order, by one worker at a time.
    #[must_use]
    pub fn shared(mut self) -> Self {
        self.is_shared = true;
        self
    }

    /// Returns whether each stream is leased separately.
    pub fn is_shared(&self) -> bool {
        self.is_shared
    }

    /// Retries a failing item without limit, instead of pausing the consumer. The item holds up only its own stream, and
    /// so does a lost position. The site's health reports both.
    ///
    /// Adding this option updates an existing consumer. Leaving it out later does not turn it off.
    #[must_use]
    pub fn retry_forever(mut self) -> Self {
        self.retries_forever = true;
        self
    }

    /// Returns whether failing items are retried without limit.
    pub fn retries_forever(&self) -> bool {
        self.retries_forever
    }

    /// Makes the consumer a webhook. `has_default_root` tells whether its callback URL omits the name of the tree.
    #[doc(hidden)]
    #[must_use]
    pub fn with_webhook(self, url: impl Into<String>, has_default_root: bool) -> Self {
        Self { webhook_url: url.into(), has_default_root, ..self.retry_forever() }
    }

    /// Returns the URL that the consumer's home calls when items are pending, if the consumer is a webhook.
    pub fn webhook_url(&self) -> Option<&str> {
        Some(self.webhook_url.as_str()).filter(|url| !url.is_empty())
    }

    /// Returns whether the webhook was created under the URL of the default tree.
    #[doc(hidden)]
    pub fn has_default_root(&self) -> bool {
        self.has_default_root
    }

    /// Adopts what a request for an existing consumer need not repeat. An operator can turn on endless retries without
    /// changing the workers.
    pub(super) fn completed_from(&self, existing: &Self) -> Self {
        let retries_forever = self.retries_forever || existing.retries_forever;
        let Self { has_default_root, has_optional_segments, .. } = *existing;
        Self { retries_forever, has_default_root, has_optional_segments, home: None, ..self.clone() }
    }

    /// Also selects the streams that match `pattern`. Replaces any earlier pattern.
    #[must_use]
    pub fn and_pattern(mut self, pattern: impl Into<String>) -> Self {
        self.pattern = pattern.into();
        self
    }

    /// Reads the current pattern as the Durable Streams protocol does, where `**` also matches no segment. Then
    /// `orders/**/paid` includes `orders/paid`, and `audit/**` includes `audit`. An existing consumer keeps its rule.
    #[must_use]
    pub fn with_optional_segments(mut self) -> Self {
        self.has_optional_segments = self.pattern.split('/').any(|segment| segment == "**");
        self
    }

    /// Returns the paths that are listed explicitly.
    pub fn paths(&self) -> &[String] {
        &self.streams
    }

    /// Returns the pattern, if there is one.
    pub fn like(&self) -> Option<&str> {
        Some(self.pattern.as_str()).filter(|pattern| !pattern.is_empty())
    }

    /// Returns everything that decides which paths match the pattern.
    pub(super) fn pattern_rule(&self) -> (&str, bool) {
        (&self.pattern, self.has_optional_segments)
    }

    /// Returns the prefix that all paths matching the pattern share.
    pub(super) fn prefix(&self) -> &str {
        let literal = self.pattern.split('*').next().unwrap_or_default();
        literal.strip_suffix('/').filter(|parent| self.is_like(parent)).unwrap_or(literal)
    }

    /// Returns whether the source includes the stream with this path.
    pub fn has(&self, path: &str) -> bool {
        self.lists(path) || self.is_like(path)
    }

    /// Returns whether the source can include a stream whose path starts with `prefix`. For a pattern, only the text
    /// before its first star is considered.
    #[doc(hidden)]
    pub fn overlaps(&self, prefix: &str) -> bool {
        let may_match = self.prefix().starts_with(prefix) || prefix.starts_with(self.prefix());
        self.streams.iter().any(|path| path.starts_with(prefix)) || self.like().is_some() && may_match
    }

    /// Returns whether the paths of all streams of the source start with `prefix`.
    #[doc(hidden)]
    pub fn is_within(&self, prefix: &str) -> bool {
        self.streams.iter().all(|path| path.starts_with(prefix))
            && (self.like().is_none() || self.prefix().starts_with(prefix))
    }

    /// Returns whether a path is listed explicitly.
    pub(super) fn lists(&self, path: &str) -> bool {
        self.streams.iter().any(|stream| stream == path)
    }

    /// Returns whether a path matches the pattern.
    pub(super) fn is_like(&self, path: &str) -> bool {
        let is_optional = self.has_optional_segments;
        let matches =
            |pattern: &str| !pattern.is_empty() && is_like(pattern.as_bytes(), path.as_bytes(), is_optional);
        matches(&self.pattern) || is_optional && matches(self.pattern.trim_start_matches("**/"))
    }
}

/// Matches `text` against a glob pattern. On a mismatch, backtracks to the last star only. An earlier `**` has to match
/// more text only if a slash blocks the last `*`.
fn is_like(pattern: &[u8], text: &[u8], has_optional_segments: bool) -> bool {
    // For the last star of each kind, track the rest of the pattern and the text that the star has not consumed.
    let (mut pattern, mut text, mut any, mut within) = (pattern, text, None, None);
    loop {
        match (pattern, text) {
            // The stars take over the slash before them, so `a/**/b` needs only one slash between `a` and `b`.
            ([b'/', b'*', b'*'] | [b'/', b'*', b'*', b'/', ..], [] | [b'/', ..]) if has_optional_segments => {
                pattern = &pattern[1..];
            }
            ([b'*', b'*', rest @ ..], _) => {
                (any, within) = (Some((rest, text)), None);
                pattern = rest;
            }
            ([b'*', rest @ ..], _) => {
                within = Some((rest, text));
                pattern = rest;
            }
            ([], []) => return true,
            ([wanted, rest @ ..], [found, left @ ..]) if wanted == found => (pattern, text) = (rest, left),
            _ => {
                if let Some((rest, [taken, left @ ..])) = within
                    && *taken != b'/'
                {
                    within = Some((rest, left));
                    (pattern, text) = (rest, left);
                } else if let Some((rest, [_, left @ ..])) = any {
                    (any, within) = (Some((rest, left)), None);
                    (pattern, text) = (rest, left);
                } else {
                    return false;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns every sequence of one to four of the segments.
    fn sequences(segments: &[&'static str]) -> Vec<Vec<&'static str>> {
        let mut all = vec![Vec::new()];
        for at in 0..(0..4).map(|length| segments.len().pow(length)).sum::<usize>() {
            let start = all[at].clone();
            all.extend(segments.iter().map(|segment| [&start[..], &[*segment]].concat()));
        }
        all.split_off(1)
    }

    fn matches_by_segment(pattern: &[&str], path: &[&str]) -> bool {
        match (pattern, path) {
            (["**", rest @ ..], _) => (0..=path.len()).any(|taken| matches_by_segment(rest, &path[taken..])),
            ([wanted, rest @ ..], [found, left @ ..]) => {
                (*wanted == "*" || wanted == found) && matches_by_segment(rest, left)
            }
            _ => pattern.is_empty() && path.is_empty(),
        }
    }

    #[test]
    fn optional_segments_follow_the_rule_of_the_protocol() {
        let paths = sequences(&["a", "b", "ab"]);
        for pattern in sequences(&["a", "b", "*", "**"]) {
            let source = Source::pattern(pattern.join("/")).with_optional_segments();
            for path in &paths {
                let (expected, path) = (matches_by_segment(&pattern, path), path.join("/"));
                assert_eq!(source.has(&path), expected, "{pattern:?} {path}");
                assert!(!expected || path.starts_with(source.prefix()), "{pattern:?} {path}");
            }
        }
    }

    #[test]
    fn a_star_ends_at_a_slash_and_two_do_not() {
        let cases = [
            ("events/*", "events/eu", true),
            ("events/*", "events/", true),
            ("events/*", "events/eu/1", false),
            ("events/*", "event", false),
            ("events/**", "events/eu/1", true),
            ("*/log", "eu/log", true),
            ("*/log", "eu/a/log", false),
            ("**/log", "eu/a/log", true),
            ("**/log", "log", false),
            ("events/**", "events", false),
            ("a/**/b", "a/b", false),
            ("a*b*c", "axbxbxc", true),
            ("a*b*c", "axbx/c", false),
            ("**/x/*", "x/x/y/x/z", true),
            ("exact", "exact", true),
            ("exact", "exactly", false),
        ];
        for (pattern, path, expected) in cases {
            assert_eq!(Source::pattern(pattern).has(path), expected, "{pattern} {path}");
        }
        assert!(Source::stream("a*").has("a*") && !Source::stream("a*").has("ab"), "a path is no pattern");
        assert!(!Source::default().has(""));
    }
}
