//! `WAIT`, which waits until other sites have the writes of a connection on disk.

use std::time::Duration;

use futures::future::select_all;
use tidewire_cluster::config::Role;
use tidewire_core::id::Version;
use tidewire_core::tree::Tree;
use tokio_util::sync::CancellationToken;

use super::blocking::{deadline_after, reach};
use super::{Keyspace, Replied};
use crate::commands::flags::{BLOCKING, NOSCRIPT};
use crate::commands::{Access, BlockedReply, Command, Handler};
use crate::error::CommandError;
use crate::protocol::{Args, ReplyWriter, parse_integer};
use crate::session::Session;

/// How often a wait for more sites than are known checks whether another one has appeared.
const RECHECK: Duration = Duration::from_millis(250);

pub(super) const COMMANDS: &[Command] =
    &[Command::new("wait", 3, NOSCRIPT | BLOCKING, Handler::Waiting(wait, wait_at_once))
        .with_access(Access::Tree(Role::Read))];

/// Returns the number of other sites to wait for, and the timeout in milliseconds.
fn parse(args: Args<'_>) -> Result<(usize, u64), CommandError> {
    let wanted = usize::try_from(args.integer(1)?).unwrap_or(0);
    let timeout = parse_integer(&args[2])
        .ok_or(CommandError::fixed("ERR timeout is not an integer or out of range"))?;
    Ok((wanted, u64::try_from(timeout).map_err(|_| CommandError::NEGATIVE_TIMEOUT)?))
}

/// Within a transaction, no other site can have the writes yet.
fn wait_at_once(_: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    parse(args)?;
    reply.count(0);
    Ok(())
}

/// Like Redis, this waits for everything that the site has written so far, in the databases that the connection used.
fn wait(
    session: &mut Session,
    args: Args<'_>,
    mut reply: ReplyWriter,
    give_up: CancellationToken,
) -> Result<BlockedReply, CommandError> {
    let (wanted, timeout) = parse(args)?;
    let deadline = deadline_after(timeout);
    let writes: Vec<(Version, Tree)> = session
        .written_trees()?
        .into_iter()
        .map(|tree| (tree.stability().last_local_version(), tree))
        .collect();
    Ok(Box::pin(async move {
        let replicated = async {
            for (version, tree) in &writes {
                while other_sites(tree, *version) < wanted {
                    let sites = wanted.saturating_add(1);
                    if !tree
                        .wait_for_replicas(*version, sites, Duration::MAX)
                        .await
                        .is_ok_and(|had| had >= sites)
                    {
                        tokio::time::sleep(RECHECK).await;
                    }
                }
            }
        };
        let deleted = select_all(writes.iter().map(|(_, tree)| Box::pin(tree.gone())));
        tokio::select! { biased;
            () = replicated => {}
            (error, ..) = deleted => return Err(error.into()),
            () = give_up.cancelled() => {}
            () = reach(deadline) => {}
        }
        reply.count(writes.iter().map(|(version, tree)| other_sites(tree, *version)).min().unwrap_or(0));
        Ok(reply)
    }))
}

fn other_sites(tree: &Tree, version: Version) -> usize {
    tree.stability().sites_with(version).iter().filter(|site| **site != tree.identity().cluster).count()
}
