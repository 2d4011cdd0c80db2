//! The endpoints that compare a tree with a peer's copy, and repair it.

use axum::response::Response;
use tidewire_cluster::frontend::admin_command::AdminCommand;
use tidewire_core::error::Error;
use tidewire_core::tree::{Prefer, RepairOptions};

use crate::api::Api;
use crate::failure::invalid;
use crate::json::json_answer;
use crate::query::Query;

impl Api {
    pub(crate) async fn verify(&self, tree: &str, query: Option<&str>) -> Result<Response, Error> {
        let peer = take_peer(&mut Query::parse(query, &["peer"])?)?;
        self.tree(tree)?;
        let found = self.site.carry_out(AdminCommand::Verify { tree: tree.to_owned(), peer }).await?;
        Ok(json_answer(&found))
    }

    pub(crate) async fn repair(&self, tree: &str, query: Option<&str>) -> Result<Response, Error> {
        let mut query = Query::parse(query, &["peer", "dry_run", "prefer", "force"])?;
        let peer = take_peer(&mut query)?;
        let prefer = match query.take_text("prefer")?.as_deref() {
            None => None,
            Some("here") => Some(Prefer::Here),
            Some("there") => Some(Prefer::There),
            Some(other) => return Err(invalid(format!("prefer must be here or there, not {other:?}"))),
        };
        let options =
            RepairOptions { dry_run: query.take_flag("dry_run")?, prefer, force: query.take_flag("force")? };
        self.tree(tree)?;
        let report =
            self.site.carry_out(AdminCommand::Repair { tree: tree.to_owned(), peer, options }).await?;
        Ok(json_answer(&report))
    }
}

fn take_peer(query: &mut Query) -> Result<String, Error> {
    query
        .take_text("peer")?
        .ok_or_else(|| invalid("peer is missing; set it to the id of the site to compare with"))
}
