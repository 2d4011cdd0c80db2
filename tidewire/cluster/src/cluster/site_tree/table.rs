//! [`TreeTable`]: one entry for each name of a tree, with its source and its state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use dashmap::DashMap;
use parking_lot::Mutex;
use tidewire_applier::Applier;
use tidewire_core::cursors::Registry;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{TreeName, TreeTag};
use tidewire_core::tree::Tree;

use super::SiteTree;
use super::replicated::LogConsumers;
use crate::cluster::context::SiteContext;
use crate::status::{HealthProblem, TreeMember, TreeSource};

/// The time between two checks of whether the descriptor names a new tree.
const DESCRIPTOR_POLL: Duration = Duration::from_millis(20);

/// Where the settings of a tree come from.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::cluster) enum EntrySource {
    /// The configuration, if it lists the tree.
    #[default]
    Configuration,
    /// An admin command, whose settings are stored.
    Kept,
    /// The defaults. A program has opened the tree, and every start opens it again.
    Remembered,
    /// An earlier configuration of this run.
    Unlisted,
}

#[derive(Default)]
enum TreeState {
    #[default]
    Closed,
    Open(Arc<SiteTree>),
    /// Its files are damaged, and requests get `error`.
    Damaged {
        error: Error,
        may_have_sagas: bool,
    },
}

/// The facts about one name. The other fields outlast changes of `state`.
#[derive(Default)]
pub(in crate::cluster) struct TreeEntry {
    state: TreeState,
    pub(in crate::cluster) source: EntrySource,
    /// Whether its stored settings could not be decoded at the start.
    pub(in crate::cluster) is_unreadable: bool,
    /// When the last tree with this name was deleted, until the name is used again.
    pub(in crate::cluster) deleted_ms: Option<u64>,
    /// The provider that stores its log, unless that is in files.
    pub(in crate::cluster) log_provider: Option<String>,
}

impl TreeEntry {
    #[inline]
    fn open(&self) -> Option<&Arc<SiteTree>> {
        if let TreeState::Open(site_tree) = &self.state { Some(site_tree) } else { None }
    }

    fn damage(&self) -> Option<Error> {
        if let TreeState::Damaged { error, .. } = &self.state { Some(error.clone()) } else { None }
    }
}

/// The trees of a site.
pub(crate) struct TreeTable {
    context: Arc<SiteContext>,
    entries: DashMap<String, TreeEntry>,
    /// Whether any tree has been damaged in this run. Requests then have to search the entries.
    has_had_damage: AtomicBool,
    /// Held while a tree is opened or deleted.
    pub(in crate::cluster) opening: tokio::sync::Mutex<()>,
    publishing: Mutex<()>,
}

impl TreeTable {
    pub(in crate::cluster) fn new(context: &Arc<SiteContext>) -> Self {
        Self {
            context: context.clone(),
            entries: DashMap::new(),
            has_had_damage: AtomicBool::new(false),
            opening: tokio::sync::Mutex::default(),
            publishing: Mutex::default(),
        }
    }

    /// Changes the entry of a name, which is added if necessary. `change` must not use the table.
    pub(in crate::cluster) fn update<T>(&self, name: &str, change: impl FnOnce(&mut TreeEntry) -> T) -> T {
        change(&mut self.entries.entry(name.to_owned()).or_default())
    }

    /// Returns the sorted names whose entries match.
    pub(in crate::cluster) fn names_where(&self, matches: impl Fn(&TreeEntry) -> bool) -> BTreeSet<String> {
        self.entries.iter().filter(|entry| matches(entry)).map(|entry| entry.key().clone()).collect()
    }

    pub(in crate::cluster) fn names_from(&self, source: EntrySource) -> BTreeSet<String> {
        self.names_where(|entry| entry.source == source)
    }

    pub(in crate::cluster) fn set_source(&self, name: &str, source: EntrySource) {
        self.update(name, |entry| entry.source = source);
    }

    pub(in crate::cluster) fn set_open(&self, site_tree: Arc<SiteTree>) {
        self.update(site_tree.name().as_str(), |entry| entry.state = TreeState::Open(site_tree.clone()));
    }

    pub(in crate::cluster) fn set_damaged(&self, name: &str, error: Error, may_have_sagas: bool) {
        self.has_had_damage.store(true, Ordering::Release);
        self.update(name, |entry| entry.state = TreeState::Damaged { error, may_have_sagas });
    }

    /// Takes an open tree out of the table.
    pub(in crate::cluster) fn take_open(&self, name: &str) -> Option<Arc<SiteTree>> {
        let mut entry = self.entries.get_mut(name)?;
        let site_tree = entry.open()?.clone();
        entry.state = TreeState::Closed;
        Some(site_tree)
    }

    /// Forgets a deleted tree, except for the time of its deletion and for its log, which has yet to be removed.
    pub(in crate::cluster) fn forget(&self, name: &str) {
        self.update(name, |entry| {
            *entry = TreeEntry {
                deleted_ms: entry.deleted_ms,
                log_provider: entry.log_provider.take(),
                ..TreeEntry::default()
            };
        });
    }

    #[inline]
    pub(in crate::cluster) fn find(&self, name: &str) -> Option<Tree> {
        Some(self.entries.get(name)?.open()?.tree.clone())
    }

    pub(in crate::cluster) fn get(&self, name: &str) -> Option<Arc<SiteTree>> {
        self.entries.get(name)?.open().cloned()
    }

    /// Like [`find`](Self::find), but fails with the reason why the tree is not open.
    pub(in crate::cluster) fn require(&self, name: &str) -> Result<Tree, Error> {
        self.find(name).ok_or_else(|| self.no_tree(name))
    }

    /// Returns the open trees, sorted by name.
    #[inline]
    pub(in crate::cluster) fn all(&self) -> Vec<Tree> {
        let mut trees: Vec<Tree> =
            self.entries.iter().filter_map(|entry| Some(entry.open()?.tree.clone())).collect();
        trees.sort_by(|a, b| a.identity().tree.cmp(&b.identity().tree));
        trees
    }

    /// Like [`all`](Self::all), but with the state that the site keeps for each tree.
    pub(in crate::cluster) fn open(&self) -> Vec<Arc<SiteTree>> {
        self.open_where(|_| true)
    }

    pub(in crate::cluster) fn open_where(&self, matches: impl Fn(&SiteTree) -> bool) -> Vec<Arc<SiteTree>> {
        let mut trees: Vec<_> = self.entries.iter().filter_map(|entry| entry.open().cloned()).collect();
        trees.retain(|site_tree| matches(site_tree));
        trees.sort_by(|a, b| a.name().cmp(b.name()));
        trees
    }

    /// Returns the name of a configured or open tree.
    pub(in crate::cluster) fn name_of(&self, tag: TreeTag) -> Option<String> {
        if let Some(tree) = self.context.config().trees.iter().find(|tree| TreeTag::of(&tree.name) == tag) {
            return Some(tree.name.clone());
        }
        let found =
            self.entries.iter().find(|entry| entry.open().is_some() && TreeTag::of(entry.key()) == tag);
        found.map(|entry| entry.key().clone())
    }

    /// The consumers of a tree's log.
    pub(in crate::cluster) fn cursors(&self, tree: &TreeName) -> Result<Arc<Registry>, Error> {
        let cursors = self.get(tree.as_str()).and_then(|it| Some(it.replication.get()?.cursors.clone()));
        cursors.ok_or_else(|| Error::new(ErrorKind::NotFound, format!("there is no tree {tree}")))
    }

    /// The consumers of a tree, if it takes part.
    pub(in crate::cluster) fn consumers_of(&self, tree: &str) -> Option<LogConsumers> {
        let site_tree = self.get(tree)?;
        let enrolled = site_tree.replication.get()?;
        Some(LogConsumers {
            tree: enrolled.tree.clone(),
            registry: enrolled.cursors.clone(),
            collecting: enrolled.collecting.clone(),
            pressure: enrolled.pressure.clone(),
            bounds: enrolled.bounds.get(),
        })
    }

    /// Returns the lock that a garbage collection pass holds while it relies on the set of consumers.
    pub(in crate::cluster) fn collecting(&self, tree: &Tree) -> Arc<tokio::sync::Mutex<()>> {
        let consumers = self.consumers_of(tree.identity().tree.as_str());
        consumers.map(|consumers| consumers.collecting).unwrap_or_default()
    }

    pub(in crate::cluster) fn applier(&self, tree: &TreeName) -> Option<Applier> {
        Some(self.get(tree.as_str())?.replication.get()?.applier.clone())
    }

    pub(in crate::cluster) fn source_of(&self, tree: &str) -> TreeSource {
        let source = self.entries.get(tree).map(|entry| entry.source).unwrap_or_default();
        match source {
            EntrySource::Kept => TreeSource::Kept,
            EntrySource::Unlisted => TreeSource::None,
            _ if self.context.config().trees.iter().any(|known| known.name == tree) => TreeSource::Listed,
            _ => TreeSource::None,
        }
    }

    pub(in crate::cluster) fn deleted_at(&self, tree: &str) -> Option<u64> {
        self.entries.get(tree)?.deleted_ms
    }

    /// Returns the provider of a tree's log, unless that is in files.
    pub(in crate::cluster) fn provider_of(&self, tree: &str) -> Option<String> {
        self.entries.get(tree)?.log_provider.clone()
    }

    /// Returns the names of the trees that have something stored here, or a log elsewhere.
    pub(in crate::cluster) fn stored_trees(&self) -> Vec<String> {
        let mut names = self.names_where(|entry| entry.log_provider.is_some());
        names.extend(self.context.directory.trees_on_disk(&self.context.disk));
        names.into_iter().collect()
    }

    pub(in crate::cluster) fn members(&self) -> Vec<TreeMember> {
        let (config, mut names) =
            (self.context.config(), self.names_where(|entry| !matches!(entry.state, TreeState::Closed)));
        names.extend(self.stored_trees());
        let member = |name: String| TreeMember {
            source: self.source_of(&name),
            open: self.find(&name).is_some(),
            settings: config.trees.iter().find(|tree| tree.name == name).cloned(),
            name,
        };
        names.into_iter().map(member).collect()
    }

    pub(in crate::cluster) fn no_tree(&self, name: &str) -> Error {
        if let Err(damage) = self.check_intact(name) {
            return damage;
        }
        let names: Vec<String> = self.members().into_iter().map(|tree| tree.name).collect();
        let there = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        Error::new(
            ErrorKind::NotFound,
            format!("there is no tree {name} on {}; known trees: {there}", self.context.id),
        )
    }

    /// Returns the damaged trees, each with the error for its requests.
    #[inline]
    pub(in crate::cluster) fn damaged_trees(&self) -> BTreeMap<String, Error> {
        if !self.has_had_damage.load(Ordering::Acquire) {
            return BTreeMap::new();
        }
        self.entries.iter().filter_map(|entry| Some((entry.key().clone(), entry.damage()?))).collect()
    }

    pub(in crate::cluster) fn is_damaged(&self, tree: &str) -> bool {
        self.check_intact(tree).is_err()
    }

    /// Fails with `Corrupt` if a tree is damaged.
    pub(in crate::cluster) fn check_intact(&self, tree: &str) -> Result<(), Error> {
        self.entries.get(tree).and_then(|entry| entry.damage()).map_or(Ok(()), Err)
    }

    /// Fails if a damaged tree may contain sagas.
    pub(in crate::cluster) fn check_all_sagas_known(&self) -> Result<(), Error> {
        if !self.has_had_damage.load(Ordering::Acquire) {
            return Ok(());
        }
        let trees =
            self.names_where(|entry| matches!(entry.state, TreeState::Damaged { may_have_sagas: true, .. }));
        trees.first().map_or(Ok(()), |tree| self.check_intact(tree))
    }

    /// Refuses an `action` that has to cover all trees, if one of them is damaged.
    pub(in crate::cluster) fn check_all_intact(&self, action: &str) -> Result<(), Error> {
        let Some((tree, damage)) = self.damaged_trees().pop_first() else { return Ok(()) };
        Err(damage.reworded(format!(
            "cannot {action}, because tree {tree} is damaged; repair or delete it first, as `tidewire status` describes"
        )))
    }

    /// Refuses an `action` for which no tree was chosen, if a tree is damaged.
    pub(in crate::cluster) fn check_no_tree_is_skipped(&self, action: &str) -> Result<(), Error> {
        self.check_all_intact(action)
            .map_err(|error| error.reworded(format!("{error}, or choose a tree with --tree")))
    }

    /// Returns whether the subject of a problem belongs to a damaged tree.
    pub(in crate::cluster) fn is_about_damage(&self, problem: &HealthProblem) -> bool {
        problem.subject.tree.as_deref().is_some_and(|tree| self.is_damaged(tree))
    }

    /// Names the open trees in the descriptor, where the other clusters of the site look for them.
    pub(in crate::cluster) fn publish(&self) {
        let Some(node) = &self.context.node else { return };
        // The lock keeps an older list from replacing a newer one.
        let _ordered = self.publishing.lock();
        let names = self.all().iter().map(|tree| tree.identity().tree.to_string()).collect();
        node.ownership.owner().set_trees(names);
    }

    /// Waits for at most one lease until the stored descriptor names a new tree.
    pub(in crate::cluster) async fn await_published(&self, tree: &str) {
        let (Some(node), Some(site)) = (&self.context.node, self.context.config().site.clone()) else {
            return;
        };
        let published = async {
            while !node.ownership.owner().descriptor().trees.iter().any(|name| name == tree) {
                tokio::time::sleep(DESCRIPTOR_POLL).await;
            }
        };
        // The tree exists either way, and the next renewal of the lease publishes it.
        let _late = tokio::time::timeout(site.lease.get(), published).await;
    }

    /// Like [`require`](Self::require), but always fails with `NotFound`.
    pub(in crate::cluster) fn require_open(&self, name: &str) -> Result<Tree, Error> {
        self.find(name).ok_or_else(|| {
            Error::new(ErrorKind::NotFound, format!("no tree {name:?} on {}", self.context.id))
        })
    }

    /// Returns the tree that a problem is about, if it is open.
    pub(in crate::cluster) fn tree_of(&self, problem: &HealthProblem) -> Option<Tree> {
        self.find(problem.subject.tree.as_deref()?)
    }
}
