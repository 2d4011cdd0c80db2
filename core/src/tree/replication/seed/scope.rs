//! Applies a [`SeedScope`]: restricts an edge site's seed, and lets a hub's seed replace an edge site's copy.

use super::Seeds;
use super::rules::{KeyStatus, MergeChoice, MergeRules, joined};
use super::survey::SeedSummary;
use crate::causal::{OriginMarks, VersionVector, Watermarks};
use crate::contract::{Progress, SeedScope};
use crate::error::{Error, ErrorKind};
use crate::id::{Hlc, Lsn, OriginTag, Version};
use crate::record::merged::Contribution;

/// Returns whether `side` has writes of an origin that `other` lacks.
fn is_ahead(side: &Progress, other: &Progress, origin: OriginTag) -> bool {
    let next =
        |partition| other.watermarks.origin(origin).map(|it| it.get(partition).next).unwrap_or_default();
    side.watermarks
        .origin(origin)
        .is_some_and(|marks| marks.iter().any(|(partition, mark)| mark.next > next(partition)))
}

impl Seeds<'_> {
    /// Checks that a seed with this progress and these writes stays within its scope.
    ///
    /// A limited seed waits until the writes of other origins have arrived from there. Leaving them out would not do: the
    /// sender may have deleted one and removed the tombstone, so that it would come back.
    pub(super) fn check_scope(
        self,
        scope: &SeedScope,
        theirs: &Progress,
        observed: &VersionVector,
    ) -> Result<(), Error> {
        let (mine, tree) = (self.applied.read().progress().clone(), &self.identity.tree);
        let is_unknown = |origin: OriginTag| {
            let marks = mine.watermarks.origin(origin).into_iter().flat_map(OriginMarks::iter);
            observed.get(origin) > marks.map(|(_, mark)| mark.hlc).fold(mine.frontier.get(origin), Hlc::max)
        };
        let message = match scope {
            SeedScope::Whole => None,
            SeedScope::Limited(_) => {
                let origins =
                    theirs.watermarks.iter().map(|(it, _)| it).chain(observed.iter().map(|(it, _)| it));
                let mut others = origins.filter(|origin| !scope.admits(*origin));
                others.find(|origin| is_ahead(theirs, &mine, *origin) || is_unknown(*origin)).map(|origin| {
                    let name = self.tree.origin_name(origin);
                    format!(
                        "a seed of {tree} has writes of {name}, which must first arrive from that site; if it has lost them \
                         too, and you trust the sender, run `tidewire peers reseed SENDER --tree {tree}` on the restored hub"
                    )
                })
            }
            SeedScope::Replacing(sender) => {
                let members = self.tree.members().unwrap_or_default();
                let mut others =
                    members.iter().filter(|(it, _)| ![*sender, self.identity.origin()].contains(it));
                others.find(|(origin, _)| is_ahead(&mine, theirs, **origin)).map(|(_, name)| {
                    format!("a seed cannot replace the copy of {tree} before its sender has the last writes of {name}")
                })
            }
        };
        message.map_or(Ok(()), |message| Err(Error::new(ErrorKind::Unavailable, message)))
    }
}

impl SeedSummary {
    /// Removes a limited seed's progress for other origins, apart from the writes that this site has too.
    pub(super) fn limit(&mut self, scope: &SeedScope, mine: &Progress) {
        let mut watermarks = Watermarks::default();
        for (origin, marks) in self.progress.watermarks.iter().filter(|(origin, _)| scope.admits(*origin)) {
            watermarks.insert(origin, marks.clone());
        }
        let frontier = self.progress.frontier.iter().map(|(origin, hlc)| {
            (origin, if scope.admits(origin) { hlc } else { hlc.min(mine.frontier.get(origin)) })
        });
        self.progress = Progress { frontier: frontier.collect(), watermarks, reaped: self.progress.reaped };
    }
}

impl MergeRules {
    pub(super) fn replaces(&self) -> bool {
        matches!(self.scope, SeedScope::Replacing(_))
    }

    /// Decides a plain key if the scope leaves no choice.
    pub(super) fn forced_choice(
        &self,
        here: Option<KeyStatus>,
        row: Option<KeyStatus>,
    ) -> Option<MergeChoice> {
        let kept = if here.is_some() { MergeChoice::Here } else { MergeChoice::Nothing };
        if row.is_some_and(|row| !self.scope.admits(row.version.origin)) {
            return Some(kept);
        }
        if !self.replaces() || here.is_some_and(|here| here.version.origin == self.own) {
            return None;
        }
        Some(match (here, row) {
            // The lowest version lets any write of the key take effect, however old it is.
            (Some(here), None) => MergeChoice::Grave(Version { hlc: Hlc::ZERO, ..here.version }, Lsn::ZERO),
            _ if here == row => kept,
            _ => MergeChoice::Row,
        })
    }

    /// Like [`forced_choice`](Self::forced_choice), for a contribution to a merged value.
    pub(super) fn forced_contribution<'a>(
        &self,
        here: Option<Contribution<'a>>,
        row: Option<Contribution<'a>>,
    ) -> Option<Option<Contribution<'a>>> {
        // The sender may remove another origin's contribution, but not change it.
        let is_changed = |row: Contribution<'_>| here.is_none_or(|here| here.hlc != row.hlc);
        if row.is_some_and(|row| !self.scope.admits(row.version().origin) && is_changed(row)) {
            return Some(here);
        }
        let removed =
            |here: Contribution<'a>| if here.is_live() { here.removed_by(here.version()) } else { here };
        let is_own = here.is_some_and(|here| here.version().origin == self.own);
        (self.replaces() && !is_own)
            .then(|| row.map(|row| Contribution { increment: None, ..row }).or(here.map(removed)))
    }

    /// Returns the progress after the merge. In a replaced copy, the sender's watermarks can go back.
    pub(super) fn progress_after(&self, mine: &Progress, theirs: &Progress) -> Progress {
        let mut progress = joined(mine, theirs, self.partitions);
        if let SeedScope::Replacing(sender) = self.scope
            && let Some(known) = progress.watermarks.origin(sender)
        {
            let none = || OriginMarks::new(known.incarnation(), self.partitions);
            let marks = theirs.watermarks.origin(sender).cloned().unwrap_or_else(none);
            progress.watermarks.insert(sender, marks);
        }
        progress
    }
}
