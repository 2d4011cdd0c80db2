//! The admin commands about sources.

use super::Parameter;
use super::endpoint::commands;
use super::schema::responses;
use crate::status::{SourceStatus, SourceTakeover};

const SOURCE: Parameter = Parameter::path("The name of the source.").example("from-shop");
const TREE_OF_SOURCE: Parameter =
    Parameter::query("Selects the tree, if several trees have a source with this name.");

commands! {
    /// List the sources
    ListSources: Get "/v1/admin/sources", Admin {} -> SourceList,
        "The sources, with their state, lag and position."
    => |site| SourceList { sources: site.sources() };

    /// Remove a source
    ///
    /// The source stops, and its replication slot and its position are deleted. A standby drops no slot. The keys stay.
    RemoveSource: Delete "/v1/admin/sources/{source}", Admin {
        source: String = SOURCE,
        tree: Option<String> = TREE_OF_SOURCE,
        keep_slot: bool = Parameter::query("If true, leaves the replication slot to another reader, and needs no database."),
    } -> AffectedSource, "The source was removed."
    => |site| {
        let tree = site.parts().sources.tree_or_that_of_source(tree, &source)?;
        site.remove_source(&tree, &source, keep_slot).await?;
        AffectedSource { source, tree }
    };

    /// Pause a source
    ///
    /// The source stays paused across restarts. The other system retains its changes in the meantime.
    PauseSource: Post "/v1/admin/sources/{source}/pause", Admin {
        source: String = SOURCE,
        tree: Option<String> = TREE_OF_SOURCE,
    } -> AffectedSource, "The source is paused until you resume it."
    => |site| {
        let tree = site.parts().sources.tree_or_that_of_source(tree, &source)?;
        site.pause_source(&tree, &source).await?;
        AffectedSource { source, tree }
    };

    /// Resume a paused or halted source
    ///
    /// The source continues from its stored position.
    ResumeSource: Post "/v1/admin/sources/{source}/resume", Admin {
        source: String = SOURCE,
        tree: Option<String> = TREE_OF_SOURCE,
    } -> AffectedSource, "The source was resumed."
    => |site| {
        let tree = site.parts().sources.tree_or_that_of_source(tree, &source)?;
        site.resume_source(&tree, &source).await?;
        AffectedSource { source, tree }
    };

    /// Discard the position of a source
    ///
    /// The source starts over. An intact replication slot stays, so that its unread changes are delivered. A paused
    /// source stays paused.
    ResetSource: Post "/v1/admin/sources/{source}/reset", Admin {
        source: String = SOURCE,
        tree: Option<String> = TREE_OF_SOURCE,
    } -> AffectedSource, "The position was discarded."
    => |site| {
        let tree = site.parts().sources.tree_or_that_of_source(tree, &source)?;
        site.reset_source(&tree, &source).await?;
        AffectedSource { source, tree }
    };

    /// Compare the tables of a source with the tree
    ///
    /// A PostgreSQL source reads the tables again, and writes or deletes only the rows that differ. The request is
    /// stored, and the source's status shows the progress. With `mode = "changes"`, it sends all their rows again.
    ResyncSource: Post "/v1/admin/sources/{source}/resync", Admin {
        source: String = SOURCE,
        tree: Option<String> = TREE_OF_SOURCE,
        table: Option<String> = Parameter::query("The table to compare. The default is all tables."),
    } -> AffectedSource, "The comparison was requested."
    => |site| {
        let tree = site.parts().sources.tree_or_that_of_source(tree, &source)?;
        site.resync_source(&tree, &source, table.as_deref()).await?;
        AffectedSource { source, tree }
    };

    /// Make this site the owner of a source
    ///
    /// The former owner becomes a standby.
    TakeOverSource: Post "/v1/admin/sources/{source}/takeover", Admin {
        source: String = SOURCE,
        tree: Option<String> = TREE_OF_SOURCE,
    } -> SourceOwner, "This site owns the source."
    => |site| {
        let tree = site.parts().sources.tree_or_that_of_source(tree, &source)?;
        let SourceTakeover { owner, epoch, from, waiting, .. } = site.take_over_source(&tree, &source).await?;
        SourceOwner { source, tree, owner, epoch, former_owner: from, waiting }
    };
}

responses! {
    /// The sources of a site.
    pub struct SourceList {
        /// Each source, as in the status.
        pub sources: Vec<SourceStatus>,
    }

    /// A source that a command was applied to.
    #[serde(default)]
    pub struct AffectedSource {
        /// The name of the source.
        pub source: String,
        /// The name of its tree.
        pub tree: String,
    }

    /// The owner of a source after a takeover.
    pub struct SourceOwner {
        /// The name of the source.
        #[serde(default)]
        pub source: String,
        /// The name of its tree.
        #[serde(default)]
        pub tree: String,
        /// The ID of the site that owns the source.
        pub owner: String,
        /// The epoch of that ownership.
        pub epoch: u64,
        /// Null if this site already was the owner.
        pub former_owner: Option<String>,
        /// Why the source does not read yet. Null if the takeover is complete.
        pub waiting: Option<String>,
    }
}
