//! Protects the work of an heir from a former home that returns.
//!
//! The cluster tells the former home of each takeover before their copies exchange anything. If this copy has already
//! changed the inherited work, it is late. Otherwise it leaves that work alone until the takeover itself has arrived.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use crate::causal::VersionVector;
use crate::error::{Error, ErrorKind};
use crate::id::Version;
use crate::tree::streams::keys::{self, Part};
use crate::tree::streams::methods::StreamAdmin;
use crate::tree::streams::rules::rule_for;

/// The writes of heirs that this site has heard of and may still lack.
#[derive(Debug, Default)]
pub(in crate::tree::streams) struct AwaitedHeirs {
    /// Spares most calls the lock. It changes only while `writes` is locked.
    is_waiting: AtomicBool,
    writes: Mutex<VersionVector>,
}

impl StreamAdmin<'_> {
    /// Keeps this site from completing and removing items until it has these writes of its heirs.
    pub fn await_heirs(self, writes: &VersionVector) {
        let heirs = &self.streams.awaited_heirs;
        let mut awaited = heirs.writes.lock();
        awaited.join(writes);
        heirs.is_waiting.store(!awaited.is_empty(), Ordering::Release);
    }

    /// Fails while this site does not know which of its streams and consumers an heir has taken over.
    pub(in crate::tree) fn check_knows_heirs(self) -> Result<(), Error> {
        let heirs = &self.streams.awaited_heirs;
        if !heirs.is_waiting.load(Ordering::Acquire) {
            return Ok(());
        }
        let received = self.tree.past_seals(self.tree.seen_now());
        let awaited = heirs.writes.lock();
        if received.covers(&awaited) {
            heirs.is_waiting.store(false, Ordering::Release);
            return Ok(());
        }
        let message = "another site has taken over streams or consumers of this site, and its writes have not arrived \
                       yet; try again when `tidewire status` shows that this site has caught up";
        Err(Error::new(ErrorKind::Unavailable, message))
    }

    /// Returns whether this site has removed items after `last_write`, from a stream that an heir has continued since.
    pub fn has_removed_inherited_items(
        self,
        last_write: Version,
        is_inherited: &dyn Fn(&str) -> bool,
    ) -> bool {
        let state = self.tree.0.applied.read();
        let mut removals = state.range_tombstones().iter().filter(|(.., removal)| {
            removal.version.origin == last_write.origin && removal.version.hlc > last_write.hlc
        });
        removals.any(|(start, ..)| {
            let Some((path, epoch, rest)) = keys::parse(start) else { return false };
            // The heir trims the same items by their age, or once they are consumed.
            let is_shared_trim = rest.first() == Some(&(Part::Item as u8))
                && rule_for(&self.tree.0.limits.stream_rules, path)
                    .is_some_and(|rule| rule.max_bytes.is_none());
            epoch.begun <= last_write.hlc && is_inherited(path) && !is_shared_trim
        })
    }
}
