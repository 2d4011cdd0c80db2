//! [`KeyParts`]: combines the plain value, totals, elements and deadlines of a key into the value that readers see.

use super::entry::Entry;
use super::{HeldValue, StoredValue};
use crate::contract::ValueType;
use crate::id::Version;
use crate::record::merged::{ContributionKind, Deadline, NEVER, Number, Part, Sum, contributions};

/// A description of a key that exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyInfo {
    /// The type of the value.
    pub value_type: ValueType,
    /// The number of elements of a collection, and otherwise zero.
    pub count: usize,
    /// The time when the key expires, in milliseconds since 1970, or `None` if it never expires.
    pub deadline_ms: Option<u64>,
    /// The version of a plain value. For a merged value, the newest write to it that this site remembers, which does
    /// not identify the value.
    pub version: Version,
    /// Whether the value is a Redis stream. It reads as a map, with one field for each entry and one for its head.
    pub is_redis_stream: bool,
}

impl KeyInfo {
    /// Returns the part that holds the contents of the value.
    pub(crate) fn part(&self) -> Part {
        if self.is_redis_stream { Part::Stream } else { self.value_type.part() }
    }
}

/// The plain value of a key, expired or not.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PlainValue<'a> {
    pub(crate) value: StoredValue<'a>,
    pub(crate) version: Version,
    /// The deadline that was written with the value.
    pub(crate) deadline_ms: Option<u64>,
}

impl<'a> PlainValue<'a> {
    pub(crate) fn of(entry: Entry<'a>) -> Option<Self> {
        Some(Self { value: entry.value()?, version: entry.version, deadline_ms: entry.deadline_ms() })
    }

    /// Returns the text to parse for the start of a counter. Numbers never move to disk, so a value there is not read:
    /// the empty text stands in for it, which is not a number either.
    pub(crate) fn start_text(self) -> &'a [u8] {
        self.value.resident().unwrap_or_default()
    }
}

/// The visible value of a key as bytes.
pub(crate) enum ValueText<'a> {
    Plain(StoredValue<'a>),
    /// A counter as decimal text, or a collection as a summary in JSON.
    Computed(String),
}

impl ValueText<'_> {
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Plain(value) => value.len(),
            Self::Computed(text) => text.len(),
        }
    }

    pub(crate) fn hold(self) -> HeldValue {
        match self {
            Self::Plain(value) => value.hold(),
            Self::Computed(text) => HeldValue::Resident(text.into()),
        }
    }
}

/// Everything that is stored for one key. Each time is a deadline, where 0 means absent and [`NEVER`] means none.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyParts<'a> {
    pub(crate) plain: Option<PlainValue<'a>>,
    /// The contributions in the key's own entry.
    pub(crate) own: &'a [u8],
    /// The number of live elements of each of [`Part::COLLECTIONS`].
    pub(crate) counts: [usize; 5],
    /// The deadline of the plain value: the longest one that names it, or else its own.
    pub(crate) plain_until: u64,
    /// The deadline of the totals and elements: the longest one that counts, or else the newest fallback.
    pub(crate) merged_until: u64,
    /// Whether the own entry has any live contribution.
    pub(crate) has_own: bool,
    pub(crate) has_totals: bool,
    /// Whether a live deadline names the version of the plain value.
    pub(crate) is_extended: bool,
    /// Whether a live deadline that a client has set names no version.
    pub(crate) has_unnamed_deadline: bool,
    /// Whether a creation is live, so that no deadline applies to the totals and elements.
    pub(crate) has_creation: bool,
    /// The newest live fallback, as its version and its time.
    pub(crate) fallback: Option<(Version, u64)>,
    newest_total: Version,
    newest_write: Version,
}

impl<'a> KeyParts<'a> {
    /// `newest_write` is the greatest version in the key's hidden entries.
    pub(crate) fn new(
        plain: Option<PlainValue<'a>>,
        own: &'a [u8],
        counts: [usize; 5],
        newest_write: Version,
    ) -> Self {
        let mut parts = Self {
            plain,
            own,
            counts,
            plain_until: plain.map_or(0, |plain| plain.deadline_ms.unwrap_or(NEVER)),
            merged_until: NEVER,
            has_own: false,
            has_totals: false,
            is_extended: false,
            has_unnamed_deadline: false,
            has_creation: false,
            fallback: None,
            newest_total: Version::default(),
            newest_write,
        };
        let (mut longest, mut named) = (None, None);
        for live in contributions(own).live() {
            parts.has_own = true;
            match Deadline::of(&live) {
                Some(Deadline { at_ms, .. }) if live.kind == ContributionKind::FALLBACK => {
                    parts.fallback = parts.fallback.max(Some((live.version(), at_ms)));
                }
                Some(_) if live.kind == ContributionKind::CREATION => {
                    parts.has_creation = true;
                    longest = Some(NEVER);
                }
                Some(Deadline { at_ms, extends: None }) => {
                    parts.has_unnamed_deadline = true;
                    longest = longest.max(Some(at_ms));
                }
                Some(Deadline { at_ms, extends }) if extends == plain.map(|plain| plain.version) => {
                    parts.is_extended = true;
                    named = named.max(Some(at_ms));
                    longest = longest.max(Some(at_ms));
                }
                // The deadline extends a value that has been replaced or deleted.
                Some(_) => {}
                None => {
                    parts.has_totals = true;
                    parts.newest_total = parts.newest_total.max(live.version());
                }
            }
        }
        parts.plain_until = named.unwrap_or(parts.plain_until);
        if let Some((_, fallback)) = parts.fallback {
            // A counter must not drop back to its start value, which a concurrent put may have given a longer life.
            let start_until = if parts.has_elements() { 0 } else { parts.plain_until };
            longest = Some(longest.unwrap_or(fallback).max(start_until));
        }
        Self { merged_until: longest.unwrap_or(NEVER), ..parts }
    }

    /// Returns whether the plain value expires before the deadline that was written with it.
    pub(crate) fn is_shortened(&self) -> bool {
        self.plain.is_some_and(|plain| self.plain_until < plain.deadline_ms.unwrap_or(NEVER))
    }

    /// Returns the collections that have live elements, with their sizes. The first one is visible.
    pub(crate) fn collections(&self) -> impl Iterator<Item = (Part, usize)> + use<> {
        Part::COLLECTIONS.into_iter().zip(self.counts).filter(|(_, count)| *count > 0)
    }

    pub(crate) fn has_elements(&self) -> bool {
        self.counts != [0; 5]
    }

    /// Returns the time from which nothing of the key is visible.
    pub(crate) fn until(&self) -> u64 {
        let has_contents = self.has_totals || self.has_elements();
        self.plain_until.max(if has_contents { self.merged_until } else { 0 })
    }

    /// Returns the plain value unless it has expired at `now`.
    pub(crate) fn plain_at(&self, now: u64) -> Option<PlainValue<'a>> {
        self.plain.filter(|_| self.plain_until > now)
    }

    /// Returns whether concurrent writes have left values of several types.
    pub(crate) fn is_mixed(&self) -> bool {
        let is_start = |plain: PlainValue<'_>| self.has_totals && Number::parse(plain.start_text()).is_some();
        let has_plain = self.plain.is_some_and(|plain| !is_start(plain));
        self.collections().count() + usize::from(self.has_totals) + usize::from(has_plain) > 1
    }

    /// Describes the value that is visible at `now`.
    pub(crate) fn info(&self, now: u64) -> Option<KeyInfo> {
        let plain = self.plain_at(now).map(|plain| plain.version);
        let shows_merged = self.merged_until > now;
        let (value_type, count, until, version) = match self.collections().next() {
            Some((part, count)) if shows_merged => {
                (ValueType::of(part), count, self.merged_until, self.newest_write)
            }
            _ if shows_merged && self.has_totals => {
                (ValueType::Counter, 0, self.until(), self.newest_total.max(plain.unwrap_or_default()))
            }
            _ => (ValueType::Plain, 0, self.plain_until, plain?),
        };
        let is_redis_stream = count > 0 && matches!(self.collections().next(), Some((Part::Stream, _)));
        Some(KeyInfo {
            value_type,
            count,
            deadline_ms: (until != NEVER).then_some(until),
            version,
            is_redis_stream,
        })
    }

    /// Returns the visible value, without reading a file.
    pub(crate) fn text(&self, info: &KeyInfo, now: u64) -> ValueText<'a> {
        let plain = self.plain_at(now);
        let text = match info.value_type {
            ValueType::Plain => {
                return ValueText::Plain(plain.map_or(StoredValue::Resident(&[]), |plain| plain.value));
            }
            ValueType::Counter => {
                let start = plain.and_then(|plain| Number::parse(plain.start_text()));
                Sum::of(start, contributions(self.own)).number().to_string()
            }
            collection => format!(r#"{{"type":"{}","count":{}}}"#, collection.name(), info.count),
        };
        ValueText::Computed(text)
    }
}
