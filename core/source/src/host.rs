//! [`SourceHost`]: a tree as its sources see it, with the records and reports of all sites.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::latest::Latest;
use tidewire_core::limits::Limits;
use tidewire_core::record::Mutation;
use tidewire_core::reports::attachments;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::{SourceKeys, SourceWrite, Tree};

use crate::ownership::{Ownership, SourceOwner};
use crate::record::SiteRecord;

/// The name of the attachment to a site's report. It has a line for each source, with fields separated by tabs: the
/// name, and the epoch and site of the highest claim if there is one.
const ATTACHMENT: &str = attachments::SOURCES.name;

/// Runs the sources of one tree. Create one for each tree. Clones refer to the same host.
#[derive(Clone, Debug)]
pub struct SourceHost(Arc<HostInner>);

#[derive(Debug)]
struct HostInner {
    tree: Tree,
    limits: Limits,
    announced: Mutex<SmallMap<String, Option<SourceOwner>>>,
    /// Set by tests to withhold confirmations, as if the other sites were unreachable.
    is_holding: Latest<bool>,
}

impl SourceHost {
    /// Creates the host of a tree that was opened with `limits`.
    pub fn new(tree: Tree, limits: Limits) -> Self {
        Self(Arc::new(HostInner {
            tree,
            limits,
            announced: Mutex::default(),
            is_holding: Latest::new(false),
        }))
    }

    /// Returns the tree.
    pub fn tree(&self) -> &Tree {
        &self.0.tree
    }

    pub(crate) fn limits(&self) -> &Limits {
        &self.0.limits
    }

    pub(crate) fn holding(&self) -> &Latest<bool> {
        &self.0.is_holding
    }

    pub(crate) fn here(&self) -> &ClusterId {
        &self.0.tree.identity().cluster
    }

    /// Returns the names of the sources that other sites report having.
    pub fn remote_sources(&self) -> BTreeSet<String> {
        self.heard().into_iter().map(|(_, name, _)| name).collect()
    }

    /// Returns the owner of a source that this site may not have, and the other sites that report having it.
    pub fn remote_owner(&self, name: &str) -> Option<(SourceOwner, Vec<ClusterId>)> {
        let ownership = self.ownership(name, None).ok()?;
        Some((ownership.owner()?, ownership.heard.into_keys().collect()))
    }

    pub(crate) fn ownership(&self, name: &str, configured: Option<&ClusterId>) -> Result<Ownership, Error> {
        let (keys, mut records) = (SourceKeys::new(name), SmallMap::new());
        for site in self.tree().source_access().writing_sites() {
            let Some(stored) = self.tree().local_value(keys.record(&site)) else { continue };
            let record = SiteRecord::decode(stored.value).ok_or_else(|| {
                let message = format!("cannot read the position that {site} has stored; upgrade this site");
                Error::new(ErrorKind::Corrupt, message)
            })?;
            records.insert(site, record);
        }
        let heard = self.heard().into_iter().filter(|(_, source, _)| source == name);
        let heard = heard.map(|(site, _, claim)| (site, claim)).collect();
        Ok(Ownership { here: self.here().clone(), configured: configured.cloned(), records, heard })
    }

    /// Returns each source that another site reports, with the claim that it names. Unreadable claims are left out.
    fn heard(&self) -> Vec<(ClusterId, String, Option<SourceOwner>)> {
        let mut heard = Vec::new();
        for received in self.tree().reports().received() {
            let Some(attachment) = received.report.attachments.get(ATTACHMENT) else { continue };
            for line in std::str::from_utf8(attachment).unwrap_or_default().lines() {
                let mut fields = line.split('\t');
                let name = fields.next().unwrap_or_default().to_owned();
                let claim = fields.next().zip(fields.next()).and_then(|(epoch, site)| {
                    Some(SourceOwner { epoch: epoch.parse().ok()?, site: ClusterId::new(site).ok()? })
                });
                heard.push((received.report.site.clone(), name, claim));
            }
        }
        heard
    }

    /// Tells the other sites that this one has a source, and which claim it has stored.
    pub(crate) fn announce(&self, name: &str, claim: Option<SourceOwner>) {
        let mut announced = self.0.announced.lock();
        if announced.get(name) != Some(&claim) {
            announced.insert(name.to_owned(), claim);
            self.attach(&announced);
        }
    }

    pub(crate) fn withdraw(&self, name: &str) {
        let mut announced = self.0.announced.lock();
        if announced.remove(name).is_some() {
            self.attach(&announced);
        }
    }

    fn attach(&self, announced: &SmallMap<String, Option<SourceOwner>>) {
        let mut text = String::new();
        for (name, claim) in announced {
            // Writing to a string cannot fail.
            _ = match claim {
                Some(SourceOwner { epoch, site }) => writeln!(text, "{name}\t{epoch}\t{site}"),
                None => writeln!(text, "{name}"),
            };
        }
        if let Err(error) = self.tree().reports().attach_bytes(ATTACHMENT, text.into()) {
            tracing::warn!(tree = %self.tree().identity().tree, %error, "cannot report the sources of this site");
        }
    }

    /// Returns whether every other site has sent a report since this site started, and its writes up to that report
    /// have arrived. A site that has just started may report before it has added its sources.
    pub(crate) fn has_heard_from_all(&self) -> bool {
        let frontier = self.tree().frontier();
        self.tree().reports().sites().iter().all(|other| {
            let origin = other.site.tag();
            other.report.as_ref().is_some_and(|report| report.newest.get(origin) <= frontier.get(origin))
        })
    }

    /// Returns a future that completes when the records or reports may have changed after this call.
    pub(crate) fn next_change(&self) -> impl Future<Output = ()> + Send + use<> {
        let (applied, reports) = (self.tree().source_access().next_applied(), self.tree().reports().follow());
        async move {
            tokio::select! { biased;
                () = applied => {}
                () = reports.changed() => {}
            }
        }
    }

    pub(crate) fn timeline(&self, name: &str, site: &ClusterId) -> Option<Bytes> {
        self.tree().local_value(SourceKeys::new(name).timeline(site)).map(|stored| stored.value)
    }

    /// Returns the write that gives this site a timeline, unless it already has it.
    pub(crate) fn change_timeline(&self, name: &str, timeline: Option<Bytes>) -> Option<Mutation> {
        let key = SourceKeys::new(name).timeline(self.here());
        (timeline != self.timeline(name, self.here())).then(|| match timeline {
            Some(timeline) => Mutation::set(key, timeline),
            None => Mutation::delete(key),
        })
    }

    /// Returns the writes that delete each site's last block of change events, which holds unmasked rows.
    pub(crate) fn block_deletes(&self, name: &str) -> Vec<Mutation> {
        let blocks = self.tree().local_rows(&SourceKeys::new(name).blocks(), None, usize::MAX);
        blocks.into_iter().map(|row| Mutation::delete(row.key)).collect()
    }

    /// Replaces this site's record, provided that it is still `expected`, and writes some other keys of the source.
    pub(crate) async fn replace_record(
        &self,
        name: &str,
        expected: Option<&SiteRecord>,
        record: Option<&SiteRecord>,
        internal: Vec<Mutation>,
    ) -> Result<(), Error> {
        let write = SourceWrite {
            expected: expected.map(SiteRecord::encode),
            record: record.map(SiteRecord::encode),
            internal,
            ..SourceWrite::default()
        };
        let key = SourceKeys::new(name).record(self.here());
        let (_, error) = self.tree().source_access().write_for_source(&key, vec![Arc::new(write)]).await;
        error.map_or(Ok(()), Err)
    }
}
