//! [`PieceStore`], which reads and writes pieces and lists.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::random::Random;

use super::list::{CheckpointList, Piece};
use crate::protocol::{CheckpointRef, Folder, Place, RECOVERY_FROM_NODE};
use crate::store::{StoreError, StoreErrorKind};

/// The number of pieces that are transferred at once.
pub(super) const PARALLEL_PIECES: usize = 4;
/// The pauses between the attempts of one request. After the last attempt, the caller decides what to do.
const PAUSES_MS: [u64; 3] = [50, 200, 800];
/// The time after which an attempt counts as failed, if the store's client has not given up by itself.
const ATTEMPT_TIMEOUT: Duration = Duration::from_mins(2);

/// Sends a request that is safe to repeat, and tries again a few times if the store is unavailable.
pub(crate) async fn retry<T, F>(request: impl Fn() -> F) -> Result<T, StoreError>
where
    F: Future<Output = Result<T, StoreError>>,
{
    let mut pauses = PAUSES_MS.into_iter();
    loop {
        let result = tokio::time::timeout(ATTEMPT_TIMEOUT, request()).await.unwrap_or_else(|_| {
            Err(StoreError::new(StoreErrorKind::Unavailable, "the store did not respond in time"))
        });
        let pause = match (result, pauses.next()) {
            (Err(error), Some(pause)) if error.kind() == StoreErrorKind::Unavailable => pause,
            (result, _) => return result,
        };
        tokio::time::sleep(Duration::from_millis(pause)).await;
    }
}

/// The place that holds the pieces and lists of a cluster. Clones share their record of new objects.
#[derive(Clone, Debug)]
pub(crate) struct PieceStore {
    pub(crate) place: Place,
    random: Random,
    /// The objects that may have been created since the last call to [`take_created`](Self::take_created).
    created: Arc<Mutex<BTreeSet<String>>>,
}

impl PieceStore {
    pub(crate) fn new(place: Place, random: &Random) -> Self {
        Self { place, random: random.fork(), created: Arc::default() }
    }

    /// Returns the objects that were written, or may have been, since the last call.
    pub(crate) fn take_created(&self) -> BTreeSet<String> {
        std::mem::take(&mut self.created.lock())
    }

    /// Stores an object under a name that was never used, so that no late write or delete can affect it.
    async fn put(&self, folder: Folder, epoch: u64, bytes: Bytes) -> Result<String, Error> {
        let name = self.place.fresh_name(folder, epoch, &self.random);
        self.created.lock().insert(name.clone());
        let stored = retry(|| self.place.store().put(&name, bytes.clone())).await;
        stored.map_err(|error| self.request_failed("write", &name, error))?;
        Ok(name)
    }

    pub(super) async fn put_piece(&self, epoch: u64, bytes: Bytes, checksum: u128) -> Result<Piece, Error> {
        let length = bytes.len() as u64;
        Ok(Piece { object: self.put(Folder::Pieces, epoch, bytes).await?, length, checksum })
    }

    /// Stores a list, and returns the reference to it for the descriptor.
    pub(crate) async fn put_list(&self, epoch: u64, list: &CheckpointList) -> Result<CheckpointRef, Error> {
        let object = self.put(Folder::Checkpoints, epoch, list.encode().into()).await?;
        Ok(CheckpointRef { object, store: self.place.store_ref() })
    }

    /// Reads a piece of the file at `path`. Fails with `Corrupt` if it is missing or damaged.
    pub(super) async fn get_piece(&self, piece: &Piece, path: &str) -> Result<Bytes, Error> {
        let problem = match self.get(&piece.object).await? {
            Some(bytes) if piece.matches(&bytes) => return Ok(bytes),
            Some(_) => "is damaged (its length or checksum is wrong)",
            None => "is missing",
        };
        Err(self.lost(&piece.object, &format!("a part of {path}"), problem))
    }

    /// Reads a list. Fails with `Corrupt` if it is missing or damaged.
    pub(crate) async fn get_list(&self, object: &str) -> Result<CheckpointList, Error> {
        let problem = match self.get(object).await?.map(|bytes| CheckpointList::decode(&bytes)) {
            Some(Ok(list)) => return Ok(list),
            Some(Err(why)) => format!("is damaged ({why})"),
            None => "is missing".to_owned(),
        };
        Err(self.lost(object, "the list of the checkpoint", &problem))
    }

    async fn get(&self, name: &str) -> Result<Option<Bytes>, Error> {
        let found = retry(|| self.place.store().get(name)).await;
        Ok(found.map_err(|error| self.request_failed("read", name, error))?.map(|(bytes, _)| bytes))
    }

    fn request_failed(&self, action: &str, name: &str, error: StoreError) -> Error {
        let message = format!("cannot {action} {name} in store {}", self.place.name());
        Error::new(ErrorKind::Unavailable, message).with_source(error)
    }

    fn lost(&self, object: &str, role: &str, problem: &str) -> Error {
        let message = format!(
            "the object {object} in store {}, {role}, {problem}; check that no lifecycle rule applies to \
             {}. Put the object back, or {RECOVERY_FROM_NODE}, or restore a backup",
            self.place.name(),
            self.place.location()
        );
        Error::new(ErrorKind::Corrupt, message)
    }
}
