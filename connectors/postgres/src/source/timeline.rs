//! [`Timeline`]: the branch of the server's history that the position belongs to.
//!
//! A promoted standby and a database that was restored to a point in time start a new timeline. Its log continues at the
//! fork, so it reuses the LSNs of everything that the old timeline had after that point. A position past the fork
//! therefore includes transactions that no longer exist, and would skip others.

use bytes::{BufMut as _, Bytes};
use serde::{Deserialize, Serialize};
use tidewire_source::SourceError;

use super::RESET_ADVICE;
use super::position::{Lsn, Position};
use super::wire::{Cursor, ReplicationConnection, malformed};

const FORMAT: u8 = 1;
/// The size of an encoded timeline. The [tables](super::ledger::StoredTables) follow it in the same key.
pub(super) const TIMELINE_BYTES: usize = 21;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Timeline {
    pub(super) system: u64,
    pub(super) id: u32,
    /// Where it forked from its parent, or zero if that is unknown. Servers that are promoted independently choose the
    /// same ID.
    pub(super) start: Lsn,
}

/// The ancestors of a timeline from the oldest on, each with the point at which the next one forked from it.
pub(super) type History = Vec<(u32, Lsn)>;

impl Timeline {
    pub(super) fn encode(self) -> Bytes {
        let mut bytes = vec![FORMAT];
        bytes.put_u64(self.system);
        bytes.put_u32(self.id);
        bytes.put_u64(self.start.0);
        bytes.into()
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, SourceError> {
        let read = |cursor: &mut Cursor<'_>| match cursor.u8()? {
            FORMAT => Ok(Self { system: cursor.u64()?, id: cursor.u32()?, start: Lsn(cursor.u64()?) }),
            _ => Err(malformed()),
        };
        read(&mut Cursor(bytes)).map_err(|_| {
            SourceError::halt(format!("the stored timeline was written by a newer version; {RESET_ADVICE}"))
        })
    }

    /// Checks that `current` has everything that this timeline had before `reached`. `history` is that of `current`, or
    /// the reason why the server does not provide it.
    pub(super) fn check_continued_by(
        self,
        current: Self,
        history: &Result<History, String>,
        reached: Lsn,
    ) -> Result<(), String> {
        let (old, new) = (self.id, current.id);
        let may_start_at = |start: Lsn| start == self.start || start.min(self.start) == Lsn::default();
        let unrelated =
            || format!("its timeline {new} does not continue timeline {old}, which the source has read");
        if old == new {
            return if may_start_at(current.start) { Ok(()) } else { Err(unrelated()) };
        }
        let history = history.as_ref().map_err(|refusal| {
            format!(
                "it has changed from timeline {old} to {new}, and does not say at which point ({refusal})"
            )
        })?;
        let index = history.iter().position(|(id, _)| *id == old).ok_or_else(unrelated)?;
        if !may_start_at(end_of(&history[..index])) {
            return Err(unrelated());
        }
        let fork = history[index..].iter().map(|(_, fork)| *fork).min().unwrap_or_default();
        if reached > fork {
            return Err(format!(
                "its timeline {new} forks from timeline {old} at {fork}, but the source has read up to {reached}"
            ));
        }
        Ok(())
    }
}

fn end_of(history: &[(u32, Lsn)]) -> Lsn {
    history.last().map(|(_, fork)| *fork).unwrap_or_default()
}

/// Parses a history file. Each line has a timeline, an LSN and a reason, unless it is empty or a comment.
pub(super) fn parse_history(text: &str) -> Result<History, SourceError> {
    let parse = |line: &str| {
        let mut fields = line.split_whitespace();
        let id = fields.next().and_then(|id| id.parse().ok()).ok_or_else(malformed)?;
        Ok((id, Lsn::parse(fields.next().unwrap_or_default())?))
    };
    text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')).map(parse).collect()
}

/// Checks that the server behind `connection` continues from the position, and notes its timeline. A position that an
/// older version has stored without a timeline adopts the current one.
pub(super) async fn verify(
    connection: &mut ReplicationConnection,
    position: &Position,
    timeline: &mut Timeline,
) -> Result<(), SourceError> {
    let (system, stored) = (position.system, *timeline);
    let identity = connection.query("IDENTIFY_SYSTEM").await?;
    let [found_system, id, ..] = &identity[..] else { return Err(malformed()) };
    if found_system.parse() != Ok(system) {
        return Err(SourceError::retry("two connections to url have reached different PostgreSQL servers"));
    }
    let id: u32 = id.parse().map_err(|_| malformed())?;
    let history = match id {
        1 => Ok(History::new()),
        _ => match connection.try_query(&format!("TIMELINE_HISTORY {id}")).await? {
            Ok(row) => Ok(parse_history(row.get(1).ok_or_else(malformed)?)?),
            Err(refusal) => Err(refusal),
        },
    };
    let current = Timeline { system, id, start: history.as_deref().map(end_of).unwrap_or_default() };
    if stored.system == system && stored.id != 0 {
        stored.check_continued_by(current, &history, position.reached()).map_err(|reason| {
            SourceError::halt(format!(
                "PostgreSQL has failed over or been restored, and the tree may differ from its tables: {reason}; \
                 {RESET_ADVICE}"
            ))
        })?;
    }
    *timeline = current;
    Ok(())
}
