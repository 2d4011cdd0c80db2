//! The admin commands that list, create, change, move and delete trees.

use tidewire_core::error::Error;
use tidewire_core::tree::Tree;

use super::endpoint::commands;
use super::parameter::invalid;
use super::schema::responses;
use super::{Parameter, Settings};
use crate::config::{ConfigError, TreeConfig, tree_of, tree_with};
use crate::status::{HealthProblem, HomeMove, TreeMember};

pub(super) const TREE: Parameter = Parameter::path("The name of the tree.")
    .schema(r#"{"type": "string", "pattern": "^[a-z0-9][a-z0-9_.-]{0,62}$"}"#)
    .example("orders");
/// A tree that the example of `CreateTree` creates, so that the other examples keep theirs.
const CREATED_TREE: Parameter = Parameter::path("The name of the tree.").example("archive");

commands! {
    /// List the trees
    ListTrees: Get "/v1/admin/trees", Admin {} -> TreeList, "The trees and their settings."
    => |site| {
        let (deleted, named) = (site.parts().lifecycle.deleted_trees(), site.parts().lifecycle.named_trees());
        TreeList { trees: site.tree_members(), deleted, named }
    };

    /// Create a tree
    CreateTree: Post "/v1/admin/trees", Admin {
        settings: Settings = Parameter::body("The keys of a [[trees]] section of the configuration file.")
            .schema(r#"{"type": "object", "required": ["name"], "properties": {"name": {"type": "string"}}}"#)
            .example(r#"{"name": "archive"}"#),
    } -> CreatedTree, "The tree was created and is open."
    => |site| {
        let settings = tree_of(settings).map_err(|error| invalid_tree("", &error))?;
        CreatedTree::of(&site.create_tree(settings).await?)
    };

    /// Create a tree that other sites have, and recover this site's earlier writes to it
    RejoinTree: Post "/v1/admin/trees/{tree}/rejoin", Admin {
        tree: String = TREE.example("carts"),
        settings: Settings = Parameter::body("The settings of the tree, as keys of a [[trees]] section.")
            .example(r#"{"wal_retention": "7d"}"#),
    } -> CreatedTree, "The tree is open. If this site had it before, the site refuses writes until it has caught up."
    => |site| CreatedTree::of(&site.rejoin_tree(named_settings(&tree, settings)?).await?);

    /// Change settings of a tree
    SetTree: Post "/v1/admin/trees/{tree}/set", Admin {
        tree: String = CREATED_TREE,
        force: bool = Parameter::query("If true, allows a change of interest that removes keys from this site."),
        settings: Settings = Parameter::body("The settings to change, as keys of a [[trees]] section.")
            .example(r#"{"wal_retention": "7d"}"#),
    } -> ChangedTree, "The new settings are in effect."
    => |site| {
        let changed = tree_with(&site.parts().lifecycle.tree_settings(&tree)?, settings);
        let changed = changed.map_err(|error| invalid_tree(&tree, &error))?;
        ChangedTree { tree, needs_restart: site.set_tree(changed, force).await? }
    };

    /// Move a tree from this site to another home site
    MoveTree: Post "/v1/admin/trees/{tree}/move", Admin {
        tree: String = TREE,
        to: String = Parameter::query("The ID of the site that becomes the new home.")
            .example("us-east")
            .if_missing("to is missing; set it to the site that the tree moves to"),
    } -> MovedTree, "The tree's home, which accepts writes unless waiting is set."
    => |site| {
        let HomeMove { home, changed, waiting, warnings } = site.move_tree(&tree, &to).await?;
        MovedTree { tree, home, changed, waiting, warnings }
    };

    /// Accept the reported losses of a tree
    AcceptLoss: Post "/v1/admin/trees/{tree}/accept-loss", Admin {
        tree: String = TREE,
    } -> AcceptedLosses, "Health no longer reports these losses."
    => |site| AcceptedLosses::of(site.accept_loss(Some(&tree)).await?);

    /// Accept the reported losses of all trees and of the metadata
    AcceptAllLosses: Post "/v1/admin/accept-loss", Admin {} -> AcceptedLosses, "Health no longer reports these losses."
    => |site| AcceptedLosses::of(site.accept_loss(None).await?);

    /// Delete a tree and all of its data
    DeleteTree: Delete "/v1/admin/trees/{tree}", Admin {
        tree: String = CREATED_TREE,
        force: bool =
            Parameter::query("If true, deletes the tree even if a peer, sink or source still needs it."),
    } -> DeletedTree, "The tree was deleted."
    => |site| DeletedTree { freed_bytes: site.delete_tree(&tree, force).await?, tree };
}

/// Parses the settings of a tree whose name is in the path of the request.
fn named_settings(tree: &str, mut settings: Settings) -> Result<TreeConfig, Error> {
    if settings.insert("name".to_owned(), tree.into()).is_some_and(|name| name != tree) {
        return Err(invalid(format!(
            "the name in the body contradicts the tree {tree} in the path; omit it"
        )));
    }
    tree_of(settings).map_err(|error| invalid_tree(tree, &error))
}

/// Returns the error for invalid settings. `tree` is empty if the name is one of them.
fn invalid_tree(tree: &str, error: &ConfigError) -> Error {
    let problems: Vec<String> = error.problems().iter().map(ToString::to_string).collect();
    let name = if tree.is_empty() { String::new() } else { format!(" {tree}") };
    invalid(format!("tree{name}: {}", problems.join("; ")))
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

impl CreatedTree {
    fn of(tree: &Tree) -> Self {
        Self { tree: tree.identity().tree.to_string(), entries: tree.size().entries }
    }
}

impl AcceptedLosses {
    fn of(problems: Vec<HealthProblem>) -> Self {
        Self { accepted: problems.into_iter().map(|problem| problem.description).collect() }
    }
}
