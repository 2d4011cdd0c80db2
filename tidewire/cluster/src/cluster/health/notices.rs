//! [`AcknowledgedNotices`]: the standing notices that an operator has accepted, which health leaves out while they last.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use prost::Message;
use tidewire_core::error::Error;
use tidewire_core::meta::{MetaChange, MetaStore, keys};
use tokio::time::Instant;

use crate::status::HealthProblem;

const KEY: &str = keys::NOTICES.key();
/// A notice that returns after this long is a new one. After a start, components need a while to find theirs again.
const FORGET_AFTER: Duration = Duration::from_mins(5);

#[derive(Message)]
struct StoredNotices {
    #[prost(string, repeated, tag = "1")]
    ids: Vec<String>,
}

/// The acknowledged notices of a site.
#[derive(Default)]
pub(in crate::cluster) struct AcknowledgedNotices {
    /// When each was last present, by its ID.
    last_seen: Mutex<BTreeMap<String, Instant>>,
    /// Held while a change is stored.
    turn: tokio::sync::Mutex<()>,
}

impl AcknowledgedNotices {
    /// Reads the stored list. If that is damaged, the notices simply show again.
    pub(in crate::cluster) async fn load(&self, meta: &dyn MetaStore) -> Result<(), Error> {
        let stored = StoredNotices::decode(meta.get(KEY).await?.unwrap_or_default()).unwrap_or_default();
        self.last_seen.lock().extend(stored.ids.into_iter().map(|id| (id, Instant::now())));
        Ok(())
    }

    /// Numbers the problems that would share an ID, and removes the acknowledged ones.
    pub(super) fn apply(&self, problems: &mut Vec<HealthProblem>) {
        let (mut last_seen, mut counts) = (self.last_seen.lock(), BTreeMap::new());
        problems.retain_mut(|problem| {
            let count = *counts.entry(problem.id.clone()).and_modify(|count| *count += 1).or_insert(1);
            if count > 1 {
                problem.id = format!("{}-{count}", problem.id);
            }
            last_seen.get_mut(&problem.id).map(|seen| *seen = Instant::now()).is_none()
        });
    }

    pub(super) async fn acknowledge(&self, meta: &dyn MetaStore, id: &str) -> Result<(), Error> {
        self.change(meta, |notices| _ = notices.insert(id.to_owned(), Instant::now())).await
    }

    /// Forgets the notices that have ended. If that cannot be stored, the next call tries again.
    pub(super) async fn forget_ended(&self, meta: &dyn MetaStore) {
        _ = self.change(meta, |notices| notices.retain(|_, seen| seen.elapsed() < FORGET_AFTER)).await;
    }

    async fn change(
        &self,
        meta: &dyn MetaStore,
        change: impl FnOnce(&mut BTreeMap<String, Instant>),
    ) -> Result<(), Error> {
        let _turn = self.turn.lock().await;
        let mut notices = self.last_seen.lock().clone();
        let before = notices.len();
        change(&mut notices);
        if notices.len() != before {
            let stored = StoredNotices { ids: notices.keys().cloned().collect() };
            meta.commit(vec![MetaChange::put(KEY, stored.encode_to_vec())]).await?;
            *self.last_seen.lock() = notices;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tidewire_core::meta::MemMeta;

    use super::*;
    use crate::status::{ProblemSubject, problem_kinds};

    #[tokio::test(start_paused = true)]
    async fn an_acknowledgement_outlasts_a_restart_but_not_its_notice() {
        let notice = HealthProblem::new(problem_kinds::LOSS_CHECK_UNAVAILABLE, ProblemSubject::site(), "");
        let (meta, notices) = (MemMeta::new(), AcknowledgedNotices::default());
        AcknowledgedNotices::default().acknowledge(&meta, &notice.id).await.expect("stored");
        notices.load(&meta).await.expect("loaded");
        for (absent_minutes, shown) in [(4, 1), (4, 1), (6, 2)] {
            tokio::time::sleep(Duration::from_mins(absent_minutes)).await;
            notices.forget_ended(&meta).await;
            let mut twins = vec![notice.clone(); 2];
            notices.apply(&mut twins);
            assert_eq!(twins.len(), shown);
        }
    }
}
