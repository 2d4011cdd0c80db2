//! Finds the keys of pipelined `GET` commands before they are parsed, so that their entries can be prefetched together.
//!
//! This is only a hint. It recognizes the usual encoding of a key below 100 bytes, and stops at anything else.

use tidewire_core::tree::Tree;

/// Prefetches the keys of the `GET` commands at the start of `input`, if there are several.
pub(super) fn prefetch_gets(tree: &Tree, input: &[u8]) {
    if keys_of_gets(input).nth(2).is_some() {
        tree.local_view(|view| view.load_cache_lines(keys_of_gets(input)));
    }
}

fn keys_of_gets(mut input: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let name = input.strip_prefix(b"*2\r\n$3\r\n")?;
        let header = name.strip_prefix(b"GET\r\n$").or_else(|| name.strip_prefix(b"get\r\n$"))?;
        let (length, rest) = match header {
            [ones @ b'0'..=b'9', b'\r', b'\n', rest @ ..] => (ones - b'0', rest),
            [tens @ b'1'..=b'9', ones @ b'0'..=b'9', b'\r', b'\n', rest @ ..] => {
                ((tens - b'0') * 10 + (ones - b'0'), rest)
            }
            _ => return None,
        };
        let (key, rest) = rest.split_at_checked(length.into())?;
        input = rest.strip_prefix(b"\r\n")?;
        Some(key)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_keys_of_complete_gets_are_found() {
        let input = b"*2\r\n$3\r\nGET\r\n$1\r\na\r\n*2\r\n$3\r\nget\r\n$10\r\n0123456789\r\n*2\r\n$3\r\nDEL\r\n$1\r\nb\r\n";
        let keys: [&[u8]; 2] = [b"a", b"0123456789"];
        for end in 0..=input.len() {
            let complete = usize::from(end >= 20) + usize::from(end >= 50);
            assert_eq!(keys_of_gets(&input[..end]).collect::<Vec<_>>(), keys[..complete], "{end} bytes");
        }
    }
}
