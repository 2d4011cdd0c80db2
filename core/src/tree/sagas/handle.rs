//! [`Saga`]: the handle of a saga, and the ways to get one.

use std::sync::Arc;
use std::time::Duration;

use super::host::SagaHost;
use super::keys::SagaKeys;
use super::record::{SagaInfo, SagaState};
use super::stored::{StoredSaga, tree_name};
use crate::error::{Error, ErrorKind};
use crate::id::ClusterId;
use crate::limits::{MAX_SAGA_NAME_BYTES, MAX_SAGA_TIMEOUT};
use crate::tree::Tree;

/// Writes to one or more trees that are prepared in steps, and later committed or aborted together.
///
/// Get one from `Cluster::saga` in the `tidewire` crate, which has an example. Prepared writes are durable and
/// replicated, but invisible. They lock nothing, so other writes to their keys continue. Dropping the handle changes
/// nothing: the saga stays open until it is committed or aborted, or until its deadline.
///
/// Every method can be repeated safely, which is the way to continue after an unknown outcome, a dropped future or a
/// restart. A saga is remembered until one hour after its deadline.
#[derive(Clone)]
pub struct Saga {
    pub(super) host: Arc<dyn SagaHost>,
    pub(super) name: String,
    /// The site that began the saga.
    pub(super) site: ClusterId,
    /// The deadline that the first step stores.
    pub(super) deadline_ms: u64,
    /// The trees that the caller may use, or none if it may use all.
    allowed_trees: Vec<String>,
}

impl std::fmt::Debug for Saga {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Saga").field("name", &self.name).field("site", &self.site).finish_non_exhaustive()
    }
}

impl Saga {
    /// Implements `Cluster::saga`.
    #[doc(hidden)]
    pub fn begin(host: Arc<dyn SagaHost>, name: &str, timeout: Duration) -> Result<Self, Error> {
        check_name("saga", name, MAX_SAGA_NAME_BYTES)?;
        if !(Duration::from_millis(1)..=MAX_SAGA_TIMEOUT).contains(&timeout) {
            return Err(Error::new(
                ErrorKind::Invalid,
                "the timeout of a saga must be between 1 ms and 30 days",
            ));
        }
        let deadline_ms =
            host.now_ms().saturating_add(u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX));
        let site = host.id().clone();
        let saga = Self { host, name: name.to_owned(), site, deadline_ms, allowed_trees: Vec::new() };
        match saga.read()? {
            Some(stored) => Ok(Self { deadline_ms: stored.record.deadline_ms, ..saga }),
            None => {
                // If a damaged tree has earlier steps, a new saga would commit without them.
                saga.host.check_all_sagas_known()?;
                saga.check_name_is_free().map(|()| saga)
            }
        }
    }

    /// Implements `Cluster::find_saga`.
    #[doc(hidden)]
    pub fn find(host: Arc<dyn SagaHost>, name: &str, site: Option<&str>) -> Result<Self, Error> {
        check_name("saga", name, MAX_SAGA_NAME_BYTES)?;
        let mut found = StoredSaga::read_all(&host.trees(), name)?;
        let preferred = site.unwrap_or(host.id().as_str());
        if site.is_some() || found.iter().any(|saga| saga.record.site == preferred) {
            found.retain(|saga| saga.record.site == preferred);
        }
        let record = match &found[..] {
            [] => {
                host.check_all_sagas_known()?;
                return Err(not_found(name, site, host.id()));
            }
            [only] => &only.record,
            several => {
                let sites: Vec<&str> = several.iter().map(|saga| saga.record.site.as_str()).collect();
                let sites = sites.join(", ");
                let message = format!("several sites have begun a saga {name:?}; name one of them: {sites}");
                return Err(Error::new(ErrorKind::Conflict, message));
            }
        };
        let (site, deadline_ms) = (ClusterId::new(&record.site)?, record.deadline_ms);
        Ok(Self { host, name: name.to_owned(), site, deadline_ms, allowed_trees: Vec::new() })
    }

    /// Implements `Cluster::open_sagas`.
    #[doc(hidden)]
    pub fn list(trees: &[Tree]) -> Vec<SagaInfo> {
        let mut sagas: Vec<_> = trees.iter().flat_map(|tree| tree.open_sagas(usize::MAX)).collect();
        // The newest record of each saga comes first, and is kept.
        sagas.sort_by(|a, b| (&a.name, &a.site, b.version).cmp(&(&b.name, &b.site, a.version)));
        sagas.dedup_by(|a, b| a.name == b.name && a.site == b.site);
        // A seed can bring the end of a saga to one of its trees alone, and a restore can make that permanent.
        let has_ended = |saga: &SagaInfo| {
            let Ok(site) = ClusterId::new(&saga.site) else { return false };
            let stored = StoredSaga::read(trees, &saga.name, site.tag()).ok().flatten();
            stored.is_some_and(|stored| stored.record.stored_state() != SagaState::Open)
        };
        sagas.retain(|saga| !has_ended(saga));
        sagas
    }

    /// Makes every method fail if the saga concerns a tree outside `trees`. An empty list allows all trees.
    #[doc(hidden)]
    #[must_use]
    pub fn limited_to(self, trees: Vec<String>) -> Self {
        Self { allowed_trees: trees, ..self }
    }

    /// Returns the name of the saga.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Describes the saga as this site knows it now.
    ///
    /// A commit that is still being written or replicated may change `Open`, and even `Expired`, to `Committed`. The
    /// answers of [`commit`](Self::commit) and [`abort`](Self::abort) are final.
    ///
    /// # Errors
    /// Returns `NotFound` if no step has been prepared, or if the saga is no longer remembered.
    pub fn info(&self) -> Result<SagaInfo, Error> {
        Ok(self.existing()?.record.info(self.host.now_ms()))
    }

    pub(super) fn keys(&self) -> SagaKeys {
        SagaKeys::new(&self.name, self.site.tag())
    }

    /// Reads the saga, provided that the caller may use all of its trees.
    pub(super) fn read(&self) -> Result<Option<StoredSaga>, Error> {
        let saga = StoredSaga::read(&self.host.trees(), &self.name, self.site.tag())?;
        if let Some(saga) = &saga {
            saga.record.trees.iter().try_for_each(|tree| self.check_allowed(tree))?;
            saga.copies.iter().try_for_each(|copy| self.check_allowed(tree_name(&copy.tree)))?;
            saga.record.trees.iter().try_for_each(|tree| self.check_intact(tree))?;
        }
        Ok(saga)
    }

    pub(super) fn existing(&self) -> Result<StoredSaga, Error> {
        if let Some(stored) = self.read()? {
            return Ok(stored);
        }
        self.host.trees().iter().try_for_each(crate::tree::Tree::check_complete)?;
        Err(not_found(&self.name, None, self.host.id()))
    }

    /// Fails if a tree is damaged. Its record of the saga is then unknown, and could not be changed with the others.
    pub(super) fn check_intact(&self, tree: &str) -> Result<(), Error> {
        self.host.damaged_trees().remove(tree).map_or(Ok(()), Err)
    }

    pub(super) fn check_allowed(&self, tree: &str) -> Result<(), Error> {
        if self.allowed_trees.is_empty() || self.allowed_trees.iter().any(|allowed| allowed == tree) {
            return Ok(());
        }
        let (name, allowed) = (&self.name, self.allowed_trees.join(", "));
        let message =
            format!("saga {name:?} concerns other trees than those that the token may use: {allowed}");
        Err(Error::new(ErrorKind::Refused, message))
    }

    /// Refuses the name of another site's saga, so that a client that retries on this site does not run it twice.
    pub(super) fn check_name_is_free(&self) -> Result<(), Error> {
        let sagas = StoredSaga::read_all(&self.host.trees(), &self.name)?;
        let Some(other) = sagas.iter().find(|saga| saga.record.site != self.site.as_str()) else {
            return Ok(());
        };
        let (name, site) = (&self.name, &other.record.site);
        let message =
            format!("{site} has begun a saga {name:?}; continue it on {site}, or choose another name");
        Err(Error::new(ErrorKind::Conflict, message))
    }

    /// Refuses to change a saga that this site began before it was retired. Its heir may have ended the saga, and
    /// that may not have arrived here yet.
    pub(super) fn check_not_inherited(&self, stored: &StoredSaga) -> Result<(), Error> {
        if stored.record.notice == self.host.own_notice() {
            return Ok(());
        }
        let message = format!(
            "{} was retired after it began saga {:?}, so it can no longer change it; unless its heir has ended the \
             saga, it expires at its deadline",
            self.site, self.name
        );
        Err(Error::new(ErrorKind::Conflict, message))
    }

    /// Returns the error for a change that is impossible because the saga has ended.
    pub(super) fn ended(&self, state: SagaState) -> Error {
        let what = match state {
            SagaState::Committed => "has already been committed",
            SagaState::Aborted => "was aborted, so none of its writes took effect",
            SagaState::Open | SagaState::Expired => "has expired, so none of its writes took effect",
        };
        Error::new(ErrorKind::Conflict, format!("saga {:?} {what}", self.name))
    }
}

fn not_found(name: &str, owner: Option<&str>, site: &ClusterId) -> Error {
    let owner = owner.map(|owner| format!(" of {owner}")).unwrap_or_default();
    let message = format!(
        "no saga {name:?}{owner} on {site}; a saga is known from its first step until one hour after its deadline"
    );
    Error::new(ErrorKind::NotFound, message)
}

pub(super) fn check_name(what: &str, name: &str, max_bytes: usize) -> Result<(), Error> {
    if (1..=max_bytes).contains(&name.len()) && !name.contains(char::is_control) {
        return Ok(());
    }
    let message = format!("the name of a {what} must have 1 to {max_bytes} bytes, and no control characters");
    Err(Error::new(ErrorKind::Invalid, message))
}
