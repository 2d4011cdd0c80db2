//! Reads and deletes the stored state of a source, which need not be running.

use bytes::Bytes;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::ownership::HEARING_PATIENCE;
use tidewire_core::record::Mutation;
use tidewire_core::tree::{COLLECTED, PositionName, SourceKeys};
use tokio::time::timeout;

use crate::host::SourceHost;
use crate::ownership::Ownership;
use crate::record::SiteRecord;
use crate::slot::StoredSource;

/// The number of marks that one write deletes when a source is removed.
const MARKS_AT_ONCE: usize = 500;

impl SourceHost {
    /// Returns the stored state of a source whose `owner` setting is `configured`.
    ///
    /// # Errors
    /// Fails if the state cannot be read, or the tree may not have received it yet.
    pub fn stored(&self, name: &str, configured: Option<&ClusterId>) -> Result<StoredSource, Error> {
        match self.tree().source_access().check_source_writable() {
            // A site that holds only some keys has never run the source.
            Err(error) if error.kind() != ErrorKind::Refused => return Err(error),
            _ => {}
        }
        let ownership = self.ownership(name, configured)?;
        let (current, owner) = (ownership.current(), ownership.owner());
        let other_owner = owner.map(|owner| owner.site).filter(|site| site != self.here());
        let is_missing = |site: &ClusterId| {
            !ownership.heard.contains_key(site)
                && ownership.records.get(site).is_some_and(|record| !record.is_released)
        };
        Ok(StoredSource {
            position: current.and_then(|(_, record)| record.position.clone()),
            timeline: current.and_then(|(site, _)| self.timeline(name, site)).unwrap_or_default(),
            is_owner_missing: other_owner.as_ref().is_some_and(is_missing),
            other_owner,
        })
    }

    /// Returns the name and the position of each source that this site has run, and has not removed or handed over.
    pub fn own_positions(&self) -> Vec<(String, Bytes)> {
        let rows = self.tree().local_rows(&SourceKeys::records(), None, usize::MAX);
        let own = rows.into_iter().filter_map(|row| {
            let name = SourceKeys::name_in_record(&row.key, self.here())?;
            let ownership = self.ownership(name, None).ok().filter(|it| it.is_active())?;
            Some((name.to_owned(), ownership.own_record()?.position.clone()?))
        });
        own.collect()
    }

    /// Returns each source of a tree with collected copies that only sealed sites have, and the site that ran it last.
    pub fn abandoned_sources(&self, is_sealed: &dyn Fn(&ClusterId) -> bool) -> Vec<(String, ClusterId)> {
        if self.tree().local_rows(&COLLECTED, None, 1).is_empty() {
            return Vec::new();
        }
        let rows = self.tree().local_rows(&SourceKeys::records(), None, usize::MAX);
        let mut abandoned = Vec::new();
        for site in self.tree().source_access().writing_sites().into_iter().filter(is_sealed) {
            for name in rows.iter().filter_map(|row| SourceKeys::name_in_record(&row.key, &site)) {
                let Ok(Ownership { records, heard, .. }) = self.ownership(name, None) else { continue };
                let running = records.iter().filter(|(_, record)| !record.is_released);
                let running: Vec<&ClusterId> = running.map(|(site, _)| site).collect();
                if running.last() == Some(&&site) && running.into_iter().chain(heard.keys()).all(is_sealed) {
                    abandoned.push((name.to_owned(), site.clone()));
                }
            }
        }
        abandoned
    }

    /// Waits a few seconds at most until this site knows of any takeover of a source that happened before it started.
    pub async fn hear_of_takeovers(&self, name: &str, configured: Option<&ClusterId>) {
        let hearing = async {
            loop {
                let changed = self.next_change();
                let has_owner = self.ownership(name, configured).is_ok_and(|it| it.owner().is_some());
                if !has_owner || self.has_heard_from_all() {
                    return;
                }
                changed.await;
            }
        };
        let _elapsed =
            timeout(self.tree().source_access().timeout_for_sites(HEARING_PATIENCE), hearing).await;
    }

    /// Deletes the position of a source that does not run, unless another site may still need it.
    ///
    /// # Errors
    /// Fails if the tree takes no writes.
    pub async fn remove(&self, name: &str, configured: Option<&ClusterId>) -> Result<(), Error> {
        let ownership = self.ownership(name, configured)?;
        let own = ownership.own_record();
        let is_last = ownership.heard.is_empty() && self.has_heard_from_all();
        if ownership.owner().is_some() && !is_last {
            if let Some(own) = own.filter(|own| !own.is_released) {
                // Without the release, a successor only waits a few seconds longer.
                let released = SiteRecord { is_released: true, ..own.clone() };
                let _released = self.replace_record(name, Some(own), Some(&released), Vec::new()).await;
            }
            return Ok(());
        }
        let keys = SourceKeys::new(name);
        loop {
            let marks =
                self.tree().fetch_page(&keys.mark(b""), None, (MARKS_AT_ONCE, usize::MAX)).await?.rows;
            if marks.is_empty() {
                break;
            }
            let deletes = marks.into_iter().map(|row| Mutation::delete(row.key)).collect();
            self.replace_record(name, own, own, deletes).await?;
        }
        let is_own = |key: &Bytes| {
            PositionName::of_key(key).is_some_and(|it| it.parts().is_some_and(|it| it.1 == name))
        };
        let positions = self.tree().local_rows(&COLLECTED, None, usize::MAX).into_iter().map(|row| row.key);
        let deletes: Vec<Mutation> = positions.filter(is_own).map(Mutation::delete).collect();
        for deletes in deletes.chunks(MARKS_AT_ONCE) {
            self.replace_record(name, own, own, deletes.to_vec()).await?;
        }
        let others = ownership.shared_records().filter(|(site, _)| *site != self.here());
        let timelines = ownership.shared_records().map(|(site, _)| keys.timeline(site));
        let timelines = timelines.filter(|key| self.tree().local_value(key).is_some());
        let others = others.map(|(site, _)| keys.record(site)).chain(timelines);
        let others: Vec<Mutation> = others.map(Mutation::delete).chain(self.block_deletes(name)).collect();
        if own.is_none() && others.is_empty() {
            return Ok(());
        }
        self.replace_record(name, own, None, others).await
    }
}
