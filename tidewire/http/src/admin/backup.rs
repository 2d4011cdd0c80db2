//! The endpoint that creates a backup of the running server.

use axum::response::Response;
use tidewire_cluster::frontend::admin_command::AdminCommand;
use tidewire_core::error::Error;

use crate::api::Api;
use crate::json::json_answer;
use crate::query::Query;

/// The default name of a backup.
const NAME: &str = "backup";

impl Api {
    pub(crate) async fn backup(&self, query: Option<&str>) -> Result<Response, Error> {
        let name = Query::parse(query, &["name"])?.take_text("name")?;
        let name = name.unwrap_or_else(|| NAME.to_owned());
        Ok(json_answer(&self.site.carry_out(AdminCommand::Backup { name }).await?))
    }
}
