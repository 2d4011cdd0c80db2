//! Carries out the admin commands about sources.

use serde_json::{Value, json};
use tidewire_core::error::Error;

use crate::cluster::handle::Cluster;
use crate::frontend::admin_command::SourceAction;

impl Cluster {
    pub(in crate::cluster) async fn act_on_source(
        &self,
        tree: Option<String>,
        name: &str,
        action: SourceAction,
    ) -> Result<Value, Error> {
        let tree = tree.map_or_else(|| self.tree_of_source(name), Ok)?;
        match action {
            SourceAction::Pause => self.pause_source(&tree, name).await?,
            SourceAction::Resume => self.resume_source(&tree, name).await?,
            SourceAction::Reset => self.reset_source(&tree, name).await?,
            SourceAction::Takeover => {
                let takeover = self.take_over_source(&tree, name).await?;
                return Ok(json!({
                    "tree": tree,
                    "source": name,
                    "owner": takeover.owner,
                    "epoch": takeover.epoch,
                    "former_owner": takeover.from,
                    "waiting": takeover.waiting,
                }));
            }
        }
        Ok(json!({"tree": tree, "source": name}))
    }
}
