//! Cuts text between characters. The items of a text stream are arbitrary pieces of its bytes, so a character can start
//! in one item and end in a later one.

/// The maximum number of bytes of a UTF-8 character that is not complete yet.
pub(super) const MAX_UNFINISHED_BYTES: usize = 3;

/// Holds back the bytes of an incomplete UTF-8 character until the rest arrives.
#[derive(Debug, Default)]
pub(crate) struct WholeCharacters {
    unfinished: Vec<u8>,
}

impl WholeCharacters {
    /// Takes the next bytes, and returns all bytes up to the last character boundary. Invalid bytes are passed on.
    pub(crate) fn push(&mut self, bytes: &[u8]) -> Vec<u8> {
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
    pub(crate) fn finish(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.unfinished)
    }
}

/// Prepares the pieces of a text stream for server-sent events, each of which is decoded on its own.
#[derive(Debug, Default)]
pub(super) struct EventText {
    characters: WholeCharacters,
    /// Whether the last byte was a carriage return. It was sent as a line break, which includes a following line feed.
    follows_return: bool,
}

impl EventText {
    /// Starts in the middle of a stream, after the bytes `before`.
    pub(super) fn after(before: &[u8]) -> Self {
        let mut text = Self::default();
        text.push(before, false);
        text
    }

    /// Takes the next bytes of the stream, and returns the data of the next event.
    pub(super) fn push(&mut self, bytes: &[u8], is_last: bool) -> Vec<u8> {
        let rest = bytes.strip_prefix(b"\n").filter(|_| self.follows_return).unwrap_or(bytes);
        self.follows_return = bytes.last().map_or(self.follows_return, |last| *last == b'\r');
        let mut data = self.characters.push(rest);
        if is_last {
            data.extend(self.characters.finish());
        }
        data
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_stays_the_same_wherever_it_is_cut_and_wherever_a_reader_resumes() {
        let bytes = "aä€🦀\r\n🦀€\r\r\näa".as_bytes();
        let shown = |data: Vec<u8>| {
            String::from_utf8(data).expect("whole characters").replace("\r\n", "\n").replace('\r', "\n")
        };
        for first in 0..=bytes.len() {
            for second in first..=bytes.len() {
                let mut text = EventText::default();
                let start = shown(text.push(&bytes[..first], false))
                    + &shown(text.push(&bytes[first..second], false));
                let resumed = EventText::after(&bytes[second.saturating_sub(MAX_UNFINISHED_BYTES)..second]);
                for mut text in [text, resumed] {
                    let end = shown(text.push(&bytes[second..], true));
                    assert_eq!(format!("{start}{end}"), "aä€🦀\n🦀€\n\näa", "cut at {first} and {second}");
                }
            }
        }
    }

    #[test]
    fn bytes_that_cannot_become_a_character_are_not_held_back() {
        let mut characters = WholeCharacters::default();
        assert_eq!(characters.push(b"a\xff"), b"a\xff");
        assert_eq!(characters.push(b"\x82\xe2\x82"), b"\x82");
        assert_eq!(characters.push(b"b\xf0"), b"\xe2\x82b");
        assert_eq!(characters.finish(), b"\xf0");
    }
}
