//! The commands that the owner of a site runs: handover, checkpoint, moving to another store and reclaiming one.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::BoxFuture;
#[cfg(feature = "server")]
use serde_json::Value;
use tidewire_core::error::{Error, ErrorKind};

use super::node::check_store;
use super::report::duplicate_setting;
use super::tenure::Tenure;
#[cfg(feature = "server")]
use crate::admin::AdminRequest;
#[cfg(feature = "server")]
use crate::admin::nodes::{
    HandOverSite, ListNodes, MoveToStore, ReclaimProgress, ReclaimStore, StartedHandover, StoreMoveProgress,
};
use crate::cluster::Cluster;
#[cfg(feature = "server")]
use crate::frontend::admin_command::NodeAction;
use crate::status::{NodeList, NodeReport, StandbyStatus};

/// How long a standby may take to announce itself after its start, a handover or a move.
const ANNOUNCEMENT_DELAY: Duration = Duration::from_secs(2);
/// How long an admin command waits for its result. It continues afterwards, and the same request resumes waiting.
#[cfg(feature = "server")]
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

impl Cluster {
    fn tenure(&self) -> Result<&Tenure, Error> {
        self.0.tenure.as_ref().ok_or_else(|| {
            let message = format!("site {} runs on a single machine; this command needs [site]", self.id());
            Error::new(ErrorKind::Invalid, message)
        })
    }

    /// Reads the site's standbys from the store, and returns them with the owner.
    ///
    /// # Errors
    /// Returns `Invalid` without `[site]`, and `Unavailable` if the store cannot be read.
    pub async fn nodes(&self) -> Result<NodeList, Error> {
        self.tenure()?.node.list().await
    }

    /// Like [`nodes`](Self::nodes), but also returns which nodes are unfit to own the site.
    ///
    /// # Errors
    /// Fails like [`nodes`](Self::nodes).
    pub async fn node_report(&self) -> Result<NodeReport, Error> {
        let nodes = self.nodes().await?;
        Ok(NodeReport { nodes, unfit: self.tenure()?.node.0.node.unfit_nodes() })
    }

    /// Stops the cluster cleanly, and reserves the site for the standby `to` during one lease.
    ///
    /// Without `to`, it chooses the standby that is best prepared. To stop although there is no standby, use
    /// [`shutdown`](Self::shutdown). Once the cluster has begun to stop, the handover continues if the future is dropped.
    ///
    /// # Errors
    /// - `Invalid` without `[site]`.
    /// - `NotFound` if `to` is not a standby, and `Conflict` if no standby can take over. The cluster keeps running.
    /// - `Unavailable` if the store cannot be reached. If the cluster has stopped by then, a standby takes over when the
    ///   lease expires.
    pub async fn hand_over(&self, to: Option<&str>) -> Result<(), Error> {
        let (successor, _) = self.find_successor(to).await?;
        self.tenure()?.hand_over(Some(successor)).await
    }

    /// Returns the standby that is to take over, and the current epoch.
    async fn find_successor(&self, wanted: Option<&str>) -> Result<(String, u64), Error> {
        if let Some(object) = self.tenure()?.ownership.audit_status().lost.first() {
            let message = format!(
                "the store has lost the object {object}, so no other node can take over; try again once this node has \
                 repaired the store"
            );
            return Err(Error::new(ErrorKind::Conflict, message));
        }
        let mut nodes = self.nodes().await?;
        let is_missing = !nodes.standbys.iter().any(|standby| wanted.is_none_or(|name| standby.name == name));
        if is_missing {
            tokio::time::sleep(ANNOUNCEMENT_DELAY).await;
            nodes = self.nodes().await?;
        }
        let unfit = self.tenure()?.node.0.node.unfit_nodes();
        Ok((choose_successor(&nodes, &unfit, wanted)?, nodes.epoch))
    }

    /// Uploads a checkpoint, so that the next takeover has no journal to replay. Nodes also do this by themselves.
    ///
    /// # Errors
    /// Returns `Invalid` without `[site]`, and `Unavailable` if the store cannot be written.
    pub async fn checkpoint(&self) -> Result<(), Error> {
        self.tenure()?.ownership.checkpoint().await
    }

    /// Moves the site to the store called `to` while it is serving. Writes wait for a few seconds at the end.
    ///
    /// Every node needs the settings of that store. Checkpoints that have a store of their own stay there. The move continues if the future is dropped.
    ///
    /// # Errors
    /// - `Invalid` without `[site]`, or if there is no such store.
    /// - `Refused` if the store fails its check, and `Conflict` if it already has a site with this id or a standby
    ///   has no settings for it.
    /// - `Busy` if another move is in progress, and `Unavailable` if a store cannot be reached.
    pub async fn move_store(&self, to: &str) -> Result<(), Error> {
        self.move_stores(to, None).await
    }

    /// Like [`move_store`](Self::move_store), but moves the checkpoints to the store `files` if one is given.
    ///
    /// # Errors
    /// Fails like [`move_store`](Self::move_store).
    pub async fn move_stores(&self, to: &str, files: Option<&str>) -> Result<(), Error> {
        self.move_stores_boxed(to, files).await
    }

    #[inline(never)]
    fn move_stores_boxed<'a>(
        &'a self,
        to: &'a str,
        files: Option<&'a str>,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let tenure = self.tenure()?;
            let target = tenure.node.named_store(to)?;
            let files = files.map(|name| tenure.node.named_store(name)).transpose()?.map(|store| store.name);
            let view = tenure.node.view();
            let separate = Some(view.files_store.clone()).filter(|current| *current != view.store);
            let files_name = files.clone().or(separate).unwrap_or_else(|| to.to_owned());
            let job = match &files {
                Some(files) => format!("moving the site to stores {to} and {files}"),
                None => format!("moving the site to store {to}"),
            };
            let (ownership, random) = (tenure.ownership.clone(), self.0.random.fork());
            let work = async move {
                if view.store != target.name || view.files_store != files_name {
                    check_store(&target, &random).await?;
                    ownership.move_to(&target.name, files.as_deref()).await?;
                }
                Ok(0)
            };
            tenure.jobs.run(job, &self.0.tasks, work).await.map(drop)
        })
    }

    /// Deletes the site's objects from the store `name`, which it has moved away from, and returns their number.
    ///
    /// The old descriptor stays, because it sends nodes to the new store.
    ///
    /// # Errors
    /// Returns `Invalid` without `[site]` or if there is no such store, and fails if the site still uses the store.
    pub async fn reclaim_store(&self, name: &str) -> Result<u64, Error> {
        let tenure = self.tenure()?;
        let (node, name) = (tenure.node.0.node.clone(), tenure.node.named_store(name)?.name);
        let job = format!("reclaiming store {name}");
        tenure.jobs.run(job, &self.0.tasks, async move { node.reclaim(&name).await }).await
    }

    /// Executes an admin command about nodes or stores.
    #[cfg(feature = "server")]
    pub(in crate::cluster) async fn act_on_nodes(&self, action: NodeAction) -> Result<Value, Error> {
        use tokio::time::timeout;
        Ok(match action {
            NodeAction::List => ListNodes::respond(self.node_report().await?),
            NodeAction::HandOver { to } => {
                let (tenure, (successor, epoch)) =
                    (self.tenure()?, self.find_successor(to.as_deref()).await?);
                // The cluster waits for this request before it stops, so the request must not wait for the cluster.
                tenure.request_handover(Some(successor.clone()));
                HandOverSite::respond(StartedHandover {
                    from: tenure.node.0.name.to_string(),
                    to: successor,
                    epoch,
                })
            }
            NodeAction::MoveStore { to, files } => {
                let moved = timeout(ANSWER_TIMEOUT, self.move_stores(&to, files.as_deref())).await;
                MoveToStore::respond(StoreMoveProgress { store: to, done: moved.ok().transpose()?.is_some() })
            }
            NodeAction::ReclaimStore { name } => {
                let deleted = timeout(ANSWER_TIMEOUT, self.reclaim_store(&name)).await.ok().transpose()?;
                let (done, deleted_objects) = (deleted.is_some(), deleted.unwrap_or(0));
                ReclaimStore::respond(ReclaimProgress { store: name, done, deleted_objects })
            }
        })
    }
}

/// Returns the name of the standby that is to take over: `wanted`, or else the one that is best prepared.
fn choose_successor(
    nodes: &NodeList,
    unfit: &BTreeMap<String, String>,
    wanted: Option<&str>,
) -> Result<String, Error> {
    let conflict = |message: String| Error::new(ErrorKind::Conflict, message);
    let chosen = match wanted {
        Some(name) if nodes.owner.as_ref().is_some_and(|owner| owner.name == name) => {
            return Err(conflict(format!("node {name} already owns the site")));
        }
        Some(name) => nodes.standbys.iter().find(|standby| standby.name == name).ok_or_else(|| {
            let message = format!("node {name} is not standing by; `tidewire nodes list` shows the standbys");
            Error::new(ErrorKind::NotFound, message)
        })?,
        None => {
            let rank = |standby: &&StandbyStatus| {
                (
                    standby.problem.is_some() || standby.duplicate_setting.is_some(),
                    unfit.contains_key(&standby.name),
                    standby.settings_differ,
                    standby.missing_bytes,
                    standby.age_seconds,
                )
            };
            let best = nodes.standbys.iter().min_by_key(rank);
            best.ok_or_else(|| conflict("no node is standing by; start another node first".to_owned()))?
        }
    };
    if let Some(setting) = &chosen.duplicate_setting {
        return Err(conflict(duplicate_setting(&chosen.name, setting).to_string()));
    }
    match &chosen.problem {
        Some(problem) => Err(conflict(format!("node {} cannot take over: {problem}", chosen.name))),
        None => Ok(chosen.name.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::NodeOwner;

    #[test]
    fn the_best_prepared_standby_takes_over() {
        let standby = |name: &str, missing_bytes| StandbyStatus {
            name: name.to_owned(),
            missing_bytes,
            ..StandbyStatus::default()
        };
        let standbys = vec![
            StandbyStatus { problem: Some("its disk is full".to_owned()), ..standby("b", 0) },
            StandbyStatus { settings_differ: true, ..standby("c", 0) },
            standby("d", 900),
            standby("e", 5),
            standby("f", 0),
        ];
        let nodes = NodeList {
            owner: Some(NodeOwner { name: "a".to_owned(), url: None }),
            standbys,
            ..NodeList::default()
        };
        let unfit = BTreeMap::from([("f".to_owned(), "its clock is behind".to_owned())]);
        let choose = |wanted| choose_successor(&nodes, &unfit, wanted).map_err(|error| error.kind());
        assert_eq!(choose(None), Ok("e".to_owned()));
        assert_eq!(choose(Some("c")), Ok("c".to_owned()));
        assert_eq!(choose(Some("a")), Err(ErrorKind::Conflict));
        assert_eq!(choose(Some("b")), Err(ErrorKind::Conflict));
        assert_eq!(choose(Some("z")), Err(ErrorKind::NotFound));
        assert!(choose_successor(&NodeList::default(), &unfit, None).is_err());
    }
}
