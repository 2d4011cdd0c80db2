//! [`Beginning`]: where a sink starts when its runner has acquired the lease.

use std::sync::Arc;

use super::lease::Lease;
use super::restored_log::RestoredLog;
use super::{Running, SinkRunner};
use crate::contract::Start;
use crate::cursors::{StoredSink, consumer_of};
use crate::error::Error;
use crate::feed::Cursor;
use crate::id::{Lsn, SeedNumber};
use crate::sink::findings::stored_promise_key;
use crate::sink::pump::fill::Fill;

/// The start position of a run and the sink's state there.
pub(super) struct Beginning {
    pub(super) from: Cursor,
    pub(super) fill: Fill,
    pub(super) known: StoredSink,
    /// Whether `known` was stored already.
    pub(super) was_known: bool,
    pub(super) restored: Option<RestoredLog>,
}

impl Running {
    /// Loads the stored position and state, or determines the first position of a new sink.
    pub(super) async fn beginning(&self, lease: &Lease) -> Result<Beginning, Error> {
        let SinkRunner { tree, name, log, cursors, random, leases, .. } = &self.runner;
        let (consumer, restored) = (consumer_of(name), leases.restored_log(tree, name).await?);
        let stored = cursors.register(&consumer).await?;
        let was_known = cursors.sink(&consumer).is_some();
        let known = match cursors.sink(&consumer) {
            Some(known) => known,
            None => {
                // Older versions stored only the position, so the destination's state is unknown.
                let unseen = stored.is_some_and(|stored| stored.lsn > Lsn::ZERO);
                let known = StoredSink { unseen, ..StoredSink::begun(random) };
                // Store the instance first, so that an interrupted start keeps the same one.
                cursors.describe_sink(&consumer, known.clone(), Some(lease.fence())).await?;
                known
            }
        };
        self.board
            .findings
            .load(&leases.meta().get(&stored_promise_key(tree, name)).await?.unwrap_or_default());
        self.board.findings.set_location(&leases.meta(), stored_promise_key(tree, name));
        self.board.findings.begin(known.instance, restored.is_some());
        let (from, fill) = match stored {
            Some(stored) => (stored, self.fill(None)),
            None if known.resnapshot => {
                // Deliver a snapshot of the whole tree and skip all older records.
                let (seed, end) = (log.seeded(), log.end());
                (end, Fill { seed, ..self.fill(Some(end.lsn.max(Lsn::ZERO.next()))) })
            }
            None => self.first_position(lease).await?,
        };
        Ok(Beginning { from, fill, known, was_known, restored })
    }

    /// Returns the first position of a new sink and the snapshot rows that it needs.
    async fn first_position(&self, lease: &Lease) -> Result<(Cursor, Fill), Error> {
        let SinkRunner { name, log, cursors, settings, .. } = &self.runner;
        let consumer = consumer_of(name);
        // The sink is already registered, so the log cannot be trimmed past the position chosen here.
        let start = match settings.start {
            Start::Beginning => {
                // A seed may have deleted keys that older records set, and the tombstones may be gone. A seeded tree
                // therefore starts with a snapshot. Read the seed number first, so that a seed that arrives in between
                // is delivered separately.
                let seed = log.seeded();
                let first = if seed > SeedNumber::ZERO { log.end() } else { log.first() };
                if first.lsn > Lsn::ZERO {
                    // No position is stored until the sink has the rows that precede it.
                    return Ok((first, Fill { seed, ..self.fill(Some(first.lsn)) }));
                }
                first
            }
            Start::Now | Start::At(_) => {
                let first = log.first();
                let now = if self.now.lsn < first.lsn { first } else { self.now };
                cursors.store_filled(&consumer, log.seeded(), lease.fence()).await?;
                if let Start::At(cursor) = settings.start { cursor } else { now }
            }
        };
        cursors.store(&consumer, start, lease.fence()).await?;
        Ok((start, self.fill(None)))
    }

    fn fill(&self, below: Option<Lsn>) -> Fill {
        let board = self.board.clone();
        let seed = self.runner.cursors.filled(&consumer_of(&self.runner.name));
        Fill { seed, below, on_filled: Arc::new(move |seed| board.filled(seed)) }
    }
}
