//! Moves streams to another home site, and shows the items that were left out when a former home came back.

#[cfg(feature = "server")]
use serde_json::{Value, json};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::tree::Tree;

use crate::cluster::handle::Cluster;

/// The number of streams to list at a time.
const STEP: usize = 100;
/// The maximum number of rolled-back items to return.
#[cfg(feature = "server")]
const SHOWN: usize = 1_000;

impl Cluster {
    /// Makes site `to` the home of the streams whose path starts with `prefix` and whose home is this site. Returns
    /// their paths.
    ///
    /// If this fails partway, the streams that were already moved stay moved. Call it again to move the rest.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such tree or site, and `Refused` if this site does not send the tree to `to`.
    /// See also [`Stream::move_to`](tidewire_core::tree::Stream::move_to).
    pub async fn move_streams(&self, tree: &str, prefix: &str, to: &str) -> Result<Vec<String>, Error> {
        let (tree, to) = (self.tree_of_streams(tree)?, ClusterId::new(to)?);
        if to != *self.id() && !self.0.links.sends(&to, &tree.identity().tree) {
            let said = format!(
                "cannot move streams to {to}: this site does not send tree {} there",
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

    /// Makes this site the home of the streams whose path starts with `prefix` and whose home is
    /// [sealed](Self::seal_peer). Returns their paths.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such tree, and `Conflict` if a stream's home may still accept appends. See
    /// also [`Stream::take_over`](tidewire_core::tree::Stream::take_over).
    pub async fn take_streams_over(&self, tree: &str, prefix: &str) -> Result<Vec<String>, Error> {
        let (tree, own) = (self.tree_of_streams(tree)?, self.id().as_str());
        let is_wanted = |home: &str| {
            if home == own || self.0.links.is_sealed(home) {
                return Ok(home != own);
            }
            let said = format!(
                "{home} may still accept appends; run `tidewire streams move` on that site, \
                 or seal it if it is permanently gone (tidewire peers seal {home})"
            );
            Err(Error::new(ErrorKind::Conflict, said))
        };
        let streams = streams_of(&tree, prefix, is_wanted)?;
        for path in &streams {
            tree.stream(path.as_str()).take_over().await?;
        }
        Ok(streams)
    }

    /// Moves streams to the site `to`, or takes them over if it is `None`. `prefix` is as a client wrote it.
    #[cfg(feature = "server")]
    pub(in crate::cluster) async fn change_homes(
        &self,
        tree: &str,
        prefix: &str,
        to: Option<&str>,
    ) -> Result<Vec<String>, Error> {
        let mut changed = Vec::new();
        for prefix in Tree::stream_prefixes(prefix) {
            changed.extend(match to {
                Some(to) => self.move_streams(tree, prefix, to).await?,
                None => self.take_streams_over(tree, prefix).await?,
            });
        }
        Ok(changed)
    }

    /// Returns the first items that were rolled back because another home took over without them, and their total
    /// number. If `append` is set, appends all of them again.
    #[cfg(feature = "server")]
    pub(in crate::cluster) async fn left_out_items(
        &self,
        tree: &str,
        path: &str,
        append: bool,
    ) -> Result<Value, Error> {
        let tree = self.tree_of_streams(tree)?;
        let stream = tree.stream(tree.stream_path(path));
        let (items, mut appended) = (stream.left_out(usize::MAX)?, Vec::new());
        for item in items.iter().filter(|_| append) {
            let position = stream.append(item.value.clone()).await.map_err(|error| {
                let (done, total) = (appended.len(), items.len());
                error.reworded(format!(
                    "{done} of {total} items were appended, and the next one failed: {error}"
                ))
            })?;
            appended.push(position.to_string());
        }
        let shown = items.iter().take(SHOWN).map(|item| {
            let (text, base64) = tidewire_connectors::json::text_or_base64(&item.value);
            json!({"offset": item.position.to_string(), "value": text, "value_base64": base64})
        });
        Ok(json!({"items": shown.collect::<Vec<_>>(), "total": items.len(), "appended": appended}))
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
