//! The commands that the owner of a site runs: handover, checkpoint, moving to another store and reclaiming one.

use std::time::Duration;

use futures::future::BoxFuture;
use tidewire_core::error::{Error, ErrorKind};

use super::node::check_store;
use super::report::duplicate_setting;
use super::tenure::Tenure;
#[cfg(feature = "server")]
use crate::admin::nodes::StartedHandover;
use crate::cluster::Cluster;
use crate::status::{NodeList, StandbyStatus};

/// How long a standby may take to announce itself after its start, a handover or a move.
const ANNOUNCEMENT_DELAY: Duration = Duration::from_secs(2);

impl Cluster {
    fn tenure(&self) -> Result<&Tenure, Error> {
        self.0.tenure.as_ref().ok_or_else(|| {
            let message = format!("site {} runs on a single machine; this command needs [site]", self.id());
            Error::new(ErrorKind::Invalid, message)
        })
    }

    /// Reads the site's standbys from the store, and returns them with the owner and the unfit nodes.
    ///
    /// # Errors
    /// Returns `Invalid` without `[site]`, and `Unavailable` if the store cannot be read.
    pub async fn nodes(&self) -> Result<NodeList, Error> {
        self.tenure()?.node.list().await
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

    /// Starts a handover without waiting for it, because the cluster waits for its admin requests before it stops.
    #[cfg(feature = "server")]
    pub(crate) async fn start_handover(&self, to: Option<&str>) -> Result<StartedHandover, Error> {
        let (tenure, (successor, epoch)) = (self.tenure()?, self.find_successor(to).await?);
        tenure.request_handover(Some(successor.clone()));
        Ok(StartedHandover { from: tenure.node.0.name.to_string(), to: successor, epoch })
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
        Ok((choose_successor(&nodes, wanted)?, nodes.epoch))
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
    /// The checkpoints move to the store `files` if one is given. Otherwise, those that have a store of their own stay
    /// there. Every node needs the settings of the new stores. The move continues if the future is dropped.
    ///
    /// # Errors
    /// - `Invalid` without `[site]`, or if there is no such store.
    /// - `Refused` if the store fails its check, and `Conflict` if it already has a site with this id or a standby
    ///   has no settings for it.
    /// - `Busy` if another move is in progress, and `Unavailable` if a store cannot be reached.
    pub async fn move_store(&self, to: &str, files: Option<&str>) -> Result<(), Error> {
        self.move_store_boxed(to, files).await
    }

    #[inline(never)]
    fn move_store_boxed<'a>(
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
            let (ownership, random) = (tenure.ownership.clone(), self.0.context.random.fork());
            let work = async move {
                if view.store != target.name || view.files_store != files_name {
                    check_store(&target, &random).await?;
                    ownership.move_to(&target.name, files.as_deref()).await?;
                }
                Ok(0)
            };
            tenure.jobs.run(job, &self.0.context.tasks, work).await.map(drop)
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
        tenure.jobs.run(job, &self.0.context.tasks, async move { node.reclaim(&name).await }).await
    }
}

/// Returns the name of the standby that is to take over: `wanted`, or else the one that is best prepared.
fn choose_successor(nodes: &NodeList, wanted: Option<&str>) -> Result<String, Error> {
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
                    nodes.unfit.contains_key(&standby.name),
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
            unfit: [("f".to_owned(), "its clock is behind".to_owned())].into(),
            ..NodeList::default()
        };
        let choose = |wanted| choose_successor(&nodes, wanted).map_err(|error| error.kind());
        assert_eq!(choose(None), Ok("e".to_owned()));
        assert_eq!(choose(Some("c")), Ok("c".to_owned()));
        assert_eq!(choose(Some("a")), Err(ErrorKind::Conflict));
        assert_eq!(choose(Some("b")), Err(ErrorKind::Conflict));
        assert_eq!(choose(Some("z")), Err(ErrorKind::NotFound));
        assert!(choose_successor(&NodeList::default(), None).is_err());
    }
}
