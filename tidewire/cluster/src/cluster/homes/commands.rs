//! Gives the home of a tree to another site, by command or because the home was retired.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::BoxFuture;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::record::Interest;
use tidewire_core::tree::{Tree, TreeHome};

use super::registry::TreeHomes;
use super::survey::{HomeSurvey, no_answer};
use crate::cluster::findings::ProblemReader;
use crate::cluster::owned_work::{OwnedItem, OwnedWork, TakeoverDeadline, WorkKind, outranked_by};
use crate::cluster::site_tree::home::HomeKeeper;
use crate::cluster::site_tree::home::messages::{HomeRecord, StoredHome};
use crate::cluster::site_tree::home::wait::{OtherSite, SiteVoice};
use crate::status::{HealthProblem, HomeMove, HomeStatus, ProblemSeverity, SourceStatus};

/// How long a move waits for an earlier one.
const TURN_TIME: Duration = Duration::from_secs(20);

impl HomeKeeper {
    async fn move_to(
        self: &Arc<Self>,
        homes: &Arc<TreeHomes>,
        to: &ClusterId,
        problems: &ProblemReader,
    ) -> Result<HomeMove, Error> {
        let busy =
            |_| Error::new(ErrorKind::Busy, "another move is in progress; try again").caused_by_timeout();
        let _one = tokio::time::timeout(TURN_TIME, self.moving.lock()).await.map_err(busy)?;
        let survey = self.survey(homes);
        let changed = survey.home(&self.stored()).as_ref() != Some(to);
        if changed {
            self.own_record(homes)?;
            homes.check_can_be_home(&self.tree, to)?;
            let probed = self.probe(homes, to, problems).await;
            // The successor's own reason says more than the fact that it is behind.
            if let Some(reason) = check_successor(survey, to)? {
                return Err(Error::new(
                    ErrorKind::Unavailable,
                    format!("{to} is not ready, because {reason}"),
                ));
            }
            probed?;
            check_redis_port(survey, to)?;
            // If the caller could interrupt this, a stored move might take effect only at the next start.
            let (keeper, homes, to) = (self.clone(), homes.clone(), to.clone());
            let recording = async move { keeper.record_move(&homes, &to).await };
            self.tree.tasks().finish(format!("move of {}", self.tree.identity().tree), recording).await?;
        }
        let is_pending =
            |status: &Option<HomeStatus>| status.as_ref().is_some_and(|status| status.waiting.is_some());
        let status =
            TakeoverDeadline::start().wait(|| self.status(homes, &survey.other_sites()), is_pending).await;
        let HomeStatus { home, waiting, .. } = status.ok_or_else(no_home)?;
        if home != to.as_str() {
            return Err(outranked_by(home));
        }
        Ok(HomeMove { home, changed, waiting, warnings: self.left_behind(homes, to) })
    }

    async fn record_move(&self, homes: &TreeHomes, to: &ClusterId) -> Result<(), Error> {
        let _turn = self.turn.lock().await;
        let record = self.own_record(homes)?.moved(homes.context.id(), to, self.survey(homes).now());
        self.save(homes, StoredHome { record: Some(record), ..self.stored() }).await?;
        self.publish(homes)
    }

    /// Returns the record that makes this site the home. A home that is still waiting may move too.
    fn own_record(&self, homes: &TreeHomes) -> Result<HomeRecord, Error> {
        let record = self.stored().record.filter(|record| record.home == homes.context.id().as_str());
        record.filter(|_| self.survey(homes).absence().is_none()).ok_or_else(|| match self.tree.home() {
            TreeHome::Elsewhere(home) => Error::new(ErrorKind::Conflict, format!(
                "its home is {home}; run the command there, or run `tidewire peers retire {home}` if that site is lost"
            )),
            TreeHome::Waiting(reason) => Error::new(ErrorKind::Unavailable, reason),
            TreeHome::None | TreeHome::Here => no_home(),
        })
    }

    /// Checks that the successor will not have to wait long: all sites answer, and it has the writes made so far.
    async fn probe(&self, homes: &TreeHomes, to: &ClusterId, problems: &ProblemReader) -> Result<(), Error> {
        let survey = self.survey(homes);
        let (wait, written) =
            (survey.begin_wait(&survey.other_sites()), self.tree.stability().last_local_version());
        self.state.lock().probe = Some(wait.inquiry);
        self.tree.reports().freshness().request();
        self.publish(homes)?;
        let by_mail = self.working_mailbox_peers(homes, problems());
        let obstacle = || {
            let needs = wait.needs(self.stored().record.as_ref(), &survey.applied(), &survey.other_sites());
            // The answer of a mailbox peer can take hours.
            let silent = needs.silent.iter().find(|site| !by_mail.contains(site)).map(no_answer);
            let is_behind = !by_mail.contains(to) && !self.tree.stability().sites_with(written).contains(to);
            silent.or_else(|| {
                is_behind.then(|| format!("{to} is behind this site; try again when it has caught up"))
            })
        };
        let obstacle = TakeoverDeadline::start().wait(obstacle, Option::is_some).await;
        self.state.lock().probe = None;
        obstacle.map_or(Ok(()), |reason| Err(Error::new(ErrorKind::Unavailable, reason)))
    }

    /// Returns the mailbox peers that get this site's mail, know the current home, and cause no health problem.
    fn working_mailbox_peers(&self, homes: &TreeHomes, mut problems: Vec<HealthProblem>) -> Vec<ClusterId> {
        let (record, mut sites) = (self.stored().record, self.survey(homes).other_sites());
        problems.retain(|problem| problem.severity > ProblemSeverity::Notice);
        let links = homes.links.state.lock();
        sites.retain(|site| {
            links.roll.peer(&site.name).is_ok_and(|peer| peer.mailbox.is_some() && peer.sends())
                && site.bulletin().is_some_and(|theirs| theirs.record == record)
                && problems.iter().all(|problem| problem.subject.peer.as_deref() != Some(site.name.as_str()))
        });
        sites.into_iter().map(|site| site.name).collect()
    }

    /// Warns of the work on this site that cannot write keys while `home` is the home.
    fn left_behind(&self, homes: &TreeHomes, home: &ClusterId) -> Vec<String> {
        let (me, tree, mut warnings) = (homes.context.id(), &self.tree.identity().tree, Vec::new());
        if home == me {
            return warnings;
        }
        let runs_here = |source: &&SourceStatus| source.tree == tree.as_str() && source.state != "standby";
        for SourceStatus { name, .. } in homes.sources.status().iter().filter(runs_here) {
            warnings.push(format!(
                "source {name} cannot write on {me}; give it an `owner` if it has none, and run `tidewire sources \
                 takeover {name} --tree {tree}` on {home}"
            ));
        }
        let consumers = self.tree.consumers_with_home(me.as_str()).unwrap_or_default();
        if !consumers.is_empty() {
            warnings.push(format!(
                "the consumers on {me} cannot write keys as their effects; move those that do with `tidewire consumers move`"
            ));
        }
        if self.tree.open_saga_count() > 0 {
            warnings.push(format!(
                "open sagas that were not begun on {home} cannot commit; see `tidewire sagas list`, and abort them or \
                 move the tree back"
            ));
        }
        warnings
    }
}

fn no_home() -> Error {
    Error::new(ErrorKind::Conflict, "it has no home; set `home` for the tree on every site")
}

/// Checks that another site supports homes. Returns why it could not start at the moment, if there is a reason.
fn check_successor(survey: HomeSurvey<'_>, site: &ClusterId) -> Result<Option<String>, Error> {
    match survey.other_sites().into_iter().find(|other| other.name == *site).map(|other| other.voice) {
        Some(SiteVoice::Bulletin(theirs)) => Ok(Some(theirs.unfit).filter(|reason| !reason.is_empty())),
        Some(SiteVoice::Unaware) => {
            let message =
                format!("{site} runs a version that cannot be the home of a tree; upgrade it first");
            Err(Error::new(ErrorKind::Refused, message))
        }
        Some(SiteVoice::Unheard) | None => Err(Error::new(ErrorKind::Unavailable, no_answer(site))),
    }
}

/// Refuses a successor that could not serve the Redis clients of this site.
fn check_redis_port(survey: HomeSurvey<'_>, site: &ClusterId) -> Result<(), Error> {
    let others = survey.other_sites();
    let theirs = others.iter().find(|other| other.name == *site).and_then(OtherSite::bulletin);
    if !survey.serves_redis() || theirs.is_some_and(|theirs| theirs.serves_redis) {
        return Ok(());
    }
    let message = format!(
        "Redis clients could no longer reach it; on {site}, set listen.redis, list the tree in redis.databases, and restart"
    );
    Err(Error::new(ErrorKind::Refused, message))
}

impl TreeHomes {
    #[inline(never)]
    pub(in crate::cluster) fn move_tree<'a>(
        self: &'a Arc<Self>,
        name: &'a str,
        to: &'a str,
        problems: &'a ProblemReader,
    ) -> BoxFuture<'a, Result<HomeMove, Error>> {
        Box::pin(async move {
            let to = ClusterId::new(to)?;
            let keeper = self
                .trees
                .find(name)
                .and_then(|tree| self.of(&tree))
                .ok_or_else(|| self.trees.no_tree(name))?;
            let moved = keeper.move_to(self, &to, problems).await;
            moved.map_err(|error| error.reworded(format!("cannot move tree {name} to {to}: {error}")))
        })
    }

    /// Refuses an interest that would leave the home of a tree with only some of its keys.
    pub(in crate::cluster) fn check_interest(tree: &Tree, wanted: &Interest) -> Result<(), Error> {
        if wanted.includes(&tree.interest()) || matches!(tree.home(), TreeHome::None | TreeHome::Elsewhere(_))
        {
            return Ok(());
        }
        let name = &tree.identity().tree;
        let message = format!(
            "this site is the home of tree {name}, so it must hold all keys; run `tidewire trees move {name} --to SITE` \
             first, or remove `interest`"
        );
        Err(Error::new(ErrorKind::Conflict, message))
    }

    /// Returns a warning about the late writes of a site that is being readmitted, if any tree has a home.
    pub(in crate::cluster) fn readmission_warning(&self, site: &str) -> Option<String> {
        self.all().iter().any(|keeper| keeper.tree.home() != TreeHome::None).then(|| {
            format!(
                "if {site} was the home of a tree, its heir stays the home, and a copy with writes that the heir lacks \
                 has to rejoin"
            )
        })
    }
}

#[async_trait]
impl OwnedWork for Arc<TreeHomes> {
    fn kind(&self) -> WorkKind {
        WorkKind::Home
    }

    fn owned_by(&self, tree: &Tree, owner: &ClusterId) -> Result<Vec<OwnedItem>, Error> {
        let record = self.of(tree).and_then(|keeper| keeper.stored().record);
        let owned = record.filter(|record| record.home == owner.as_str());
        Ok(Vec::from_iter(owned.map(|_| OwnedItem::without_standbys(tree.identity().tree.to_string()))))
    }

    fn check_heir(&self, tree: &Tree, heir: &ClusterId) -> Result<(), Error> {
        self.check_can_be_home(tree, heir)?;
        if heir != self.context.id() {
            // An heir that is not ready waits, and health says why.
            check_successor(HomeSurvey { homes: self, tree }, heir)?;
        }
        Ok(())
    }

    async fn inherit(&self, tree: &Tree, lost: &ClusterId) -> Result<usize, Error> {
        let Some(keeper) = self.of(tree) else { return Ok(0) };
        let _turn = keeper.turn.lock().await;
        // The lost site may have moved the tree just before it was lost.
        keeper.adopt_greatest(self, &keeper.survey(self).other_sites()).await?;
        let has_taken_over = keeper.take_over(self, lost).await?;
        self.wake();
        Ok(usize::from(has_taken_over))
    }
}
