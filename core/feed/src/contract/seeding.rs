//! Seeds, which transfer a snapshot of a tree between sites as a stream of bytes.
//!
//! A [`SeedWish`] requests a seed, a [`SeedReader`] produces it, and [`Staging`] receives it.

use std::any::Any;
use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;

use crate::causal::VersionVector;
use crate::error::Error;
use crate::feed::Cursor;
use crate::id::{ClusterId, Hlc, Incarnation, OriginTag, TreeTag};

/// A request for a seed, which applies even if the site could catch up from a peer's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeedWish {
    /// The only peer that may send the seed, or `None` to accept the first peer that offers one.
    pub from: Option<ClusterId>,
}

/// The scope of the changes that a seed may make in the receiving tree.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum SeedScope {
    /// It is merged with the writes of all origins.
    #[default]
    Whole,
    /// It brings only the writes of these origins. The tree must already have those of all others that it covers.
    Limited(BTreeSet<OriginTag>),
    /// It replaces a read-only copy that has writes which this origin, the sender, has lost.
    Replacing(OriginTag),
}

impl SeedScope {
    /// Returns whether the seed may bring writes of `origin`.
    pub fn admits(&self, origin: OriginTag) -> bool {
        !matches!(self, Self::Limited(origins) if !origins.contains(&origin))
    }
}

/// What a seed says about the batches across trees whose parts it contains.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SeedPartners {
    /// The other trees that those batches wrote to.
    pub trees: BTreeSet<TreeTag>,
    /// The frontier up to which the sender is partially seeded itself. It is empty if the sender is not.
    pub partially_seeded: VersionVector,
}

impl SeedPartners {
    /// The maximum number of other trees that a tree remembers.
    pub const MAX_TREES: usize = 4_096;
}

/// The maximum number of seed bytes in one message.
pub const SEED_PIECE_BYTES: usize = 256 * 1024;

/// A place at which an interrupted seed can resume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResumePoint {
    /// The number of bytes of the seed before this place.
    pub bytes: u64,
    /// What the sender needs in order to continue here. The receiver stores it without interpreting it.
    pub token: Bytes,
}

impl ResumePoint {
    /// The maximum size of a token, which leaves room for the longest key and the most origins.
    pub const MAX_TOKEN_BYTES: usize = 16 * 1024;
}

/// The part of a seed that its receiver has stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartialSeed {
    /// The site that sent it, which is the only one that can resume it.
    pub sender: ClusterId,
    /// The place at which it can resume.
    pub point: ResumePoint,
}

/// Keeps a seed resumable on the sending site after its [`SeedReader`] is dropped. Drop it when the seed is over.
pub type SeedPin = Arc<dyn Any + Send + Sync>;

/// Produces the bytes of a seed on the sending site.
#[async_trait]
pub trait SeedReader: Send {
    /// Returns the log position from which the receiver continues after the seed.
    fn position(&self) -> Cursor;

    /// Returns every origin that the seed may refer to, including the sender.
    fn origins(&self) -> Vec<(ClusterId, Incarnation)>;

    /// Returns the list of dropped dead letters, for [`Staging::dropped`]. It is empty if there are none.
    ///
    /// The seed covers these writes but does not contain them, although they were never deleted. docs/internals/format.md
    /// describes the encoding.
    fn dropped(&self) -> Bytes {
        Bytes::new()
    }

    /// Returns the trees with which this tree shares batches, for [`Staging::partners`].
    fn partners(&self) -> SeedPartners {
        SeedPartners::default()
    }

    /// Returns an HLC above all that this site has used so far, or zero if the tree has no partners. Call it after the
    /// last piece.
    fn finished_at(&self) -> Hlc {
        Hlc::ZERO
    }

    /// Returns the number of bytes that earlier sessions have delivered, or 0 if the seed starts at its beginning.
    fn resumed_bytes(&self) -> u64 {
        0
    }

    /// Returns the last resume point within the pieces returned so far, unless it has been returned before.
    fn take_resume_point(&mut self) -> Option<ResumePoint> {
        None
    }

    /// Names the receiver, so that this seed replaces an interrupted one for the same site. Call it before the first piece.
    fn set_receiver(&mut self, _receiver: OriginTag) {}

    /// Declares that the seed will not resume, so that its file is removed when this reader is dropped.
    fn discard(&mut self) {}

    /// Returns the pin that keeps this seed resumable, or `None` if it cannot resume.
    fn pin(&self) -> Option<SeedPin> {
        None
    }

    /// Makes this a seed by difference, with ranges of this average size. Call it before the first piece.
    ///
    /// # Errors
    /// Fails like [`next`](Self::next).
    async fn begin_difference(&mut self, range_bytes: u32) -> Result<(), Error>;

    /// Takes a result of the receiver's [`Staging::next_sums`]. Pass all of them on, in order, before the first piece.
    fn add_sums(&mut self, sums: &[u8]);

    /// Returns the next piece of at most [`SEED_PIECE_BYTES`], or `None` after the last piece.
    ///
    /// This method is not cancel-safe. The reader is unusable after a cancelled call.
    ///
    /// # Errors
    /// Fails if the tree imports a seed in the meantime. The reader is then unusable.
    async fn next(&mut self) -> Result<Option<Bytes>, Error>;
}

/// The result of importing a seed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Imported {
    /// The number of rows in the seed, including deleted keys.
    pub rows: u64,
    /// The size of the seed in bytes.
    pub bytes: u64,
    /// The number of keys that the import changed.
    pub changed: u64,
    /// The number of local writes that were written again because they were made on an older copy of this site's log.
    pub rewritten: u64,
}

/// Receives a seed. A tree receives one seed at a time, and dropping this value interrupts it.
#[async_trait]
pub trait Staging: Send {
    /// Appends the next piece of the seed.
    ///
    /// # Errors
    /// Returns `Unavailable` if the bytes cannot be stored, which ends the transfer. Also returns the errors of
    /// [`import`](Self::import) as soon as the first bytes show that the seed cannot be imported.
    async fn write(&mut self, piece: Bytes) -> Result<(), Error>;

    /// Prepares for a seed by difference, with ranges of this average size. Call it before the first piece.
    async fn begin_difference(&mut self, range_bytes: u32);

    /// Returns the next sums of the rows that the tree had then, or `None` after the last. The result may be empty.
    ///
    /// This method is not cancel-safe.
    ///
    /// # Errors
    /// Fails if the rows cannot be stored. The tree then asks for a whole seed.
    async fn next_sums(&mut self) -> Result<Option<Bytes>, Error>;

    /// Receives the list from [`SeedReader::dropped`], so that the import keeps the local copies of those writes.
    ///
    /// Call it before the import. The default implementation ignores the list.
    ///
    /// # Errors
    /// Returns `Corrupt` if the list cannot be decoded.
    fn dropped(&mut self, list: Bytes) -> Result<(), Error> {
        drop(list);
        Ok(())
    }

    /// Receives the result of [`SeedReader::partners`], so that the import marks the tree as partially seeded.
    ///
    /// Call it before the import. The default implementation ignores it.
    fn partners(&mut self, _partners: SeedPartners) {}

    /// Sets the scope of the seed. Call it before the first piece.
    fn set_scope(&mut self, scope: SeedScope);

    /// Notes a resume point within the bytes written so far or in the next piece. The default implementation ignores it.
    fn note_resume_point(&mut self, _point: ResumePoint) {}

    /// Stores the buffered bytes of an interrupted seed, so that they need not be sent again.
    async fn suspend(&mut self) {}

    /// Returns the number of bytes of the whole seed that are here so far, including those of earlier sessions.
    fn bytes(&self) -> u64;

    /// Merges the complete seed into the tree, and returns when the result is durable.
    ///
    /// The caller must not apply pages during the import. Dropping the future does not stop the import.
    ///
    /// # Errors
    /// The tree is unchanged after any of these errors:
    ///
    /// - `Corrupt` if the bytes differ from those that were sent.
    /// - `Conflict` if this site knows one of the logs under another incarnation.
    /// - `Conflict` with `LateRows` if the seed might bring back keys whose tombstones were already removed.
    /// - `Refused` if the sender's clock is too far ahead.
    /// - `Unavailable` if the result cannot be stored, or does not fit in memory.
    async fn import(self: Box<Self>) -> Result<Imported, Error>;
}
