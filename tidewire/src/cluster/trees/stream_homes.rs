//! Moves streams to another home site, and shows the items that were left out when a former home came back.

#[cfg(feature = "server")]
use serde_json::{Value, json};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::tree::Tree;

use crate::cluster::handle::Cluster;

/// Streams that are looked at in one step.
const STEP: usize = 100;
/// Items that are shown.
#[cfg(feature = "server")]
const SHOWN: usize = 1_000;

impl Cluster {
    /// Gives the streams whose paths begin so, and whose home is here, to another cluster. Returns their paths. Where it fails, those
    /// before have moved: do it again.
    ///
    /// # Errors
    /// `NotFound` for a tree or a cluster that is not there; `Refused` for one that does not get the tree from here. Else as
    /// [`Stream::move_to`](tidewire_core::tree::Stream::move_to).
    pub async fn move_streams(&self, tree: &str, prefix: &str, to: &str) -> Result<Vec<String>, Error> {
        let (tree, to) = (self.tree_of_streams(tree)?, ClusterId::new(to)?);
        if to != *self.id() && !self.0.links.sends(&to, &tree.identity().tree) {
            let said = format!(
                "{to} gets no writes of tree {} from here: its streams cannot move there",
                tree.identity().tree
            );
            return Err(Error::new(ErrorKind::Refused, said));
        }
        let own = self.id().as_str();
        let streams = streams_of(&tree, prefix, |home| Ok(home == own && home != to.as_str()))?;
        for path in &streams {
            tree.stream(path.as_str()).move_to(&to).await?;
        }
        Ok(streams)
    }

    /// Makes this cluster the home of the streams whose paths begin so, and whose home was [sealed](Self::seal_peer) out. Returns
    /// their paths.
    ///
    /// # Errors
    /// `NotFound` for a tree that is not there; `Conflict` for a stream whose home may still take appends. Else as
    /// [`Stream::take_over`](tidewire_core::tree::Stream::take_over).
    pub async fn take_streams_over(&self, tree: &str, prefix: &str) -> Result<Vec<String>, Error> {
        let (tree, own) = (self.tree_of_streams(tree)?, self.id().as_str());
        let is_wanted = |home: &str| {
            if home == own || self.0.links.is_sealed(home) {
                return Ok(home != own);
            }
            let said = format!(
                "{home} may still take appends: move its streams there, or seal it if it is gone for good (tidewire peers seal {home})"
            );
            Err(Error::new(ErrorKind::Conflict, said))
        };
        let streams = streams_of(&tree, prefix, is_wanted)?;
        for path in &streams {
            tree.stream(path.as_str()).take_over().await?;
        }
        Ok(streams)
    }

    /// The items of a stream that do not count, because another home took over without them. They are appended again if asked.
    #[cfg(feature = "server")]
    pub(in crate::cluster) async fn left_out_items(
        &self,
        tree: &str,
        path: &str,
        append: bool,
    ) -> Result<Value, Error> {
        let stream = self.tree_of_streams(tree)?.stream(path);
        let (items, mut appended) = (stream.left_out(SHOWN)?, Vec::new());
        for item in items.iter().filter(|_| append) {
            appended.push(stream.append(item.value.clone()).await?.to_string());
        }
        let shown = items.iter().map(|item| {
            let (text, base64) = tidewire_connectors::json::text_or_base64(&item.value);
            json!({"offset": item.position.to_string(), "value": text, "value_base64": base64})
        });
        Ok(json!({"items": shown.collect::<Vec<_>>(), "appended": appended}))
    }

    fn tree_of_streams(&self, name: &str) -> Result<Tree, Error> {
        let missing = || Error::new(ErrorKind::NotFound, format!("no tree {name:?} on {}", self.id()));
        self.find_tree(name).ok_or_else(missing)
    }
}

/// The streams with a prefix whose home is wanted.
fn streams_of(
    tree: &Tree,
    prefix: &str,
    is_wanted: impl Fn(&str) -> Result<bool, Error>,
) -> Result<Vec<String>, Error> {
    let (mut after, mut wanted) = (None, Vec::new());
    loop {
        let streams = tree.streams(prefix, after.as_deref(), STEP)?;
        let Some(last) = streams.last().map(|last| last.path.clone()) else { return Ok(wanted) };
        for stream in streams {
            if is_wanted(&stream.home)? {
                wanted.push(stream.path);
            }
        }
        after = Some(last);
    }
}
