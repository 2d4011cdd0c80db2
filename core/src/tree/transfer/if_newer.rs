//! Merges the plain values of another tree by version.
//!
//! A write that wins is an ordinary local write with a new version. It cannot keep its old one, because timestamps
//! ascend within an origin's log, and peers would take an old timestamp for one that they already have.

use futures::future::BoxFuture;

use super::methods::Transfers;
use crate::error::{Error, ErrorKind};
use crate::id::Version;
use crate::record::{Kind, Mutation};
use crate::tree::gate::Access;
use crate::tree::merged::KeysRead;
use crate::tree::{Operation, Transaction, ValueType};

/// A version that is at most this far ahead of the clock is worth retrying. `load` retries for about 30 seconds.
const RETRIED_SKEW_SECONDS: u64 = 20;

impl<'a> Transfers<'a> {
    /// Atomically applies those writes whose version is higher than that of their key's last write, and returns their
    /// number. Each write has an optional deadline. Counters and collections are never replaced.
    ///
    /// # Errors
    /// Fails like [`commit`](crate::tree::Tree::commit). If a version is ahead of this site's clock, returns `Unavailable`, or
    /// `Conflict` if it is far ahead.
    #[inline(never)]
    pub fn import_if_newer(
        self,
        writes: Vec<(Operation, Option<u64>, Version)>,
    ) -> BoxFuture<'a, Result<usize, Error>> {
        Box::pin(async move {
            let versions: Vec<Version> = writes.iter().map(|(.., version)| *version).collect();
            let Some(newest) = versions.iter().copied().max() else { return Ok(0) };
            let mutations = self
                .tree
                .mutations(writes.into_iter().map(|(operation, deadline_ms, _)| (operation, deadline_ms)))?;
            self.tree.admit(Access::Decision).await?;
            self.tree.check_write(&mutations)?;
            let bytes = mutations.iter().map(Mutation::record_bytes).sum();
            let read = KeysRead { known: Vec::new(), any: true };
            let decided = self.tree.transact_with(bytes, &read, move |transaction| {
                transaction.check_at_home()?;
                check_is_past(newest, transaction.version())?;
                let mut written = 0;
                for (mutation, version) in mutations.iter().zip(&versions) {
                    if takes_effect(transaction, mutation, *version) {
                        transaction.write_mutation(mutation)?;
                        written += 1;
                    }
                }
                Ok(written)
            });
            Ok(decided.await?.value)
        })
    }
}

/// Refuses a version from the future. Its write would get a lower version here, so repeating the import would
/// overwrite whatever was written in between.
fn check_is_past(version: Version, now: Version) -> Result<(), Error> {
    if version <= now {
        return Ok(());
    }
    let seconds = (version.hlc.millis() - now.hlc.millis()).div_ceil(1_000).max(1);
    let kind = if seconds <= RETRIED_SKEW_SECONDS { ErrorKind::Unavailable } else { ErrorKind::Conflict };
    let message = format!(
        "a version is {seconds} s ahead of this site's clock; check the clocks of both sites, or wait that long"
    );
    Err(Error::new(kind, message))
}

fn takes_effect(transaction: &Transaction<'_>, write: &Mutation, version: Version) -> bool {
    let can_apply = match transaction.info(&write.key) {
        Some(info) => info.value_type == ValueType::Plain,
        // A delete or an expired value would change nothing, except to make the key look newer than it is.
        None => write.kind == Kind::Set && write.deadline_ms.is_none_or(|at| at > transaction.now_ms()),
    };
    can_apply && transaction.last_version(&write.key) < Some(version)
}
