//! The possible losses and notices of PostgreSQL sinks and sources.

use tidewire_core::health::{Ending, causes};

causes! {
    /// Row-level security may have hidden rows that the sink should delete.
    HIDDEN_ROWS = "postgres.hidden_rows", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) has started over while row-level security may hide rows, so deleted keys may remain",
        remedy: "give its user a policy with USING (true), and run `tidewire sinks reset {sink} --tree {tree} \
                 --to beginning`",
    }
    /// A partition of the table may have been truncated.
    EMPTIED_PARTITION = "postgres.emptied_partition", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) has found an empty partition of its table that may have been truncated",
        remedy: "run `tidewire sinks reset {sink} --tree {tree} --to beginning`",
    }
    /// A partition was dropped or detached, so the table lacks its rows.
    REMOVED_PARTITION = "postgres.removed_partition", LOSS_CHECK_UNAVAILABLE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) has found that a partition of its table was dropped or detached, so the table may lack \
                  rows",
        remedy: "if you need those rows, run `tidewire sinks reset {sink} --tree {tree} --to beginning`",
    }
    /// A generated column's function, extension version or partition expression differs between the databases, so its values
    /// can too.
    GENERATED_COLUMN = "postgres.generated_column", LOSS_CHECK_UNAVAILABLE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) may have wrong values in the generated column {column} of table {table}, because {what} \
                  differed from the source's",
        remedy: "unless both definitions give the same values, define it as in the source and run `tidewire sinks reset \
                 {sink} --tree {tree} --to beginning`",
    }
    /// A migration has changed rows without sending them. See `docs/connect/postgres-source.md#migrations`.
    STALE_TABLE = "postgres_source.stale_table", SOURCE_DIVERGED {
        message: "source {source} ({tree}): {tables}: {problem}",
        remedy: "run `tidewire sources resync {source} --tree {tree} --table {table}` for each table, or without --table for \
                 all",
    }
    /// The source cannot copy one table, and continues with the others.
    LEFT_OUT_TABLE = "postgres_source.left_out_table", SOURCE_DIVERGED {
        message: "source {source} ({tree}): {tables}: {problem}",
        remedy: "correct that, or use a publication that lists only the other tables",
    }
    /// A table of events has left the publication with changes unread.
    REMOVED_TABLE = "postgres_source.removed_table", SOURCE_DIVERGED {
        ends: Ending::OnAccept,
        message: "source {source} ({tree}): {tables}: {problem}",
        remedy: "publish the table again",
    }
    /// A table of events had missed rows, and has left the publication.
    REMOVED_EVENTS = "postgres_source.removed_events", SOURCE_DIVERGED {
        ends: Ending::OnAccept,
        message: "source {source} ({tree}): {tables}: {problem}, and any rows that were inserted and deleted before its \
                  copy were not delivered",
        remedy: "publish the table again, and have the application send those events again",
    }
    /// The source skips oversized rows, as `on_large_row` says.
    LARGE_ROWS = "postgres_source.large_rows", SOURCE_DIVERGED {
        message: "source {source} ({tree}): {tables}: {problem}",
        remedy: "once they fit, run `tidewire sources resync {source} --tree {tree} --table {table}` for each table",
    }
    /// A copy has replaced unread changes, so events that were already deleted are missing.
    MISSED_ROWS = "postgres_source.missed_rows", SOURCE_DIVERGED {
        ends: Ending::OnAccept,
        message: "source {source} ({tree}): {tables}: a copy has replaced unread changes, so any rows that were inserted and \
                  deleted before it were not delivered",
        remedy: "have the application send those events again, and run `tidewire sources resync {source} --tree {tree} \
                 --table {table}` for each table",
    }
    /// A table was dropped or unpublished before it was fully read, so rows are missing or outdated.
    DISCARDED_TABLE = "postgres_source.discarded_table", SOURCE_DISCARDED_ROWS {
        ends: Ending::OnAccept,
        message: "source {source} ({tree}): {tables}: {problem}",
        remedy: "if you need those rows, publish the table again",
    }
    /// The source's record of its tables is damaged.
    DAMAGED_RECORD = "postgres_source.damaged_record", SOURCE_DIVERGED {
        ends: Ending::OnAccept,
        message: "source {source} ({tree}): the stored record of the tables was damaged, so earlier migrations and missed rows \
                  are no longer reported",
        remedy: "run `tidewire sources resync {source} --tree {tree}`",
    }
    /// A migration before an upgrade may have left rows outdated or missing. See `docs/operate/upgrades.md`.
    UNKNOWN_HISTORY = "postgres_source.unknown_history", LOSS_CHECK_UNAVAILABLE {
        message: "source {source} ({tree}): release 0.3 copied {tables} and kept no record of columns and partitions, so a \
                  migration before the upgrade may have left rows outdated or missing",
        remedy: "run `tidewire sources resync {source} --tree {tree} --table {table}` for each table, or without --table for \
                 all",
    }
    /// A table may have had unpublished changes, so a comparison is pending.
    PENDING_COMPARISON = "postgres_source.pending_comparison", LOSS_CHECK_UNAVAILABLE {
        message: "source {source} ({tree}): the catalog cannot rule out unpublished changes of {tables}, so a comparison \
                  is pending",
        remedy: "wait; it starts once the server's open write transactions have ended",
    }
    /// The tree keeps the keys of a dropped or unpublished table, or of one whose name an unpublished table has taken.
    LEFTOVER_KEYS = "postgres_source.leftover_keys", LOSS_CHECK_UNAVAILABLE {
        message: "source {source} ({tree}): the keys under {prefixes} are no longer updated, because their table was dropped, \
                  replaced or unpublished",
        remedy: "delete them, or publish the table again under its old name",
    }
}
