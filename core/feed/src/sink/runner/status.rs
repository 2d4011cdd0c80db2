//! [`SinkStatus`]: the status of a sink.

use crate::feed::Cursor;

/// The state of a sink.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SinkState {
    /// The sink is waiting for its lease or reading the destination's position.
    Starting,
    /// The sink is delivering changes.
    Running,
    /// Everything in the log is durable at the destination.
    CaughtUp,
    /// A run failed, and the sink is waiting to retry.
    BackingOff,
    /// The destination has not responded within [`stall_after`](crate::sink::SinkSettings::stall_after).
    Stalled,
    /// The sink stopped on an error that an operator must fix.
    Halted,
    /// An operator paused the sink. The log is still retained for it.
    Paused,
    /// The sink has stopped permanently.
    Stopped,
}

impl SinkState {
    /// Returns the name of the state as it appears in the status.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Running => "running",
            Self::CaughtUp => "caught_up",
            Self::BackingOff => "backing_off",
            Self::Stalled => "stalled",
            Self::Halted => "halted",
            Self::Paused => "paused",
            Self::Stopped => "stopped",
        }
    }
}

/// The status of a sink.
#[derive(Clone, Debug, PartialEq)]
pub struct SinkStatus {
    /// The type of the sink, from [`Sink::kind`](crate::sink::Sink::kind).
    pub kind: &'static str,
    /// The current state.
    pub state: SinkState,
    /// The reason for the state, if it needs an explanation.
    pub reason: Option<String>,
    /// The number of log records that are not yet durable at the destination.
    pub lag_entries: u64,
    /// The size of those records in the log, in bytes.
    pub lag_bytes: u64,
    /// The age of the oldest of those records by this site's wall clock. If its timestamp is unknown, this is the time
    /// since the lag was first observed.
    pub lag_seconds: f64,
    /// The position up to which the destination is durable, or `None` if it is not known yet.
    pub durable: Option<Cursor>,
    /// The last durable position that this site has stored.
    pub checkpoint: Option<Cursor>,
    /// The number of records that became durable since this process started.
    pub delivered: u64,
    /// The number of consecutive failed runs.
    pub failures: u32,
    /// When a sink that is backing off or halted retries automatically, in milliseconds since 1970.
    pub next_try_ms: Option<u64>,
    /// The number of dead letters.
    pub dead_letters: u64,
    /// The number of bytes that are written to the sink but not yet durable.
    pub buffered: u64,
    /// The limit for `buffered`.
    pub buffer_budget: u64,
}
