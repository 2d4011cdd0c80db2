//! [`BackupList`], the manifest that is written last and lists every file of a backup with its length and checksum.
//! Does no I/O.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use xxhash_rust::xxh3::xxh3_128;

/// The name of the file.
pub(crate) const LIST: &str = "BACKUP";
const FIRST_LINE: &str = "tidewire backup 1";

/// Identifies a file within a backup.
pub(crate) type FileNumber = u128;

/// A file of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupFile {
    /// The file's path in the data directory, separated by slashes.
    pub(crate) place: String,
    /// Its number in the backup.
    pub(crate) number: FileNumber,
    /// Its length.
    pub bytes: u64,
    /// The xxh3-128 of its bytes.
    pub(crate) sum: u128,
}

/// All files of a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupList {
    /// The id of the site that was backed up.
    pub cluster: String,
    /// When it was made, in milliseconds since 1970.
    pub written_ms: u64,
    /// The files.
    pub files: Vec<BackupFile>,
}

impl BackupFile {
    /// Returns the tree that the file belongs to.
    pub(super) fn tree(&self) -> Option<&str> {
        Some(self.place.strip_prefix("trees/")?.split_once('/')?.0)
    }
}

impl BackupList {
    /// Returns the names of the trees.
    pub(super) fn trees(&self) -> BTreeSet<&str> {
        self.files.iter().filter_map(BackupFile::tree).collect()
    }

    /// Returns the numbers of the files.
    pub(super) fn numbers(&self) -> BTreeSet<FileNumber> {
        self.files.iter().map(|file| file.number).collect()
    }

    pub(crate) fn encode(&self) -> String {
        let mut text = format!("{FIRST_LINE}\ncluster {}\nwritten_ms {}\n", self.cluster, self.written_ms);
        for BackupFile { place, number, bytes, sum } in &self.files {
            // Writing into a text does not fail.
            let _ = writeln!(text, "file {number} {bytes} {sum:032x} {place}");
        }
        let sum = xxh3_128(text.as_bytes());
        text + &format!("end {sum:032x}\n")
    }

    /// Parses a list.
    ///
    /// # Errors
    /// Returns a description of the problem if the list is damaged or has another format.
    pub(crate) fn decode(text: &str) -> Result<Self, String> {
        let end = text.rfind("end ").ok_or("the file is truncated")?;
        let (listed, last) = text.split_at(end);
        if last != format!("end {:032x}\n", xxh3_128(listed.as_bytes())) {
            return Err("checksum mismatch".to_owned());
        }
        let mut lines = listed.lines();
        if lines.next() != Some(FIRST_LINE) {
            return Err("the file was written by another version of Tidewire".to_owned());
        }
        let mut list = Self::default();
        for line in lines {
            let unread = || format!("cannot parse this line: {line}");
            match line.split_once(' ').ok_or_else(unread)? {
                ("cluster", id) => id.clone_into(&mut list.cluster),
                ("written_ms", ms) => list.written_ms = ms.parse().map_err(|_| unread())?,
                ("file", file) => list.files.push(stored(file).ok_or_else(unread)?),
                _ => return Err(unread()),
            }
        }
        Ok(list)
    }
}

fn stored(line: &str) -> Option<BackupFile> {
    let mut words = line.splitn(4, ' ');
    let (number, bytes) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
    let sum = u128::from_str_radix(words.next()?, 16).ok()?;
    let place = words.next()?.to_owned();
    // The list is untrusted, so reject paths that lead out of the restored directory.
    let is_name = |name: &str| {
        let known = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
        name.starts_with(|c: char| c.is_ascii_alphanumeric()) && name.chars().all(known)
    };
    place.split('/').all(is_name).then_some(BackupFile { place, number, bytes, sum })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(place: &str) -> BackupList {
        let file = BackupFile { place: place.to_owned(), number: 7, bytes: 9, sum: 11 };
        BackupList { cluster: "eu-west".to_owned(), written_ms: 5, files: vec![file] }
    }

    #[test]
    fn a_list_reads_back_and_half_of_one_is_none() {
        let whole = list("trees/t/wal/00000000000000000001.seg");
        let text = whole.encode();
        assert_eq!(BackupList::decode(&text), Ok(whole));
        assert!((0..text.len()).all(|length| BackupList::decode(&text[..length]).is_err()));
        assert!(BackupList::decode(&text.replace("eu-west", "eu-east")).is_err());
    }

    #[test]
    fn no_place_leads_out_of_the_directory() {
        for place in ["../x", "/etc/x", "trees/../../x", "", "a//b", ".x", "a\\b"] {
            assert!(BackupList::decode(&list(place).encode()).is_err(), "{place}");
        }
    }
}
