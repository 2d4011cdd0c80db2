//! Compares what the survivors have of a lost site, and decides the next step of its retirement. Does no I/O.

use std::collections::BTreeSet;
use std::time::Duration;

use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::record::Interest;
use tidewire_core::small_map::SmallMap;

use super::bulletin::{Bulletin, SurvivorPosition};
use super::notice::Notice;
use super::obstacle::{GapCause, Obstacle};
use super::table::NoticeRecord;
use crate::retirement::RetirementStage;

/// With `accept_loss`, a site seals once levelling has made no progress for this long.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);

/// One site that holds a tree and is not retired.
#[derive(Clone, Debug)]
pub(super) struct Survivor {
    pub(super) site: ClusterId,
    pub(super) interest: Interest,
    /// Empty if the site has not reported.
    pub(super) bulletin: Bulletin,
}

/// The survivors of one tree.
#[derive(Clone, Debug)]
pub(super) struct TreeSurvey {
    pub(super) tree: TreeName,
    /// The lost sites that take part in the tree, as far as this site's settings and log show.
    pub(super) participants: Vec<ClusterId>,
    pub(super) own: Survivor,
    pub(super) others: Vec<Survivor>,
}

/// What a bulletin must contain for its numbers to count.
#[derive(Clone, Copy, Debug)]
pub(super) enum Evidence<'a> {
    /// The answer to this inquiry.
    Answer(u64),
    /// All of these notices. Until a survivor refuses every lost site, one of them may still bring it more writes.
    Notices(&'a [Notice]),
}

impl Evidence<'_> {
    /// A notice that this site's `own` bulletin leaves out does not concern the tree.
    fn is_in(self, bulletin: &Bulletin, own: &Bulletin) -> bool {
        match self {
            Self::Answer(inquiry) => bulletin.answered.contains(&inquiry),
            Self::Notices(notices) => {
                let mut notices =
                    notices.iter().filter(|notice| own.notices.iter().any(|it| it.site == notice.site));
                notices.all(|notice| bulletin.notices.iter().any(|theirs| theirs.confirms(notice)))
            }
        }
    }
}

/// The state of levelling for one lost site in one tree.
#[derive(Clone, Debug)]
pub(super) struct Level {
    pub(super) tree: TreeName,
    /// Whether the lost site has anything to do with the tree. If not, no survivor is waited for.
    pub(super) is_involved: bool,
    /// The standings that count, including this site's.
    pub(super) standings: SmallMap<ClusterId, SurvivorPosition>,
    /// The sites among them that hold all keys of this one, and so can forward their writes to it.
    pub(super) sources: BTreeSet<ClusterId>,
    pub(super) obstacles: Vec<Obstacle>,
    /// Whether this site lacks writes.
    pub(super) is_behind: bool,
    /// Whether it should ask its peers for them.
    pub(super) fetches: bool,
    /// Whether this site may show half of a batch that no survivor can complete.
    pub(super) has_incomplete_batches: bool,
}

impl TreeSurvey {
    /// Compares the survivors' writes of `lost`.
    pub(super) fn level(&self, lost: &ClusterId, evidence: Evidence<'_>) -> Level {
        let (mut counted, mut obstacles) = (Vec::new(), Vec::new());
        for survivor in [&self.own].into_iter().chain(&self.others) {
            let site = survivor.site.clone();
            let is_asked = matches!(evidence, Evidence::Answer(_)) && site != self.own.site;
            match survivor.bulletin.standings.get(lost) {
                Some(standing) if evidence.is_in(&survivor.bulletin, &self.own.bulletin) => {
                    let would_decline = is_asked && standing.refuses_forwarded && !is_bystander(standing);
                    obstacles.extend(would_decline.then_some(Obstacle::Declines(site)));
                    counted.push((survivor, standing));
                }
                Some(standing) if is_bystander(standing) => {}
                Some(standing) if standing.declines => obstacles.push(Obstacle::Declines(site)),
                _ => obstacles.push(Obstacle::Away(site)),
            }
        }
        let (mut is_behind, mut fetches) = (false, false);
        for (survivor, standing) in counted.iter().filter(|(_, standing)| !standing.excludes_writes) {
            let is_own = survivor.site == self.own.site;
            let Some((source, most, cause)) = best_source(survivor, standing, &counted) else {
                continue;
            };
            is_behind |= is_own;
            fetches |= is_own && cause == GapCause::NotForwardedYet;
            let (site, missing) = (survivor.site.clone(), most - standing.writes);
            obstacles.push(Obstacle::Gap { site, source, missing, cause });
        }
        obstacles.extend(incomplete_batches(&counted));
        let has_incomplete_batches = obstacles.contains(&Obstacle::IncompleteBatches(self.own.site.clone()));
        let has_writes = counted.iter().any(|(_, standing)| standing.writes > 0);
        let is_involved = has_writes || self.participants.contains(lost);
        obstacles.retain(|_| is_involved);
        let standings = counted
            .iter()
            .map(|(survivor, standing)| (survivor.site.clone(), SurvivorPosition::clone(standing)));
        let (tree, standings) = (self.tree.clone(), standings.collect());
        let sources = counted.iter().filter(|(survivor, _)| survivor.interest.includes(&self.own.interest));
        let sources = sources.map(|(survivor, _)| survivor.site.clone()).collect();
        Level { tree, is_involved, standings, sources, obstacles, is_behind, fetches, has_incomplete_batches }
    }
}

/// Returns an obstacle for each survivor that needs writes for the batches in its seeds, which it cannot get.
fn incomplete_batches(counted: &[(&Survivor, &SurvivorPosition)]) -> Vec<Obstacle> {
    let furthest = counted.iter().map(|(_, standing)| standing.applied_up_to).max().unwrap_or_default();
    let is_stranded = |standing: &SurvivorPosition| {
        standing.needed_up_to > if standing.excludes_writes { standing.applied_up_to } else { furthest }
    };
    let stranded = counted.iter().filter(|(_, standing)| is_stranded(standing));
    stranded.map(|(survivor, _)| Obstacle::IncompleteBatches(survivor.site.clone())).collect()
}

/// A site that neither has nor accepts writes of the lost site is not waited for.
fn is_bystander(standing: &SurvivorPosition) -> bool {
    standing.excludes_writes && standing.writes == 0
}

/// Returns the site from which `taker` should get the writes that it lacks, how many that site has, and what is in the
/// way. An origin's writes are applied in order, so the site with the most has all that any other has.
fn best_source(
    taker: &Survivor,
    standing: &SurvivorPosition,
    counted: &[(&Survivor, &SurvivorPosition)],
) -> Option<(ClusterId, u64, GapCause)> {
    let reporting = counted.iter().map(|(source, theirs)| {
        let holds_keys = source.interest.includes(&taker.interest);
        (&source.site, theirs.writes, if holds_keys { GapCause::NotForwardedYet } else { GapCause::Interest })
    });
    let ahead = reporting.filter(|(_, writes, _)| *writes > standing.writes);
    // Whatever can be forwarded comes first, even if a site with fewer keys has more.
    let rank =
        |(_, writes, cause): &(&ClusterId, u64, GapCause)| (*cause == GapCause::NotForwardedYet, *writes);
    let (source, writes, cause) = ahead.max_by_key(rank)?;
    let cause = match cause {
        GapCause::Interest => cause,
        _ if standing.refuses_forwarded => GapCause::ForwardingRefused,
        _ if standing.sealed_earlier => GapCause::EarlierSeal,
        _ => cause,
    };
    Some((source.clone(), writes, cause))
}

impl Level {
    /// Returns whether the survivors have agreed on the lost site's last write. A site that was away or joins later
    /// then only has to catch up.
    fn is_decided(&self, heir: &ClusterId) -> bool {
        let has_decided = |(site, standing): (&ClusterId, &SurvivorPosition)| {
            standing.stage == RetirementStage::Complete
                || site == heir && standing.stage == RetirementStage::Sealed
        };
        self.standings.iter().any(has_decided)
    }

    /// Returns whether every survivor that counts has said what it has.
    pub(super) fn has_all_answers(&self) -> bool {
        self.obstacles
            .iter()
            .all(|obstacle| matches!(obstacle, Obstacle::Gap { .. } | Obstacle::IncompleteBatches(_)))
    }

    fn is_sealed_everywhere(&self) -> bool {
        let is_sealed = |standing: &SurvivorPosition| standing.stage >= RetirementStage::Sealed;
        !self.is_involved || self.obstacles.is_empty() && self.standings.values().all(is_sealed)
    }
}

/// A step of a retirement that needs I/O.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Seal,
    /// Take over the lost site's owned work, having this many of its writes.
    HandOver(u64),
    /// Note that the heir has taken over.
    Finish,
}

/// Everything that the next step of one retirement depends on.
pub(super) struct Situation<'a> {
    pub(super) me: &'a ClusterId,
    pub(super) heir: &'a ClusterId,
    pub(super) record: &'a NoticeRecord,
    pub(super) levels: &'a [Level],
    /// How long no survivor has answered, fetched a write or finished a step.
    pub(super) quiet: Duration,
    /// Whether any retired site is not sealed yet. Its last writes may still move a stream to or from this one.
    pub(super) is_any_unsealed: bool,
}

impl Situation<'_> {
    pub(super) fn next_step(&self) -> Option<Step> {
        let Self { me, heir, record, levels, quiet, is_any_unsealed } = *self;
        let accepts_loss = record.notice.accept_loss;
        if record.stage == RetirementStage::Announced {
            let is_level = |level: &Level| {
                level.obstacles.is_empty()
                    || level.is_decided(heir) && !level.is_behind && !level.has_incomplete_batches
            };
            return (levels.iter().all(is_level) || accepts_loss && quiet >= PATIENCE).then_some(Step::Seal);
        }
        let mut standings = levels.iter().flat_map(|level| level.standings.values());
        let is_complete = standings.any(|standing| standing.stage == RetirementStage::Complete);
        if heir != me {
            return (is_complete && record.stage == RetirementStage::Sealed).then_some(Step::Finish);
        }
        // The handover is repeated if more writes arrive, since they may create streams or consumers.
        let own = levels.iter().filter_map(|level| level.standings.get(me));
        let writes: u64 = own.map(|standing| standing.writes).sum();
        let expects_writes = is_any_unsealed || levels.iter().any(|level| level.fetches) && quiet < PATIENCE;
        let may_begin = accepts_loss || is_complete || levels.iter().all(Level::is_sealed_everywhere);
        (may_begin && !expects_writes && record.inherited_at != Some(writes))
            .then_some(Step::HandOver(writes))
    }
}
