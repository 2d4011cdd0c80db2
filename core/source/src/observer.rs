//! [`SourceObserver`]: reads the site records of a source on behalf of a sink. Does no I/O.

use bytes::Bytes;
use tidewire_core::id::ClusterId;
use tidewire_core::small_map::SmallMap;

use crate::ownership::Ownership;
use crate::record::SiteRecord;

/// The records of all sites that have run a source, as seen from any site.
#[derive(Clone, Debug)]
pub struct SourceObserver(Ownership);

impl SourceObserver {
    /// Creates an observer on the site `here` that knows no records.
    pub fn new(here: ClusterId) -> Self {
        // With an owner, the records of other sites count too.
        let configured = Some(here.clone());
        Self(Ownership { here, configured, records: SmallMap::new(), heard: SmallMap::new() })
    }

    /// Replaces or removes the record of a site. Returns false if it is damaged or from a newer version.
    #[must_use]
    pub fn set(&mut self, site: &ClusterId, record: Option<Bytes>) -> bool {
        match record.map(SiteRecord::decode) {
            Some(None) => return false,
            Some(Some(record)) => self.0.records.insert(site.clone(), record),
            None => self.0.records.remove(site),
        };
        true
    }

    /// Returns the position that counts, or `None` before the first one and after a reset.
    pub fn position(&self) -> Option<&Bytes> {
        self.0.current()?.1.position.as_ref()
    }

    /// Returns the epoch of the position that counts.
    pub fn epoch(&self) -> Option<u32> {
        self.0.current()?.1.active
    }

    /// Returns the epoch in which a record's position was written.
    pub fn epoch_of(record: Bytes) -> Option<u32> {
        SiteRecord::decode(record)?.active
    }

    /// Returns the position in a record.
    pub fn position_of(record: Bytes) -> Option<Bytes> {
        SiteRecord::decode(record)?.position
    }

    /// Returns the number of [batches](Self::batches) in a record.
    pub fn batches_of(record: Bytes) -> Option<u64> {
        Some(SiteRecord::decode(record)?.batches)
    }

    /// Returns the number of batches with changes that a site has written. Each record raises it by at most one.
    pub fn batches(&self, site: &ClusterId) -> u64 {
        self.0.records.get(site).map_or(0, |record| record.batches)
    }

    /// Returns a former owner with batches that the current position does not account for.
    pub fn late_site(&self) -> Option<&ClusterId> {
        self.0.late_site()
    }

    /// Returns whether several sites have written batches independently, because the source has no owner.
    pub fn has_independent_writers(&self) -> bool {
        self.epoch() == Some(0) && self.0.records.values().filter(|record| record.batches > 0).count() > 1
    }

    /// Encodes the record of a site that runs the source in `epoch`, and accounts for `inherited` batches of others.
    #[cfg(any(test, feature = "test-util"))]
    pub fn sample_record(epoch: u32, batches: u64, inherited: &[(ClusterId, u64)], position: Bytes) -> Bytes {
        let inherited = inherited.iter().map(|(site, batches)| (site.tag().get(), *batches)).collect();
        let (active, position) = (Some(epoch), Some(position));
        SiteRecord { claimed: epoch, active, batches, inherited, position, ..SiteRecord::default() }.encode()
    }
}
