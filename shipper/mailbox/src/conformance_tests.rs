//! Tests that the conformance suite accepts a correct mailbox, and names each of several common mistakes.

use std::panic::AssertUnwindSafe;

use async_trait::async_trait;
use parking_lot::Mutex;
use tidewire_core::error::ErrorKind;

use super::*;
use crate::MemMailbox;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    StoresText,
    ConsumesOnRead,
    SortsAsText,
    ExcludesFrom,
    IgnoresLimit,
    IgnoresKindOfChannel,
    RefusesRepeats,
    RemovesEverythingBelow,
    NeverRemoves,
    ForgetsWhenClosed,
    OverstatesItsSize,
    Hangs,
}

struct FlawedMailbox {
    inner: MemMailbox,
    mistake: Mistake,
    written: Mutex<Vec<(Channel, MessageId)>>,
}

impl FlawedMailbox {
    fn channel(&self, channel: &Channel) -> Channel {
        match channel.as_str().strip_suffix(".receipts") {
            Some(tree) if self.mistake == Mistake::IgnoresKindOfChannel => bundles(tree),
            _ => channel.clone(),
        }
    }
}

impl Drop for FlawedMailbox {
    fn drop(&mut self) {
        if let Some((channel, id)) =
            self.written.lock().last().filter(|_| self.mistake == Mistake::ForgetsWhenClosed)
        {
            self.inner.take(channel, *id);
        }
    }
}

#[async_trait]
impl Mailbox for FlawedMailbox {
    async fn put(&self, channel: &Channel, id: MessageId, message: Bytes) -> Result<(), Error> {
        let channel = self.channel(channel);
        let is_repeat = self.written.lock().contains(&(channel.clone(), id));
        self.written.lock().push((channel.clone(), id));
        let message = match self.mistake {
            Mistake::StoresText => String::from_utf8_lossy(&message).into_owned().into(),
            Mistake::RefusesRepeats if is_repeat => return Err(Error::new(ErrorKind::Conflict, "it exists")),
            Mistake::OverstatesItsSize if message.len() > 1 << 20 => {
                return Err(Error::new(ErrorKind::Invalid, "too large"));
            }
            _ => message,
        };
        self.inner.put(&channel, id, message).await
    }

    async fn list(&self, channel: &Channel, from: MessageId, limit: usize) -> Result<Vec<MessageId>, Error> {
        let from = if self.mistake == Mistake::ExcludesFrom { from.next() } else { from };
        let limit = if self.mistake == Mistake::IgnoresLimit { usize::MAX } else { limit };
        let mut ids = self.inner.list(&self.channel(channel), from, limit).await?;
        match self.mistake {
            Mistake::SortsAsText => ids.sort_by_key(|id| format!("{}-{}", id.series, id.number)),
            Mistake::Hangs if ids.is_empty() => std::future::pending().await,
            _ => {}
        }
        Ok(ids)
    }

    async fn get(&self, channel: &Channel, id: MessageId) -> Result<Option<Bytes>, Error> {
        if self.mistake == Mistake::ConsumesOnRead {
            return Ok(self.inner.take(channel, id));
        }
        self.inner.get(&self.channel(channel), id).await
    }

    async fn remove(&self, channel: &Channel, ids: &[MessageId]) -> Result<(), Error> {
        let mut all = self.inner.list(channel, MessageId::MIN, ALL).await?;
        all.retain(|id| ids.iter().any(|removed| id <= removed));
        match self.mistake {
            Mistake::NeverRemoves => Ok(()),
            Mistake::RemovesEverythingBelow => self.inner.remove(channel, &all).await,
            _ => self.inner.remove(&self.channel(channel), ids).await,
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_mailbox_in_memory_conforms() {
    let mailbox = MemMailbox::new();
    mailbox_conformance(|| mailbox.clone()).await;
}

#[tokio::test(start_paused = true)]
async fn the_suite_names_each_mistake() {
    for (mistake, rule) in [
        (Mistake::StoresText, "exactly the bytes"),
        (Mistake::ConsumesOnRead, "read more than once"),
        (Mistake::SortsAsText, "ascending order"),
        (Mistake::ExcludesFrom, "inclusive"),
        (Mistake::IgnoresLimit, "up to `limit`"),
        (Mistake::IgnoresKindOfChannel, "channels are independent"),
        (Mistake::RefusesRepeats, "put can be repeated"),
        (Mistake::RemovesEverythingBelow, "leaves other messages alone"),
        (Mistake::NeverRemoves, "are not listed"),
        (Mistake::ForgetsWhenClosed, "after reopening"),
        (Mistake::OverstatesItsSize, "up to max_message_bytes"),
        (Mistake::Hangs, "bounded time"),
    ] {
        let inner = MemMailbox::new();
        let suite = mailbox_conformance(|| FlawedMailbox {
            inner: inner.clone(),
            mistake,
            written: Mutex::default(),
        });
        let failure = AssertUnwindSafe(suite).catch_unwind().await.expect_err(rule);
        let text = failure.downcast_ref::<&str>().map(|text| (*text).to_owned());
        let message = text.or_else(|| failure.downcast_ref::<String>().cloned()).unwrap();
        assert!(message.contains(rule), "{mistake:?}: {message}");
    }
}
