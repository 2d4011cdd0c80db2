//! Translates the requests under `/v1/admin/nodes` and `/v1/admin/stores` into admin commands.

use tidewire_cluster::frontend::admin_command::{AdminCommand, NodeAction};
use tidewire_core::error::Error;

use super::AdminResource;
use crate::query::Query;

/// Builds the command for a resource about nodes or stores.
pub(super) fn node_command(resource: AdminResource, query: &mut Query) -> Result<AdminCommand, Error> {
    Ok(AdminCommand::Nodes(match resource {
        AdminResource::NodesHandover => NodeAction::HandOver { to: query.take_text("to")? },
        AdminResource::StoreMove(to) => NodeAction::MoveStore { to, files: query.take_text("files")? },
        AdminResource::StoreReclaim(name) => NodeAction::ReclaimStore { name },
        _ => NodeAction::List,
    }))
}
