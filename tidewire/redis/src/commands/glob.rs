//! The glob patterns of Redis: `*`, `?`, classes such as `[a-c]` and `[^x]`, and `\` as the escape character.

use tidewire_core::limits::MAX_KEY_BYTES;

enum Element {
    Star,
    AnyByte,
    Byte(u8),
    Class(Box<[bool; 256]>),
}

/// A parsed pattern for texts of up to [`MAX_KEY_BYTES`]. The time of a match depends only on the length of the text,
/// which matters because writers wait during a scan.
pub(crate) struct Pattern(Vec<Element>);

impl Pattern {
    pub(crate) fn new(mut source: &[u8]) -> Self {
        let mut elements = Vec::new();
        // Stars are never adjacent, so a pattern that is cut off here needs more bytes than any text has.
        while elements.len() < 2 * (MAX_KEY_BYTES + 1) {
            let (element, rest) = match source {
                [] => break,
                [b'*', b'*', ..] => {
                    source = &source[1..];
                    continue;
                }
                [b'*', rest @ ..] => (Element::Star, rest),
                [b'?', rest @ ..] => (Element::AnyByte, rest),
                [b'[', b'^', class @ ..] => parse_class(class, true),
                [b'[', class @ ..] => parse_class(class, false),
                [b'\\', literal, rest @ ..] | [literal, rest @ ..] => (Element::Byte(*literal), rest),
            };
            elements.push(element);
            source = rest;
        }
        Self(elements)
    }

    /// Whether the pattern matches the whole text.
    pub(crate) fn matches(&self, mut text: &[u8]) -> bool {
        let mut pattern = self.0.as_slice();
        // The pattern after the last star, and the text that this star has not consumed. Earlier stars never need to
        // consume more, because the last one can do it for them.
        let mut retry: Option<(&[Element], &[u8])> = None;
        loop {
            let is_match = match (pattern, text.first()) {
                ([Element::Star], _) => return true,
                ([Element::Star, rest @ ..], _) => {
                    (pattern, retry) = (rest, Some((rest, text)));
                    continue;
                }
                (_, None) => return pattern.is_empty(),
                ([], _) => false,
                ([Element::AnyByte, ..], _) => true,
                ([Element::Byte(wanted), ..], Some(byte)) => wanted == byte,
                ([Element::Class(members), ..], Some(byte)) => members[usize::from(*byte)],
            };
            if is_match {
                (pattern, text) = (&pattern[1..], &text[1..]);
            } else if let Some((after_star, [_, unconsumed @ ..])) = retry {
                (pattern, text, retry) = (after_star, unconsumed, Some((after_star, unconsumed)));
            } else {
                return false;
            }
        }
    }
}

/// Returns a class and the pattern after it. An unclosed class ends with the pattern.
fn parse_class(mut class: &[u8], is_negated: bool) -> (Element, &[u8]) {
    let mut members = Box::new([is_negated; 256]);
    loop {
        let (from, to, rest) = match class {
            [] => return (Element::Class(members), class),
            [b']', rest @ ..] => return (Element::Class(members), rest),
            [b'\\', literal, rest @ ..] => (*literal, *literal, rest),
            [from, b'-', to, rest @ ..] => (*from, *to, rest),
            [literal, rest @ ..] => (*literal, *literal, rest),
        };
        members[usize::from(from.min(to))..=usize::from(from.max(to))].fill(!is_negated);
        class = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(pattern: &[u8], text: &[u8]) -> bool {
        Pattern::new(pattern).matches(text)
    }

    #[test]
    fn a_long_pattern_is_parsed_once_and_stays_small() {
        let class = Pattern::new(format!("{}[{}]", "*".repeat(100_000), "b".repeat(100_000)).as_bytes());
        assert_eq!(class.0.len(), 2);
        assert!(class.matches(b"ab") && !class.matches(b"ba"));
        let longest = [b'a'; MAX_KEY_BYTES];
        assert!(matches(format!("{}*", "*?".repeat(MAX_KEY_BYTES)).as_bytes(), &longest));
        assert!(!matches("*?".repeat(100_000).as_bytes(), &longest));
    }

    #[test]
    fn patterns_match_like_those_of_redis() {
        for (pattern, matching, other) in [
            ("h?llo", "hello", "hllo"),
            ("a*b*c", "abxbcc", "abxbcd"),
            ("[a-c]x*", "bx", "dx"),
            ("[c-a]", "b", "d"),
            ("[^ab]", "c", "a"),
            (r"a\*", "a*", "ab"),
            (r"[\]]", "]", "\\"),
            ("[ab", "b", "["),
            ("a\\", "a\\", "a"),
        ] {
            assert!(matches(pattern.as_bytes(), matching.as_bytes()), "{pattern} {matching}");
            assert!(!matches(pattern.as_bytes(), other.as_bytes()), "{pattern} {other}");
        }
        assert!(!matches(format!("{}b", "a*".repeat(100)).as_bytes(), &[b'a'; 1000]));
    }
}
