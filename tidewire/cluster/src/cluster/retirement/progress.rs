//! [`Progress`]: the state of one retirement across all trees, and its description for reports and health.

use std::collections::BTreeSet;

use tidewire_core::id::{ClusterId, Hlc, TreeTag};
use tidewire_core::small_map::SmallMap;

use super::levelling::{Evidence, Level, TreeSurvey};
use super::notice::Notice;
use super::obstacle::{Obstacle, Subject};
use super::table::{NoticeRecord, NoticeTable, SortedNotices};
use crate::retirement::RetirementStage;
use crate::status::causes::retirements as causes;
use crate::status::{Cause, HealthProblem, ProblemSubject};

/// Problems by their text, which sorts them and merges those that several trees have in common.
type ProblemsByText = SmallMap<String, HealthProblem>;

fn with_text(problem: HealthProblem) -> (String, HealthProblem) {
    (problem.to_string(), problem)
}

/// What the survivors have of one lost site, for each tree.
#[derive(Clone, Debug)]
pub(super) struct Progress {
    pub(super) lost: ClusterId,
    pub(super) heir: ClusterId,
    pub(super) levels: Vec<Level>,
}

impl Progress {
    /// Returns the progress of an announced retirement.
    pub(super) fn of(record: &NoticeRecord, table: &NoticeTable, surveys: &[TreeSurvey]) -> Self {
        let unsealed = table.retirements().filter(|other| other.stage == RetirementStage::Announced);
        let is_levelling = record.stage == RetirementStage::Announced;
        let required = unsealed.filter(|_| is_levelling).chain([record]);
        let required: Vec<Notice> = required.map(|record| record.notice.clone()).collect();
        Self::new(&record.notice.site, table.heir(&record.notice), surveys, Evidence::Notices(&required))
    }

    pub(super) fn new(
        lost: &ClusterId,
        heir: &ClusterId,
        surveys: &[TreeSurvey],
        evidence: Evidence<'_>,
    ) -> Self {
        let concerned = surveys.iter().filter(|survey| survey.own.bulletin.standings.contains_key(lost));
        let levels = concerned.map(|survey| survey.level(lost, evidence)).collect();
        Self { lost: lost.clone(), heir: heir.clone(), levels }
    }

    /// Returns a number that changes whenever a survivor answers, gets a write or finishes a step.
    pub(super) fn position(&self) -> u64 {
        let standings = self.levels.iter().flat_map(|level| level.standings.values());
        standings.fold(0, |sum: u64, standing| {
            sum.wrapping_add(standing.writes).wrapping_add(1 + standing.stage as u64)
        })
    }

    /// Returns for each tree the HLC up to which a survivor shows the lost site's writes. These are the only parts of
    /// batches that levelling may have to apply alone. Any later part comes from a site that has readmitted the lost one.
    ///
    /// A survivor's reports on its trees arrive separately. If they describe different moments, one may show a part
    /// while another does not count the other part yet. Such a survivor is left out, unless `accepts_outdated` is set.
    pub(super) fn shown_parts(&self, accepts_outdated: bool) -> SmallMap<TreeTag, Hlc> {
        let mut moments = SmallMap::<&ClusterId, BTreeSet<u64>>::new();
        for (site, standing) in self.levels.iter().flat_map(|level| &level.standings) {
            moments.entry(site).or_default().insert(standing.all_trees);
        }
        let counts = |site: &ClusterId| {
            accepts_outdated || moments.get(site).is_some_and(|moments| moments.len() == 1)
        };
        let shown = |level: &Level| {
            let sources =
                level.standings.iter().filter(|(site, _)| level.sources.contains(*site) && counts(site));
            (level.tree.tag(), sources.map(|(_, standing)| standing.applied_up_to).max().unwrap_or_default())
        };
        self.levels.iter().map(shown).collect()
    }

    /// Describes the obstacles that `is_wanted` selects.
    pub(super) fn obstacles(&self, is_wanted: impl Fn(&Obstacle) -> bool) -> BTreeSet<String> {
        self.obstacle_problems(None, is_wanted).into_keys().collect()
    }

    fn obstacle_problems(
        &self,
        me: Option<&ClusterId>,
        is_wanted: impl Fn(&Obstacle) -> bool,
    ) -> ProblemsByText {
        let mut problems = ProblemsByText::new();
        for level in &self.levels {
            let subject = Subject { me, lost: &self.lost, heir: &self.heir, tree: &level.tree };
            let wanted = level.obstacles.iter().filter(|obstacle| is_wanted(obstacle));
            problems.extend(wanted.map(|obstacle| with_text(obstacle.describe(&subject))));
        }
        problems
    }

    /// Describes why the heir's handover fails, if it does.
    pub(super) fn handover_problems(&self) -> ProblemsByText {
        let Self { lost, heir, levels } = self;
        let problems =
            levels.iter().filter_map(|level| Some((&level.tree, &level.standings.get(heir)?.problem)));
        let describe = |(tree, error)| {
            let subject = ProblemSubject::of_tree(tree).origin(lost);
            with_text(causes::HANDOVER_FAILING.problem(subject, &[("heir", &heir), ("error", &error)]))
        };
        problems.filter(|(_, problem)| !problem.is_empty()).map(describe).collect()
    }

    /// Describes everything that keeps an unfinished retirement from advancing. The result is never empty.
    pub(super) fn blockers(&self, accepts_loss: bool) -> BTreeSet<String> {
        self.blocking_problems(None, accepts_loss).into_keys().collect()
    }

    fn blocking_problems(&self, me: Option<&ClusterId>, accepts_loss: bool) -> ProblemsByText {
        let mut blockers = self.obstacle_problems(me, |_| !accepts_loss);
        blockers.extend(self.handover_problems());
        if blockers.is_empty() {
            let subject = ProblemSubject::site().origin(&self.lost).peer(&self.heir);
            blockers.extend([with_text(causes::HEIR_SILENT.problem(subject, &[]))]);
        }
        blockers
    }

    /// Returns the health problems of a retirement that has made no progress for a while.
    pub(super) fn stall_problems(&self, me: &ClusterId, record: &NoticeRecord) -> Vec<HealthProblem> {
        let (lost, accepts_loss) = (&self.lost, record.notice.accept_loss);
        if record.stage == RetirementStage::Complete {
            let is_own_gap =
                |obstacle: &Obstacle| matches!(obstacle, Obstacle::Gap { site, .. } if site == me);
            // Accepting loss gives up the writes that cannot be had, but not those that a reseed would bring.
            let is_accepted = |obstacle: &Obstacle| accepts_loss && obstacle.is_configured();
            let mut problems =
                self.obstacle_problems(Some(me), |obstacle| is_own_gap(obstacle) && !is_accepted(obstacle));
            problems.extend(self.handover_problems().into_iter().filter(|_| self.heir == *me));
            return problems.into_values().collect();
        }
        let has_obstacles = !accepts_loss && self.levels.iter().any(|level| !level.obstacles.is_empty());
        let way_out = has_obstacles
            .then(|| format!("; to finish anyway, run `tidewire peers retire {lost} --accept-loss`"));
        let way_out = way_out.unwrap_or_default();
        let in_context = |mut problem: HealthProblem| {
            problem.description =
                format!("the retirement of {lost} is not finished: {}", problem.description);
            let advice = problem.advice.take().unwrap_or_default() + way_out.as_str();
            problem.with_advice(advice)
        };
        self.blocking_problems(Some(me), accepts_loss).into_values().map(in_context).collect()
    }
}

/// Returns a health problem for each notice on which this site and a peer disagree.
pub(super) fn disagreements(me: &ClusterId, sorted: &SortedNotices) -> Vec<HealthProblem> {
    let problem = |cause: &Cause, Notice { by, site, heir, .. }: &Notice| {
        with_text(cause.problem(ProblemSubject::site().peer(by).origin(site), &[("heir", heir)]))
    };
    let ignored = sorted.ignored.iter().map(|notice| {
        let cause = if notice.retires { &causes::IGNORED } else { &causes::READMISSION_IGNORED };
        problem(if notice.site == *me { &causes::MUTUAL } else { cause }, notice)
    });
    let declined = sorted.declined.iter().filter(|notice| notice.site != *me).map(|notice| {
        problem(if notice.retires { &causes::DECLINED } else { &causes::READMISSION_DECLINED }, notice)
    });
    ignored.chain(declined).collect::<ProblemsByText>().into_values().collect()
}
