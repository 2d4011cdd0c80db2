//! [`KeySource`]: the keys that a key stream consists of, and how their names map to item numbers.

use crate::error::{Error, ErrorKind};
use crate::tree::streams::chain::{Chain, Stretch};

/// The greatest item number that the text form of a position can hold.
pub(super) const MAX_NUMBER: u64 = 9_999_999_999_999_999;
/// The most digits at the end of a key, including leading zeros. This fits any `u64`.
pub(super) const MAX_DIGITS: usize = 20;
/// The longest prefix. It is stored in the record of each epoch.
const MAX_PREFIX_BYTES: usize = 200;

/// The keys that are the items of a key stream: those that consist of a prefix and a decimal number.
///
/// # Examples
/// ```
/// # use tidewire_core::tree::{Append, KeySource, StreamOptions, StreamStart};
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let tree = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
/// tree.put("events/1", "created").await?;
/// let options = StreamOptions { keys: Some(KeySource::new("events/")), ..StreamOptions::default() };
/// tree.stream("events").create(options, Append::default()).await?;
///
/// let mut reader = tree.stream("events").read(StreamStart::Beginning)?;
/// assert_eq!(reader.next().await?.value, "created");
/// tree.put("events/2", "paid").await?;
/// assert_eq!(reader.next().await?.value, "paid");
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeySource {
    /// The text before the number, such as `events/`. It has 1 to 200 bytes and does not end in a digit.
    pub prefix: String,
    /// The number in the first key. If it is `None` when the stream is created, the lowest existing number is used, or
    /// 1 if there are no keys yet. Items count from 1, so if this is 0, each item's number is one more than its key's.
    pub first_key: Option<u64>,
}

impl KeySource {
    /// Selects the numbered keys with this prefix, starting at the lowest existing one.
    pub fn new(prefix: impl Into<String>) -> Self {
        Self { prefix: prefix.into(), first_key: None }
    }

    /// Starts at the key with this number, which does not have to exist yet.
    #[must_use]
    pub fn starting_at(self, first_key: u64) -> Self {
        Self { first_key: Some(first_key), ..self }
    }

    /// Returns the key of an item, without leading zeros.
    pub fn key_of(&self, item: u64) -> String {
        format!("{}{}", self.prefix, self.key_number(item))
    }

    pub(super) fn check(&self) -> Result<(), Error> {
        let message = if self.prefix.is_empty() || self.prefix.len() > MAX_PREFIX_BYTES {
            format!("the key prefix of a stream must have 1 to {MAX_PREFIX_BYTES} bytes")
        } else if self.prefix.ends_with(|last: char| last.is_ascii_digit()) {
            format!("the key prefix {:?} ends in a digit; give only the text before the number", self.prefix)
        } else if self.first_key.is_some_and(|first| first > MAX_NUMBER) {
            format!("the number of the first key can be at most {MAX_NUMBER}")
        } else {
            return Ok(());
        };
        Err(Error::new(ErrorKind::Invalid, message))
    }

    pub(super) fn first_item(&self) -> u64 {
        self.first_key.unwrap_or(1).clamp(1, MAX_NUMBER)
    }

    pub(super) fn key_number(&self, item: u64) -> u64 {
        item.saturating_sub(u64::from(self.first_key == Some(0)))
    }

    pub(super) fn item_number(&self, key_number: u64) -> u64 {
        key_number + u64::from(self.first_key == Some(0))
    }
}

/// Splits a key into its prefix and the number at its end.
pub(super) fn split_key(key: &[u8]) -> Option<(&[u8], u64)> {
    let digits = key.iter().rev().take(MAX_DIGITS + 1).take_while(|byte| byte.is_ascii_digit()).count();
    let (prefix, number) = key.split_at(key.len() - digits);
    let number: u64 = std::str::from_utf8(number).ok()?.parse().ok()?;
    (digits <= MAX_DIGITS && number <= MAX_NUMBER).then_some((prefix, number))
}

impl Chain {
    /// Returns the keys of the stream, if it is a key stream.
    pub(in crate::tree::streams) fn key_source(&self) -> Option<&KeySource> {
        self.stretches.last()?.options.keys.as_ref()
    }

    /// Assigns all items of a key stream to its first epoch. No home numbers them, so their positions must not depend
    /// on when the stream moved. The last stretch still names the home and the current state.
    pub(in crate::tree::streams) fn assign_keys_to_first_epoch(&mut self) {
        // An epoch that version 0.2 began lacks the source.
        let source = self.stretches.iter().find_map(|stretch| stretch.options.keys.clone());
        let Some(source) = source else { return };
        let Some(beginning) = self.beginning() else { return };
        for stretch in &mut self.stretches {
            (stretch.after, stretch.last) = (MAX_NUMBER, Some(MAX_NUMBER));
            stretch.options.keys = Some(source.clone());
        }
        let Some(oldest) = self.stretches.first().cloned() else { return };
        self.stretches
            .insert(0, Stretch { epoch: beginning.epoch, after: source.first_item() - 1, ..oldest });
        self.inheritance = None;
    }
}
