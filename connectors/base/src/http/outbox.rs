//! [`Outbox`]: the queue of undelivered changes, and the delivered position. Does no I/O.

use std::collections::VecDeque;

use tidewire_core::error::SinkError;
use tidewire_core::feed::{Batch, Cursor};
use tidewire_core::tree::{Change, ChangeView};

use crate::format::{Encoder, Message};

/// Changes in log order. Only those of the next request are encoded.
pub(super) struct Outbox {
    encoder: Encoder,
    message: Message,
    waiting: VecDeque<Step>,
    /// The encoder has started on the first step in `waiting`.
    is_begun: bool,
    /// Encoded changes, which precede those in `waiting`.
    ready: VecDeque<Encoded>,
    /// The number of `ready` changes in the request in flight.
    sent: usize,
    durable: Cursor,
    /// Whether a `resolved` mark is queued or in flight.
    has_mark: bool,
}

enum Step {
    Change(Box<Change>),
    /// The end of a batch. The position advances to this cursor once all earlier steps are delivered.
    End(Cursor),
    /// A `resolved` mark. It has a request of its own, so that its rejection is never blamed on a change.
    Mark(String),
}

struct Encoded {
    json: Box<[u8]>,
    /// The position that is reached when this change is delivered.
    end: Option<Cursor>,
    is_mark: bool,
}

impl Outbox {
    pub(super) fn new(encoder: Encoder, start: Cursor) -> Self {
        Self {
            encoder,
            message: Message::default(),
            waiting: VecDeque::new(),
            is_begun: false,
            ready: VecDeque::new(),
            sent: 0,
            durable: start,
            has_mark: false,
        }
    }

    /// Queues the changes of a batch.
    pub(super) fn take(&mut self, batch: &Batch, view: &dyn ChangeView) -> Result<(), SinkError> {
        let changes = view.try_decode(batch, batch.start().lsn).map_err(SinkError::unreadable_value)?;
        self.waiting.extend(changes.into_iter().map(|change| Step::Change(Box::new(change))));
        self.waiting.push_back(Step::End(batch.end()));
        Ok(())
    }

    /// Queues a `resolved` mark after all changes so far.
    pub(super) fn take_mark(&mut self, mark: String) {
        self.waiting.push_back(Step::Mark(mark));
        self.has_mark = true;
    }

    /// Returns whether a mark is still to be delivered.
    pub(super) fn has_mark(&self) -> bool {
        self.has_mark
    }

    /// Returns whether the last request is a mark.
    pub(super) fn sent_mark(&self) -> bool {
        self.sent > 0 && self.ready.front().is_some_and(|first| first.is_mark)
    }

    /// Returns the position up to which everything is delivered.
    pub(super) fn durable(&self) -> Cursor {
        self.durable
    }

    /// Returns the body of the next request, a JSON array, or `None` if there is nothing to send.
    ///
    /// The body has at most `most` changes and `room` bytes, but always at least one change. The same changes are
    /// returned until [`delivered`](Self::delivered) is called.
    ///
    /// # Errors
    /// Returns an error of the kind `Record` if the next change cannot be represented in the format.
    pub(super) fn request(&mut self, most: usize, room: usize) -> Result<Option<Vec<u8>>, SinkError> {
        let (mut body, mut count) = (Vec::new(), 0);
        while count < most {
            if count == self.ready.len() && !self.encode_next(count == 0)? {
                break;
            }
            let Encoded { json, is_mark, .. } = &self.ready[count];
            if count > 0 && (*is_mark || self.ready[0].is_mark || body.len() + json.len() + 2 > room) {
                break;
            }
            body.push(if count == 0 { b'[' } else { b',' });
            body.extend_from_slice(json);
            count += 1;
        }
        if count > 0 && count == self.ready.len() {
            self.encode_next(false)?; // shows whether the last change is over
        }
        self.sent = count;
        body.push(b']');
        Ok((count > 0).then_some(body))
    }

    /// How many changes the last request has.
    pub(super) fn sent(&self) -> usize {
        self.sent
    }

    /// Records that the receiver accepted the last request.
    pub(super) fn delivered(&mut self) {
        self.has_mark &= !self.sent_mark();
        let mut ends = self.ready.drain(..std::mem::take(&mut self.sent)).filter_map(|encoded| encoded.end);
        self.durable = ends.next_back().unwrap_or(self.durable);
    }

    /// Encodes one more change; false if there is none. An error is kept for later unless the change is the first one.
    fn encode_next(&mut self, is_first: bool) -> Result<bool, SinkError> {
        while let Some(step) = self.waiting.front() {
            let end = match step {
                Step::End(end) => *end,
                Step::Mark(mark) => {
                    self.ready.push_back(Encoded { json: mark.as_bytes().into(), end: None, is_mark: true });
                    self.waiting.pop_front();
                    return Ok(true);
                }
                Step::Change(change) => {
                    if !std::mem::replace(&mut self.is_begun, true) {
                        self.encoder.begin(change);
                    }
                    match self.encoder.next(&mut self.message) {
                        Ok(true) => {
                            let json = self.message.value().unwrap_or(b"null").into();
                            self.ready.push_back(Encoded { json, end: None, is_mark: false });
                            return Ok(true);
                        }
                        Ok(false) => {}
                        Err(error) => {
                            self.is_begun = false;
                            return if is_first { Err(error) } else { Ok(false) };
                        }
                    }
                    change.cursor
                }
            };
            (self.is_begun, _) = (false, self.waiting.pop_front());
            match self.ready.back_mut() {
                Some(last) => last.end = Some(end),
                None => self.durable = end,
            }
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;
    use tidewire_core::record::Mutation;
    use tidewire_core::sink::MemFeed;
    use tidewire_core::tree::LogView;

    use super::*;
    use crate::format::{FormatName, FormatSettings};

    fn outbox(log: &MemFeed, format: FormatName) -> Outbox {
        let view = Arc::new(log.clone());
        let encoder = Encoder::new(&FormatSettings::new(format), &log.identity(), view);
        Outbox::new(encoder, log.whole().start())
    }

    proptest! {
        #[test]
        fn each_change_is_in_one_request_and_a_position_is_durable_with_all_before_it(
            groups in proptest::collection::vec(1_usize..9, 1..9),
            most in 1_usize..12,
            room in 0_usize..2_000,
            refused in proptest::collection::vec(any::<bool>(), 80),
        ) {
            let (log, mut written) = (MemFeed::sample(), 0);
            for count in &groups {
                log.push(&(0..*count).map(|n| Mutation::set(format!("k{}", written + n), "v")).collect::<Vec<_>>());
                written += count;
            }
            let mut outbox = outbox(&log, FormatName::Json);
            outbox.take(&log.whole(), &log).unwrap();
            let (mut told, mut refused) = (0_usize, refused.into_iter());
            while let Some(body) = outbox.request(most, room).unwrap() {
                let changes: Vec<serde_json::Value> = serde_json::from_slice(&body).unwrap();
                prop_assert!(changes.len() <= most && (changes.len() == 1 || body.len() <= room));
                prop_assert_eq!(&changes[0]["key"], &format!("k{told}"));
                if refused.next() == Some(true) {
                    continue; // the same comes again
                }
                outbox.delivered();
                told += changes.len();
                prop_assert_eq!(outbox.durable().lsn.get(), told as u64);
            }
            prop_assert_eq!(outbox.durable(), log.end());
        }
    }

    #[test]
    fn a_range_delete_is_over_when_the_last_of_its_keys_is_delivered() {
        let log = MemFeed::sample();
        log.push(&[Mutation::set("a", "1"), Mutation::set("b", "2"), Mutation::set("c", "3")]);
        let start = log.end();
        log.push(&[Mutation::delete_range("a", "z")]);
        let mut outbox = outbox(&log, FormatName::Flat);
        outbox.delivered();
        outbox.take(&log.whole().slice(start.lsn, log.end().lsn), &log).unwrap();
        for key in ["a", "b", "c"] {
            assert!(outbox.durable().lsn < log.end().lsn);
            let body = outbox.request(1, 0).unwrap().expect("a key is left");
            let [change]: [serde_json::Value; 1] = serde_json::from_slice(&body).unwrap();
            assert_eq!((&change["key"], &change["__deleted"]), (&key.into(), &"true".into()));
            outbox.delivered();
        }
        assert_eq!(outbox.request(1, 0).unwrap(), None);
        assert_eq!(outbox.durable(), log.end());
    }

    #[test]
    fn what_has_no_form_is_an_error_only_when_all_before_it_is_delivered() {
        let log = MemFeed::sample();
        log.push(&[Mutation::set("a", "{}"), Mutation::set("b", "no object"), Mutation::set("c", "{}")]);
        let columns = [("x".to_owned(), crate::format::ColumnType::Long)].into();
        let settings = FormatSettings { columns, ..FormatSettings::new(FormatName::Flat) };
        let view = Arc::new(log.clone());
        let mut outbox = Outbox::new(Encoder::new(&settings, &log.identity(), view), log.whole().start());
        outbox.take(&log.whole(), &log).unwrap();
        assert!(outbox.request(9, 999).unwrap().is_some());
        assert_eq!(outbox.sent(), 1);
        outbox.delivered();
        assert_eq!(outbox.durable().lsn.get(), 1);
        for _ in 0..2 {
            outbox.request(9, 999).unwrap_err();
        }
    }
}
