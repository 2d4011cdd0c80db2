//! [`Place`]: the names of a cluster's objects in one store, and the requests for its descriptor.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::random::Random;
use tokio::time::{Instant, sleep};

use super::config::swap_gap;
use super::descriptor::{Descriptor, StoreRef, damaged};
use super::evidence::Evidence;
use super::retry::Retry;
use crate::store::{Latency, NamedStore, Store, Swapped, Tag};

/// The time for which a node that is not the owner repeats a read of the descriptor.
const READ_LIMIT: Duration = Duration::from_secs(5);
/// The time for which it repeats a swap.
const SWAP_LIMIT: Duration = Duration::from_secs(15);

/// The advice for a store that has lost data which the last owner still has on its disk.
pub(crate) const RECOVERY_FROM_NODE: &str = "stop all nodes, give site.store (and site.files) an empty prefix, \
    and run `tidewire site init --from-node` on the node that owned the site last";

/// A kind of object other than the descriptor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Folder {
    /// The slots of all epochs.
    Journal,
    /// The file lists of checkpoints.
    Checkpoints,
    /// The contents of files.
    Pieces,
    /// The notes in which standbys report their state.
    Nodes,
}

/// A descriptor with the tag that a swap needs to replace it.
#[derive(Clone, Debug)]
pub struct StoredDescriptor {
    /// The descriptor.
    pub descriptor: Descriptor,
    /// The tag of this version.
    pub tag: Tag,
}

/// Like [`StoredDescriptor`], with the evidence that was stored in the same object.
#[derive(Clone, Debug)]
pub(crate) struct DescriptorVersion {
    pub(crate) descriptor: Descriptor,
    pub(crate) evidence: Evidence,
    pub(crate) tag: Tag,
}

impl From<DescriptorVersion> for StoredDescriptor {
    fn from(DescriptorVersion { descriptor, tag, .. }: DescriptorVersion) -> Self {
        Self { descriptor, tag }
    }
}

/// The result of an attempt to replace the descriptor.
pub(super) enum SwapOutcome {
    Written(Tag),
    /// Another writer has changed the descriptor to this one.
    Lost(Box<Descriptor>),
}

/// The part of a store that belongs to one cluster. Cheap to clone.
///
/// The names that its methods return include the cluster's prefix, so they can be passed to the store unchanged.
#[derive(Clone, Debug)]
pub struct Place {
    store: NamedStore,
    cluster: ClusterId,
}

impl Place {
    /// Creates the place of `cluster` in `store`. Sends no request.
    pub fn new(store: NamedStore, cluster: ClusterId) -> Self {
        Self { store, cluster }
    }

    /// Returns the store.
    pub fn store(&self) -> &Arc<dyn Store> {
        &self.store.store
    }

    /// Returns the store's name in the configuration.
    pub fn name(&self) -> &str {
        &self.store.name
    }

    /// Returns the cluster.
    pub fn cluster(&self) -> &ClusterId {
        &self.cluster
    }

    /// Returns the store's location followed by the cluster's prefix, such as `s3://bucket/prefix/eu`.
    pub fn location(&self) -> String {
        format!("{}/{}", self.store().location().trim_end_matches('/'), self.cluster)
    }

    /// Returns the reference by which a descriptor names this store.
    pub fn store_ref(&self) -> StoreRef {
        StoreRef { name: self.store.name.clone(), location: self.store().location() }
    }

    /// Returns the cluster's place in the store `wanted`, which must be this store or one of `stores`.
    ///
    /// Nodes may give a store different names, so it is found by its location. A location does not include the server,
    /// though. If several stores have the same one, the name decides.
    ///
    /// # Errors
    /// Returns `Invalid` if no store has that location, or if several have it and none of them has that name.
    pub fn resolve(&self, wanted: &StoreRef, stores: &[NamedStore]) -> Result<Self, Error> {
        let known = std::iter::once(&self.store).chain(stores);
        let matching: Vec<_> = known.filter(|named| named.store.location() == wanted.location).collect();
        let only = matching.first().filter(|first| matching.iter().all(|named| named.name == first.name));
        let store = matching.iter().find(|named| named.name == wanted.name).or(only).ok_or_else(|| {
            let problem = if matching.is_empty() {
                "this node has no settings for that store; add them"
            } else {
                "several stores of this node have that location; configure the right one"
            };
            let (cluster, StoreRef { name, location }) = (&self.cluster, wanted);
            let message =
                format!("site {cluster} keeps data in {location}, but {problem} as [stores.{name}]");
            Error::new(ErrorKind::Invalid, message)
        })?;
        Ok(Self::new(NamedStore::clone(store), self.cluster.clone()))
    }

    /// Returns the prefix that lists a folder. It ends with `/`.
    pub fn prefix(&self, folder: Folder) -> String {
        let folder = match folder {
            Folder::Journal => "journal",
            Folder::Checkpoints => "checkpoints",
            Folder::Pieces => "pieces",
            Folder::Nodes => "nodes",
        };
        format!("{}/{folder}/", self.cluster)
    }

    /// Returns the name of the descriptor.
    pub fn descriptor_name(&self) -> String {
        format!("{}/descriptor", self.cluster)
    }

    /// Returns the name of a slot. Names sort by epoch and then by slot.
    pub fn slot_name(&self, epoch: u64, slot: u64) -> String {
        format!("{}{slot:016}", self.journal_prefix(epoch))
    }

    /// Returns the prefix that lists the slots of one epoch.
    pub(crate) fn journal_prefix(&self, epoch: u64) -> String {
        format!("{}/journal/{epoch:010}/", self.cluster)
    }

    /// Returns the name of a node's note.
    pub fn node_name(&self, node: &str) -> String {
        format!("{}{node}", self.prefix(Folder::Nodes))
    }

    /// Returns a new name for a checkpoint or a piece. Names are never reused, because a delayed delete could otherwise
    /// remove the newer object.
    pub fn fresh_name(&self, folder: Folder, epoch: u64, random: &Random) -> String {
        format!("{}{epoch:010}-{:016x}", self.prefix(folder), random.next_u64())
    }

    /// Returns the epoch in the name of a slot, a checkpoint or a piece, or `None` for any other name.
    pub fn epoch_of(&self, name: &str) -> Option<u64> {
        let folders = [(Folder::Journal, '/'), (Folder::Checkpoints, '-'), (Folder::Pieces, '-')];
        folders.into_iter().find_map(|(folder, separator)| {
            let (epoch, rest) = name.strip_prefix(&self.prefix(folder))?.split_once(separator)?;
            let is_ours = rest.len() == 16 && rest.bytes().all(|byte| byte.is_ascii_hexdigit());
            epoch.parse().ok().filter(|_| is_ours)
        })
    }

    /// Reads the descriptor in this store, even if the cluster has moved away. Returns `None` if there is none.
    ///
    /// # Errors
    /// Fails if the store does not respond within a few seconds, and like [`Descriptor::decode`].
    pub async fn read(&self) -> Result<Option<StoredDescriptor>, Error> {
        Ok(self.read_version().await?.map(StoredDescriptor::from))
    }

    /// Like [`read`](Self::read), but also returns the evidence.
    pub(crate) async fn read_version(&self) -> Result<Option<DescriptorVersion>, Error> {
        self.read_with(Retry::within(self.latency(), READ_LIMIT)).await
    }

    /// Stores the first descriptor of a cluster.
    ///
    /// # Errors
    /// Returns `Conflict` if there already is a descriptor. After a failure of the store, it may have been created.
    pub async fn create(&self, descriptor: &Descriptor) -> Result<(), Error> {
        match self.swap(None, descriptor, &Evidence::default(), self.brief_retry()).await? {
            SwapOutcome::Written(_) => Ok(()),
            SwapOutcome::Lost(_) => {
                let message = format!(
                    "{} already holds a site; to create another, use a different prefix or cluster id",
                    self.location()
                );
                Err(Error::new(ErrorKind::Conflict, message))
            }
        }
    }

    /// Replaces the descriptor `seen` with `descriptor`, which gets this place, no owner and at least the next epoch.
    /// This adopts a bucket that was copied, restored or exported. It does not wait for a lease.
    ///
    /// # Errors
    /// Returns `Conflict` if the descriptor has changed. After a failure of the store, it may have been replaced.
    pub async fn replace(
        &self,
        seen: &StoredDescriptor,
        descriptor: Descriptor,
        random: &Random,
    ) -> Result<(), Error> {
        let next = Descriptor {
            place: self.location(),
            epoch: seen.descriptor.epoch.saturating_add(1).max(descriptor.epoch),
            revision: seen.descriptor.revision.max(descriptor.revision).saturating_add(1),
            change: random.id(),
            owner: None,
            reserved: None,
            moved: None,
            ..descriptor
        };
        let StoredDescriptor { descriptor, tag } = seen.clone();
        let seen = DescriptorVersion { descriptor, evidence: Evidence::default(), tag };
        match self.swap(Some(&seen), &next, &seen.evidence, self.brief_retry()).await? {
            SwapOutcome::Written(_) => Ok(()),
            SwapOutcome::Lost(_) => {
                let message =
                    format!("a node is using {}; stop all of its nodes and try again", self.location());
                Err(Error::new(ErrorKind::Conflict, message))
            }
        }
    }

    pub(super) fn latency(&self) -> Latency {
        self.store().latency()
    }

    /// Returns the retry policy for a swap by a node that is not the owner.
    pub(super) fn brief_retry(&self) -> Retry<'static> {
        Retry::within(self.latency(), SWAP_LIMIT)
    }

    pub(super) async fn read_with(&self, retry: Retry<'_>) -> Result<Option<DescriptorVersion>, Error> {
        let name = self.descriptor_name();
        let found =
            retry.run(|| self.store().get(&name)).await.map_err(|error| self.failed("read", &error))?;
        let Some((bytes, tag)) = found else { return Ok(None) };
        let descriptor = Descriptor::decode(&bytes).map_err(|error| self.failed("read", &error))?;
        let evidence = Evidence::decode(&bytes).map_err(|error| self.failed("read", &damaged(&error)))?;
        Ok(Some(DescriptorVersion { descriptor, evidence, tag }))
    }

    /// Replaces `seen` with `next`, repeating the same request until its outcome is known.
    pub(super) async fn swap(
        &self,
        seen: Option<&DescriptorVersion>,
        next: &Descriptor,
        evidence: &Evidence,
        retry: Retry<'_>,
    ) -> Result<SwapOutcome, Error> {
        let (name, bytes) = (self.descriptor_name(), evidence.encode(next));
        let mut tag = seen.map(|seen| seen.tag.clone());
        let paced = Retry { pause: retry.pause.max(swap_gap(self.latency())), ..retry };
        loop {
            let swapped = paced.run(|| self.store().swap(&name, tag.clone(), bytes.clone())).await;
            if let Swapped::Written(tag) = swapped.map_err(|error| self.failed("write", &error))? {
                return Ok(SwapOutcome::Written(tag));
            }
            // An earlier copy of this request may have succeeded without its response arriving.
            match (self.read_with(retry).await?, seen) {
                (Some(found), _) if found.descriptor.is_same_version(next) => {
                    return Ok(SwapOutcome::Written(found.tag));
                }
                // A store may refuse a swap merely because another request for the object is in progress.
                (Some(found), Some(seen)) if found.descriptor.is_same_version(&seen.descriptor) => {
                    tag = Some(found.tag);
                }
                (None, None) => {}
                (Some(found), _) => return Ok(SwapOutcome::Lost(Box::new(found.descriptor))),
                (None, Some(_)) => return Err(self.descriptor_deleted()),
            }
            if retry.until.is_some_and(|until| Instant::now() >= until) {
                let cause = "the store refuses a swap whose condition holds; run `tidewire stores check`";
                return Err(self.failed("write", &Error::new(ErrorKind::Unavailable, cause)));
            }
            sleep(paced.pause).await;
        }
    }

    /// Returns the error for a place that has no descriptor.
    pub(crate) fn no_site(&self) -> Error {
        let message = format!(
            "there is no site in {}; check the store's url and cluster.id, or create the site with \
             `tidewire site init`. If the object {} was deleted, put it back, or {RECOVERY_FROM_NODE}",
            self.location(),
            self.descriptor_name()
        );
        Error::new(ErrorKind::NotFound, message)
    }

    pub(super) fn descriptor_deleted(&self) -> Error {
        let message = format!(
            "the object {} in {}, the site's descriptor, has been deleted; exclude this prefix from lifecycle rules, and put the \
             object back, or {RECOVERY_FROM_NODE}",
            self.descriptor_name(),
            self.store().location()
        );
        Error::new(ErrorKind::Corrupt, message)
    }

    fn failed(&self, verb: &str, cause: &Error) -> Error {
        let request = format!("{}/descriptor: ", self.location());
        // Most stores name the request themselves.
        if cause.to_string().contains(&request) {
            return cause.clone();
        }
        cause.reworded(format!("cannot {verb} {request}{cause}"))
    }
}
