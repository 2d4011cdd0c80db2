//! Prepares the text of a stream for server-sent events.

use tidewire_cluster::stream_content::WholeCharacters;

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
    use tidewire_cluster::stream_content::MAX_UNFINISHED_BYTES;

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
}
