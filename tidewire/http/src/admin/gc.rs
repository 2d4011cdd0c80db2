//! The endpoint that runs one garbage collection pass.

use axum::response::Response;
use tidewire_cluster::collected::Collected;
use tidewire_core::error::Error;

use crate::api::Api;
use crate::failure::invalid;
use crate::json::json_answer;
use crate::query::Query;

impl Api {
    pub(crate) async fn gc(&self, tree: &str, query: Option<&str>) -> Result<Response, Error> {
        let dry_run = match Query::parse(query, &["dry_run"])?.take_text("dry_run")?.as_deref() {
            None | Some("false") => false,
            Some("true") => true,
            Some(other) => return Err(invalid(format!("dry_run must be true or false, not {other:?}"))),
        };
        self.tree(tree)?;
        let report = self.site.gc(tree, dry_run).await?;
        Ok(json_answer(&Collected::from(&report)))
    }
}
