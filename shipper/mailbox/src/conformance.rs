//! [`mailbox_conformance`], the test suite that every implementation of [`Mailbox`] must pass.

use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::join_all;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::TreeName;
use tokio::time::{Instant, sleep, timeout};

use crate::{Channel, Mailbox, MessageId};

/// The time limit for one call, and for a stored message to become visible to the reader.
const PATIENCE: Duration = Duration::from_secs(60);
/// The size that every mailbox must accept.
const MIN_MESSAGE_BYTES: usize = 64 << 10;
/// The size of the largest message in the suite, which is the default size of a bundle.
const LARGE_MESSAGE_BYTES: usize = 4 << 20;
const ALL: usize = 1_000;

/// Tests the documented behavior of a mailbox.
///
/// Each call of `open` must return a new handle to the *same* mailbox, as another process would get it. The mailbox must
/// be empty at the start. The suite writes through one handle, and reads through others.
///
/// # Examples
///
/// ```
/// # use tidewire_mailbox::{MemMailbox, mailbox_conformance};
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() {
/// let mailbox = MemMailbox::new();
/// mailbox_conformance(|| mailbox.clone()).await;
/// # }
/// ```
///
/// # Panics
/// Panics at the first rule that the mailbox breaks.
pub async fn mailbox_conformance<M: Mailbox>(mut open: impl FnMut() -> M) {
    let (writer, reader) = (open(), open());
    let ends = MailboxEnds { writer: &writer, reader: &reader };
    ends.empty_channels().await;
    ends.contents().await;
    ends.listings().await;
    ends.separate_channels().await;
    ends.repeated_puts().await;
    ends.removals().await;

    // The writer is dropped right after its last put, so that it cannot finish anything in the background.
    let channel = bundles("durable");
    let kept = [id(1, 1), id(1, 2)];
    ends.put(&channel, kept[0], "read before").await;
    ends.arrive(&channel, &kept[..1]).await;
    ends.get(&channel, kept[0]).await;
    ends.put(&channel, kept[1], "never read").await;
    drop((writer, reader));
    let reopened = open();
    let ends = MailboxEnds { writer: &reopened, reader: &reopened };
    let rule = "messages that were not removed are still there after reopening";
    assert!(ends.is_listed_soon(&channel, &kept).await, "{rule}");
    assert_eq!(ends.get(&channel, kept[1]).await, Some("never read".into()), "{rule}");
    let is_listed = async {
        match reopened.channels().await {
            Err(error) if error.kind() == ErrorKind::Refused => Ok(true),
            listed => listed.map(|channels| channels.contains(&channel)),
        }
    };
    assert!(succeed("channels succeeds", is_listed).await, "channels lists all channels");
}

fn tree(name: &str) -> TreeName {
    TreeName::new(name).expect("the name is valid")
}

fn bundles(name: &str) -> Channel {
    Channel::bundles(&tree(name))
}

const fn id(series: u64, number: u64) -> MessageId {
    MessageId { series, number }
}

/// Waits for a call that must succeed. `rule` is the message if it does not.
async fn succeed<T>(rule: &str, call: impl Future<Output = Result<T, Error>>) -> T {
    timeout(PATIENCE, call).await.expect("every call returns within a bounded time").expect(rule)
}

struct MailboxEnds<'a> {
    writer: &'a dyn Mailbox,
    reader: &'a dyn Mailbox,
}

impl MailboxEnds<'_> {
    async fn put(&self, channel: &Channel, id: MessageId, message: impl Into<Bytes>) {
        succeed("put succeeds", self.writer.put(channel, id, message.into())).await;
    }

    async fn list(&self, channel: &Channel, from: MessageId, limit: usize) -> Vec<MessageId> {
        succeed(
            "list succeeds, even for a channel that was never written",
            self.reader.list(channel, from, limit),
        )
        .await
    }

    async fn get(&self, channel: &Channel, id: MessageId) -> Option<Bytes> {
        succeed("get succeeds, even for a missing message", self.reader.get(channel, id)).await
    }

    async fn is_listed_soon(&self, channel: &Channel, ids: &[MessageId]) -> bool {
        let deadline = Instant::now() + PATIENCE / 6;
        loop {
            let listed = self.list(channel, MessageId::MIN, ALL).await;
            let is_complete = ids.iter().all(|id| listed.contains(id));
            if is_complete || Instant::now() > deadline {
                return is_complete;
            }
            sleep(Duration::from_millis(20)).await;
        }
    }

    async fn arrive(&self, channel: &Channel, ids: &[MessageId]) {
        assert!(self.is_listed_soon(channel, ids).await, "the reader lists every message that was put");
    }

    async fn empty_channels(&self) {
        let channel = bundles("empty");
        assert_eq!(
            self.list(&channel, MessageId::MIN, ALL).await,
            [],
            "a channel that was never written is empty"
        );
        assert_eq!(self.get(&channel, id(1, 1)).await, None, "a missing message reads as None");
        succeed("remove ignores missing messages", self.reader.remove(&channel, &[id(1, 1)])).await;
    }

    async fn contents(&self) {
        let limit = self.writer.max_message_bytes();
        assert!(limit >= MIN_MESSAGE_BYTES, "max_message_bytes is at least 64 KiB");
        let large: Vec<u8> = (0..=250).cycle().take(limit.min(LARGE_MESSAGE_BYTES)).collect();
        let messages = [(0..=255).collect(), b" \r\n\0\n".to_vec(), large].map(Bytes::from);
        let channel = bundles("contents");
        for (number, message) in (1..).zip(messages) {
            let id = id(1, number);
            succeed(
                "put accepts any bytes, up to max_message_bytes",
                self.writer.put(&channel, id, message.clone()),
            )
            .await;
            self.arrive(&channel, &[id]).await;
            assert!(
                self.get(&channel, id).await == Some(message.clone()),
                "get returns exactly the bytes that were put"
            );
            assert!(self.get(&channel, id).await == Some(message), "a message can be read more than once");
        }
    }

    async fn listings(&self) {
        // Numbers of different lengths sort differently as text. Series use all 64 bits, and start over at low numbers.
        let sorted =
            [id(2, 9), id(2, 10), id(2, 11), id(2, 100), id(16, 9), id(16, 10), id(u64::MAX, 1 << 63)];
        let channel = bundles("listings");
        for index in [3, 6, 0, 5, 1, 4, 2] {
            self.put(&channel, sorted[index], sorted[index].to_string()).await;
            // The reader has already seen higher IDs when a lower one arrives.
            self.arrive(&channel, &[sorted[index]]).await;
        }
        assert_eq!(
            self.list(&channel, MessageId::MIN, ALL).await,
            sorted,
            "list returns IDs in ascending order"
        );
        for (index, from) in sorted.into_iter().enumerate() {
            assert_eq!(
                self.list(&channel, from, ALL).await,
                sorted[index..],
                "list starts at `from`, inclusive"
            );
            assert_eq!(
                self.get(&channel, from).await,
                Some(from.to_string().into()),
                "each ID has its own message"
            );
        }
        assert_eq!(
            self.list(&channel, id(2, 101), ALL).await,
            sorted[4..],
            "list accepts a `from` that is missing"
        );
        assert_eq!(
            self.list(&channel, sorted[1], 2).await,
            sorted[1..3],
            "list returns the lowest IDs, up to `limit`"
        );
    }

    async fn separate_channels(&self) {
        let channels = [bundles("t"), Channel::receipts(&tree("t")), bundles("t-2"), bundles("t_2")];
        let put = async |(number, channel): (u64, &Channel)| {
            self.put(channel, id(1, 1), channel.to_string()).await;
            self.put(channel, id(1, number), "own").await;
        };
        join_all((2..).zip(&channels).map(put)).await;
        for (number, channel) in (2..).zip(&channels) {
            let (ids, rule) = ([id(1, 1), id(1, number)], "channels are independent");
            self.arrive(channel, &ids).await;
            assert_eq!(self.list(channel, MessageId::MIN, ALL).await, ids, "{rule}");
            assert_eq!(self.get(channel, ids[0]).await, Some(channel.to_string().into()), "{rule}");
            succeed("remove succeeds", self.reader.remove(channel, &ids[..1])).await;
        }
    }

    async fn repeated_puts(&self) {
        let (channel, ids) = (bundles("repeated"), [id(1, 1), id(1, 2), id(1, 3)]);
        self.put(&channel, ids[0], "twice").await;
        succeed("put can be repeated", self.writer.put(&channel, ids[0], "twice".into())).await;
        // This polls the call once, and drops it.
        let _ = self.writer.put(&channel, ids[1], "cancelled".into()).now_or_never();
        succeed("a cancelled put can be repeated", self.writer.put(&channel, ids[1], "cancelled".into()))
            .await;
        self.put(&channel, ids[2], "last").await;
        self.arrive(&channel, &ids).await;
        assert_eq!(self.list(&channel, MessageId::MIN, ALL).await, ids, "a repeated message is listed once");
        for (id, message) in ids.into_iter().zip(["twice", "cancelled"]) {
            assert_eq!(self.get(&channel, id).await, Some(message.into()), "a repeated put changes nothing");
        }
    }

    async fn removals(&self) {
        let (channel, ids) = (bundles("removals"), [1, 2, 3, 4].map(|number| id(1, number)));
        for id in ids {
            self.put(&channel, id, "message").await;
        }
        self.arrive(&channel, &ids).await;
        succeed("remove ignores missing messages", self.reader.remove(&channel, &[ids[1], id(1, 7), ids[3]]))
            .await;
        let left = self.list(&channel, MessageId::MIN, ALL).await;
        assert!(!left.contains(&ids[1]) && !left.contains(&ids[3]), "removed messages are not listed");
        assert_eq!(left, [ids[0], ids[2]], "remove leaves other messages alone");
    }
}

#[cfg(test)]
#[path = "conformance_tests.rs"]
mod tests;
