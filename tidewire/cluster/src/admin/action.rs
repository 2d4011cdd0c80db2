//! [`Action`]: what a site does for a valid admin request.

use futures::future::BoxFuture;
use serde_json::Value;
use tidewire_core::error::{Error, ErrorKind};

use super::maintenance::{Collect, WriteSnapshot, WrittenSnapshot};
use super::peers::{CompleteReturn, ListPeers, PeerList};
use super::problems::{AcceptProblem, AcceptedProblem};
use super::sinks::{AddedSinks, ListSinkSettings, ListSinks, SinkList};
use super::sources::{AffectedSource, ListSources, ResyncSource, SourceList};
use super::trees::{AcceptLoss, AcceptedLosses, CreatedTree, MoveTree, MovedTree, RejoinTree};
use super::{AdminRequest, Settings};
use crate::collected::Collected;
use crate::frontend::admin_command::AdminCommand;
use crate::frontend::site::Site;
use crate::retirement::ReturnMode;
use crate::status::HomeMove;

/// What a site does for a valid admin request. Unlike [`AdminCommand`], this type may gain variants.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action {
    /// Passes a command to [`Site::carry_out`].
    Command(Box<AdminCommand>),
    /// Lists the sinks in the site's status.
    ListSinks,
    /// Lists the sources in the site's status.
    ListSources,
    /// Makes a source compare its tables with the tree.
    ResyncSource {
        /// The name of the source.
        source: String,
        /// The source's tree. May be omitted if only one source has this name.
        tree: Option<String>,
        /// The name of the table, or `None` for all tables.
        table: Option<String>,
    },
    /// Lists the links and peers in the site's status.
    ListPeers,
    /// Writes a snapshot, and waits until it is durable.
    Snapshot {
        /// The name of the tree.
        tree: String,
    },
    /// Runs one garbage collection pass.
    Collect {
        /// The name of the tree.
        tree: String,
        /// Whether to only report what the pass would do.
        dry_run: bool,
    },
    /// Stops reporting lost data.
    AcceptLoss {
        /// The name of the tree, or `None` for the whole site.
        tree: Option<String>,
    },
    /// Ends the report of one possible loss, or acknowledges a notice.
    AcceptProblem {
        /// The ID of the problem.
        id: String,
    },
    /// Starts the next steps of a site's return.
    CompleteReturn {
        /// The ID of the site.
        id: String,
        /// What the call may do.
        mode: ReturnMode,
    },
    /// Makes another site the home of a tree.
    MoveTree {
        /// The name of the tree.
        tree: String,
        /// The ID of the new home.
        to: String,
    },
    /// Stops reporting the rolled-back items of a stream, and lists them.
    DismissRolledBack {
        /// The name of the tree.
        tree: String,
        /// The path of the stream, as a client wrote it.
        path: String,
    },
    /// Creates a tree that this site may have had before.
    RejoinTree {
        /// The name of the tree.
        tree: String,
        /// The keys of a `[[trees]]` section.
        settings: Settings,
    },
    /// Lists the settings of the sinks that were added by command.
    ListSinkSettings,
}

impl From<AdminCommand> for Action {
    fn from(command: AdminCommand) -> Self {
        Self::Command(Box::new(command))
    }
}

impl Action {
    /// Executes the action and returns the response. The future is boxed so that other crates do not compile it again.
    ///
    /// # Errors
    /// Fails if the site cannot carry out the action.
    pub fn execute(self, site: &dyn Site) -> BoxFuture<'_, Result<Value, Error>> {
        Box::pin(async move {
            Ok(match self {
                Self::Command(command) => site.carry_out(*command).await?,
                Self::ListSinks => ListSinks::respond(SinkList { sinks: site.status().sinks }),
                Self::ListSinkSettings => {
                    let (sinks, has_members_file) = site.added_sinks().await?;
                    ListSinkSettings::respond(AddedSinks { sinks, has_members_file })
                }
                Self::ListSources => ListSources::respond(SourceList { sources: site.status().sources }),
                Self::ResyncSource { source, tree, table } => {
                    let tree = site.resync_source(tree, &source, table.as_deref()).await?;
                    ResyncSource::respond(AffectedSource { source, tree })
                }
                Self::ListPeers => {
                    let status = site.status();
                    ListPeers::respond(PeerList { peers: status.peers, members: status.members })
                }
                Self::Snapshot { tree } => WriteSnapshot::respond(write_snapshot(site, tree).await?),
                Self::Collect { tree, dry_run } => {
                    Collect::respond(Collected::from(&site.gc(&tree, dry_run).await?))
                }
                Self::AcceptLoss { tree } => {
                    AcceptLoss::respond(AcceptedLosses { accepted: site.accept_loss(tree.as_deref()).await? })
                }
                Self::AcceptProblem { id } => AcceptProblem::respond(AcceptedProblem {
                    accepted: site.accept_problem(&id).await?.description,
                }),
                Self::CompleteReturn { id, mode } => {
                    CompleteReturn::respond(site.complete_return(&id, mode).await?)
                }
                Self::RejoinTree { tree, settings } => {
                    let entries = site.rejoin_tree(&tree, settings).await?.size().entries;
                    RejoinTree::respond(CreatedTree { tree, entries })
                }
                Self::MoveTree { tree, to } => {
                    let HomeMove { home, changed, waiting, warnings } = site.move_tree(&tree, &to).await?;
                    MoveTree::respond(MovedTree { tree, home, changed, waiting, warnings })
                }
                Self::DismissRolledBack { tree, path } => {
                    let stored = site
                        .find_tree(&tree)
                        .map_or(path.as_str(), |tree| tree.stream_admin().stream_path(&path));
                    site.dismiss_rolled_back(&tree, stored).await?;
                    site.carry_out(AdminCommand::LeftOut { tree, path, append: false }).await?
                }
            })
        })
    }
}

async fn write_snapshot(site: &dyn Site, name: String) -> Result<WrittenSnapshot, Error> {
    let missing = || Error::new(ErrorKind::NotFound, format!("no tree {name:?} on {}", site.id()));
    let tree = site.find_tree(&name).ok_or_else(missing)?;
    let report = tree.snapshot().await?;
    Ok(WrittenSnapshot {
        tree: tree.identity().tree.to_string(),
        number: report.snapshot.number,
        covered: report.snapshot.covered.to_string(),
        entries: report.snapshot.entries,
        bytes: report.snapshot.bytes,
        path: report.path.display().to_string(),
        seconds: report.took.as_secs_f64(),
    })
}
