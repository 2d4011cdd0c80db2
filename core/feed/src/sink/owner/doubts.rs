//! [`Doubts`]: the reasons why the destination of a sink with an owner may differ from the tree, although the sink has
//! delivered everything. Health reports them.
//!
//! A doubt belongs to one series of the sink's progress. `sinks reset` and `sinks accept` start a new series on the owner,
//! which therefore ends the doubt on every site.

use super::owned_sink::OwnedSink;
use super::ownership::SinkRole;
use crate::error::Error;
use crate::id::{ClusterId, SinkName, TreeName};
use crate::meta::{MetaChange, MetaStore, keys};

/// Stands for the series of an owner that this site has not heard from yet.
const UNKNOWN_SERIES: u64 = u64::MAX;

/// Why a destination may differ from the tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Doubt {
    /// This former owner delivered without waiting for replicas, and was replaced before it could say how far it came.
    /// The number is the time of the takeover, in milliseconds since 1970.
    Unreported(ClusterId, u64),
    /// This site kept delivering after that successor had started.
    Overlap(ClusterId),
    /// This site has dropped writes that another site may have delivered, and cannot resend all of their keys.
    DroppedWrites,
    /// This site wrote on a restored copy before it had recovered its lost writes.
    ReusedOffsets,
    /// This site has dropped writes that may include stream items which the sink had not passed.
    DroppedItems,
    /// A stored doubt is damaged, or of a kind that this version does not know.
    Unreadable,
}

impl Doubt {
    fn concerns_items(&self) -> bool {
        matches!(self, Self::ReusedOffsets | Self::DroppedItems)
    }

    fn describe(&self) -> String {
        match self {
            Self::Unreported(former, _) => format!(
                "the former owner {former} has not been heard from since the takeover, and min_replicas is 1, so it may have \
                 delivered writes that no other site has"
            ),
            Self::Overlap(successor) => format!(
                "this site kept delivering after {successor} had taken over, and may have overwritten newer values"
            ),
            Self::ReusedOffsets => {
                "this site was restored and wrote before it had recovered, so the sink may have skipped or repeated items"
                    .to_owned()
            }
            Self::DroppedItems => {
                "dead letters with undelivered items were dropped, so the destination may or may not get those items"
                    .to_owned()
            }
            Self::Unreadable => "the stored reason is unreadable".to_owned(),
            Self::DroppedWrites => {
                "this site has dropped writes that another site may have delivered, and cannot resend all of their keys"
                    .to_owned()
            }
        }
    }
}

/// The doubts of one site, each with the series that it belongs to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Doubts(Vec<(u64, Doubt)>);

impl Doubts {
    /// Loads the stored doubts. A line that this version does not understand is a doubt too.
    pub(super) async fn load(meta: &dyn MetaStore, tree: &TreeName, sink: &SinkName) -> Result<Self, Error> {
        let stored = meta.get(&keys::SINK_DOUBTS.of_pair(tree, sink)).await?.unwrap_or_default();
        Ok(Self::decode(&String::from_utf8_lossy(&stored)))
    }

    fn decode(text: &str) -> Self {
        let parse = |line: &str| {
            let (series, doubt) = line.split_once(' ')?;
            let doubt = match doubt.split_once(' ') {
                Some(("unreported", rest)) => {
                    let (site, at_ms) = rest.split_once(' ')?;
                    Doubt::Unreported(ClusterId::new(site).ok()?, at_ms.parse().ok()?)
                }
                Some(("overlap", site)) => Doubt::Overlap(ClusterId::new(site).ok()?),
                None if doubt == "unreadable" => Doubt::Unreadable,
                None if doubt == "items" => Doubt::DroppedItems,
                None if doubt == "restored" => Doubt::ReusedOffsets,
                _ => (doubt == "dropped").then_some(Doubt::DroppedWrites)?,
            };
            Some((u64::from_str_radix(series, 16).ok()?, doubt))
        };
        let mut doubts: Vec<_> = text.lines().filter_map(parse).collect();
        if doubts.len() < text.lines().count() {
            doubts.push((UNKNOWN_SERIES, Doubt::Unreadable));
        }
        Self(doubts)
    }

    fn encode(&self) -> String {
        let line = |(series, doubt): &(u64, Doubt)| match doubt {
            Doubt::Unreported(site, at_ms) => format!("{series:x} unreported {site} {at_ms}"),
            Doubt::Overlap(site) => format!("{series:x} overlap {site}"),
            Doubt::DroppedWrites => format!("{series:x} dropped"),
            Doubt::DroppedItems => format!("{series:x} items"),
            Doubt::ReusedOffsets => format!("{series:x} restored"),
            Doubt::Unreadable => format!("{series:x} unreadable"),
        };
        self.0.iter().map(line).collect::<Vec<_>>().join("\n")
    }
}

impl OwnedSink {
    /// Returns the series of the progress that this site knows.
    fn series(&self) -> Option<u64> {
        self.state.lock().progress.as_ref().map(|progress| progress.series)
    }

    /// Returns the series that the current owner has reported. The stored one can be older on a site that is paused or
    /// was restored, and a doubt about that series would end without a command.
    fn series_of_owner(&self) -> Option<u64> {
        let owner = self.ownership().owner;
        if owner.site == self.site {
            return self.progress().filter(|own| own.author == owner).map(|own| own.series);
        }
        let mut reported = self.heard().into_iter().filter_map(|(_, report)| report.progress);
        reported.find(|progress| progress.author == owner).map(|progress| progress.series)
    }

    /// Durably adds a doubt about the current series.
    pub(super) async fn doubt(&self, doubt: Doubt) -> Result<(), Error> {
        let _one = self.saved.lock().await;
        let series = if doubt.concerns_items() {
            self.series_of_owner().unwrap_or(UNKNOWN_SERIES)
        } else {
            self.series().unwrap_or_default()
        };
        let (entry, mut doubts) = ((series, doubt), self.doubts.lock().clone());
        if !doubts.0.contains(&entry) {
            let (sink, tree, reason) = (&self.name, &self.tree, entry.1.describe());
            tracing::warn!(%sink, %tree, reason, "the destination may differ from the tree");
            doubts.0.push(entry);
        }
        self.store_doubts(doubts).await
    }

    /// Durably forgets the doubts that no longer apply.
    pub(super) async fn review_doubts(&self) -> Result<(), Error> {
        if self.doubts.lock().0.is_empty() {
            return Ok(());
        }
        let _one = self.saved.lock().await;
        self.store_doubts(self.remaining_doubts()).await
    }

    /// The caller must hold `saved`.
    async fn store_doubts(&self, doubts: Doubts) -> Result<(), Error> {
        if *self.doubts.lock() != doubts {
            let key = keys::SINK_DOUBTS.of_pair(&self.tree, &self.name);
            let change = if doubts.0.is_empty() {
                MetaChange::delete(key)
            } else {
                MetaChange::put(key, doubts.encode())
            };
            self.meta.commit(vec![change]).await?;
            *self.doubts.lock() = doubts;
        }
        Ok(())
    }

    fn remaining_doubts(&self) -> Doubts {
        let mut doubts = self.doubts.lock().clone();
        let Some(current) = self.series().filter(|_| !doubts.0.is_empty()) else { return doubts };
        let is_owner = self.role(&self.ownership().owner) == SinkRole::Owner;
        let frontier = self.log.standing().progress.frontier;
        let reported = self.series_of_owner();
        doubts.0.retain_mut(|(series, doubt)| match doubt {
            Doubt::ReusedOffsets | Doubt::DroppedItems | Doubt::Unreadable => {
                if *series == UNKNOWN_SERIES {
                    *series = reported.unwrap_or(UNKNOWN_SERIES);
                }
                reported.is_none_or(|reported| reported == *series)
            }
            // Whatever another site delivers, even after a reset, includes the writes that this site has dropped.
            Doubt::DroppedWrites if !is_owner => {
                *series = current;
                true
            }
            // All writes that it had made by then are here. If it kept delivering, it reports that itself.
            Doubt::Unreported(former, at_ms) if frontier.get(former.tag()).millis() >= *at_ms => false,
            _ => *series == current,
        });
        doubts
    }

    /// Returns whether a site has reported that it knows of another owner, and so has stopped delivering.
    pub(super) fn has_stood_down(&self, former: &ClusterId) -> bool {
        self.heard().iter().any(|(site, report)| site == former && report.ownership.owner.site != *site)
    }

    /// Describes the doubts that apply now.
    pub(crate) fn describe_doubts(&self) -> Vec<String> {
        let is_standby = || self.role(&self.ownership().owner) == SinkRole::Standby;
        let doubts = self.remaining_doubts().0.into_iter().map(|(_, doubt)| doubt);
        doubts
            .filter(|doubt| *doubt != Doubt::DroppedWrites || !is_standby())
            .map(|doubt| doubt.describe())
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_form_is_stable_and_an_unknown_line_is_a_doubt() {
        let text = "1f unreported a 7\n1f overlap b\n0 dropped\n1f restored\n1f items";
        let with_unknown = format!("{text}\nffffffffffffffff unreadable");
        assert_eq!(Doubts::decode(&format!("1f newer kind\n{text}")).encode(), with_unknown);
        for intact in ["", text, "1f unreadable"] {
            assert_eq!(Doubts::decode(intact).encode(), intact);
        }
    }
}
