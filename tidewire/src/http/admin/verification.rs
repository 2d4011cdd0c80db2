//! The endpoint that compares a tree with a peer's copy.

use axum::response::Response;
use tidewire_core::error::Error;

use crate::frontend::admin_command::AdminCommand;
use crate::http::api::Api;
use crate::http::failure::invalid;
use crate::http::json::json_answer;
use crate::http::query::Query;

impl Api {
    pub(in crate::http) async fn verify(&self, tree: &str, query: Option<&str>) -> Result<Response, Error> {
        let peer = Query::parse(query, &["peer"])?.take_text("peer")?;
        let peer =
            peer.ok_or_else(|| invalid("peer is missing; set it to the id of the site to compare with"))?;
        self.tree(tree)?;
        let found = self.site.carry_out(AdminCommand::Verify { tree: tree.to_owned(), peer }).await?;
        Ok(json_answer(&found))
    }
}
