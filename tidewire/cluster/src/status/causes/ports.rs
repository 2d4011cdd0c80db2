//! The causes of problems with the readiness probe and the Redis port.

use std::time::Duration;

use tidewire_core::health::{Ending, causes};

causes! {
    /// The node is opening its trees.
    STARTING = "probe.starting", STARTING {
        message: "the trees are being opened",
        remedy: "retry in a moment",
    }
    /// With `--rejoin`, the site waits for a peer, and keeps rereading `members.toml`.
    REJOIN_WAITING = "probe.rejoin_waiting", STARTING {
        message: "this site is {state}",
        remedy: "start a peer, or if its peers have changed, copy its current members.toml next to its configuration",
    }
    /// Another node may have taken over.
    NO_LEASE = "probe.no_lease", LEASE_EXPIRED {
        message: "this node has not been able to renew its lease",
        remedy: "check the site's store",
    }
    /// The node is a standby, or is still taking over.
    NOT_OWNER = "probe.not_owner", NOT_OWNER {
        message: "this node is {role}",
        remedy: "send requests to a node that is ready",
    }
    /// This standby cannot reach an owner that is ready.
    OWNER_UNAVAILABLE = "probe.owner_unavailable", OWNER_UNAVAILABLE {
        message: "{reason}",
        remedy: "if this lasts, check the owner and its site.url",
    }
    /// Redis clients cannot reach the home of their tree. See `docs/data/redis.md`.
    REDIS_HOME_UNAVAILABLE = "redis.home_unavailable", REDIS_HOME_UNAVAILABLE {
        ends: Ending::After(Duration::from_mins(1)),
        message: "Redis clients cannot reach {home}, the home of tree {tree}: {reason}",
        remedy: "remove the cause, or run `tidewire peers retire {home}` if {home} is lost",
    }
    /// A script exceeded a limit, and wrote nothing.
    SCRIPT_STOPPED = "redis.script_stopped", REDIS_SCRIPT_STOPPED {
        ends: Ending::After(Duration::from_mins(10)),
        message: "the Redis script {script} was stopped in tree {tree}: {reason}",
        remedy: "make the script do less at once. In BullMQ, repeat `queue.clean(0, 1000, STATE)` until the backlog is gone, and \
            check the failed jobs, because successful ones may be among them",
    }
    /// Clients have subscribed to keyspace events, which are off.
    KEYSPACE_EVENTS_OFF = "redis.keyspace_events_off", KEYSPACE_EVENTS_OFF {
        message: "Redis clients have subscribed to the keyspace events of tree {tree}, which are off",
        remedy: "send `CONFIG SET notify-keyspace-events gxKE`, and set redis.keyspace_events so that it survives a restart",
    }
}
