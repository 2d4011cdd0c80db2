//! Moves streams to another home site, and shows the items that were left out when a former home came back.

use std::sync::Arc;

use async_trait::async_trait;
use futures::future::{BoxFuture, try_join_all};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::{StreamInfo, Tree};

use super::registry::TreeHomes;
#[cfg(feature = "server")]
use crate::admin::streams::{RolledBackItem, RolledBackItems};
use crate::cluster::owned_work::{OwnedItem, OwnedWork, WorkKind};
use crate::status::causes::streams as causes;
use crate::status::{Facts, HealthProblem, ProblemSubject};

/// The number of streams to list, or to take over, at a time.
const STEP: usize = 100;
/// The maximum number of rolled-back items to return.
#[cfg(feature = "server")]
const SHOWN: usize = 1_000;

impl TreeHomes {
    pub(in crate::cluster) async fn move_streams(
        &self,
        tree: &str,
        prefix: &str,
        to: &str,
    ) -> Result<Vec<String>, Error> {
        self.move_matching(&self.trees.require_open(tree)?, &[prefix], to).await
    }

    #[inline(never)]
    fn move_matching<'a>(
        &'a self,
        tree: &'a Tree,
        prefixes: &'a [&'a str],
        to: &'a str,
    ) -> BoxFuture<'a, Result<Vec<String>, Error>> {
        Box::pin(async move {
            let to = ClusterId::new(to)?;
            if to == *self.context.id() {
                return Ok(Vec::new());
            }
            self.check_can_be_home(tree, &to)?;
            let streams = streams_of(tree, prefixes, |home| Ok(home == self.context.id().as_str()))?;
            for stream in &streams {
                tree.stream(stream.path.as_str()).move_to(&to).await?;
            }
            Ok(streams.into_iter().map(|stream| stream.path).collect())
        })
    }

    pub(in crate::cluster) async fn take_streams_over(
        &self,
        tree: &str,
        prefix: &str,
    ) -> Result<Vec<String>, Error> {
        self.take_matching_over(&self.trees.require_open(tree)?, &[prefix]).await
    }

    #[inline(never)]
    fn take_matching_over<'a>(
        &'a self,
        tree: &'a Tree,
        prefixes: &'a [&'a str],
    ) -> BoxFuture<'a, Result<Vec<String>, Error>> {
        Box::pin(async move {
            // Check this first. A site with an interest has no streams, and would otherwise report success.
            self.check_can_be_home(tree, self.context.id())?;
            let own = self.context.id().as_str();
            let is_wanted = |home: &str| {
                if home == own || self.links.is_sealed(home) {
                    return Ok(home != own);
                }
                let said = format!(
                    "{home} may still accept appends; run `tidewire streams move` on that site, \
                 or seal it if it is permanently gone (tidewire peers seal {home}); to leave its streams there, \
                 use a narrower prefix"
                );
                Err(Error::new(ErrorKind::Conflict, said))
            };
            let streams = streams_of(tree, prefixes, is_wanted)?;
            take_over(self, tree, streams).await
        })
    }

    /// Moves streams to the site `to`, or takes them over if it is `None`. `prefix` is as a client wrote it.
    #[cfg(feature = "server")]
    pub(crate) async fn change_homes(
        &self,
        tree: &str,
        prefix: &str,
        to: Option<&str>,
    ) -> Result<Vec<String>, Error> {
        let tree = self.trees.require_open(tree)?;
        let prefixes = prefixes_to_change(&tree, prefix)?;
        match to {
            Some(to) => self.move_matching(&tree, &prefixes, to).await,
            None => self.take_matching_over(&tree, &prefixes).await,
        }
    }

    /// Returns the first rolled-back items of a stream, and their total number. If `append` is set, appends all of them
    /// again.
    #[cfg(feature = "server")]
    pub(crate) async fn left_out_items(
        &self,
        tree: &str,
        path: &str,
        append: bool,
    ) -> Result<RolledBackItems, Error> {
        let tree = self.trees.require_open(tree)?;
        let stream = tree.stream(tree.stream_admin().stream_path(path));
        let (items, total) = stream.left_out_with_total(SHOWN)?;
        let appended = if append { stream.append_left_out().await? } else { Vec::new() };
        let appended: Vec<String> = appended.iter().map(ToString::to_string).collect();
        let shown = items.iter().map(|item| {
            let (text, value_base64) = tidewire_connectors::format::json::text_or_base64(&item.value);
            RolledBackItem { offset: item.position.to_string(), value: text.map(str::to_owned), value_base64 }
        });
        let exists = !matches!(stream.local_info(), Ok(None));
        Ok(RolledBackItems { items: shown.collect(), total, appended, exists })
    }

    /// Returns a health problem for each stream that has rejected an append and whose home is sealed.
    pub(in crate::cluster) fn stranded_streams(&self, tree: &Tree) -> Vec<HealthProblem> {
        let name = &tree.identity().tree;
        let describe = |(path, home): (String, String)| {
            let facts: Facts<'_> = &[("path", &format!("{path:?}")), ("home", &home)];
            causes::HOME_SEALED.problem(ProblemSubject::of_tree(name).stream(path), facts)
        };
        let unforwarded = tree.stream_admin().unforwarded_streams().into_iter();
        unforwarded.filter(|(_, home)| self.links.is_sealed(home)).map(describe).collect()
    }

    /// Returns a health problem if a reader or consumer on this site has failed to renew the time to live of a stream.
    pub(in crate::cluster) fn unrenewed_stream(&self, tree: &Tree) -> Option<HealthProblem> {
        let (path, name, site) =
            (tree.stream_admin().unrenewed_stream()?, &tree.identity().tree, self.context.id());
        let facts: Facts<'_> = &[("path", &format!("{path:?}")), ("site", &site)];
        Some(causes::NOT_RENEWED.problem(ProblemSubject::of_tree(name).stream(path), facts))
    }
}

/// Streams as owned work. The owner of a stream is its home.
pub(in crate::cluster) struct StreamHomes(pub(in crate::cluster) Arc<TreeHomes>);

#[async_trait]
impl OwnedWork for StreamHomes {
    fn kind(&self) -> WorkKind {
        WorkKind::Stream
    }

    fn owned_by(&self, tree: &Tree, owner: &ClusterId) -> Result<Vec<OwnedItem>, Error> {
        let streams = streams_of(tree, &[""], |home| Ok(home == owner.as_str()))?;
        Ok(streams.into_iter().map(|stream| OwnedItem::without_standbys(stream.path)).collect())
    }

    fn check_heir(&self, tree: &Tree, heir: &ClusterId) -> Result<(), Error> {
        self.0.check_can_be_home(tree, heir)
    }

    async fn inherit(&self, tree: &Tree, lost: &ClusterId) -> Result<usize, Error> {
        let streams = streams_of(tree, &[""], |home| Ok(home == lost.as_str()))?;
        if !streams.is_empty() {
            self.check_heir(tree, self.0.context.id())?;
        }
        Ok(take_over(&self.0, tree, streams).await?.len())
    }
}

/// Returns the stored prefixes that a client means by `written`, for a change of homes.
///
/// Ignoring the slashes of `/` would select every stream. It is taken literally instead, as version 0.2 did.
#[cfg(feature = "server")]
pub(in crate::cluster) fn prefixes_to_change<'p>(
    tree: &Tree,
    written: &'p str,
) -> Result<Vec<&'p str>, Error> {
    if written.is_empty() || written.contains(|letter| letter != '/') {
        return Ok(Tree::stream_prefixes(written).collect());
    }
    if tree.local_streams(written, None, 1)?.is_empty() {
        let message = format!(
            "no stream path starts with {written:?}; to select all streams, use the empty prefix \"\""
        );
        return Err(Error::new(ErrorKind::Invalid, message));
    }
    Ok(vec![written])
}

/// Takes over those of `streams` that still have the listed home, and returns their paths.
async fn take_over(homes: &TreeHomes, tree: &Tree, streams: Vec<StreamInfo>) -> Result<Vec<String>, Error> {
    let mut by_home = SmallMap::<ClusterId, Vec<String>>::new();
    for stream in &streams {
        by_home.entry(ClusterId::new(&stream.home)?).or_default().push(stream.path.clone());
    }
    for (former, paths) in by_home {
        homes.record_takeover((tree, &former), &paths, &[]).await?;
    }
    let mut taken = Vec::new();
    for some in streams.chunks(STEP) {
        let takeovers: Vec<_> = some.iter().map(|stream| take_one_over(tree, stream)).collect();
        taken.extend(try_join_all(takeovers).await?.into_iter().flatten());
    }
    Ok(taken)
}

async fn take_one_over(tree: &Tree, stream: &StreamInfo) -> Result<Option<String>, Error> {
    let former = ClusterId::new(&stream.home)?;
    let is_taken = tree.stream(stream.path.as_str()).take_over_from(&former).await?;
    Ok(is_taken.then(|| stream.path.clone()))
}

/// Returns the streams with one of the prefixes whose home is wanted.
fn streams_of(
    tree: &Tree,
    prefixes: &[&str],
    is_wanted: impl Fn(&str) -> Result<bool, Error>,
) -> Result<Vec<StreamInfo>, Error> {
    let mut wanted = Vec::new();
    for prefix in prefixes {
        let mut streams = tree.local_streams(prefix, None, STEP)?;
        while let Some(last) = streams.last().map(|last| last.path.clone()) {
            for stream in streams {
                if is_wanted(&stream.home)? {
                    wanted.push(stream);
                }
            }
            streams = tree.local_streams(prefix, Some(&last), STEP)?;
        }
    }
    Ok(wanted)
}
