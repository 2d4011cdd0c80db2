//! [`HomeLink`]: sends the commands of one connection to a home, and tracks which of them it has answered.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, BytesMut};
use tidewire_core::id::ClusterId;
use tokio::io::{AsyncWrite, DuplexStream};
use tokio::time::{Instant, Sleep, sleep};
use tokio_util::io::poll_read_buf;

use super::greeting::{Greeting, UPDATE};
use super::report::Report;
use super::tunnel::{PART_BYTES, SMALL_PART_BYTES, TunnelControl};
use crate::commands::{Command, flags};
use crate::memory::MemoryShare;
use crate::protocol::{Args, ReplyWriter};

/// The reason why a link delivers no more replies.
pub(crate) enum LinkEnd {
    Closed,
    /// The home is silent, and owes only the replies to this many reads.
    Silent(usize),
}

/// A link on which the home has accepted a connection. Its database and its rights never change.
pub(crate) struct HomeLink {
    pub(super) home: ClusterId,
    /// The session as the home knows it.
    pub(super) greeting: Greeting,
    /// The last report, whose length counts down as the replies arrive.
    pub(crate) report: Report,
    /// Whether one of the unanswered commands can block.
    pub(crate) may_block: bool,
    /// Set to end the commands, which also cancels a blocked one.
    pub(crate) is_ending: bool,
    stream: DuplexStream,
    control: Arc<TunnelControl>,
    incoming: BytesMut,
    outgoing: ReplyWriter,
    outgoing_share: MemoryShare,
    /// The bytes of `outgoing` that the tunnel has taken, and the size of all earlier commands.
    taken: usize,
    sent: u64,
    /// The number of unanswered commands and the time of the first, if all only read and no reply has begun.
    reads: Option<(usize, Instant)>,
    patience: Duration,
    timer: Pin<Box<Sleep>>,
}

impl HomeLink {
    pub(super) fn new(
        home: ClusterId,
        greeting: Greeting,
        stream: DuplexStream,
        control: Arc<TunnelControl>,
        outgoing_share: MemoryShare,
        patience: Duration,
    ) -> Self {
        Self {
            home,
            greeting,
            report: Report::default(),
            may_block: false,
            is_ending: false,
            stream,
            control,
            incoming: BytesMut::new(),
            outgoing: ReplyWriter::default(),
            outgoing_share,
            taken: 0,
            sent: 0,
            reads: None,
            patience,
            timer: Box::pin(sleep(patience)),
        }
    }

    /// Whether every command has its reply, so that the report is current.
    pub(crate) fn is_settled(&self) -> bool {
        let Report { length, answered, .. } = self.report;
        length == 0 && answered == self.sent && self.outgoing.as_bytes().is_empty()
    }

    pub(crate) fn has_room(&self) -> bool {
        self.outgoing.as_bytes().len() < PART_BYTES
    }

    /// Whether the link is broken or silent, and a new one can replace it without the client noticing.
    pub(crate) fn needs_replacing(&self) -> bool {
        self.is_settled()
            && !self.report.has(Report::STATEFUL)
            && (self.is_ending
                || self.control.ended.is_cancelled()
                || self.control.heard.lock().elapsed() > self.patience)
    }

    /// Queues a command of the client, or a piece of an oversized one.
    pub(crate) fn send(&mut self, command: Option<&Command>, args: Args<'_>) {
        let blocks = command.is_some_and(|command| command.has(flags::BLOCKING));
        let only_reads = command.is_some_and(|command| {
            command.has(flags::READONLY) || matches!(command.name, "ping" | "echo" | "info")
        });
        // A password gets this far only where the home refuses it, such as in a transaction.
        let is_password = |index| {
            (index > 0 && args.is(0, "auth"))
                || (index > 2 && args.is(0, "hello") && args.is(index - 2, "auth"))
        };
        if args.is_empty() {
            self.outgoing.append_committed(args.bytes);
        } else if args.is(0, UPDATE) {
            // Only this site may send an update. The home answers an empty name as an unknown command.
            self.queue([""].iter());
        } else {
            // The parser has unquoted an inline command in place, so the command is encoded again.
            self.queue(
                args.iter().enumerate().map(|(index, word)| if is_password(index) { &[] } else { word }),
            );
        }
        self.may_block |= blocks;
        self.reads = self.reads.filter(|_| only_reads && !blocks).map(|(count, since)| (count + 1, since));
    }

    pub(super) fn queue(&mut self, words: impl ExactSizeIterator<Item = impl AsRef<[u8]>>) {
        if self.is_settled() {
            self.may_block = false;
            self.reads = (!self.report.has(Report::STATEFUL)).then(|| (0, Instant::now()));
        }
        self.outgoing.array(words.len());
        for word in words {
            self.outgoing.begin();
            self.outgoing.bulk(word);
        }
        self.outgoing_share.resize(self.outgoing.as_bytes().len());
    }

    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        while let rest @ [_, ..] = &self.outgoing.as_bytes()[self.taken..] {
            // A failure shows as the end of the replies.
            self.taken += ready!(Pin::new(&mut self.stream).poll_write(cx, rest)).unwrap_or(rest.len());
        }
        self.sent += std::mem::take(&mut self.taken) as u64;
        self.outgoing.clear();
        self.outgoing_share.resize(0);
        if self.is_ending { Pin::new(&mut self.stream).poll_shutdown(cx).map(drop) } else { Poll::Ready(()) }
    }

    /// Sends the queued commands, and completes when something has arrived. Replies are added to `reply`.
    pub(crate) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        reply: &mut ReplyWriter,
    ) -> Poll<Result<(), LinkEnd>> {
        let _sending = self.poll_send(cx);
        self.incoming.reserve(self.report.length.clamp(SMALL_PART_BYTES, PART_BYTES));
        match poll_read_buf(Pin::new(&mut self.stream), cx, &mut self.incoming) {
            Poll::Ready(Ok(1..)) => {}
            Poll::Ready(_) => return Poll::Ready(Err(LinkEnd::Closed)),
            Poll::Pending => return self.poll_silence(cx).map(Err),
        }
        loop {
            let length = self.report.length.min(self.incoming.len());
            reply.append_committed(&self.incoming[..length]);
            self.incoming.advance(length);
            self.report.length -= length;
            self.reads.take_if(|_| length > 0);
            if self.incoming.len() < Report::BYTES {
                return Poll::Ready(Ok(()));
            }
            self.report = Report::decode(&mut self.incoming);
        }
    }

    fn poll_silence(&mut self, cx: &mut Context<'_>) -> Poll<LinkEnd> {
        let Some((count, since)) = self.reads.filter(|_| !self.is_settled()) else { return Poll::Pending };
        self.timer.as_mut().reset(since.max(*self.control.heard.lock()) + self.patience);
        self.timer.as_mut().poll(cx).map(|()| LinkEnd::Silent(count))
    }
}

impl Drop for HomeLink {
    fn drop(&mut self) {
        self.control.ended.cancel();
    }
}
