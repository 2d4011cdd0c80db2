//! [`WriteTimes`]: a cache of the write times of log positions, used to compute the lag of the log's readers.
//!
//! A status request never waits for the disk. For a position that is not in memory, it gets an estimate from the log's
//! index, and the group is read in the background for the next request.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::runtime::Handle;

use crate::id::{Hlc, Lsn};
use crate::record::Group;
use crate::tree::handle::Tree;

/// The maximum number of cached positions.
const KEPT: usize = 1_024;
/// The maximum number of concurrent background reads.
const READS: usize = 16;

/// The requested positions, oldest request first. The time is `None` while the group is being read.
pub(super) type WriteTimes = Mutex<VecDeque<(Lsn, Option<Hlc>)>>;

fn first_hlc(groups: &[Arc<Group>]) -> Option<Hlc> {
    Some(groups.first()?.blocks().first()?.block.first_hlc())
}

impl Tree {
    /// Returns the HLC of the first group that ends after `lsn`. Until that group has been read, returns the HLC of a
    /// later group as an estimate.
    pub(crate) fn written_at(&self, lsn: Lsn) -> Option<Hlc> {
        let (applied, bounds) = (&self.0.applied, self.bounds());
        let lsn = Some(lsn.max(bounds.first)).filter(|lsn| *lsn < bounds.next)?;
        if let Some(groups) = applied.log.recent(lsn, 1) {
            return first_hlc(&groups);
        }
        let known = applied.write_times.lock().iter().find(|(at, _)| *at == lsn).map(|(_, hlc)| *hlc);
        if known.is_none() {
            self.read_write_time(lsn);
        }
        known.flatten().or_else(|| self.0.storage.hlc_near(lsn))
    }

    fn read_write_time(&self, lsn: Lsn) {
        let mut times = self.0.applied.write_times.lock();
        if Handle::try_current().is_err() || times.iter().filter(|(_, hlc)| hlc.is_none()).count() >= READS {
            return;
        }
        if times.len() >= KEPT {
            times.pop_front();
        }
        times.push_back((lsn, None));
        drop(times);
        let (applied, stop) = (self.0.applied.clone(), self.0.tasks.stop_token());
        self.0.tasks.spawn("read the time of a write", async move {
            // If the read fails, the log's reader reports the error, and the next request tries again.
            let groups = stop.run_until_cancelled(applied.log.read(lsn, 1)).await.and_then(Result::ok);
            let hlc = groups.and_then(|groups| first_hlc(&groups));
            let mut times = applied.write_times.lock();
            times.retain(|(at, _)| *at != lsn);
            times.extend(hlc.is_some().then_some((lsn, hlc)));
        });
    }
}
