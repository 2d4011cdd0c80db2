//! Tracks named change readers, and expires those that have been inactive for too long.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tidewire_core::cursors::{Readers, Registry, consumer_of_reader};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ReaderName;
use tidewire_core::tree::Tree;

use super::gc::LogRetention;
use crate::cluster::log_maintenance::release;
use crate::metrics::TreeSeries;

/// The delay before retrying a failed expiry.
const AGAIN: Duration = Duration::from_secs(10);

/// Expires the named readers of one tree.
struct ReaderExpiry {
    tree: Tree,
    readers: Arc<Readers>,
    cursors: Arc<Registry>,
    /// Held by a garbage collection pass, which relies on the consumers that it found.
    collecting: Arc<tokio::sync::Mutex<()>>,
}

impl ReaderExpiry {
    /// Expires a reader. Waits for garbage collection first, so that other readers are not blocked in the meantime.
    async fn end(&self, name: &ReaderName) -> Result<Option<u64>, Error> {
        let _turn = self.collecting.lock().await;
        let consumer = consumer_of_reader(name);
        self.readers.end(name, release(&self.tree, &self.cursors, &consumer)).await
    }

    async fn forget(&self, name: &ReaderName) -> Result<u64, Error> {
        let _turn = self.collecting.lock().await;
        let consumer = consumer_of_reader(name);
        self.readers.forget(name, release(&self.tree, &self.cursors, &consumer)).await
    }
}

impl LogRetention {
    /// Retains a tree's log for its named readers, and expires those that are idle for too long.
    pub(in crate::cluster) async fn keep_readers(&self, tree: &Tree) -> Result<(), Error> {
        let name = tree.identity().tree.clone();
        let cursors = self.trees.cursors(&name)?;
        let readers = Arc::new(Readers::open(self.context.meta.clone(), &name, cursors.clone()).await?);
        // The readers of the real site cannot reach an isolated one, so they must not expire there.
        if !tree.know_readers(&readers) || self.context.is_isolated {
            return Ok(());
        }
        let ended = TreeSeries::new(&self.context.metrics, [name.as_str()]).readers_fell_off;
        let keeper =
            ReaderExpiry { tree: tree.clone(), readers, cursors, collecting: self.trees.collecting(tree) };
        let stop = tree.tasks().stop_token();
        tree.tasks().spawn(format!("readers of {name}"), async move {
            loop {
                let reader = tokio::select! { biased;
                    () = stop.cancelled() => return,
                    reader = keeper.readers.overdue() => reader,
                };
                match keeper.end(&reader).await {
                    Ok(Some(bytes)) => {
                        ended.inc();
                        tracing::warn!(tree = %name, %reader, bytes,
                            "a reader was idle for its time to live; the log is no longer retained for it");
                    }
                    Ok(None) => {}
                    Err(error) => {
                        tracing::warn!(tree = %name, %reader, %error,
                            "cannot release the log of an expired reader; retrying shortly");
                        tokio::select! { biased;
                            () = stop.cancelled() => return,
                            () = tokio::time::sleep(AGAIN) => {}
                        }
                    }
                }
            }
        });
        Ok(())
    }

    #[inline(never)]
    pub(in crate::cluster) fn remove_reader<'a>(
        &'a self,
        tree: &'a str,
        name: &'a str,
    ) -> BoxFuture<'a, Result<u64, Error>> {
        Box::pin(async move {
            let name = ReaderName::new(name)?;
            let nothing = || Error::new(ErrorKind::NotFound, format!("there is no tree {tree}"));
            let tree = self.trees.find(tree).ok_or_else(nothing)?;
            let cursors = self.trees.cursors(&tree.identity().tree)?;
            let collecting = self.trees.collecting(&tree);
            let keeper = ReaderExpiry { readers: tree.readers()?, tree, cursors, collecting };
            self.context
                .tasks
                .finish(format!("removing reader {name}"), async move { keeper.forget(&name).await })
                .await
        })
    }
}
