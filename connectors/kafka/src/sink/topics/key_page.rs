//! [`KeyPage`]: one page of the keys in a topic partition, with their versions.

use std::collections::BTreeMap;

use bytes::Bytes;
use tidewire_connectors_base::format::TREE;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::id::Version;

use crate::client::reader::{PartitionRead, ReadFailure, TopicReader};

/// The approximate memory of an entry, in addition to its key.
const BESIDE: usize = 100;

/// Selects keys by their last message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Listing {
    #[default]
    Live,
    Deleted,
}

/// The lowest keys from a given one on that fit into a number of bytes. A page costs a reading of the whole partition.
pub(crate) struct KeyPage {
    first: Option<Bytes>,
    room: usize,
    live: BTreeMap<Bytes, Version>,
    taken: usize,
    /// Keys from here on belong to a later page.
    end: Option<Bytes>,
}

impl KeyPage {
    pub(crate) fn new(first: Option<Bytes>, room: usize) -> Self {
        Self { first, room, live: BTreeMap::new(), taken: 0, end: None }
    }

    /// Reads a partition to its end, which is at least `below`. A key whose last message names a tree other than `tree`
    /// belongs to another sink and is left out.
    pub(crate) fn read(
        &mut self,
        topic: &TopicReader<'_>,
        (partition, below): (i32, i64),
        tree: &str,
        listing: Listing,
    ) -> Result<(), SinkError> {
        let (first, end) = topic.stable_bounds(partition, below)?;
        if first >= end {
            return Ok(());
        }
        topic.start(partition, first)?;
        loop {
            let message = match topic.next() {
                Ok(PartitionRead::Message(message)) => message,
                Ok(PartitionRead::End) => return Ok(()),
                Err(ReadFailure::Failed(error)) => return Err(error),
                Err(ReadFailure::Forbidden) => {
                    let said = "the user is not allowed to read the topic, so keys that were deleted in the meantime \
                        remain in it";
                    return Err(SinkError::new(SinkErrorKind::Config, said));
                }
            };
            let version = message.version();
            if let (Some(key), Some(version)) = (message.key(), version) {
                let sender = message.header(TREE);
                let is_own = sender.is_none_or(|sender| sender == tree);
                let is_listed = message.payload().is_some() == (listing == Listing::Live);
                self.see(key, (is_own && is_listed).then_some(version));
            }
            if message.offset() + 1 >= end {
                return Ok(());
            }
        }
    }

    /// Notes the next message of a key. `None` removes the key from the page.
    fn see(&mut self, key: &[u8], version: Option<Version>) {
        let is_of_page = self.first.as_deref().is_none_or(|first| first <= key)
            && self.end.as_deref().is_none_or(|end| key < end);
        if !is_of_page {
            return;
        }
        let Some(version) = version else {
            if self.live.remove(key).is_some() {
                self.taken -= key.len() + BESIDE;
            }
            return;
        };
        if let Some(known) = self.live.get_mut(key) {
            *known = version;
            return;
        }
        self.live.insert(Bytes::copy_from_slice(key), version);
        self.taken += key.len() + BESIDE;
        while self.taken > self.room
            && self.live.len() > 1
            && let Some((last, _)) = self.live.pop_last()
        {
            self.taken -= last.len() + BESIDE;
            self.end = Some(last);
        }
    }

    /// The keys with their versions, and the first key of the next page if there may be one.
    pub(crate) fn finish(self) -> (Vec<(Bytes, Version)>, Option<Bytes>) {
        (self.live.into_iter().collect(), self.end)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use tidewire_core::id::{Hlc, OriginTag};

    use super::*;

    proptest! {
        #[test]
        fn the_pages_together_hold_the_last_version_of_each_live_key(
            messages in prop::collection::vec((0..30_u8, any::<bool>()), 0..200),
            room in 1..2_000_usize,
        ) {
            let version = |hlc| Version { hlc: Hlc::new(hlc), origin: OriginTag::new(1) };
            let messages: Vec<_> = (1..).zip(messages)
                .map(|(hlc, (key, live))| (Bytes::from(vec![key]), live.then(|| version(hlc))))
                .collect();
            let last: BTreeMap<_, _> = messages.iter().cloned().collect();
            let expected: Vec<_> = last.into_iter().filter_map(|(key, version)| Some((key, version?))).collect();
            let (mut listed, mut first) = (Vec::new(), None);
            loop {
                let mut page = KeyPage::new(first, room);
                for (key, version) in &messages {
                    page.see(key, *version);
                    prop_assert!(page.live.len() <= 1 || page.taken <= room);
                }
                let (keys, next) = page.finish();
                listed.extend(keys);
                first = next;
                if first.is_none() { break; }
            }
            prop_assert_eq!(listed, expected);
        }
    }
}
