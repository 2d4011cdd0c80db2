//! The admin commands about the nodes and stores of a site that is kept in a store.

use std::time::Duration;

use tokio::time::timeout;

use super::Parameter;
use super::endpoint::commands;
use super::schema::responses;
use crate::status::NodeList;

/// How long a command waits for its result. It continues afterwards, and the same request resumes waiting.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);
const STORE: Parameter = Parameter::path("The name of a store in the configuration.").example("bucket");

commands! {
    /// List the nodes of a site that is kept in a store
    ListNodes: Get "/v1/admin/nodes", Admin {} -> NodeList, "The owner, the epoch and the standbys."
    => |site| site.nodes().await?;

    /// Hand the site over to a standby
    HandOverSite: Post "/v1/admin/nodes/handover", Admin {
        to: Option<String> =
            Parameter::query("The standby that takes over. The default is the one that is best prepared."),
    } -> StartedHandover,
        "The handover has started. It is complete when /v1/admin/nodes shows a higher epoch than this response."
    => |site| site.start_handover(to.as_deref()).await?;

    /// Move the site to this store
    MoveToStore: Post "/v1/admin/stores/{name}/move", Admin {
        name: String = STORE,
        files: Option<String> = Parameter::query("Another store for the checkpoints."),
    } -> StoreMoveProgress,
        "The result of the move. If it takes more than 20 s, done is false and the work continues. Repeat the \
         request until done is true."
    => |site| {
        let moved = timeout(ANSWER_TIMEOUT, site.move_store(&name, files.as_deref())).await.ok().transpose()?;
        StoreMoveProgress { store: name, done: moved.is_some() }
    };

    /// Delete the site's objects from a store that it has moved away from
    ReclaimStore: Post "/v1/admin/stores/{name}/reclaim", Admin {
        name: String = STORE,
    } -> ReclaimProgress,
        "The number of deleted objects. If it takes more than 20 s, done is false and the work continues. Repeat \
         the request until done is true."
    => |site| {
        let deleted = timeout(ANSWER_TIMEOUT, site.reclaim_store(&name)).await.ok().transpose()?;
        ReclaimProgress { store: name, done: deleted.is_some(), deleted_objects: deleted.unwrap_or(0) }
    };
}

responses! {
    /// A handover that has started.
    pub struct StartedHandover {
        /// The node that gives up the site.
        pub from: String,
        /// The standby that takes over.
        pub to: String,
        /// The epoch before the handover.
        pub epoch: u64,
    }

    /// A move to another store that is complete or still running.
    pub struct StoreMoveProgress {
        /// The name of the new store.
        #[serde(default)]
        pub store: String,
        /// Whether the move is complete.
        pub done: bool,
    }

    /// The deletion of a site's objects from a store, which is complete or still running.
    pub struct ReclaimProgress {
        /// The name of the store.
        #[serde(default)]
        pub store: String,
        /// Whether the deletion is complete.
        pub done: bool,
        /// The number of objects that were deleted, or 0 until the deletion is complete.
        #[serde(default)]
        pub deleted_objects: u64,
    }
}
