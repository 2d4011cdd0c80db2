//! The admin commands that list, create, change, move and delete trees.

use super::endpoint::commands;
use super::schema::responses;
use super::{Action, Parameter, Settings};
use crate::frontend::admin_command::AdminCommand;
use crate::status::TreeMember;

pub(super) const TREE: Parameter = Parameter::path("The name of the tree.")
    .schema(r#"{"type": "string", "pattern": "^[a-z0-9][a-z0-9_.-]{0,62}$"}"#)
    .example("orders");
/// A tree that the example of `CreateTree` creates, so that the other examples keep theirs.
const CREATED_TREE: Parameter = Parameter::path("The name of the tree.").example("archive");

commands! {
    /// List the trees
    ListTrees: Get "/v1/admin/trees", Admin {} -> TreeList, "The trees and their settings."
    => AdminCommand::ListTrees;

    /// Create a tree
    CreateTree: Post "/v1/admin/trees", Admin {
        settings: Settings = Parameter::body("The keys of a [[trees]] section of the configuration file.")
            .schema(r#"{"type": "object", "required": ["name"], "properties": {"name": {"type": "string"}}}"#)
            .example(r#"{"name": "archive"}"#),
    } -> CreatedTree, "The tree was created and is open."
    => AdminCommand::CreateTree(settings);

    /// Create a tree that other sites have, and recover this site's earlier writes to it
    RejoinTree: Post "/v1/admin/trees/{tree}/rejoin", Admin {
        tree: String = TREE.example("carts"),
        settings: Settings = Parameter::body("The settings of the tree, as keys of a [[trees]] section.")
            .example(r#"{"wal_retention": "7d"}"#),
    } -> CreatedTree, "The tree is open. If this site had it before, the site refuses writes until it has caught up."
    => Action::RejoinTree { tree, settings };

    /// Change settings of a tree
    SetTree: Post "/v1/admin/trees/{tree}/set", Admin {
        tree: String = CREATED_TREE,
        force: bool = Parameter::query("If true, allows a change of interest that removes keys from this site."),
        settings: Settings = Parameter::body("The settings to change, as keys of a [[trees]] section.")
            .example(r#"{"wal_retention": "7d"}"#),
    } -> ChangedTree, "The new settings are in effect."
    => AdminCommand::SetTree { tree, settings, force };

    /// Move a tree from this site to another home site
    MoveTree: Post "/v1/admin/trees/{tree}/move", Admin {
        tree: String = TREE,
        to: String = Parameter::query("The ID of the site that becomes the new home.")
            .example("us-east")
            .if_missing("to is missing; set it to the site that the tree moves to"),
    } -> MovedTree, "The tree's home, which accepts writes unless waiting is set."
    => Action::MoveTree { tree, to };

    /// Accept the reported losses of a tree
    AcceptLoss: Post "/v1/admin/trees/{tree}/accept-loss", Admin {
        tree: String = TREE,
    } -> AcceptedLosses, "Health no longer reports these losses."
    => Action::AcceptLoss { tree: Some(tree) };

    /// Accept the reported losses of all trees and of the metadata
    AcceptAllLosses: Post "/v1/admin/accept-loss", Admin {} -> AcceptedLosses, "Health no longer reports these losses."
    => Action::AcceptLoss { tree: None };

    /// Delete a tree and all of its data
    DeleteTree: Delete "/v1/admin/trees/{tree}", Admin {
        tree: String = CREATED_TREE,
        force: bool =
            Parameter::query("If true, deletes the tree even if a peer, sink or source still needs it."),
    } -> DeletedTree, "The tree was deleted."
    => AdminCommand::DeleteTree { tree, force };
}

responses! {
    /// The trees of a site.
    pub struct TreeList {
        /// Each tree with its settings and where they come from.
        pub trees: Vec<TreeMember>,
        /// The trees that were deleted on this site, and have not been created again.
        #[serde(default)]
        pub deleted: Vec<String>,
        /// The trees that were created by command, and cannot be deleted because the configuration names them.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub named: Vec<String>,
    }

    /// A tree that was created.
    #[serde(default)]
    pub struct CreatedTree {
        /// The name of the tree.
        pub tree: String,
        /// The number of entries in the files that the tree adopted.
        pub entries: u64,
    }

    /// A tree whose settings were changed.
    #[serde(default)]
    pub struct ChangedTree {
        /// The name of the tree.
        pub tree: String,
        /// The settings that take effect only at the next start.
        pub needs_restart: Vec<String>,
    }

    /// The home of a tree after a move.
    #[serde(default)]
    pub struct MovedTree {
        /// The name of the tree.
        pub tree: String,
        /// The site that is the home now.
        pub home: String,
        /// Whether this request has changed the home.
        pub changed: bool,
        /// Why the home accepts no writes yet. It starts by itself once that is resolved.
        pub waiting: Option<String>,
        /// The sources, consumers and sagas that stay behind, each with its remedy.
        pub warnings: Vec<String>,
    }

    /// The losses that an operator has accepted.
    pub struct AcceptedLosses {
        /// The description of each problem that has ended.
        pub accepted: Vec<String>,
    }

    /// A tree that was deleted.
    #[serde(default)]
    pub struct DeletedTree {
        /// The name of the tree.
        pub tree: String,
        /// The number of bytes of log that were released.
        pub freed_bytes: u64,
    }
}
