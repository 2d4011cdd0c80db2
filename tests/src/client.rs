//! [`Client`]: writes and appends on one site, in a way that the stall watcher can measure.

use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_cluster::{Error, StreamPosition, Tree, Version};

use crate::movable_work::ClientWork;
use crate::pending_work::WriteTally;
use crate::site::Site;

/// A client of a site, until that site stops.
#[derive(Clone)]
pub struct Client {
    /// The site's tree.
    pub tree: Tree,
    value_width: usize,
    writes: WriteTally,
    work: Arc<Mutex<ClientWork>>,
}

impl Site {
    /// Returns a client of the running site.
    pub fn client(&self) -> Client {
        let probe = self.probe();
        let probe = probe.lock();
        let run = probe.run.as_ref().expect("it runs");
        Client {
            tree: run.tree.clone(),
            value_width: self.value_width,
            writes: probe.writes.clone(),
            work: run.movable.clients.clone(),
        }
    }

    /// Watches a consumer that may move between sites, until the site stops. It must read the streams `paths`, and write
    /// a key that starts with `effect/PATH/POSITION/` for each item.
    pub fn watch_consumer(&self, name: &str, paths: &[&str]) {
        let watched = (name.to_owned(), paths.iter().map(|path| (*path).to_owned()).collect());
        self.probe().lock().run.as_mut().expect("it runs").movable.consumers.push(watched);
    }
}

impl Client {
    /// Pads a value to the site's [`value_width`](Site::value_width).
    pub fn padded(&self, value: &str) -> String {
        format!("{value:width$}", width = self.value_width)
    }

    /// Writes a key that no other write competes with, so that every sink has to deliver it.
    ///
    /// # Errors
    /// As `Tree::put`.
    pub async fn put_unique(&self, key: String) -> Result<Version, Error> {
        let version = self.writes.count(self.tree.put(key, self.padded("v"))).await?;
        self.work.lock().last_unique = Some(version);
        Ok(version)
    }

    /// Appends an item to a stream.
    ///
    /// # Errors
    /// As `Stream::append`.
    pub async fn append(&self, path: &str, item: String) -> Result<StreamPosition, Error> {
        let tally = self.work.lock().appends.entry(path.to_owned()).or_default().clone();
        tally.count(self.tree.stream(path).append(item)).await
    }
}
