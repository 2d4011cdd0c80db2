//! A seed: the state of a tree as a stream of bytes. [`SeedReader`] gives it, [`Staging`] takes it, [`SeedWish`] asks for it.

use async_trait::async_trait;
use bytes::Bytes;

use crate::error::Error;
use crate::feed::Cursor;
use crate::id::{ClusterId, Incarnation};

/// A seed that is wanted, whether or not the log of a giver would do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeedWish {
    /// The only peer that may give it; None: the first peer that offers one.
    pub from: Option<ClusterId>,
}

/// The largest piece of a seed: what one message carries.
pub const SEED_PIECE_BYTES: usize = 256 * 1024;

/// A seed that is being sent.
#[async_trait]
pub trait SeedReader: Send {
    /// The position from which the receiver continues with the log.
    fn position(&self) -> Cursor;

    /// Every origin that the seed may name, the giver included.
    fn origins(&self) -> Vec<(ClusterId, Incarnation)>;

    /// The writes that the seed covers and does not have, though they were never deleted: dead letters that were dropped.
    /// As docs/format.md says, for [`Staging::dropped`]; empty: none.
    fn dropped(&self) -> Bytes {
        Bytes::new()
    }

    /// The next bytes, at most [`SEED_PIECE_BYTES`]; None behind the last. Not cancel-safe: after a dropped call the
    /// reader is unusable.
    ///
    /// # Errors
    /// When the tree takes over a seed itself: the reader is over then.
    async fn next(&mut self) -> Result<Option<Bytes>, Error>;
}

/// The result of importing a seed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Imported {
    /// Rows of the seed, deleted ones included.
    pub rows: u64,
    /// Its bytes.
    pub bytes: u64,
    /// Keys that are other now than before.
    pub changed: u64,
    /// Writes of this cluster, made on an older copy of its log, that were written anew.
    pub rewritten: u64,
}

/// A seed that is being received. One at a time; dropping it gives it up.
#[async_trait]
pub trait Staging: Send {
    /// Takes the next bytes, in order.
    ///
    /// # Errors
    /// `Unavailable` when the bytes cannot be stored: the seed is over then. Also the errors of
    /// [`import`](Self::import), as soon as the first bytes show that the seed cannot be imported.
    async fn write(&mut self, piece: Bytes) -> Result<(), Error>;

    /// Takes what [`SeedReader::dropped`] gave, before the import: what is here of these writes stays. The default ignores
    /// it.
    ///
    /// # Errors
    /// `Corrupt` when that is no such list.
    fn dropped(&mut self, list: Bytes) -> Result<(), Error> {
        drop(list);
        Ok(())
    }

    /// How many bytes have come.
    fn bytes(&self) -> u64;

    /// Joins the whole seed with what is here: durable when it returns. No page may be applied meanwhile. Dropping the
    /// future does not stop it.
    ///
    /// # Errors
    /// `Corrupt` when the bytes are not what was sent, `Conflict` when a log is known here under another incarnation,
    /// or, with `LateRows`, when it might bring back what is forgotten here,
    /// `Refused` when the giver's clock is too far ahead, `Unavailable` when it cannot be stored. Nothing has changed.
    async fn import(self: Box<Self>) -> Result<Imported, Error>;
}
