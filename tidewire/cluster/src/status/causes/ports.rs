//! The causes of problems with the readiness probe and the Redis port.

use std::time::Duration;

use tidewire_core::health::{Ending, causes};

causes! {
    /// The node is loading its snapshots and replaying its logs. Only `/readyz` reports this.
    STARTING = "probe.starting", STARTING {
        message: "the trees are being opened",
        remedy: "retry in a moment",
    }
    /// A site that was started with `--rejoin` needs a peer to tell it which logs it had. It rereads `members.toml`
    /// while it waits. Only `/readyz` reports this.
    REJOIN_WAITING = "probe.rejoin_waiting", STARTING {
        message: "this site is {state}",
        remedy: "start a peer, or if its peers have changed, copy its current members.toml next to its configuration",
    }
    /// Another node may have taken over, so this one does not answer as the owner. Only `/readyz` reports this.
    NO_LEASE = "probe.no_lease", LEASE_EXPIRED {
        message: "this node has not been able to renew its lease",
        remedy: "check the site's store",
    }
    /// The node is taking over, or is a standby that was asked for `/readyz?owner`. Only `/readyz` reports this.
    NOT_OWNER = "probe.not_owner", NOT_OWNER {
        message: "this node is {role}",
        remedy: "send requests to a node that is ready",
    }
    /// A standby forwards requests, so it is ready only if it can reach an owner that is ready. Only `/readyz` reports this.
    OWNER_UNAVAILABLE = "probe.owner_unavailable", OWNER_UNAVAILABLE {
        message: "{reason}",
        remedy: "if this lasts, check the owner and its site.url",
    }
    /// This site passes the connections of Redis clients on to the home of their tree, which has failed. See
    /// `docs/data/redis.md`.
    REDIS_HOME_UNAVAILABLE = "redis.home_unavailable", REDIS_HOME_UNAVAILABLE {
        ends: Ending::After(Duration::from_mins(1)),
        message: "Redis clients cannot reach {home}, the home of tree {tree}: {reason}",
        remedy: "remove the cause, or run `tidewire peers retire {home}` if {home} is lost",
    }
    /// A script has exceeded a limit, and wrote nothing. Job frameworks hide such errors in failed jobs.
    SCRIPT_STOPPED = "redis.script_stopped", REDIS_SCRIPT_STOPPED {
        ends: Ending::After(Duration::from_mins(10)),
        message: "the Redis script {script} was stopped in tree {tree}: {reason}",
        remedy: "make the script do less at once. In BullMQ, repeat `queue.clean(0, 1000, STATE)` until the backlog is gone, and \
            check the failed jobs, because successful ones may be among them",
    }
    /// Queues and locks need one site that decides, but every site accepts writes to this tree. See `docs/data/home.md`.
    HOME_SUGGESTED = "redis.home_suggested", HOME_SUGGESTED {
        message: "a Redis client has sent {command} to tree {tree}, where two sites can pop the same item or grant the same \
            lock",
        remedy: "if the tree holds queues or locks, set `home` for it on every site",
    }
    /// As in Redis, subscribers receive no keyspace events until those are turned on.
    KEYSPACE_EVENTS_OFF = "redis.keyspace_events_off", KEYSPACE_EVENTS_OFF {
        message: "Redis clients have subscribed to the keyspace events of tree {tree}, which are off",
        remedy: "send `CONFIG SET notify-keyspace-events gxKE`, and set redis.keyspace_events so that it survives a restart",
    }
}
