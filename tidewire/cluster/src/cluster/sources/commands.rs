//! Carries out the admin commands about sources.

use serde_json::Value;
use tidewire_core::error::Error;

use crate::admin::AdminRequest;
use crate::admin::sources::{
    AffectedSource, PauseSource, RemoveSource, ResetSource, ResumeSource, SourceOwner, TakeOverSource,
};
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
        let source = AffectedSource { source: name.to_owned(), tree: tree.clone() };
        match action {
            SourceAction::Pause => {
                self.pause_source(&tree, name).await.map(|()| PauseSource::respond(source))
            }
            SourceAction::Resume => {
                self.resume_source(&tree, name).await.map(|()| ResumeSource::respond(source))
            }
            SourceAction::Reset => {
                self.reset_source(&tree, name).await.map(|()| ResetSource::respond(source))
            }
            SourceAction::Remove { keep_slot } => self
                .remove_source_and_slot(&tree, name, !keep_slot)
                .await
                .map(|()| RemoveSource::respond(source)),
            SourceAction::Takeover => {
                let takeover = self.take_over_source(&tree, name).await?;
                Ok(TakeOverSource::respond(SourceOwner {
                    source: source.source,
                    tree,
                    owner: takeover.owner,
                    epoch: takeover.epoch,
                    former_owner: takeover.from,
                    waiting: takeover.waiting,
                }))
            }
        }
    }
}
