//! Every family of metadata keys, with its pattern, what it is removed with, and its rules for backups and damage.
//!
//! A placeholder stands for one name, or for the rest of the key if it ends in `...`. The comments become the table in
//! `docs/internals/format.md`, so their links are relative to that page.

use super::family::{BackupRule, DamageRule, KeyFamily, Scope};

macro_rules! key_families {
    ($($(#[doc = $doc:literal])+ $name:ident = $pattern:literal, $scope:ident, $backup:ident, $damage:ident;)*) => {
        $($(#[doc = $doc])+ pub const $name: KeyFamily = KeyFamily {
            pattern: $pattern,
            removed_with: Scope::$scope,
            backup: BackupRule::$backup,
            damage: DamageRule::$damage,
        };)*
        pub(super) static FAMILIES: &[KeyFamily] = &[$($name),*];
        #[cfg(test)]
        pub(super) static DESCRIPTIONS: &[&str] = &[$(concat!($($doc),+)),*];
    };
}

key_families! {
    // The site
    /// The name of the site.
    SITE_ID = "cluster/id", Never, AfterLog, Refuse;
    /// Empty. Present from a start without metadata until that loss is accepted.
    METADATA_LOST = "cluster/metadata_lost", Never, AfterLog, Opaque;
    /// 8 bytes: the highest HLC that may have been issued.
    CLOCK_CEILING = "clock/ceiling", Never, AfterLog, Refuse;
    /// 8 bytes: the last ceiling that was stored while the site was idle. If it is still the ceiling, a start
    /// [waits](../operate/clocks.md) for it.
    CLOCK_IDLE = "clock/idle", Never, AfterLog, Refuse;
    /// 8 bytes: the HLC up to which an operator has confirmed timestamps that are ahead of the clock.
    CLOCK_ACCEPTED = "clock/accepted", Never, AfterLog, Refuse;
    /// For a site in a store, the checksum of the shared settings that were last confirmed, in 16 hexadecimal digits.
    CONFIRMED_SETTINGS = "site/settings", Never, AfterLog, Opaque;
    /// Present until a new site has caught up with every peer. It is empty while the site is not ready, and afterwards
    /// lists the unreachable peers, separated by spaces.
    CATCHING_UP = "catching_up", Never, AfterLog, Reset;
    /// TOML: the counts that all shutdowns have [abandoned](../operate/running.md#signals-and-stopping) (`total`), and
    /// `stopped_ms` and `abandoned` of the `last` one if it abandoned anything.
    SHUTDOWNS = "shutdowns", Never, Omit, Reset;
    /// The IDs of the notices that an operator has acknowledged, as a protobuf message that repeats the string field 1.
    NOTICES = "notices", Never, AfterLog, Reset;

    // Backups and restores
    /// The time at which the last complete backup began, in decimal milliseconds since the Unix epoch.
    LAST_BACKUP = "backup/last", Never, AfterLog, Reset;
    /// In the same form, when the site started before its first failed backup. Present until a backup is complete.
    BACKUP_AWAITED = "backup/awaited", Never, AfterLog, Reset;
    /// The failed backups, as the protobuf message `BackupFailures` in `tidewire/cluster/src/cluster/backup/failures.rs`.
    /// An empty value stands for one failure.
    BACKUP_FAILING = "backup/failing", Never, Omit, Reset;
    /// 16 random hexadecimal digits, created for the first backup. A backup with another mark is replaced only after a
    /// restore or a rejoin.
    BACKUP_MARK = "backup/mark", Never, AfterLog, Opaque;
    /// Present if the site was restored from a backup and has not caught up yet. A restore writes `1`, and the first start
    /// changes that to `started`. Each tree that rejoins by itself adds a space and `TREE=INCARNATION`, in hexadecimal.
    RESTORED = "restored", Never, Omit, Opaque;
    /// 8 bytes: the HLC at which the last restore or rejoin ended. A stream epoch that is not newer gets no more items.
    /// `restore --alone` leaves it empty for the first start to fill in.
    RESTORE_END = "restore_end", Never, AfterLog, Reset;
    /// Present if a restore could not ask this sealed or retired site for later writes, until it is resumed or sealed
    /// again.
    UNCHECKED_SEAL = "unchecked_seals/{site}", Never, AfterLog, Opaque;
    /// The number of the site's own writes before the tree was first opened with `--isolated`, in decimal. A normal start
    /// removes it if the tree has no more than these, and is refused otherwise.
    DRILL = "drill/{tree}", Tree, AfterLog, Refuse;

    // Trees
    /// TOML: the settings of a tree that was created at run time, and whether it is being deleted. A single line break
    /// marks a tree that a program has opened with the defaults, and that each start opens again.
    TREE = "tree/{tree}", Never, WithTree, Refuse;
    /// When the tree was deleted, in decimal milliseconds since the Unix epoch. Present until its name is used again, so
    /// that it does not pass for a lost one.
    DELETED = "deleted/{tree}", Never, AfterLog, Reset;
    /// The name of the tree's [log provider](../connect/plugins.md), if its log is not stored in files. Deleting the tree
    /// removes it together with the log.
    LOG_PROVIDER = "log/{tree}", Never, Omit, Refuse;
    /// The [last known end of the log](#end-of-a-log). Sites in a store do not use it.
    LOG_END = "log_end/{tree}", Tree, Omit, Report;
    /// The features of the tree, separated by spaces. `merge` is stored before the first record or seed with a merged value
    /// is accepted. `cross-tree` is stored before the first record with flag 8, plan of a saga, or seed of a tree with that
    /// feature. A tree with an unknown feature is not opened.
    FEATURES = "features/{tree}", Tree, AfterLog, Refuse;
    /// Empty. Written by release 0.6 for each tree that it created. Later releases ignore it.
    CREATED = "created/{tree}", Tree, AfterLog, Opaque;
    /// Empty. Present while the tree is in its first catch-up and knows that it lacks data, so that it stays closed
    /// after a restart without its peers.
    INCOMPLETE = "incomplete/{tree}", Tree, AfterLog, Opaque;
    /// The [home of the tree](#home-of-a-tree), if it has one.
    HOME = "home/{tree}", Tree, AfterLog, Refuse;
    /// Empty. Present from a reseed, the return of a sealed site or the loss of the metadata, until all peers agree.
    COMPARISON_REQUEST = "compare/{tree}", Tree, AfterLog, Opaque;
    /// When the next daily comparison with a peer is due, in decimal milliseconds since the Unix epoch.
    COMPARISON_DUE = "compare_due/{tree}/{peer}", Tree, AfterLog, Reset;
    /// A [dead letter of the tree](#dead-letters-of-a-tree). The dot is `<origin>-<incarnation>-<partition>-<offset>` in
    /// hexadecimal, with 16, 16, 4 and 16 digits.
    TREE_DEAD_LETTER = "dead/{tree}//{dot}", Tree, AfterLog, Refuse;
    /// The tree's [dropped writes](#dropped-writes).
    DROPPED = "dropped/{tree}", Tree, AfterLog, Refuse;
    /// The keys that have outlived a dropped delete, each with the version of that delete, in the encoding of dropped
    /// writes.
    DROPPED_DELETES = "dropped_deletes/{tree}", Tree, AfterLog, Refuse;
    /// The stale writes that an operator has dropped, in the same encoding. Only health uses it.
    DROPPED_STALE = "dropped_stale/{tree}", Tree, AfterLog, Refuse;
    /// The dropped writes and deletes that health omits after `trees accept-loss`, in the same encoding.
    ACCEPTED_DROPS = "accepted_drops/{tree}", Tree, AfterLog, Refuse;
    /// The [other trees of its batches](#partners-of-a-tree).
    PARTNERS = "partners/{tree}", Tree, WithTree, Refuse;
    /// The [parts of batches whose rest has not arrived](#lone-parts).
    LONE_PARTS = "lone_parts/{tree}", Tree, AfterLog, Report;
    /// Written by release 0.4 when it freed expired values early. Later releases ignore it.
    FREED = "freed/{tree}", Tree, AfterLog, Reset;
    /// Written by release 0.6 and earlier when memory was too full for a delete. Later releases ignore it.
    SKIPPED_DELETES = "skipped_deletes/{tree}", Tree, AfterLog, Reset;
    /// The tree's possible losses, as a protobuf `FindingRegister`. [Earlier releases](#losses-as-text) stored text.
    LOSSES = "losses/{tree}", Tree, AfterLog, Report;
    /// The end of the log when release 0.4 last accepted those losses, in decimal. A replay reports only later losses.
    ACCEPTED_LOSSES = "accepted_losses/{tree}", Tree, AfterLog, Reset;
    /// The [reads that have not renewed their streams](#missed-visits).
    MISSED_VISITS = "missed_visits/{tree}", Tree, AfterLog, Report;
    /// The rows that seeds brought although the tree already covered them: the u64 seed number before the last such seed,
    /// then the rows in the encoding of dropped writes.
    RECOVERED = "recovered/{tree}", Tree, AfterLog, Report;
    /// A fingerprint of the stream's rolled-back items when an operator dismissed them.
    ROLLED_BACK = "rolled-back/{tree}/{path...}", Tree, AfterLog, Opaque;

    // Other sites
    /// TOML: whether the peer is `paused` or `sealed`, and its settings (`kept`) if a command added it.
    PEER = "peer/{peer}", Never, AfterLog, Refuse;
    /// When a peer with `expect_every` was last heard from, in decimal milliseconds since the Unix epoch.
    LAST_CONTACT = "last_contact/{peer}", Never, Omit, Reset;
    /// On a hub, what head office [wants of an edge site](#edge-sites), and what that site last reported.
    EDGE_SITE = "edge_site/{peer}", Never, AfterLog, Reset;
    /// On an edge site, TOML: the [settings from its hubs](#edge-sites), and how far it has applied them.
    EDGE_SETTINGS = "edge_settings", Never, AfterLog, Reset;
    /// TOML: the `notice` that counts for a retired or readmitted site, the `stage` that this site has reached, and the
    /// streams, consumers, sinks and sources that the site owned (`estates`).
    RETIREMENT = "retirement/{site}", Never, AfterLog, Refuse;
    /// Present while a peer refuses the tree's log. Text: the log's incarnation in hexadecimal, the peer, and `recreated`,
    /// `went_back`, `went_back_without_seed`, `unconfirmed` or `two_copies`, separated by spaces.
    REFUSED_LOG = "refused/{tree}", Never, AfterLog, Report;
    /// Present while the log has been retained for 20 seconds for a site that confirms no writes of that origin. Two
    /// decimal numbers: the HLC up to which the site had them, and when the wait began, in milliseconds since the Unix
    /// epoch.
    HELD_LOG = "held_log/{tree}/{origin}", Never, AfterLog, Reset;
    /// Empty. Present for each site that counts for the tree's stable frontier only because its report has arrived.
    REPORTING_SITE = "site/{tree}/{site}", Tree, AfterLog, Opaque;
    /// The features that the peer supported when it last answered, separated by spaces. Any name marks a peer that has joined.
    /// `eviction` and `eviction-from-sinks` mean that it had no objection to those. Earlier releases also stored `streams`,
    /// `no-features`, `deadlines-reported` and `deadlines-awaited`.
    PEER_SUPPORT = "site/{tree}/{peer}/supports", Tree, AfterLog, Reset;
    /// The owners of sinks that have shut down cleanly, as the protobuf message `CleanStops` in
    /// `core/feed/src/reports/clean_stops.rs`.
    CLEAN_STOPS = "clean_stops/{tree}", Tree, Omit, Reset;
    /// The state of a [mailbox's sender](#mailbox-keys).
    MAILBOX_SENDER = "mailbox/{tree}/{peer}/sender", Peer, AfterLog, Report;
    /// The first series that this sender began after a restore.
    MAILBOX_RESTORED = "mailbox/{tree}/{peer}/restored", Peer, AfterLog, Reset;
    /// A point from which it can send bundles again.
    MAILBOX_RESEND = "mailbox/{tree}/{peer}/resend/{number}", Peer, AfterLog, Reset;
    /// The state of a [mailbox's receiver](#mailbox-keys).
    MAILBOX_RECEIVER = "mailbox/{tree}/{peer}/receiver", Peer, AfterLog, Report;

    // Positions in a log
    /// The position from which a sink, reader or peer needs the log, as a cursor string. Empty until it has one.
    CURSOR = "cursor/{tree}/{consumer...}", Tree, BeforeLog, Refuse;
    /// The last seed whose snapshot rows a sink has delivered, as a decimal number.
    SEEDED = "seeded/{tree}/{consumer...}", Tree, BeforeLog, Refuse;
    /// The [destination state](#destination-state) that belongs to a sink's position.
    DESTINATION = "destination/{tree}/{consumer...}", Tree, BeforeLog, Refuse;
    /// With `expiry_deletes`, the deadline up to which a sink has deleted expired values, in decimal milliseconds.
    EXPIRY = "expiry/{tree}/{consumer...}", Tree, BeforeLog, Refuse;
    /// The state of a [named reader](#named-readers).
    READER = "reader/{tree}/{reader}", Tree, BeforeLog, Refuse;
    /// The name of the access token to which a named reader belongs. It is empty for `listen.token_file` and the library.
    READER_OWNER = "reader_owner/{tree}/{reader}", Tree, BeforeLog, Opaque;

    // Sinks and sources
    /// TOML: the settings of a sink that a command added. Removing the sink deletes this key before all others.
    SINK_SETTINGS = "sink/{tree}/{sink}", Tree, AfterLog, Refuse;
    /// Empty. Present from the removal of a sink that has delivered until a sink of that name is added again.
    SINK_REMOVED = "sink-removed/{tree}/{sink}", Tree, AfterLog, Opaque;
    /// The epoch of the lease, a number that increases with every grant, and the ID of the run of the process that holds
    /// it.
    LEASE = "lease/{tree}/{sink}", Never, AfterLog, Opaque;
    /// The epoch of the lease and the number of its renewals, in decimal and separated by a space.
    LEASE_BEAT = "beat/{tree}/{sink}", Never, AfterLog, Opaque;
    /// The next epoch, shared by all leases.
    LEASE_EPOCH = "lease-epoch", Never, AfterLog, Refuse;
    /// Present while the sink is paused.
    SINK_PAUSED = "paused/{tree}/{sink}", Sink, AfterLog, Opaque;
    /// The state of a [sink with an owner](#owners-of-sinks).
    SINK_OWNER = "owner/{tree}/{sink}", Sink, AfterLog, Refuse;
    /// The epoch and the site of an owner, the `as_of` of the report in which it last stopped or resumed, and `paused` or
    /// `halted` if it is stopped. A standby stores it only with `failover_after`. An owner stores only its halts, with the
    /// time 0.
    SINK_STOPPAGE = "owner/{tree}/{sink}/stopped", Sink, AfterLog, Reset;
    /// Why its [destination may differ](../connect/sink-owners.md#when-the-destination-may-differ). Each line has the
    /// series of the sink's progress in hex, and `unreported SITE MILLISECONDS`, `overlap SITE`, `dropped`, `restored` or
    /// `items`. The last two have the series `ffffffffffffffff` until the owner has reported one.
    /// A tab and the milliseconds of the last occurrence may follow.
    SINK_DOUBTS = "owner/{tree}/{sink}/doubts", Sink, AfterLog, Report;
    /// The sink's [marks, risks and notes](#marks-risks-and-notes).
    SINK_MARKS = "sink-gaps/{tree}/{sink}/marks", Sink, AfterLog, Report;
    /// When this site last delivered as the sink's owner, in decimal milliseconds since 1970.
    SINK_DELIVERED = "sink-gaps/{tree}/{sink}/delivered", Sink, AfterLog, Reset;
    /// TOML: the key `prefixes` for which the destination is complete. Absent if it has all keys.
    SINK_PREFIXES = "sink-gaps/{tree}/{sink}/prefixes", Sink, AfterLog, Reset;
    /// Empty. Present if the destination may have missed deletes.
    /// Only older releases write it. It becomes the risk `missed_deletes`.
    SINK_MISSED_DELETES = "sink-gaps/{tree}/{sink}/deletes", Sink, AfterLog, Opaque;
    /// The start of a key whose row in the destination is shared by two values, as escaped ASCII.
    /// Only older releases write it. It becomes the risk `shared_row`.
    SINK_SHARED_ROW = "sink-gaps/{tree}/{sink}/shared", Sink, AfterLog, Opaque;
    /// The position after the last restored record, as a decimal number. Present from a restore of the tree until the sink
    /// next runs.
    SINK_RESTORED = "restored/{tree}/{sink}", Sink, AfterLog, Refuse;
    /// A [dead letter of the sink](#dead-letters-of-a-sink).
    SINK_DEAD_LETTER = "dead/{tree}/{sink}/{cursor...}", Sink, AfterLog, Refuse;
    /// TOML: the `[[sources]]` sections with which a source may have created its replication slot, newest first. Present
    /// from before its first start until the slot is dropped or given up.
    SOURCE_SETTINGS = "source/{tree}/{source}", Never, AfterLog, Report;
    /// Present while the source is paused.
    SOURCE_PAUSED = "source-paused/{tree}/{source}", Tree, AfterLog, Opaque;
}
