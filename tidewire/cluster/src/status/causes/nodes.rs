//! The causes of problems with the nodes of a site in a store.

use tidewire_core::health::causes;

causes! {
    /// The owner cannot renew its lease, so requests wait. See `docs/operate/nodes.md`.
    LEASE_EXPIRED = "node.lease_expired", LEASE_EXPIRED {
        message: "node {node} has not renewed its lease for {seconds} s, so reads and writes wait: {error}",
        remedy: "check store {store}",
    }
    /// The node no longer owns the site.
    OWNERSHIP_ENDED = "node.ownership_ended", OWNERSHIP_ENDED {
        message: "node {node} {state}",
        remedy: "use the new owner, which `tidewire nodes list` shows",
    }
    /// This node cannot follow the store or open the site. See `docs/operate/nodes.md`.
    TAKEOVER_FAILING = "node.takeover_failing", TAKEOVER_FAILING {
        message: "node {node} cannot take over: {error}",
        remedy: "fix the cause, or start another node",
    }
    /// A standby could not replace the owner.
    STANDBY_FAILING = "node.standby_failing", STANDBY_FAILING {
        message: "standby {node} cannot take over: {error}",
        remedy: "fix the cause on {node}, or start another standby",
    }
    /// A standby runs another version than the owner. See `docs/operate/upgrades.md`.
    VERSION_DIFFERS = "node.version_differs", STANDBY_VERSION_DIFFERS {
        message: "standby {node} runs version {version}, and the owner runs {own}",
        remedy: "finish the upgrade",
    }
    /// A standby's settings differ from the owner's.
    SETTINGS_DIFFER = "node.settings_differ", STANDBY_SETTINGS_DIFFER {
        message: "the settings of standby {node} differ from the owner's",
        remedy: "compare them with `tidewire config show FILE`, and reload or restart the node whose file is outdated",
    }
    /// The node's disk, clock or trees have a fault. See `docs/operate/nodes.md`.
    UNFIT = "node.unfit", NODE_UNFIT {
        message: "node {node} is unfit to own the site: {reason}",
        remedy: "fix the cause on {node}, or replace that node",
    }
    /// Two nodes have the same `site.node` or `site.url`.
    DUPLICATE = "node.duplicate", NODE_DUPLICATE {
        message: "standby {node} has the same {setting} as another node",
        remedy: "give each node its own, and restart it",
    }
    /// The store lacks a site that `site.clusters` names.
    CLUSTER_MISSING = "node.cluster_missing", CLUSTER_MISSING {
        message: "the cluster {component} in site.clusters does not exist",
        remedy: "correct the name, or create it with `tidewire site init --config FILE`",
    }
    /// A node took over with different settings, and postpones a change that is hard to undo.
    CHANGE_POSTPONED = "node.change_postponed", CHANGE_POSTPONED {
        message: "node {node} took over with different settings, and waits before {change}",
        remedy: "check its configuration file, and send SIGHUP to confirm it",
    }
    /// The node missed over 32 takeovers and moves, or an older release has claimed the site. If the store lost writes that
    /// only this node had, it has overwritten them. See `docs/operate/nodes.md`.
    HISTORY_UNCHECKED = "store.history_unchecked", LOSS_CHECK_UNAVAILABLE {
        message: "node {node} could not check that the store has kept the writes that it saw earlier, because it missed more \
            than 32 takeovers and moves, or a node of release 0.3 has claimed the site",
        remedy: "if the store was restored or has failed over in that time, compare the data with a peer or a backup; restart \
            the node to end this notice",
    }
    /// Requests to the store fail, which endangers the lease. See `docs/operate/stores.md`.
    STORE_FAILING = "store.failing", STORE_FAILING {
        message: "requests to store {component} are failing: {error}",
        remedy: "run `tidewire stores check {component} --config FILE`",
    }
    /// Objects cannot be listed or deleted, usually for lack of permission.
    AUDIT_FAILING = "store.audit_failing", STORE_FAILING {
        message: "the owner cannot {task}: {error}",
        remedy: "run `tidewire stores check {component} --config FILE`",
    }
    /// Writes are safe, but the journal grows and takeovers get slower.
    CHECKPOINTS_FAILING = "store.checkpoints_failing", CHECKPOINTS_FAILING {
        message: "checkpoints have been failing for {seconds} s, so the journal grows and a takeover gets slower: {error}",
        remedy: "check store {component}",
    }
    /// The store has lost objects. The owner is storing them again, and may have the only copy. See `docs/operate/nodes.md`.
    OBJECTS_LOST = "store.objects_lost", STORE_LOST_OBJECTS {
        message: "the object {objects} missing or damaged in the store, so the owner is storing its data again",
        remedy: "keep this node running, and check that no lifecycle rule or other program deletes or changes the site's \
            objects",
    }
    /// The store has only asynchronous standbys, so its failover can lose acknowledged writes. See `docs/operate/stores.md`.
    STORE_ASYNCHRONOUS = "store.asynchronous", STORE_NOT_SYNCHRONOUS {
        message: "store {component} has only asynchronous standbys, so its failover can lose acknowledged writes",
        remedy: "have PostgreSQL's administrator set synchronous_standby_names, or remove unused standbys and their slots",
    }
    /// The site cannot check whether its store's standbys are synchronous. See `docs/operate/stores.md`.
    STANDBYS_UNCHECKED = "store.standbys_unchecked", LOSS_CHECK_UNAVAILABLE {
        message: "cannot check whether store {component} has asynchronous standbys: {error}",
        remedy: "have PostgreSQL's administrator grant the user access to what the error names, or set synchronous_standby_names",
    }
}
