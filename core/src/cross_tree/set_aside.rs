//! Keeps the intents of a damaged tree until it opens again.
//!
//! The other trees go on with batches, which overwrite `INTENTS`. A start that cannot open one of the trees in that file
//! therefore copies it to `<tree>.intents`, from which a later start completes that tree's parts.

use std::io;
use std::path::PathBuf;

use futures::future::BoxFuture;

use super::coordinator::Coordinator;
use super::intent::Intent;
use super::intent_file::{self, IntentFile};
use super::redo::cannot_complete;
use crate::disk::{read_whole, write_atomically};
use crate::error::{Error, ErrorKind};
use crate::id::TreeName;
use crate::wal::FileWrite;

impl Coordinator {
    /// Lets the recovery finish without a tree that is damaged. The tree gets its parts when it is next opened.
    ///
    /// # Errors
    /// Returns `Unavailable` if the parts cannot be stored.
    pub async fn set_aside(&self, tree: &TreeName) -> Result<(), Error> {
        // Only one task at a time may rewrite the file.
        let _recovery = self.0.recovery.lock().await;
        if !self.trees_to_recover().contains(tree) {
            return Ok(());
        }
        let (file, name) = (self.0.file.clone(), tree.clone());
        let copy = move || {
            // The copy must not outlive a power failure that takes the parts of the other trees away.
            file.make_durable()?;
            let bytes = read_whole(&*file.disk, file.path());
            let written =
                bytes.and_then(|bytes| write_atomically(&*file.disk, &path_of(&file, &name), &bytes));
            written.map_err(|error| failure(&name, &error))
        };
        self.0.tasks.blocking(copy).await??;
        self.0.unrecovered.lock().retain(|name| name != tree);
        Ok(())
    }

    /// Returns the intents that were set aside for a tree, if any, and redoes their writes. The log must not be open.
    #[inline(never)]
    pub(super) fn read_set_aside(
        &self,
        tree: &TreeName,
    ) -> BoxFuture<'_, Result<Option<Vec<Intent>>, Error>> {
        let (file, tree) = (self.0.file.clone(), tree.clone());
        Box::pin(async move {
            if file.is_mirrored() {
                return Ok(None);
            }
            self.0.tasks.blocking(move || read_and_redo(&file, &tree)).await?
        })
    }

    /// Removes the intents that were set aside for a tree, because it has its parts or is deleted.
    ///
    /// # Errors
    /// Returns `Unavailable` if the disk fails.
    pub async fn remove_set_aside(&self, tree: &TreeName) -> Result<(), Error> {
        let (file, name) = (self.0.file.clone(), tree.clone());
        let remove = move || {
            let path = path_of(&file, &name);
            if file.disk.exists(&path)? {
                file.disk.remove(&path)?;
                file.disk.sync_dir(&file.dir)?;
            }
            Ok::<_, io::Error>(())
        };
        self.0.tasks.blocking(remove).await?.map_err(|error| {
            let message = format!("cannot remove {}", path_of(&self.0.file, tree).display());
            Error::new(ErrorKind::Unavailable, message).with_source(error)
        })
    }
}

fn path_of(file: &IntentFile, tree: &TreeName) -> PathBuf {
    file.dir.join(format!("{tree}.intents"))
}

fn read_and_redo(file: &IntentFile, tree: &TreeName) -> Result<Option<Vec<Intent>>, Error> {
    let Some(mut intents) = intent_file::read(&*file.disk, &path_of(file, tree))? else { return Ok(None) };
    intents.retain(|intent| intent.tree == *tree);
    let writes = intents.iter().filter_map(|intent| intent.redo.as_ref());
    let writes: Vec<_> =
        writes.map(|write| FileWrite { path: file.dir.join(&write.path), ..write.clone() }).collect();
    FileWrite::redo_all(&writes, &*file.disk, &mut || Ok(())).map_err(|error| failure(tree, &error))?;
    Ok(Some(intents))
}

fn failure(tree: &TreeName, error: &io::Error) -> Error {
    cannot_complete(tree, &Error::new(ErrorKind::Unavailable, error.to_string()))
}
