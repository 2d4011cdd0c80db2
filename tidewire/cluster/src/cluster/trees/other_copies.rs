//! [`CopySearch`]: checks that other sites have the keys and streams that a narrower interest would remove here.
//!
//! Only what a site has said since this one started counts, because it may have been narrowed in the meantime. A site
//! that starts with a narrower interest announces it before its links open, so two such sites never rely on each other.
//! A running site announces it once its check has passed, waits for the announcements of the others, and checks again.
//! In both cases a peer counts only once it has confirmed the announcement, so slow reports cannot hide its own.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, Hlc, OriginTag, Version};
use tidewire_core::limits::MAX_KEY_BYTES;
use tidewire_core::record::Interest;
use tidewire_core::reports::{PeerRole, SiteCopy, SiteView};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::Tree;
use tokio::time::Instant;

/// How long the report of a connected site may take. Sites that withhold the tree send none.
pub(super) const REPORT_DELAY: Duration = Duration::from_secs(3);
/// The number of rows and bytes that are read under one lock.
const PAGE: (usize, usize) = (1_000, 1024 * 1024);

/// Tells the other sites that this one will keep only these prefixes. An empty list withdraws that.
pub(super) fn announce(tree: &Tree, prefixes: &[String]) {
    tree.reports().announce_interest(prefixes);
    if !prefixes.is_empty() {
        // The keys may go only once other sites are known to have them.
        tree.reports().freshness().request();
    }
}

/// Withdraws the announcement for a tree when it is dropped, unless the tree has been taken out.
pub(super) struct Announcement(pub(super) Option<Tree>);

impl Drop for Announcement {
    fn drop(&mut self) {
        if let Some(tree) = &self.0 {
            announce(tree, &[]);
        }
    }
}

/// Why an interest cannot be applied.
pub(super) struct MissingCopy {
    pub(super) error: Error,
    /// Whether waiting for reports or for replication may be enough.
    pub(super) is_transient: bool,
}

/// What is known about the other sites at one moment.
struct OtherSites {
    me: OriginTag,
    /// The peers that the tree is sent to.
    receivers: BTreeSet<OriginTag>,
    /// Their copies, each limited to the keys that its site will keep.
    copies: Vec<(OriginTag, SiteCopy)>,
    /// The sites that have not reported yet, are not connected, or are waiting for a seed.
    awaited: Vec<ClusterId>,
    /// The peers that will never say what they store.
    silent: Vec<(OriginTag, PeerRole)>,
    /// The keys that each of them is sent, and may therefore store.
    assumed: Vec<Interest>,
    /// See [`CopySearch::counts_silent_peers`].
    counts_silent: bool,
}

impl OtherSites {
    /// Returns whether a silent peer or one of the copies that `holds` selects has a write. If the write `is_recent`,
    /// it is enough that the copy can still get it from a log.
    fn have(&self, version: Version, is_recent: bool, holds: impl Fn(&Interest) -> bool) -> bool {
        let is_foreign = version.origin != self.me;
        let has_write = |(site, copy): &(OriginTag, SiteCopy)| {
            holds(&copy.interest)
                && (*site == version.origin
                    || copy.holds_until(version.origin) >= version.hlc
                    || is_recent && (is_foreign || self.receivers.contains(site)))
        };
        let may_have_sent = |(site, role): &(OriginTag, PeerRole)| {
            *site == version.origin || is_foreign && role.writes && role.may_relay
        };
        self.copies.iter().any(has_write)
            || self.counts_silent && (self.silent.iter().any(may_have_sent) || self.assumed.iter().any(holds))
    }

    fn missing(&self, tree: &Tree, what: &str, holds: impl Fn(&Interest) -> bool) -> MissingCopy {
        let is_on_its_way = self.copies.iter().any(|(_, copy)| holds(&copy.interest));
        let awaited: Vec<&str> = self.awaited.iter().map(ClusterId::as_str).collect();
        let cause = if is_on_its_way {
            format!("no peer has received {what} yet; check the links in `tidewire status`")
        } else if !self.counts_silent && !self.silent.is_empty() {
            format!(
                "no peer has confirmed a copy of {what}, and some peers cannot report what they store; restore \
                 the setting, or check their data and run `tidewire trees set {} interest=... --force` with the \
                 configured prefixes",
                tree.identity().tree
            )
        } else if awaited.is_empty() {
            format!(
                "no peer has a copy of {what}; restore the setting, or first replicate or delete such data"
            )
        } else {
            format!(
                "no peer is known to have a copy of {what}; check the links to {} in `tidewire status`, or restore \
                 the setting",
                awaited.join(", ")
            )
        };
        let message = format!("interest of tree {} is not applied, because {cause}", tree.identity().tree);
        MissingCopy {
            error: Error::new(ErrorKind::Conflict, message),
            is_transient: is_on_its_way || !awaited.is_empty(),
        }
    }
}

/// The check for one change of a tree's interest, which is repeated until it passes.
pub(super) struct CopySearch {
    pub(super) wanted: Interest,
    /// Whether a peer counts only once it has confirmed this site's announcement.
    pub(super) needs_confirmation: bool,
    /// Whether a silent peer counts for the keys that it may have. That is enough to accept a reload, but not to remove them.
    pub(super) counts_silent_peers: bool,
    /// How many peers the last attempt found that never say what they store.
    pub(super) silent_peers: usize,
    /// When the change was requested. Later writes are still in a log, so a busy tree need not wait for them to arrive.
    requested: Hlc,
    /// Since when each connected site has sent no report.
    unreported: SmallMap<ClusterId, Instant>,
    /// The key after which the last attempt found a missing one, so that the next attempt fails quickly.
    resume_after: Option<Vec<u8>>,
    /// Whether an attempt has found keys or streams that the change removes.
    pub(super) removes_data: bool,
}

impl CopySearch {
    pub(super) fn new(wanted: Interest, now: Hlc) -> Self {
        Self {
            wanted,
            needs_confirmation: true,
            counts_silent_peers: false,
            silent_peers: 0,
            requested: now,
            unreported: SmallMap::new(),
            resume_after: None,
            removes_data: false,
        }
    }

    /// Fails unless the interest can be applied without a loss. `readable` has the keys that each peer may read.
    pub(super) async fn run(
        &mut self,
        tree: &Tree,
        peers: &BTreeMap<ClusterId, PeerRole>,
        readable: &SmallMap<OriginTag, Interest>,
    ) -> Result<(), MissingCopy> {
        if self.wanted.includes(&tree.interest()) {
            return Ok(());
        }
        let mut sites = self.other_sites(tree, peers);
        let receivers = sites.silent.iter().filter(|(_, role)| role.is_sent_to);
        sites.assumed = receivers.filter_map(|(site, _)| readable.get(site).cloned()).collect();
        self.silent_peers = sites.silent.len();
        self.check_streams(tree, &sites)?;
        if let Some(after) = self.resume_after.take() {
            self.check_keys(tree, &sites, Some(after)).await?;
        }
        self.check_keys(tree, &sites, None).await
    }

    fn other_sites(&mut self, tree: &Tree, peers: &BTreeMap<ClusterId, PeerRole>) -> OtherSites {
        let (board, mut before) = (tree.reports(), std::mem::take(&mut self.unreported));
        let unheard = board.unheard_peers();
        // No reports are exchanged with a peer that may not read the tree.
        let silent =
            peers.iter().filter(|(peer, role)| unheard.contains(peer) || role.writes && !role.may_read);
        let mut sites = OtherSites {
            me: tree.identity().cluster.tag(),
            receivers: peers.iter().filter(|(_, role)| role.is_sent_to).map(|(peer, _)| peer.tag()).collect(),
            copies: Vec::new(),
            awaited: Vec::new(),
            silent: silent.map(|(peer, role)| (peer.tag(), *role)).collect(),
            assumed: Vec::new(),
            counts_silent: self.counts_silent_peers,
        };
        for SiteView { site, copy, report, linked } in board.sites() {
            // A peer that is cut off may be narrowing its own interest.
            let is_reachable = linked || !sites.receivers.contains(&site.tag());
            let report =
                report.filter(|report| copy.as_ref().is_some_and(|copy| copy.run == report.copy.run));
            let mut is_heard = report.is_some();
            if !is_heard && is_reachable && board.exchanges_reports(&site).is_some() {
                let since = before.remove(&site).unwrap_or_else(Instant::now);
                self.unreported.insert(site.clone(), since);
                is_heard = since.elapsed() >= REPORT_DELAY;
            }
            // A site that is not sent the tree may never hear from this one.
            let is_unaware = self.needs_confirmation
                && sites.receivers.contains(&site.tag())
                && report.as_ref().is_some_and(|report| board.is_interest_unconfirmed(report));
            match copy {
                None if is_heard => sites.silent.extend(peers.get(&site).map(|role| (site.tag(), *role))),
                Some(copy) if is_heard && is_reachable && !is_unaware && !copy.incomplete => {
                    let announced =
                        report.map_or(Some(Interest::all()), |report| report.announced_interest());
                    let kept = announced.and_then(|announced| announced.common(&copy.interest));
                    sites.copies.extend(kept.map(|interest| (site.tag(), SiteCopy { interest, ..copy })));
                }
                _ => sites.awaited.push(site),
            }
        }
        sites
    }

    /// Only a site that stores all keys has streams.
    fn check_streams(&mut self, tree: &Tree, sites: &OtherSites) -> Result<(), MissingCopy> {
        if tree.local_streams("", None, 1).is_ok_and(|streams| streams.is_empty()) {
            return Ok(());
        }
        self.removes_data = true;
        if sites.counts_silent && sites.assumed.iter().any(Interest::is_all) {
            return Ok(());
        }
        let is_copied = |(origin, hlc): (OriginTag, Hlc)| {
            sites.have(Version { origin, hlc: hlc.min(self.requested) }, false, Interest::is_all)
        };
        if tree.reports().own_report().is_some_and(|own| own.newest.iter().all(is_copied))
            && (sites.counts_silent && !sites.silent.is_empty()
                || sites.copies.iter().any(|(_, copy)| copy.interest.is_all()))
        {
            return Ok(());
        }
        Err(sites.missing(tree, "its streams", Interest::is_all))
    }

    async fn check_keys(
        &mut self,
        tree: &Tree,
        sites: &OtherSites,
        mut after: Option<Vec<u8>>,
    ) -> Result<(), MissingCopy> {
        loop {
            let page = tree.key_page(b"", after.as_deref(), PAGE);
            for row in page.rows.iter().filter(|row| !self.wanted.contains(&row.key)) {
                self.removes_data = true;
                let holds = |interest: &Interest| interest.contains(&row.key);
                if !sites.have(row.version, row.version.hlc > self.requested, holds) {
                    self.resume_after = after;
                    return Err(sites.missing(tree, "some of the keys that it removes", holds));
                }
            }
            let Some(last) = page.rows.last().filter(|_| page.more) else { return Ok(()) };
            let kept = self.wanted.prefixes().iter().find(|prefix| last.key.starts_with(prefix));
            let skipped = kept.map(|prefix| [&prefix[..], &[u8::MAX; MAX_KEY_BYTES]].concat());
            after = Some(skipped.unwrap_or_else(|| last.key.to_vec()));
            tokio::task::yield_now().await;
        }
    }
}
