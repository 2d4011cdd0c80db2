//! Moves consumers to another home site, and takes them over from a site that is lost.

use std::sync::Arc;

use async_trait::async_trait;
use futures::future::BoxFuture;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::small_map::SmallMap;
#[cfg(feature = "server")]
use tidewire_core::tree::Source;
use tidewire_core::tree::{Consumer, ConsumerState, Tree};

use super::registry::TreeHomes;
#[cfg(feature = "server")]
use crate::admin::streams::{ConsumerHome, MovedStreams};
use crate::cluster::owned_work::{OwnedItem, OwnedWork, WorkKind};
use crate::status::causes::streams as causes;
use crate::status::{HealthProblem, ProblemSubject};

/// Consumers as owned work. The owner of a consumer is its home.
pub(in crate::cluster) struct ConsumerHomes(pub(in crate::cluster) Arc<TreeHomes>);

#[async_trait]
impl OwnedWork for ConsumerHomes {
    fn kind(&self) -> WorkKind {
        WorkKind::Consumer
    }

    fn owned_by(&self, tree: &Tree, owner: &ClusterId) -> Result<Vec<OwnedItem>, Error> {
        Ok(tree.consumers_with_home(owner.as_str())?.into_iter().map(OwnedItem::without_standbys).collect())
    }

    fn check_heir(&self, tree: &Tree, heir: &ClusterId) -> Result<(), Error> {
        self.0.check_can_be_home(tree, heir)
    }

    async fn inherit(&self, tree: &Tree, lost: &ClusterId) -> Result<usize, Error> {
        let names = tree.consumers_with_home(lost.as_str())?;
        if !names.is_empty() {
            self.check_heir(tree, self.0.context.id())?;
            self.0.record_takeover((tree, lost), &[], &names).await?;
        }
        Ok(tree.take_over_consumers(lost.as_str()).await?.len())
    }
}

impl TreeHomes {
    #[inline(never)]
    pub(in crate::cluster) fn move_consumer<'a>(
        &'a self,
        tree: &'a str,
        name: &'a str,
        to: &'a str,
    ) -> BoxFuture<'a, Result<bool, Error>> {
        Box::pin(async move {
            let (tree, to) = (self.trees.require_open(tree)?, ClusterId::new(to)?);
            let home = home_of(&tree, name)?;
            if home == to.as_str() {
                return Ok(false);
            }
            if home != self.context.id().as_str() {
                let message = format!("site {home} is the home of consumer {name:?}; run the command there");
                return Err(Error::new(ErrorKind::Conflict, message));
            }
            self.give_consumers(&tree, &[name.to_owned()], &to).await?;
            Ok(true)
        })
    }

    #[inline(never)]
    pub(in crate::cluster) fn take_consumer_over<'a>(
        &'a self,
        tree: &'a str,
        name: &'a str,
    ) -> BoxFuture<'a, Result<bool, Error>> {
        Box::pin(async move {
            let tree = self.trees.require_open(tree)?;
            let home = home_of(&tree, name)?;
            if home == self.context.id().as_str() {
                return Ok(false);
            }
            if !self.links.is_sealed(&home) {
                let message = format!(
                    "{home} may still grant the leases of consumer {name:?}; run `tidewire consumers move` on that site, \
                 or seal it if it is permanently lost (tidewire peers seal {home})"
                );
                return Err(Error::new(ErrorKind::Conflict, message));
            }
            self.inherit_consumers(&tree, &[name.to_owned()]).await?;
            Ok(true)
        })
    }

    pub(in crate::cluster) async fn move_consumers(
        &self,
        tree: &str,
        prefix: &str,
        to: &str,
    ) -> Result<Vec<String>, Error> {
        let (tree, to, own) =
            (self.trees.require_open(tree)?, ClusterId::new(to)?, self.context.id().as_str());
        let names = tree
            .consumer_admin()
            .select_consumers(|home, source| home == own && own != to.as_str() && source.is_within(prefix))?;
        if !names.is_empty() {
            self.give_consumers(&tree, &names, &to).await?;
        }
        Ok(names)
    }

    pub(in crate::cluster) async fn take_consumers_over(
        &self,
        tree: &str,
        prefix: &str,
    ) -> Result<Vec<String>, Error> {
        let tree = self.trees.require_open(tree)?;
        let names = tree
            .consumer_admin()
            .select_consumers(|home, source| source.overlaps(prefix) && self.links.is_sealed(home))?;
        if !names.is_empty() {
            self.inherit_consumers(&tree, &names).await?;
        }
        Ok(names)
    }

    async fn give_consumers(&self, tree: &Tree, names: &[String], to: &ClusterId) -> Result<(), Error> {
        self.check_can_be_home(tree, to)?;
        tree.consumer_admin().check_consumer_support(to.as_str())?;
        for name in names {
            tree.consumer(name.as_str()).move_to(to).await?;
        }
        Ok(())
    }

    async fn inherit_consumers(&self, tree: &Tree, names: &[String]) -> Result<(), Error> {
        self.check_can_be_home(tree, self.context.id())?;
        let mut by_home = SmallMap::<ClusterId, Vec<String>>::new();
        for name in names {
            by_home.entry(ClusterId::new(home_of(tree, name)?)?).or_default().push(name.clone());
        }
        for (former, names) in by_home {
            self.record_takeover((tree, &former), &[], &names).await?;
        }
        for name in names {
            tree.consumer(name.as_str()).take_over().await?;
        }
        Ok(())
    }

    /// Makes the consumers follow streams that were moved to `to`, or taken over if it is `None`, and returns the
    /// command's response. `prefix` is as a client wrote it.
    #[cfg(feature = "server")]
    pub(crate) async fn follow_streams(
        &self,
        (tree, prefix, to): (&str, &str, Option<&str>),
        streams: Vec<String>,
    ) -> Result<MovedStreams, Error> {
        let (found, mut names, mut warning) = (self.trees.require_open(tree)?, Vec::new(), None);
        for prefix in super::stream_homes::prefixes_to_change(&found, prefix)? {
            // Streams can move to a site without a live link. Their consumers then stay here, and keep working.
            let follows =
                |home: &str, source: &Source| home == self.context.id().as_str() && source.is_within(prefix);
            let check = |to| found.consumer_admin().check_consumer_support(to);
            match (to, to.and_then(|to| check(to).err())) {
                (None, _) => names.extend(self.take_consumers_over(tree, prefix).await?),
                (Some(to), None) => names.extend(self.move_consumers(tree, prefix, to).await?),
                (Some(to), Some(obstacle)) => {
                    let own = self.context.id().as_str();
                    let left = found.consumer_admin().select_consumers(follows)?;
                    if to != own && !left.is_empty() {
                        warning = Some(format!("the consumers of these streams stay on {own}: {obstacle}"));
                    }
                }
            }
        }
        Ok(MovedStreams { tree: tree.to_owned(), streams, consumers: names, warning })
    }

    /// Moves a consumer to the site `to`, or takes it over if that is `None`.
    #[cfg(feature = "server")]
    pub(crate) async fn change_consumer_home(
        &self,
        tree: &str,
        name: &str,
        to: Option<&str>,
    ) -> Result<ConsumerHome, Error> {
        let changed = match to {
            Some(to) => self.move_consumer(tree, name, to).await?,
            None => self.take_consumer_over(tree, name).await?,
        };
        let home = to.unwrap_or(self.context.id().as_str());
        Ok(ConsumerHome { tree: tree.to_owned(), consumer: name.to_owned(), home: home.to_owned(), changed })
    }

    /// Returns a health problem for each consumer that has work, but whose home is sealed.
    pub(in crate::cluster) fn stranded_consumers(&self, tree: &Tree) -> Vec<HealthProblem> {
        if self.links.state.lock().roll.sealed().next().is_none() {
            return Vec::new();
        }
        let tree_name = &tree.identity().tree;
        let describe = |consumer: Consumer| {
            let (name, info) = (consumer.name(), consumer.local_info().ok()??);
            let has_work = info.state != ConsumerState::Idle || !info.stuck_streams.is_empty();
            (has_work && self.links.is_sealed(&info.home)).then_some(())?;
            let subject = ProblemSubject::of_tree(tree_name).consumer(name);
            Some(causes::CONSUMER_HOME_SEALED.problem(subject, &[("home", &info.home)]))
        };
        // A consumer that cannot be read has a health reason of its own.
        tree.consumer_admin().active_consumers().into_iter().filter_map(describe).collect()
    }
}

fn home_of(tree: &Tree, name: &str) -> Result<String, Error> {
    let missing = || Error::new(ErrorKind::NotFound, format!("there is no consumer {name:?}"));
    Ok(tree.consumer(name).local_info()?.ok_or_else(missing)?.home)
}
