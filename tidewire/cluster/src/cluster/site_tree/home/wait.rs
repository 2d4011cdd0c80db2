//! [`HomeWait`]: decides whether a site has heard enough from the others to start as the home. Does no I/O.

use std::collections::BTreeSet;

use tidewire_core::causal::VersionVector;
use tidewire_core::id::{ClusterId, Hlc, OriginTag};
use tokio::time::Instant;

use super::messages::{HomeBulletin, HomeRecord};

/// What is known of another site's view of the home.
#[derive(Clone, Debug)]
pub(in crate::cluster) enum SiteVoice {
    /// No report has arrived since this site started.
    Unheard,
    /// The site may not read the tree, so it never learns of a home.
    Unaware,
    Bulletin(Box<HomeBulletin>),
}

/// Another site of the tree that is neither retired nor sealed.
#[derive(Clone, Debug)]
pub(in crate::cluster) struct OtherSite {
    pub(in crate::cluster) name: ClusterId,
    /// Whether this site accepts its writes. Only such a site can name a home.
    pub(in crate::cluster) is_writer: bool,
    /// Its own last write, according to its last report.
    pub(in crate::cluster) last_write: Hlc,
    /// The time of that report.
    pub(in crate::cluster) reported_at: Hlc,
    pub(in crate::cluster) voice: SiteVoice,
}

impl OtherSite {
    pub(in crate::cluster) fn bulletin(&self) -> Option<&HomeBulletin> {
        match &self.voice {
            SiteVoice::Bulletin(bulletin) => Some(bulletin),
            SiteVoice::Unheard | SiteVoice::Unaware => None,
        }
    }
}

/// One inquiry, and the wait for its answers.
#[derive(Clone, Debug)]
pub(in crate::cluster) struct HomeWait {
    pub(in crate::cluster) inquiry: u64,
    pub(in crate::cluster) began: Instant,
    /// The time at which it began, or the last write of an unaware site if that is later.
    began_hlc: Hlc,
}

/// What a wait still needs.
#[derive(Debug, Default)]
pub(in crate::cluster) struct WaitNeeds {
    /// The sites that have not answered.
    pub(in crate::cluster) silent: Vec<ClusterId>,
    /// The origins of which another site has more writes.
    pub(in crate::cluster) origins: BTreeSet<OriginTag>,
}

impl HomeWait {
    pub(in crate::cluster) fn begin(inquiry: u64, now: Hlc, others: &[OtherSite]) -> Self {
        let unaware = others.iter().filter(|site| matches!(site.voice, SiteVoice::Unaware));
        Self {
            inquiry,
            began: Instant::now(),
            began_hlc: unaware.map(|site| site.last_write).fold(now, Hlc::max),
        }
    }

    /// Compares the answers with this site's record, and with the writes that it has applied.
    pub(in crate::cluster) fn needs(
        &self,
        record: Option<&HomeRecord>,
        applied: &VersionVector,
        others: &[OtherSite],
    ) -> WaitNeeds {
        let mut needs = WaitNeeds::default();
        for site in others {
            // A site that only reads may be alone in having a greater record, which nobody accepts from it.
            let agrees = |theirs: Option<&HomeRecord>| theirs == record || !site.is_writer && theirs > record;
            match &site.voice {
                SiteVoice::Bulletin(answer)
                    if answer.answered.contains(&self.inquiry) && agrees(answer.record.as_ref()) =>
                {
                    let writes = answer
                        .last_writes
                        .iter()
                        .map(|last| (OriginTag::new(last.origin), Hlc::new(last.hlc)));
                    let missing = writes.filter(|(origin, hlc)| applied.get(*origin) < *hlc);
                    needs.origins.extend(missing.map(|(origin, _)| origin));
                }
                // Its heartbeats take the place of an answer.
                SiteVoice::Unaware if !site.is_writer || applied.get(site.name.tag()) >= self.began_hlc => {}
                _ => needs.silent.push(site.name.clone()),
            }
        }
        needs
    }
}
