//! How the HTTP API and the command line interpret the content of a stream: its media type, and where its text can be
//! cut. The items of a text stream are arbitrary pieces of its bytes, so a character can start in one item and end in a
//! later one.

/// The default content type of a stream.
pub const OCTETS: &str = "application/octet-stream";

/// A media type as it is compared: without parameters.
pub fn essence(content_type: &str) -> String {
    let kind = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    if kind.is_empty() { OCTETS.to_owned() } else { kind }
}

/// Returns whether a content type is that of a JSON stream.
pub fn is_json(content_type: &str) -> bool {
    content_type != OCTETS && essence(content_type) == "application/json"
}

/// The maximum number of bytes of a UTF-8 character that is not complete yet.
pub const MAX_UNFINISHED_BYTES: usize = 3;

/// Holds back the bytes of an incomplete UTF-8 character until the rest arrives.
#[derive(Debug, Default)]
pub struct WholeCharacters {
    unfinished: Vec<u8>,
}

impl WholeCharacters {
    /// Takes the next bytes, and returns all bytes up to the last character boundary. Invalid bytes are passed on.
    pub fn push(&mut self, bytes: &[u8]) -> Vec<u8> {
        let mut whole = self.finish();
        whole.extend_from_slice(bytes);
        // Find a tail that is a valid start of a character, such as E2 82 of the euro sign E2 82 AC.
        let is_unfinished = |start: &usize| {
            let decoded = std::str::from_utf8(&whole[*start..]);
            decoded.is_err_and(|error| error.valid_up_to() == 0 && error.error_len().is_none())
        };
        if let Some(start) =
            (whole.len().saturating_sub(MAX_UNFINISHED_BYTES)..whole.len()).find(is_unfinished)
        {
            self.unfinished = whole.split_off(start);
        }
        whole
    }

    /// Returns the bytes that are held back, when no more will follow.
    pub fn finish(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.unfinished)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_that_cannot_become_a_character_are_not_held_back() {
        let mut characters = WholeCharacters::default();
        assert_eq!(characters.push(b"a\xff"), b"a\xff");
        assert_eq!(characters.push(b"\x82\xe2\x82"), b"\x82");
        assert_eq!(characters.push(b"b\xf0"), b"\xe2\x82b");
        assert_eq!(characters.finish(), b"\xf0");
    }
}
