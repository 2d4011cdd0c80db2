//! Decides on the sending site whether an interrupted seed can resume.

use super::token::{ResumeToken, SeedBasis};
use crate::causal::OriginMarks;
use crate::contract::LogView;
use crate::error::Error;
use crate::id::OriginTag;
use crate::record::Interest;
use crate::tree::replication::seed::Seeds;
use crate::tree::replication::seed::giving::Giving;

impl Seeds<'_> {
    /// Continues the seed that `token` describes. Returns `None` if it has to start over.
    pub(in crate::tree) async fn continue_seed(
        self,
        interest: &Interest,
        own: Option<(OriginTag, &OriginMarks)>,
        token: &[u8],
    ) -> Result<Option<Giving>, Error> {
        // A new seed shows the current state of the tree, and stops tombstone removal before anything is checked.
        let giving = self.give_seed(interest, own)?;
        let checked = match ResumeToken::decode(token) {
            Ok(token) => self.check_token(&token, giving.basis()).await.map(|()| token),
            Err(_) => Err("the peer's resume token is unreadable"),
        };
        let spooled = checked.and_then(|token| {
            // The peer could name any file, so the file itself must say that it is for these keys.
            let spool =
                self.book.spools.resume(token.spool, token.basis.position, giving.basis().fingerprint);
            Ok((spool.ok_or("this site no longer has the file of the snapshot")?, token))
        });
        match spooled {
            Ok((spool, token)) => Ok(Some(giving.resumed_at(token, spool))),
            Err(reason) => {
                tracing::info!(tree = %self.identity.tree, reason, "an interrupted snapshot starts over");
                Ok(None)
            }
        }
    }

    /// Returns whether an interrupted seed from this site is waiting to resume.
    pub(in crate::tree) fn has_resumable_seed(self) -> bool {
        self.book.pins.any_resumable(LogView::first(self.tree).lsn)
    }

    /// Checks that the tree and its log still fit the header that was sent when the seed started. The error is the reason.
    async fn check_token(self, token: &ResumeToken, now: &SeedBasis) -> Result<(), &'static str> {
        let then = &token.basis;
        if then.fingerprint != now.fingerprint {
            return Err(
                "the peer's interest has changed, or the tree has changed other than through its log",
            );
        }
        if then.position < LogView::first(self.tree).lsn {
            return Err("the log was trimmed past the position of the snapshot");
        }
        // The header says up to where tombstones are removed, and the receiver judges later records by that.
        if now.reaped > then.reaped {
            return Err("tombstones were removed in the meantime");
        }
        let is_covered = |&(origin, records): &(_, u64)| {
            records == 0 || now.covered.iter().any(|known| known.0 == origin && known.1 >= records)
        };
        let has_history = then.position <= now.position && then.covered.iter().all(is_covered);
        if !has_history || !self.has_newest_write(token).await {
            return Err("this site was restored from an older copy");
        }
        Ok(())
    }

    /// Returns whether the log contains all of this site's writes that the chunks sent so far may contain.
    async fn has_newest_write(self, token: &ResumeToken) -> bool {
        let (identity, (partition, mark)) = (self.identity, token.newest_write);
        if partition.get() >= identity.partitions {
            return false;
        }
        let mut marks = OriginMarks::new(identity.incarnation, identity.partitions);
        marks.advance(partition, mark.next, mark.hlc);
        self.tree
            .history()
            .differences(identity.origin(), Some(&marks))
            .await
            .is_ok_and(|found| found.is_empty())
    }
}
