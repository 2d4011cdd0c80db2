//! Claims about one site's log, clock and state, through crashes and restores.

mod acknowledged;
mod batch_backups;
mod batch_lifecycle;
mod clock;
mod collecting;
mod conditions;
mod cross_tree;
mod full_disks;
mod kills;
mod log_limits;
mod log_providers;
mod memory;
mod older_copies;
mod ranges;
mod reaping;
mod reloaded_limits;
mod replayed_letters;
mod restored;
mod restored_interest;
mod restored_upkeep;
mod retention;
mod saturation;
mod snapshots;
mod trees;
