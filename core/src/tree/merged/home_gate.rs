//! [`HomeGate`]: whether this site may write ordinary keys, which only the home of a tree may do. The cluster sets it.

use std::sync::atomic::{AtomicBool, Ordering};

use super::transaction::Transaction;
use crate::contract::stream_keys::is_stream_key;
use crate::error::Error;
use crate::id::{ClusterId, TreeName};
use crate::latest::{Follower, Latest};
use crate::record::merged::is_merged_key;
use crate::tree::Tree;

/// Where the keys of a tree are written, as one site sees it. Get it from [`Tree::home`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum TreeHome {
    /// The tree has no home. Every site accepts writes, and they merge.
    #[default]
    None,
    /// This site is the home, and accepts writes.
    Here,
    /// This site is the home, but accepts no writes at the moment, for the given reason.
    Waiting(String),
    /// The given site is the home. This site refuses writes.
    Elsewhere(ClusterId),
}

impl TreeHome {
    /// Returns whether this site accepts writes to keys.
    pub fn accepts_writes(&self) -> bool {
        matches!(self, Self::None | Self::Here)
    }
}

/// The home of a tree, with flags that spare each write the lock. Those that depend on `home` change only under its lock.
pub(in crate::tree) struct HomeGate {
    tree: TreeName,
    home: Latest<TreeHome>,
    is_open: AtomicBool,
    is_alone: AtomicBool,
    is_single_writer: AtomicBool,
    /// Whether no peer sends writes here. Unlike with `is_alone`, peers may still read the tree.
    is_only_writer: AtomicBool,
    /// The setting `local_conditions`.
    has_local_conditions: AtomicBool,
}

impl HomeGate {
    pub(super) fn new(tree: TreeName) -> Self {
        Self {
            tree,
            home: Latest::new(TreeHome::None),
            is_open: AtomicBool::new(true),
            is_alone: AtomicBool::new(false),
            is_single_writer: AtomicBool::new(false),
            is_only_writer: AtomicBool::new(false),
            has_local_conditions: AtomicBool::new(false),
        }
    }

    fn modify(&self, change: impl FnOnce(&mut TreeHome)) {
        self.home.modify(|home| {
            change(home);
            self.is_open.store(home.accepts_writes(), Ordering::SeqCst);
            let is_single_writer = *home != TreeHome::None || self.is_alone.load(Ordering::SeqCst);
            self.is_single_writer.store(is_single_writer, Ordering::SeqCst);
        });
    }

    pub(in crate::tree) fn is_open(&self) -> bool {
        self.is_open.load(Ordering::SeqCst)
    }

    /// Returns whether writes of other sites can be concurrent with those of this one.
    pub(super) fn has_rival_writers(&self) -> bool {
        !self.is_single_writer.load(Ordering::Relaxed) && !self.is_only_writer.load(Ordering::Relaxed)
    }

    /// Checks that this site may write ordinary keys.
    fn check(&self) -> Result<(), Error> {
        let tree = &self.tree;
        match self.home.get() {
            TreeHome::None | TreeHome::Here => Ok(()),
            TreeHome::Waiting(reason) => Err(Error::home_waiting(format!(
                "the home of tree {tree} accepts no writes at the moment: {reason}"
            ))),
            TreeHome::Elsewhere(home) => Err(Error::not_home(format!(
                "the home of tree {tree} is {home}, and only the home accepts writes; write there"
            ))),
        }
    }

    /// Checks the keys of a write that has its timestamp already. Streams and other internal keys always pass.
    pub(super) fn check_keys<'k>(&self, mut keys: impl Iterator<Item = &'k [u8]>) -> Result<(), Error> {
        if self.is_open() || keys.all(|key| is_stream_key(key) && !is_merged_key(key)) {
            return Ok(());
        }
        self.check()
    }
}

impl Tree {
    /// Returns the home of the tree, which is the only site that accepts writes to its keys.
    pub fn home(&self) -> TreeHome {
        self.0.merging.home.home.get()
    }

    /// Returns whether only one site writes to the tree, because it has a home or no peers. That site may be another one.
    pub fn is_single_writer(&self) -> bool {
        self.0.merging.home.is_single_writer.load(Ordering::Relaxed)
    }

    /// Checks that the tree has no home, or that this site is its home and accepts writes.
    ///
    /// # Errors
    /// Returns the error that a write to a key would get.
    #[doc(hidden)]
    pub fn check_home(&self) -> Result<(), Error> {
        self.0.merging.home.check()
    }

    /// Returns a follower that wakes when [`home`](Self::home) or [`is_single_writer`](Self::is_single_writer) changes.
    #[doc(hidden)]
    pub fn follow_home(&self) -> Follower<TreeHome> {
        self.0.merging.home.home.follow()
    }

    /// Sets the home. Writes that have their log positions already still complete.
    #[doc(hidden)]
    pub fn set_home(&self, home: TreeHome) {
        if self.home() != home {
            self.0.merging.home.modify(|current| *current = home);
        }
    }

    /// Declares whether the tree has no peers in either direction.
    #[doc(hidden)]
    pub fn declare_alone(&self, is_alone: bool) {
        let gate = &self.0.merging.home;
        if gate.is_alone.load(Ordering::SeqCst) != is_alone {
            gate.modify(|_| gate.is_alone.store(is_alone, Ordering::SeqCst));
        }
    }

    /// Declares whether the tree is known to have peers. While a site starts, it may be neither that nor alone.
    #[doc(hidden)]
    pub fn declare_has_peers(&self, has_peers: bool) {
        self.0.merging.has_peers.store(has_peers, Ordering::Release);
    }

    /// Declares whether the tree has no peers that write to it.
    #[doc(hidden)]
    pub fn declare_only_writer(&self, is_only_writer: bool) {
        self.0.merging.home.is_only_writer.store(is_only_writer, Ordering::Relaxed);
    }

    /// Applies the setting `local_conditions`.
    #[doc(hidden)]
    pub fn set_local_conditions(&self, are_allowed: bool) {
        self.0.merging.home.has_local_conditions.store(are_allowed, Ordering::Relaxed);
    }

    /// Returns whether this site's copy may decide a lock or a pop: no other site writes concurrently, or the operator
    /// has accepted that each site decides for itself.
    #[doc(hidden)]
    pub fn may_decide_conditions(&self) -> bool {
        let gate = &self.0.merging.home;
        !gate.has_rival_writers() || gate.has_local_conditions.load(Ordering::Relaxed)
    }
}

impl Transaction<'_> {
    /// Returns whether only one site writes to the tree. See [`Tree::is_single_writer`].
    pub fn is_single_writer(&self) -> bool {
        self.context.home.is_single_writer.load(Ordering::Relaxed)
    }

    /// Checks that what this transaction reads is current, which it need not be away from the home.
    pub(in crate::tree) fn check_at_home(&self) -> Result<(), Error> {
        if self.context.home.is_open() { Ok(()) } else { self.context.home.check() }
    }
}
