//! Gives a backup without a name one with the date and time, and keeps the last seven of those.

use tidewire_core::error::Error;
use time::{Date, Month, OffsetDateTime};

use super::Backups;
use super::ownership::check_nothing_is_lost;
use super::storage::BackupDestination;
use crate::admin::maintenance::BackupProgress;
use crate::cluster::findings::ProblemReader;

/// With a nightly backup, this leaves a week to notice a mistake.
const KEPT_BACKUPS: usize = 7;
const PREFIX: &str = "auto-";
/// How far a name may run ahead of the clock, when several backups are made within a second.
const MAX_LEAD_SECONDS: i64 = 600;

/// Returns the name for a time in seconds since 1970, such as `auto-2027-01-04-132034`. It is in UTC.
fn name_at(seconds: i64) -> String {
    let at = OffsetDateTime::from_unix_timestamp(seconds).unwrap_or(OffsetDateTime::UNIX_EPOCH);
    format!("{PREFIX}{}-{:02}{:02}{:02}", at.date(), at.hour(), at.minute(), at.second())
}

/// Returns the time of a name that [`name_at`] has made.
fn time_of(name: &str) -> Option<i64> {
    let text = name.strip_prefix(PREFIX)?;
    let number = |at: usize| text.get(at..at + 2)?.parse::<u8>().ok();
    let (year, month) = (text.get(..4)?.parse().ok()?, Month::try_from(number(5)?).ok()?);
    let date = Date::from_calendar_date(year, month, number(8)?).ok()?;
    let seconds = date.with_hms(number(11)?, number(13)?, number(15)?).ok()?.assume_utc().unix_timestamp();
    (name_at(seconds) == name).then_some(seconds)
}

/// Returns a time for a new name. It is `now`, or just after the newest recent one that is `taken`.
fn next_time(now: i64, taken: &[i64]) -> i64 {
    let recent = taken.iter().filter(|time| **time < now + MAX_LEAD_SECONDS);
    let mut next = recent.map(|time| time + 1).fold(now, i64::max);
    while taken.contains(&next) {
        next += 1;
    }
    next
}

impl Backups {
    fn wall_seconds(&self) -> i64 {
        i64::try_from(self.context.clock.wall_millis() / 1_000).unwrap_or_default()
    }

    /// Returns the name that a backup gets now, unless it is taken.
    pub(super) fn dated_backup_name(&self) -> String {
        name_at(self.wall_seconds())
    }

    /// Writes a backup under a new name, and then removes those that are no longer among the last seven.
    pub(super) async fn write_dated_backup(&self, problems: &ProblemReader) -> Result<BackupProgress, Error> {
        let names = self.backup_destination(&self.dated_backup_name())?.neighbour_names().await?;
        let mut times: Vec<i64> = names.iter().filter_map(|name| time_of(name)).collect();
        times.sort_unstable();
        times.dedup();
        let name = name_at(next_time(self.wall_seconds(), &times));
        let written = self.write_backup(&name, self.backup_destination(&name)?, problems).await;
        if written.is_ok() {
            self.remove_old_backups(&times, problems).await;
        } else if self.context.config().backup.store.is_none() {
            // An empty folder would pass for the newest backup. In a store, a failed commit may still take effect.
            let failed = self.backup_destination(&name)?;
            if matches!(failed.read_list().await, Ok(None)) {
                let _retried_later = failed.remove().await;
            }
        }
        written
    }

    /// `times` are those of the backups before the new one, in ascending order. The next backup retries failures.
    async fn remove_old_backups(&self, times: &[i64], problems: &ProblemReader) {
        let mut kept = 1;
        for name in times.iter().rev().map(|time| name_at(*time)) {
            let Ok(backup) = self.backup_destination(&name) else { return };
            let result = if kept < KEPT_BACKUPS {
                // Neither an interrupted backup nor one of another site in the same directory counts.
                let line = format!("cluster {}", self.context.id());
                let is_own = |list: String| list.lines().any(|other| other == line);
                backup.read_list().await.map(|list| kept += usize::from(list.is_some_and(is_own)))
            } else {
                self.remove_backup(backup.as_ref(), problems).await
            };
            if let Err(error) = result {
                tracing::info!(path = backup.location(), reason = %error, "keeping an old backup");
            }
        }
    }

    /// Removes a backup only if the site may replace it, because it could be the last copy of some data.
    async fn remove_backup(
        &self,
        backup: &dyn BackupDestination,
        problems: &ProblemReader,
    ) -> Result<(), Error> {
        if let Some(list) = backup.read_list().await? {
            self.check_may_replace(backup, &list, &self.backup_mark().await?).await?;
            check_nothing_is_lost(&backup.location(), problems())?;
        }
        backup.remove().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_generated_name_has_a_time() {
        assert_eq!(name_at(1_799_068_834), "auto-2027-01-04-132034");
        assert_eq!(time_of("auto-2027-01-04-132034"), Some(1_799_068_834));
        for name in
            ["backup", "auto-", "auto-2027-01-04", "auto-2027-01-04-132034-keep", "auto-2027.01.04.132034"]
        {
            assert_eq!(time_of(name), None, "{name}");
        }
    }

    #[test]
    fn a_new_name_follows_the_recent_ones_but_not_one_from_a_wrong_clock() {
        assert_eq!(next_time(100, &[5]), 100);
        assert_eq!(next_time(100, &[101, 102]), 103);
        assert_eq!(next_time(100, &[5, 1_000_000]), 100);
        assert_eq!(next_time(100, &[699, 700]), 701);
    }
}
