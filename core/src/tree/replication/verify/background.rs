//! [`Background`]: what a comparison needs to know in addition to the listed entries.
//!
//! An entry does not show that its deadline was extended, because the extension is an entry of its own, usually in
//! another range. And a frontier does not show that it will never rise, because the site refuses that origin's writes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::Comparisons;
use super::listing::{ListedKey, Listing, Reach};
use crate::id::{Hlc, OriginTag, Version};

/// The origins whose writes this site refuses, and those that the other site refuses.
pub(super) type Refusals = [BTreeSet<OriginTag>; 2];

/// The facts that apply to one pair of listings.
pub(super) struct Background {
    pub(super) refusals: Refusals,
    /// The deadlines to which listed values were extended. An extension that only one site has is a mismatch of its own.
    extensions: BTreeMap<(Bytes, Version), u64>,
}

impl Background {
    /// Returns when a listed value expires, or `None` if it was written without a deadline.
    pub(super) fn deadline_of(&self, row: &ListedKey) -> Option<u64> {
        let written = row.deadline_ms?;
        Some(
            self.extensions.get(&(row.key.clone(), row.version)).map_or(written, |until| written.max(*until)),
        )
    }
}

/// Removes the marks of `Comparisons::mark_refusals` from a peer's progress, and returns the origins that had one.
fn take_refusals(reach: &mut Reach) -> BTreeSet<OriginTag> {
    let refused: BTreeSet<OriginTag> =
        reach.frontier.iter().filter(|(_, hlc)| *hlc == Hlc::MAX).map(|(origin, _)| origin).collect();
    let unmarked = |(origin, hlc)| (origin, if hlc == Hlc::MAX { reach.claimed.get(origin) } else { hlc });
    reach.frontier = reach.frontier.iter().map(unmarked).collect();
    refused
}

impl Comparisons<'_> {
    /// Sets the function that returns the sites whose writes the settings keep out of this tree.
    pub fn declare_barred_origins(self, find: impl Fn() -> BTreeSet<OriginTag> + Send + Sync + 'static) {
        *self.state.barred.lock() = Some(Arc::new(find));
    }

    /// Tells the receiver of a listing whose writes this site refuses, by raising their frontier to the greatest HLC.
    pub fn mark_refusals(self, listing: &mut Listing) {
        // An origin that this site has never heard from may be the one whose writes are missing.
        for origin in self.refused_origins() {
            listing.reach.frontier.raise(origin, Hlc::MAX);
        }
    }

    fn refused_origins(self) -> BTreeSet<OriginTag> {
        let barred = self.state.barred.lock().clone();
        let mut refused = self.tree.sealed_origins();
        refused.extend(barred.into_iter().flat_map(|find| find()));
        refused
    }

    /// Returns the refusals of both sites, and removes their marks from the other site's listing.
    pub(super) fn refusals(self, there: &mut Listing) -> Refusals {
        [self.refused_origins(), take_refusals(&mut there.reach)]
    }

    /// Looks up the extensions of the values in both listings.
    pub(super) fn background(self, listings: [&Listing; 2], refusals: Refusals) -> Background {
        let state = self.applied.read();
        let rows = listings.into_iter().flat_map(|listing| &listing.rows);
        let extensions = rows.filter(|row| row.deadline_ms.is_some()).filter_map(|row| {
            let until = state.extended_deadline(&row.key, row.version)?;
            Some(((row.key.clone(), row.version), until))
        });
        Background { refusals, extensions: extensions.collect() }
    }
}
