//! [`SnapshotName`]: the number of a snapshot, and the names of its file.

/// A snapshot of a tree by number; later ones are higher.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SnapshotName(u64);

impl SnapshotName {
    /// The file with a tree's run history. Releases 0.1 and 0.2 take it for an unfinished snapshot and remove it at
    /// startup. That is intended: they send writes without updating the history, which would then be wrong.
    pub(in crate::tree) const RUN_HISTORY: &str = "18446744073709551615.snap.tmp";

    pub(in crate::tree) const fn new(number: u64) -> Self {
        Self(number)
    }

    pub(in crate::tree) const fn number(self) -> u64 {
        self.0
    }

    /// The name of the finished file.
    pub(in crate::tree) fn file(self) -> String {
        format!("{:020}.snap", self.0)
    }

    /// The name of the file while it is being written.
    pub(in crate::tree) fn temporary(self) -> String {
        format!("{}.tmp", self.file())
    }

    /// Parses the name of a finished snapshot file.
    pub(in crate::tree) fn of_file(name: &str) -> Option<Self> {
        let digits = name.strip_suffix(".snap").filter(|digits| digits.len() == 20)?;
        digits.parse().ok().map(Self)
    }

    /// Returns whether this is the name of an unfinished snapshot, as left behind by a crash.
    pub(in crate::tree) fn is_temporary(name: &str) -> bool {
        name != Self::RUN_HISTORY && name.strip_suffix(".tmp").and_then(Self::of_file).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_name_has_twenty_digits_and_a_temporary_one_is_told_apart() {
        let name = SnapshotName::new(42);
        assert_eq!(name.file(), "00000000000000000042.snap");
        assert_eq!(SnapshotName::of_file(&name.file()), Some(name));
        assert_eq!(SnapshotName::of_file(&name.temporary()), None);
        assert!(SnapshotName::is_temporary(&name.temporary()) && !SnapshotName::is_temporary(&name.file()));
        assert_eq!(SnapshotName::of_file("42.snap"), None);
    }

    #[test]
    fn only_earlier_releases_take_the_run_history_for_an_unfinished_snapshot() {
        assert_eq!(SnapshotName::RUN_HISTORY, SnapshotName::new(u64::MAX).temporary());
        assert_eq!(
            crate::wal::TreeFile::RunHistory.path(),
            format!("snapshots/{}", SnapshotName::RUN_HISTORY)
        );
        assert!(!SnapshotName::is_temporary(SnapshotName::RUN_HISTORY));
    }
}
