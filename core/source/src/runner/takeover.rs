//! What a new owner waits for, and what a site says about the other owners of a source.

use std::time::Duration;

use tidewire_core::id::ClusterId;
use tidewire_core::ownership::{HEARING_PATIENCE, TakeoverWait};
use tokio::time::Instant;

use super::SourceShared;
use crate::ownership::Ownership;

/// How long a new owner waits for writes of the former one that a third site has.
const RELAY_PATIENCE: Duration = Duration::from_secs(30);

impl SourceShared {
    /// Returns what a takeover still waits for, and until when. The time limits start again whenever a batch of a former
    /// owner arrives.
    pub(super) fn takeover_delay(
        &self,
        wait: &mut TakeoverWait<u64>,
        ownership: &Ownership,
    ) -> Option<(String, Instant)> {
        let batches = ownership.records.values().map(|record| record.batches).fold(0, u64::wrapping_add);
        let since = wait.observe(batches);
        let (tree, mut running) = (self.host.tree(), ownership.unreleased_sites());
        tree.reports().freshness().request();
        let waits = |patience| {
            Some(since + tree.source_access().timeout_for_sites(patience))
                .filter(|until| Instant::now() < *until)
        };
        // No more writes arrive from a site that has written before and is no longer a member, because it is sealed.
        if let Some(members) = tree.members() {
            running.retain(|site| members.contains_key(&site.tag()) || !ownership.records.contains_key(site));
        }
        if let Some(until) = waits(HEARING_PATIENCE) {
            return running.first().map(|site| (format!("waiting for {site} to stop the source"), until));
        }
        // The former owner may have confirmed positions that only a third site has.
        let (until, frontier, others) = (waits(RELAY_PATIENCE)?, tree.frontier(), tree.reports().received());
        running.iter().find_map(|former| {
            let mut reports = others.iter().map(|received| &received.report);
            let ahead = reports.find(|report| {
                report.site != *former && report.newest.get(former.tag()) > frontier.get(former.tag())
            })?;
            Some((format!("waiting for writes from {former} that {} has", ahead.site), until))
        })
    }

    /// Explains why the source cannot continue, if a former owner has made late writes.
    pub(super) fn late_writes(&self, ownership: &Ownership) -> Option<String> {
        Some(format!(
            "{} wrote changes that its successor did not know of, so some changes may have been applied twice or out \
             of order; run {} on the owner to start over",
            ownership.late_site().filter(|_| !self.source.corrects_late_writes())?,
            self.command("reset")
        ))
    }

    /// Explains to a standby why the owner may not be running the source.
    pub(super) fn absent_owner(&self, ownership: &Ownership) -> Option<String> {
        let owner: ClusterId = ownership.owner()?.site;
        let reports = self.host.tree().reports();
        let fault = match reports.site(&owner) {
            None => "is retired or is not a known site",
            Some(site)
                if !site.linked && (site.report.is_none() || reports.exchanges_reports(&owner).is_some()) =>
            {
                "is unreachable"
            }
            Some(_) if !ownership.heard.contains_key(&owner) => "does not have the source",
            Some(_) => return None,
        };
        Some(format!("the owner {owner} {fault}; to run the source here, use {}", self.command("takeover")))
    }
}
