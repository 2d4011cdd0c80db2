//! [`EventParts`]: carries events that exceed a record of the log in several blocks, so that no row is too large.
//!
//! Only the last of those blocks moves the position. After an interruption, the source sends all parts again.

use bytes::Bytes;

/// The first bytes of a part that others follow, and of the last one. No event starts with them.
const PART: u8 = b'P';
const LAST_PART: u8 = b'E';

/// The parts that a sink has received since the last whole events. Each run of the source needs a new value.
#[derive(Debug, Default)]
pub struct EventParts(Vec<u8>);

impl EventParts {
    /// Returns the contents of one or more blocks, each of at most `max_bytes`, and whether it is the last.
    pub fn split(events: &[u8], max_bytes: usize) -> impl Iterator<Item = (Bytes, bool)> {
        let size = max_bytes.max(2) - 1;
        let count = events.len().div_ceil(size).max(1);
        (1..=count).map(move |number| {
            let mark = (count > 1).then_some(if number == count { LAST_PART } else { PART });
            let part = &events[(number - 1) * size..events.len().min(number * size)];
            ([mark.as_slice(), part].concat().into(), number == count)
        })
    }

    /// Takes the contents of the next block, and returns the events that it completes.
    pub fn join(&mut self, contents: Bytes) -> Bytes {
        let Some((mark @ (&PART | &LAST_PART), part)) = contents.split_first() else { return contents };
        self.0.extend_from_slice(part);
        if *mark == LAST_PART { std::mem::take(&mut self.0).into() } else { Bytes::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_of_any_length_arrive_whole_with_their_last_part() {
        let (all, mut parts) = (b"TPEPPEEPEPPE", EventParts::default());
        for events in (0..=all.len()).map(|length| &all[..length]) {
            let blocks = Vec::from_iter(EventParts::split(events, 4));
            assert_eq!(blocks.iter().position(|(_, is_last)| *is_last), Some(blocks.len() - 1));
            for (contents, is_last) in blocks {
                assert!(contents.len() <= 4);
                assert_eq!(parts.join(contents), if is_last { events } else { &[] });
            }
        }
    }
}
