//! [`Suspicion`]: times the silence of a sink's owner, and decides when it is this standby's turn. Does no I/O.

use std::time::Duration;

use tokio::time::Instant;

use crate::id::{ClusterId, Hlc};
use crate::sink::owner::ownership::{OwnerRecord, SinkOwner};
use crate::sink::owner::progress::SinkProgress;
use crate::small_map::SmallMap;

/// The shortest and the longest pause between two reads of the destination's record.
const READ_PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(10));
/// A replica counts as connected for at least this long after its last sign. It sends one each second.
const SHORTEST_HEARING: Duration = Duration::from_secs(3);
/// The wait stops doubling here, at 18 hours for each second of `failover_after`.
const MAX_DOUBLINGS: u32 = 16;

/// What this site knows about another one at one moment.
#[derive(Clone)]
pub(super) struct Contact {
    pub(super) site: ClusterId,
    /// Whether the site counts for `min_replicas`, and has a link to this site or to a relay.
    pub(super) is_replica: bool,
    /// Timestamps that change whenever a write, heartbeat, acknowledgement or report of the site arrives.
    pub(super) signs: [Hlc; 3],
}

/// A time in which this site has had undelivered writes, and has heard nothing from the owner.
struct Silence {
    owner: SinkOwner,
    signs: Option<[Hlc; 3]>,
    since: Instant,
}

/// The first read of a record that has not changed since.
struct FirstRead {
    record: OwnerRecord,
    at: Instant,
    contacts: Vec<Contact>,
}

/// A standby's evidence that the owner is gone.
pub(super) struct Suspicion {
    failover_after: Duration,
    /// The last signs of each site, and when they were first seen.
    last_heard: SmallMap<ClusterId, ([Hlc; 3], Instant)>,
    silence: Option<Silence>,
    first_read: Option<FirstRead>,
    next_read: Option<Instant>,
    /// The number of takeovers since the destination's watermarks last advanced, and those watermarks.
    attempts: (u32, Option<SinkProgress>),
}

impl Suspicion {
    pub(super) fn new(failover_after: Duration) -> Self {
        Self {
            failover_after,
            last_heard: SmallMap::new(),
            silence: None,
            first_read: None,
            next_read: None,
            attempts: (0, None),
        }
    }

    /// Forgets the silence, but not the attempts.
    pub(super) fn dismiss(&mut self) {
        (self.silence, self.first_read, self.next_read) = (None, None, None);
    }

    /// Looks for a sign of the owner, and returns since when there has been none.
    pub(super) fn listen(&mut self, owner: &SinkOwner, contacts: &[Contact], now: Instant) -> Instant {
        for Contact { site, signs, .. } in contacts {
            if self.last_heard.get(site).is_none_or(|(known, _)| known != signs) {
                self.last_heard.insert(site.clone(), (*signs, now));
            }
        }
        let signs = contacts.iter().find(|contact| contact.site == owner.site).map(|contact| contact.signs);
        if self.silence.as_ref().is_some_and(|silence| silence.owner != *owner || silence.signs != signs) {
            self.dismiss();
        }
        self.silence.get_or_insert_with(|| Silence { owner: owner.clone(), signs, since: now }).since
    }

    /// Counts the replicas that were heard within half of `failover_after`. Call [`listen`](Self::listen) first.
    pub(super) fn connected_replicas(&self, contacts: &[Contact], now: Instant) -> usize {
        let patience = SHORTEST_HEARING.max(self.failover_after / 2);
        let is_recent =
            |site: &ClusterId| self.last_heard.get(site).is_some_and(|(_, at)| now - *at <= patience);
        contacts.iter().filter(|contact| contact.is_replica && is_recent(&contact.site)).count()
    }

    pub(super) fn is_read_due(&self, now: Instant) -> bool {
        self.next_read.is_none_or(|next| now >= next)
    }

    /// Notes that a condition for the takeover does not hold, so that the wait starts over.
    pub(super) fn interrupt(&mut self, now: Instant) {
        (self.first_read, self.next_read) = (None, Some(now + self.read_pause()));
    }

    /// Notes a read of the record. Returns whether it has been the same for the whole wait and `turn` more.
    pub(super) fn note_record(
        &mut self,
        record: &OwnerRecord,
        contacts: &[Contact],
        turn: Duration,
        now: Instant,
    ) -> bool {
        let has_advanced = |progress: &SinkProgress| {
            let before = self.attempts.1.as_ref();
            before.is_none_or(|before| before.series != progress.series || !before.reaches(progress))
        };
        if record.progress.as_ref().is_some_and(has_advanced) {
            self.attempts = (0, record.progress.clone());
        }
        let (wait, next_read) =
            (self.failover_after.saturating_mul(1 << self.attempts.0), now + self.read_pause());
        self.first_read.take_if(|first| first.record != *record);
        let new = || FirstRead { record: record.clone(), at: now, contacts: contacts.to_vec() };
        let waited = now - self.first_read.get_or_insert_with(new).at;
        let left = wait.saturating_add(turn).saturating_sub(waited);
        self.next_read =
            Some(if left.is_zero() || left > self.read_pause() { next_read } else { now + left });
        left.is_zero()
    }

    /// Counts the replicas that have been heard since the record was first read. A link alone proves nothing, because
    /// it stays open for a while after the network has begun to drop its packets.
    pub(super) fn live_replicas(&self, contacts: &[Contact]) -> usize {
        let Some(first) = &self.first_read else { return 0 };
        let is_heard = |now: &Contact| {
            !first.contacts.iter().any(|then| then.site == now.site && then.signs == now.signs)
        };
        contacts.iter().filter(|contact| contact.is_replica && is_heard(contact)).count()
    }

    /// Notes a takeover, which doubles the next wait.
    pub(super) fn note_attempt(&mut self) {
        self.attempts.0 = MAX_DOUBLINGS.min(self.attempts.0 + 1);
        self.dismiss();
    }

    fn read_pause(&self) -> Duration {
        (self.failover_after / 4).clamp(READ_PAUSES.0, READ_PAUSES.1)
    }
}
