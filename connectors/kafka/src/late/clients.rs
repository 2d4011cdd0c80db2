//! [`AbandonedClients`]: counts the at-least-once clients that may have left requests unconfirmed. The count is a note
//! of the sink, so it outlasts the process, unlike the keys of those requests.

use tidewire_core::sink::SinkContext;

/// The name of the note with the count since the last `sinks accept`.
const COUNT: &str = "abandoned";
/// The name of the note that says whether the last client may have unconfirmed requests. A crash leaves it set.
const SENDING: &str = "sending";

#[derive(Debug, Default)]
pub(super) struct AbandonedClients {
    count: u64,
    /// Whether another process has repeated the requests of one of them, so that this one does not know their keys.
    has_unknown_keys: bool,
    /// Whether a run of this process has directly followed one of them.
    follows_one: bool,
}

impl AbandonedClients {
    /// Begins a run, and counts the previous client unless all its requests were confirmed.
    pub(super) fn begin(&mut self, ctx: &SinkContext, is_exactly_once: bool) {
        let stored = ctx.findings.note(COUNT).filter(|_| !ctx.restart.is_accepted);
        let earlier = stored.and_then(|count| count.parse::<u64>().ok()).unwrap_or(0);
        let was_sending = ctx.findings.note(SENDING).as_deref() == Some("yes");
        self.has_unknown_keys |= earlier > self.count;
        self.follows_one |= was_sending;
        self.count = earlier.saturating_add(u64::from(was_sending));
        ctx.findings.set_note(COUNT, Some(&self.count.to_string()));
        Self::note_sending(ctx, !is_exactly_once);
    }

    pub(super) fn note_sending(ctx: &SinkContext, is_sending: bool) {
        // A standby would keep a note that the owner removes.
        ctx.findings.set_note(SENDING, Some(if is_sending { "yes" } else { "no" }));
    }

    pub(super) fn exist(&self) -> bool {
        self.count > 0
    }

    /// Whether an unreadable message may be a late request with unknown keys. After a crash, the messages that precede
    /// the run's own are expected: the previous client sent them after its last checkpoint.
    pub(super) fn may_have_sent(&self, follows_own: bool) -> bool {
        self.has_unknown_keys && (follows_own || !self.follows_one)
    }
}
