//! [`Pause`]: the reason why an applier temporarily accepts no pages from a link. Does no I/O.
//!
//! Every acknowledgement repeats the pause until it is over. Both ends therefore report it under the same name, and no
//! extra frame is needed to end it. The credit is 0 meanwhile, unless the pause is for a seed.

use tidewire_core::transport::wire;

/// The names are part of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PauseKind {
    /// The log has no room on the disk.
    DiskFull,
    /// The log takes no groups for another reason.
    LogFailing,
    /// The log is slow to accept a group, because its pending writes are at their limit or the disk is slow.
    LogBusy,
    /// The buffers are full, and the peer's records are waiting for writes from other sites.
    Held,
    /// The process has reached its memory limit. The tree's live data occupies this many bytes.
    MemoryFull(u64),
    /// The tree is receiving or merging a seed. The number rises while that advances.
    Seeding(u64),
}

impl PauseKind {
    /// The name on the wire and in status.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::DiskFull => "disk_full",
            Self::LogFailing => "log_failing",
            Self::LogBusy => "log_busy",
            Self::Held => "held",
            Self::MemoryFull(_) => "memory_full",
            Self::Seeding(_) => wire::SEEDING,
        }
    }
}

/// Why nothing is taken now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pause {
    /// The kind.
    pub(crate) kind: PauseKind,
    /// The reason, for people.
    pub(crate) detail: String,
}

impl Pause {
    pub(crate) fn to_wire(&self) -> wire::Pause {
        let live_bytes = match self.kind {
            PauseKind::MemoryFull(bytes) | PauseKind::Seeding(bytes) => bytes,
            _ => 0,
        };
        wire::Pause { kind: self.kind.name().into(), detail: self.detail.clone(), live_bytes }
    }
}

/// Why the tree takes no groups from any peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Stall {
    /// The log has failed. Received records are kept and retried.
    Failing {
        /// There is no room on the disk.
        full: bool,
        /// The error of the log.
        message: String,
    },
    /// The next records have values, and memory is full. They are kept and retried.
    MemoryFull {
        /// The memory that the tree's live data occupies.
        live_bytes: u64,
        /// The error of the tree.
        message: String,
    },
    /// A call of the log has not been answered for long.
    Busy,
}

impl Stall {
    /// The message for peers.
    pub(crate) fn pause(&self) -> Pause {
        match self {
            Self::Failing { full: true, message } => {
                Pause { kind: PauseKind::DiskFull, detail: message.clone() }
            }
            Self::Failing { full: false, message } => {
                Pause { kind: PauseKind::LogFailing, detail: message.clone() }
            }
            Self::MemoryFull { live_bytes, message } => {
                Pause { kind: PauseKind::MemoryFull(*live_bytes), detail: message.clone() }
            }
            Self::Busy => Pause {
                kind: PauseKind::LogBusy,
                detail: "the receiver's log is saturated or slow".to_owned(),
            },
        }
    }
}

/// Returns the reason to pause a link, if any: the log is busy or failing, or the buffers are full of records that are
/// waiting for other sites.
pub(crate) fn pause(stall: Option<&Stall>, credit: u64, held_bytes: u64) -> Option<Pause> {
    let buffer_full = || Pause {
        kind: PauseKind::Held,
        detail: format!("the buffer is full, and {held_bytes} bytes are waiting for writes from other sites"),
    };
    stall.map(Stall::pause).or_else(|| (credit == 0 && held_bytes > 0).then(buffer_full))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_names_the_nearest_cause_and_none_is_none() {
        let full = Stall::Failing { full: true, message: "no space".into() };
        let failing = Stall::Failing { full: false, message: "broken".into() };
        let kind = |stall, credit, held| pause(stall, credit, held).map(|pause| pause.kind);
        assert_eq!(kind(Some(&full), 0, 7), Some(PauseKind::DiskFull));
        assert_eq!(kind(Some(&failing), 0, 0), Some(PauseKind::LogFailing));
        assert_eq!(kind(Some(&Stall::Busy), 0, 7), Some(PauseKind::LogBusy));
        assert_eq!(kind(None, 0, 7), Some(PauseKind::Held));
        assert_eq!(kind(None, 1, 7), None, "there is room");
        assert_eq!(kind(None, 0, 0), None, "what came is on its way into the log");
    }
}
