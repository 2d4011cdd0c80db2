//! Changes a tree's interest, the key prefixes that it stores, unless that would remove the only copy of a key.

use bytes::Bytes;
use tidewire_core::cursors::{Consumer, PEER, Registry};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{Lsn, TreeName};
use tidewire_core::limits::MAX_KEY_BYTES;
use tidewire_core::random::Random;
use tidewire_core::record::Interest;
use tidewire_core::tree::{LogView, Tree, TreeConfig};

use crate::cluster::handle::Cluster;
use crate::cluster::peers::links::Links;
use crate::config;
use crate::status::{HealthProblem, ProblemSubject, problem_kinds};

impl Links {
    /// Sets a tree's interest and returns whether it changed. The tree's links are closed and then reopened, because
    /// both sides had agreed on the old interest.
    ///
    /// # Errors
    /// Fails like [`Applier::hold`](tidewire_applier::Applier::hold). The links are reopened in any case.
    pub(in crate::cluster) async fn hold(
        &self,
        tree: &TreeName,
        interest: Interest,
        random: &Random,
    ) -> Result<bool, Error> {
        let _one = self.changing.lock().await;
        let enrolled =
            self.state.lock().trees.get(tree).cloned().ok_or_else(|| {
                Error::new(ErrorKind::NotFound, format!("tree {tree} is not being replicated"))
            })?;
        if enrolled.tree.interest() == interest {
            return Ok(false);
        }
        self.end_shippers_of(tree).await;
        let held = enrolled.applier.hold(interest).await;
        if !self.is_stopping() {
            self.start_missing(random).await?;
        }
        held.map(|()| true)
    }
}

/// Returns the first key of a tree that starts with `prefix` and with none of the prefixes in `except`.
pub(in crate::cluster) fn first_key_except(
    tree: &Tree,
    prefix: &[u8],
    except: &[impl AsRef<[u8]>],
) -> Option<Bytes> {
    let mut after = None::<Vec<u8>>;
    loop {
        let key = tree.scan(prefix, after.as_deref(), 1).pop()?.key;
        let Some(skipped) = except.iter().find(|skipped| key.starts_with(skipped.as_ref())) else {
            return Some(key);
        };
        after = Some([skipped.as_ref(), &[u8::MAX; MAX_KEY_BYTES]].concat());
    }
}

/// Returns whether opening a tree with these settings would remove some of the keys that it holds.
pub(super) async fn narrows(wanted: &TreeConfig) -> Result<bool, Error> {
    Ok(!wanted.interest.is_all()
        && wanted.log.find(&wanted.name).await?.is_some()
        && !wanted.interest.includes(&wanted.stored_interest().await?))
}

/// Returns whether a consumer of a log is a peer that has received some of it.
fn is_supplied_peer(consumer: &Consumer) -> bool {
    consumer.name.starts_with(PEER) && consumer.stored.is_some()
}

/// Returns the prefixes that other sites store, or `None` if one of them may store every key. `consumers` are those of
/// the tree's log.
fn prefixes_elsewhere(tree: &Tree, consumers: &[Consumer]) -> Option<Vec<Bytes>> {
    // A peer that has received nothing yet gets all writes from the log, provided that it is complete.
    let is_complete = tree.bounds().first == Lsn::ZERO;
    let is_sent =
        consumers.iter().any(|known| is_supplied_peer(known) || is_complete && known.name.starts_with(PEER));
    if !is_sent && tree.origins().iter().all(|(site, _)| *site == tree.identity().cluster) {
        return Some(Vec::new());
    }
    let (sites, mut prefixes) = (tree.reports().sites(), Vec::new());
    if sites.is_empty() || !tree.reports().unheard_peers().is_empty() {
        return None;
    }
    for site in sites {
        prefixes.extend_from_slice(site.copy.filter(|copy| !copy.interest.is_all())?.interest.prefixes());
    }
    Some(prefixes)
}

/// Fails if `wanted` would remove keys or streams that, as far as this site knows, no other site stores.
fn check_other_copy(tree: &Tree, wanted: &Interest, consumers: &[Consumer]) -> Result<(), Error> {
    if wanted.includes(&tree.interest()) {
        return Ok(());
    }
    let Some(mut kept) = prefixes_elsewhere(tree, consumers) else { return Ok(()) };
    kept.extend_from_slice(wanted.prefixes());
    if first_key_except(tree, b"", &kept).is_none() && tree.streams("", None, 1)?.is_empty() {
        return Ok(());
    }
    let message = format!(
        "interest of tree {} is not applied, because no peer has a copy of some keys or streams outside {wanted}; \
         restore the setting, replicate them first, or delete them",
        tree.identity().tree
    );
    Err(Error::new(ErrorKind::Conflict, message))
}

impl Cluster {
    /// Applies the interest of a tree in the configuration, which has no way to confirm a loss.
    ///
    /// # Errors
    /// Returns `Conflict` if no other site has the keys or streams that it would remove. Otherwise fails like
    /// [`hold`](Self::hold).
    pub(in crate::cluster) async fn hold_listed(&self, settings: &config::TreeConfig) -> Result<bool, Error> {
        if let (Some(tree), Ok(wanted)) = (self.find_tree(&settings.name), settings.interest()) {
            check_other_copy(&tree, &wanted, &self.0.links.cursors(&tree.identity().tree)?.consumers())?;
        }
        self.hold(settings).await
    }

    /// Returns the consumers of a tree that is about to be opened, if its new interest is narrower than the stored one
    /// and no peer has received the tree. Only the open tree can tell whether keys would be lost.
    pub(super) async fn doubt_narrowing(&self, wanted: &TreeConfig) -> Result<Option<Vec<Consumer>>, Error> {
        if !narrows(wanted).await? {
            return Ok(None);
        }
        let consumers = Registry::open(self.0.meta.store(), &wanted.name).await?.consumers();
        Ok((!consumers.iter().any(is_supplied_peer)).then_some(consumers))
    }

    /// Narrows a tree that was just opened with its stored interest, or reports why it does not.
    pub(super) async fn narrow_opened(&self, tree: &Tree, wanted: Interest, consumers: &[Consumer]) {
        let narrowing = async {
            check_other_copy(tree, &wanted, consumers)?;
            tree.hold(wanted).await
        };
        if let Err(error) = narrowing.await {
            let subject = ProblemSubject::of_tree(&tree.identity().tree);
            let problem = HealthProblem::new(problem_kinds::INTEREST_NOT_APPLIED, subject, error.to_string());
            self.0.reload_problems.lock().push(problem.with_advice("then send SIGHUP"));
        }
    }

    /// Withdraws the problem of a tree whose interest was not applied when it was opened.
    pub(in crate::cluster) fn note_interest_applied(&self, tree: &TreeName) {
        let subject = ProblemSubject::of_tree(tree);
        let mut problems = self.0.reload_problems.lock();
        problems.retain(|problem| !problem.is_about(problem_kinds::INTEREST_NOT_APPLIED, &subject));
    }

    /// Returns a health problem for each tree whose keys are being removed.
    pub(in crate::cluster) fn dropping(&self) -> Vec<HealthProblem> {
        let describe = |tree: &Tree| {
            let (name, held) = (&tree.identity().tree, tree.interest());
            let description = format!(
                "tree {name}: keys outside {held} are being dropped; its links are paused until that is done"
            );
            HealthProblem::new(problem_kinds::DROPPING_KEYS, ProblemSubject::of_tree(name), description)
        };
        self.trees().iter().filter(|tree| tree.is_dropping()).map(describe).collect()
    }
}
