//! The glob patterns of Redis: `*`, `?`, classes such as `[a-c]` and `[^x]`, and `\` as the escape character.

/// Whether a pattern matches the whole text. This takes at most the product of their lengths in steps.
pub(crate) fn matches(mut pattern: &[u8], mut text: &[u8]) -> bool {
    // The pattern after the last star, and the text that this star has not consumed. Earlier stars never need to
    // consume more, because the last one can do it for them.
    let mut retry: Option<(&[u8], &[u8])> = None;
    loop {
        if let [b'*', rest @ ..] = pattern {
            (pattern, retry) = (rest, Some((rest, text)));
            continue;
        }
        let Some((&byte, later)) = text.split_first() else { return pattern.is_empty() };
        if let Some(rest) = match_byte(pattern, byte) {
            (pattern, text) = (rest, later);
        } else if let Some((after_star, [_, unconsumed @ ..])) = retry {
            (pattern, text, retry) = (after_star, unconsumed, Some((after_star, unconsumed)));
        } else {
            return false;
        }
    }
}

/// Returns the rest of the pattern if its first element matches the byte.
fn match_byte(pattern: &[u8], byte: u8) -> Option<&[u8]> {
    let (is_match, rest) = match pattern {
        [] => return None,
        [b'?', rest @ ..] => (true, rest),
        [b'[', b'^', class @ ..] => {
            let (is_member, rest) = match_class(class, byte);
            (!is_member, rest)
        }
        [b'[', class @ ..] => match_class(class, byte),
        [b'\\', literal, rest @ ..] | [literal, rest @ ..] => (*literal == byte, rest),
    };
    is_match.then_some(rest)
}

/// Returns whether a class contains the byte, and the pattern after the class. An unclosed class ends with the pattern.
fn match_class(mut class: &[u8], byte: u8) -> (bool, &[u8]) {
    let mut is_member = false;
    loop {
        let (from, to, rest) = match class {
            [] => return (is_member, class),
            [b']', rest @ ..] => return (is_member, rest),
            [b'\\', literal, rest @ ..] => (*literal, *literal, rest),
            [from, b'-', to, rest @ ..] => (*from, *to, rest),
            [literal, rest @ ..] => (*literal, *literal, rest),
        };
        is_member |= (from.min(to)..=from.max(to)).contains(&byte);
        class = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
