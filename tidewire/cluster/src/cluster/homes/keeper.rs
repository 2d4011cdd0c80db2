//! Stores, reports  and enforces the home of one tree.
//!
//! It works in rounds. Each derives its steps from the stored record and the latest reports, so a crash or a failed step
//! only means that a later round does the work.

use std::time::Duration;

use futures::future::BoxFuture;
use prost::Message;
use tidewire_core::error::Error;
use tidewire_core::id::{ClusterId, Hlc, OriginTag};
use tidewire_core::logging::log_at;
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::tree::{ApplyTarget, TreeHome};
use tokio::time::{Instant, timeout};

use super::registry::TreeHomes;
use super::survey::HomeSurvey;
use crate::cluster::site_tree::home::HomeKeeper;
use crate::cluster::site_tree::home::messages::{
    ATTACHMENT, HomeBulletin, HomeRecord, HomeRivalry, HomeTerm, SiteTime, StoredHome,
};
use crate::cluster::site_tree::home::wait::OtherSite;

/// How long a round waits for the writes in flight. If they take longer, a later round answers.
pub(super) const SETTLING_TIME: Duration = Duration::from_secs(1);
/// How long an heir waits for an answer after `peers retire --accept-loss`.
const SKIP_AFTER: Duration = Duration::from_secs(10);
/// How long a wait is checked without a pause. Most end within this time.
const EAGER_TIME: Duration = Duration::from_secs(5);
/// The longest reason that a bulletin carries.
const MAX_REASON_CHARS: usize = 1_000;

impl HomeKeeper {
    pub(super) fn survey<'a>(&'a self, homes: &'a TreeHomes) -> HomeSurvey<'a> {
        HomeSurvey { homes, tree: &self.tree }
    }

    /// Tells the tree whether to accept writes. The lock keeps an outdated decision from replacing a newer one.
    pub(super) fn enforce(&self, homes: &TreeHomes) {
        let (survey, state) = (self.survey(homes), self.state.lock());
        let home = survey.home(&state.stored);
        let StoredHome { starts, takeovers, is_late, awaited_heirs, .. } = &state.stored;
        if home.is_some() || starts.record.is_some() || !takeovers.is_empty() || *is_late {
            self.tree.reports().home_check().set_offer(starts.to_offer(takeovers));
        }
        self.await_heirs(awaited_heirs);
        self.tree.set_home(match home {
            // A late copy would lose further writes when it rejoins.
            None => survey.lateness(&state.stored).map_or(TreeHome::None, TreeHome::Waiting),
            Some(home) if home != *homes.context.id() => TreeHome::Elsewhere(home),
            Some(_) => match survey
                .lateness(&state.stored)
                .or_else(|| survey.absence())
                .or_else(|| survey.partial_copy())
            {
                Some(reason) => TreeHome::Waiting(reason),
                None if survey.has_started(&state.stored) => TreeHome::Here,
                None if state.obstacles.is_empty() => {
                    TreeHome::Waiting("it is contacting the other sites".to_owned())
                }
                None => TreeHome::Waiting(state.obstacles.join("; ")),
            },
        });
    }

    /// Enforces the home, and then tells the other sites about it.
    pub(super) fn publish(&self, homes: &TreeHomes) -> Result<(), Error> {
        self.enforce(homes);
        let (survey, home) = (self.survey(homes), self.tree.home());
        let is_involved = home != TreeHome::None || !self.state.lock().answers.0.is_empty();
        let (unfit, readers) =
            if is_involved { (survey.unfitness(), survey.readers()) } else { (None, Vec::new()) };
        let serves_redis = is_involved && survey.serves_redis();
        let passive = survey.passive_writes(&self.stored());
        // Values expire without a write, and the other sites need a newer report to free them too.
        let freed = self.tree.last_reaping().filter(|pass| pass.gone.expired > 0 && !passive.is_empty());
        let mut state = self.state.lock();
        state.reaped = state.reaped.max(freed.map_or(Hlc::ZERO, |pass| pass.reaped));
        let bulletin = HomeBulletin {
            is_supported: true,
            serves_redis,
            leaves_cleanup: true,
            reaped: state.reaped.get(),
            passive,
            was_restored: is_involved && survey.was_restored(&state.stored),
            setting: survey.setting().unwrap_or_default(),
            record: state.stored.record.clone(),
            unfit: unfit.unwrap_or_default(),
            readers: readers.into_iter().map(OriginTag::get).collect(),
            waiting: match home {
                TreeHome::Waiting(reason) => reason.chars().take(MAX_REASON_CHARS).collect(),
                _ => String::new(),
            },
            inquiries: state.wait.iter().map(|(_, wait)| wait.inquiry).chain(state.probe).collect(),
            answered: state.answers.0.clone(),
            last_writes: state.answers.1.clone(),
            rivalry: state.stored.rivalry.clone(),
        };
        state.has_named_home = !bulletin.home().is_empty();
        self.tree.reports().attach(ATTACHMENT, &bulletin)
    }

    /// Stores and enforces a change. The caller must hold the turn.
    pub(super) async fn save(&self, homes: &TreeHomes, stored: StoredHome) -> Result<(), Error> {
        let tree = &self.tree.identity().tree;
        let change = MetaChange::put(keys::HOME.of(tree), stored.encode_to_vec());
        homes.context.meta.commit(vec![change]).await?;
        let mut state = self.state.lock();
        if let Some(record) = stored.record.as_ref().filter(|_| stored.record != state.stored.record) {
            tracing::info!(%tree, home = record.home, "the tree has a new home");
            // The earlier answers may lack writes that the earlier record still allowed.
            (state.answers, state.obstacles, state.unsettled_since) = Default::default();
        }
        state.stored = stored;
        drop(state);
        self.enforce(homes);
        Ok(())
    }

    /// Runs one round. Returns whether the next one is needed soon, even if no report arrives.
    #[inline(never)]
    pub(super) fn run_round<'a>(&'a self, homes: &'a TreeHomes) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let _turn = self.turn.lock().await;
            if homes.context.is_draining() || self.is_idle(homes) {
                return false;
            }
            let others = self.survey(homes).other_sites();
            let advanced = self.advance(homes, &others).await;
            // An answer promises that this site has stopped following the horizon of the previous home.
            self.tree.set_home_horizon(self.survey(homes).horizon(&self.stored(), &others));
            let has_answered = self.answer(homes, &others).await;
            let failure = advanced.and(self.publish(homes)).err();
            let is_settled = self.findings(homes, &others).is_empty();
            let mut state = self.state.lock();
            if let Some(error) = &failure {
                log_at!(
                    state.retries.failed(), tree = %self.tree.identity().tree, %error,
                    "cannot update the home of a tree; retrying"
                );
            } else {
                state.retries.succeeded();
            }
            state.failure = failure;
            state.unsettled_since = (!is_settled).then(|| state.unsettled_since.unwrap_or_else(Instant::now));
            let is_new_wait = state.wait.as_ref().is_some_and(|(_, wait)| wait.began.elapsed() < EAGER_TIME);
            !has_answered || is_new_wait || state.failure.is_some()
        })
    }

    /// Returns whether no site has mentioned a home, which is the case for most trees.
    fn is_idle(&self, homes: &TreeHomes) -> bool {
        let received = self.tree.reports().received();
        let mut bulletins = received.iter().filter_map(|received| HomeBulletin::of(&received.report));
        let is_quiet = !self.state.lock().has_named_home;
        is_quiet && self.survey(homes).setting().is_none() && bulletins.all(|theirs| theirs.home().is_empty())
    }

    async fn advance(&self, homes: &TreeHomes, others: &[OtherSite]) -> Result<(), Error> {
        let survey = self.survey(homes);
        self.adopt_greatest(homes, others).await?;
        // A record that names a retired site can arrive after the handover.
        if let Some(home) = survey.home(&self.stored())
            && homes
                .recovery_status
                .succession(&home)
                .is_some_and(|it| it.heir == *homes.context.id() && it.has_handed_over)
        {
            self.take_over(homes, &home).await?;
        }
        let informed = survey.with_site_facts(self.stored(), others);
        if informed.record.is_some() && informed != self.stored() {
            self.save(homes, informed).await?;
        }
        // The first home waits twice: to learn that there is no record, and then for the others to have its own.
        while let Some((term, skipped)) = self.finish_wait(homes, others) {
            survey.pass_horizons(others).await?;
            let mut stored = self.stored();
            if stored.record.is_some() {
                self.start(homes, term, others, skipped).await?;
            } else {
                stored.record = Some(HomeRecord::first(homes.context.id(), survey.now()));
                self.save(homes, stored).await?;
            }
        }
        Ok(())
    }

    /// Takes the greatest record that a writing site reports. The caller must hold the turn.
    pub(super) async fn adopt_greatest(&self, homes: &TreeHomes, others: &[OtherSite]) -> Result<(), Error> {
        let heard =
            others.iter().filter(|site| site.is_writer).filter_map(|site| site.bulletin()?.record.as_ref());
        self.adopt(homes, heard.max()).await
    }

    /// Takes a record if it is greater than the stored one. The caller must hold the turn.
    pub(super) async fn adopt(&self, homes: &TreeHomes, heard: Option<&HomeRecord>) -> Result<(), Error> {
        let (survey, mut stored) = (self.survey(homes), self.stored());
        let Some(winner) = heard.filter(|heard| Some(*heard) > stored.record.as_ref()) else {
            return Ok(());
        };
        if let Some(loser) = &stored.record {
            // Only a home moves itself. If it hears of its own move from others, it is running on older files.
            let missed_move =
                self.tree.home() == TreeHome::Here && winner.last_takeover == loser.last_takeover;
            if missed_move || !winner.descends_from(loser) {
                let (loser, winner) = (loser.home.clone(), winner.home.clone());
                tracing::warn!(tree = %self.tree.identity().tree, loser, winner, "the tree has had two homes at once");
                stored.rivalry = Some(HomeRivalry { found_ms: survey.now().millis(), loser, winner });
            }
        }
        stored.record = Some(winner.clone());
        self.save(homes, stored).await
    }

    /// Makes this site the home if the record names `lost`, and returns whether it did. The caller must hold the turn.
    pub(super) async fn take_over(&self, homes: &TreeHomes, lost: &ClusterId) -> Result<bool, Error> {
        let (survey, mut stored) = (self.survey(homes), self.stored());
        let is_due = |record: &HomeRecord| record.home == lost.as_str() && survey.absence().is_none();
        let Some(record) = stored.record.take().filter(is_due) else { return Ok(false) };
        stored.record = Some(record.inherited(homes.context.id(), survey.now()));
        // An operator who accepts a loss has not accepted that of a later takeover.
        if homes.recovery_status.succession(lost).is_some_and(|it| !it.has_handed_over) {
            (stored.inherited, stored.inherited_from) = (Some(survey.term(&stored)), lost.to_string());
        }
        self.save(homes, stored).await.map(|()| true)
    }

    /// Begins or continues the wait of a home that has not started. If nothing is missing, returns its term and the
    /// sites that it skips.
    fn finish_wait(&self, homes: &TreeHomes, others: &[OtherSite]) -> Option<(HomeTerm, Vec<ClusterId>)> {
        let (survey, stored, retirements) = (self.survey(homes), self.stored(), &homes.recovery_status);
        let is_named = survey.home(&stored).as_ref() == Some(homes.context.id());
        if !is_named || stored.is_late || survey.absence().is_some() || survey.has_started(&stored) {
            let mut state = self.state.lock();
            (state.wait, state.obstacles) = Default::default();
            return None;
        }
        let (term, earlier) = (survey.term(&stored), self.state.lock().wait.clone());
        let basis = (term, retirements.notice_sum());
        let wait = earlier
            .filter(|(known, _)| *known == basis)
            .map_or_else(|| survey.begin_wait(others), |(_, wait)| wait);

        let mut needs = wait.needs(stored.record.as_ref(), &survey.applied(), others);
        let lost = ClusterId::new(&stored.inherited_from).ok().filter(|_| stored.inherited == Some(term));
        let accepts_loss =
            lost.and_then(|lost| retirements.succession(&lost)).is_some_and(|it| it.accepts_loss);
        let skips = accepts_loss && wait.began.elapsed() >= homes.links.timeout_for_all(SKIP_AFTER);
        let skipped = if skips { std::mem::take(&mut needs.silent) } else { Vec::new() };
        needs.origins.retain(|origin| skipped.iter().all(|site| site.tag() != *origin));
        let obstacles = survey.obstacles(&needs, others);
        for site in skipped.iter().filter(|_| obstacles.is_empty()) {
            tracing::warn!(tree = %self.tree.identity().tree, %site, "the home starts without the answer of a site");
        }
        let mut state = self.state.lock();
        (state.wait, state.obstacles) = (Some((basis, wait)), obstacles);
        state.obstacles.is_empty().then_some((term, skipped))
    }

    /// Answers the inquiries of the other sites, and returns whether that was possible.
    async fn answer(&self, homes: &TreeHomes, others: &[OtherSite]) -> bool {
        let inquiries: Vec<u64> = others
            .iter()
            .filter_map(OtherSite::bulletin)
            .flat_map(|bulletin| &bulletin.inquiries)
            .copied()
            .collect();
        let answered = self.state.lock().answers.0.clone();
        if inquiries.iter().all(|inquiry| answered.contains(inquiry)) {
            return true;
        }
        // A restored site does not know yet which writes it has made.
        if homes.recovery_status.catching_up_of(&self.tree).is_some()
            || timeout(SETTLING_TIME, self.tree.stability().settle_writes()).await.is_err()
        {
            return false;
        }
        let last = self.tree.stability().last_received();
        let last = last.iter().map(|(origin, hlc)| SiteTime { hlc: hlc.get(), origin: origin.get() });
        let (reaped, mut state) = (self.tree.progress().reaped, self.state.lock());
        (state.answers, state.reaped) = ((inquiries, last.collect()), reaped);
        true
    }
}
