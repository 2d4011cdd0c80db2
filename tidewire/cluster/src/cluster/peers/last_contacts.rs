//! [`LastContacts`]: stores when each peer that may be away was last heard from. Otherwise a hub that restarts every week
//! would never report a shop that has been dead for a month.
//!
//! Backups omit these times, because every shop would look overdue after the restore of an old one.

use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::error::Error;
use tidewire_core::meta::{MetaChange, MetaStore, keys};
use tidewire_core::small_map::SmallMap;

use super::links::Links;
use crate::status::{PeerState, PeerStatus};

/// How often the contact with a connected peer is stored.
const STORE_EVERY: Duration = Duration::from_hours(1);
/// A link's time is computed from its age, so it differs a little between two samples.
const JITTER_MS: u64 = 1_000;

/// The stored times by peer, in milliseconds since the Unix epoch.
#[derive(Default)]
pub(super) struct LastContacts {
    stored: Mutex<SmallMap<String, u64>>,
    /// Held during a change, so that a removed peer is not stored again.
    turn: tokio::sync::Mutex<()>,
}

impl LastContacts {
    /// Reads the stored times. One in the future is ignored, because it would hide an absence.
    pub(super) async fn load(&self, meta: &dyn MetaStore, now_ms: u64) -> Result<(), Error> {
        let prefix = keys::LAST_CONTACT.prefix();
        let times = meta.list(prefix).await?.into_iter().filter_map(|(key, value)| {
            let heard_ms: u64 = str::from_utf8(&value).ok()?.parse().ok()?;
            (heard_ms <= now_ms).then(|| (key[prefix.len()..].to_owned(), heard_ms))
        });
        *self.stored.lock() = times.collect();
        Ok(())
    }

    /// Gives the stored time to each link that has carried nothing in this run.
    pub(super) fn add_status(&self, links: &mut [PeerStatus]) {
        let stored = self.stored.lock();
        for link in links.iter_mut().filter(|link| link.last_ack.is_none() && link.mailbox.is_none()) {
            link.last_ack = stored.get(&link.id).copied();
        }
    }

    /// Forgets a removed peer, because another site may take its name.
    pub(super) async fn forget(&self, meta: &dyn MetaStore, peer: &str) -> Result<(), Error> {
        let _turn = self.turn.lock().await;
        let change = self.stored.lock().contains_key(peer).then(|| (peer.to_owned(), None));
        self.store(meta, Vec::from_iter(change)).await
    }

    /// Sets or removes times in one commit.
    async fn store(&self, meta: &dyn MetaStore, times: Vec<(String, Option<u64>)>) -> Result<(), Error> {
        if times.is_empty() {
            return Ok(());
        }
        let change = |(peer, heard_ms): &(String, Option<u64>)| match heard_ms {
            Some(heard_ms) => MetaChange::put(keys::LAST_CONTACT.of(peer), heard_ms.to_string()),
            None => MetaChange::delete(keys::LAST_CONTACT.of(peer)),
        };
        meta.commit(times.iter().map(change).collect()).await?;
        let mut stored = self.stored.lock();
        for (peer, heard_ms) in times {
            match heard_ms {
                Some(heard_ms) => stored.insert(peer, heard_ms),
                None => stored.remove(&peer),
            };
        }
        Ok(())
    }
}

impl Links {
    /// Stores the contacts that are due.
    pub(super) async fn store_last_contacts(&self) -> Result<(), Error> {
        let _turn = self.last_contacts.turn.lock().await;
        let (expected, mut due) = (self.expected_absences(), Vec::new());
        if expected.is_empty() && self.last_contacts.stored.lock().is_empty() {
            return Ok(());
        }
        for links in self.status().chunk_by(|one, other| one.id == other.id) {
            let (peer, heard_ms) = (&links[0].id, links.iter().filter_map(|link| link.last_ack).max());
            let is_absent = links.iter().all(|link| link.state == PeerState::Connecting);
            let stored_ms = self.last_contacts.stored.lock().get(peer).copied();
            match (expected.get(peer), heard_ms) {
                (Some(&expect_every), Some(heard_ms))
                    if stored_ms
                        .is_none_or(|stored_ms| is_due(stored_ms, heard_ms, is_absent, expect_every)) =>
                {
                    due.push((peer.clone(), Some(heard_ms)));
                }
                // Without `expect_every`, the time would no longer be kept current.
                (None, _) if stored_ms.is_some() => due.push((peer.clone(), None)),
                _ => {}
            }
        }
        self.last_contacts.store(self.context.meta.as_ref(), due).await
    }
}

/// Returns whether a contact must replace the stored one.
///
/// All connected peers are stored at the full hour, so that they share a commit. With a short `expect_every`, they are
/// stored more often, or a peer that was connected until a restart would be overdue right after it.
fn is_due(stored_ms: u64, heard_ms: u64, is_absent: bool, expect_every: Duration) -> bool {
    let period_ms = (STORE_EVERY.min(expect_every / 2).as_millis() as u64).max(1);
    heard_ms.abs_diff(stored_ms) > JITTER_MS && (is_absent || heard_ms / period_ms != stored_ms / period_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_contact_is_stored_when_it_ends_and_otherwise_once_in_each_period() {
        let (minute, week) = (60_000, Duration::from_hours(7 * 24));
        for (heard_ms, is_absent, expect_every, is_wanted) in [
            (59 * minute, false, week, false),
            (60 * minute, false, week, true),
            (2 * minute, true, week, true),
            (minute + 3, true, week, false),
            (4 * minute, false, Duration::from_mins(10), false),
            (5 * minute, false, Duration::from_mins(10), true),
        ] {
            assert_eq!(is_due(minute, heard_ms, is_absent, expect_every), is_wanted, "at {heard_ms} ms");
        }
    }
}
