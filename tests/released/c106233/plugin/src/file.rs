//! Reads and writes the ledger file.
//!
//! Each write appends one line per change, followed by a line with the ledger's new position. Anything after the last
//! position line comes from an interrupted write, and is removed at the next start.
//!
//! Keys and values are written in hexadecimal, so that arbitrary bytes fit on one line.

use std::fmt;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::Path;

use tidewire::Bytes;
use tidewire::plugin::{Epoch, KeptPosition, SeedNumber, SinkInstance, SnapshotPosition};

/// The first line of every ledger. A file that starts differently is never modified.
const HEAD: &[u8] = b"tidewire ledger\n";
/// The number of bytes at the end of the file to search for the last position. It doubles until one is found.
const LOOK_BACK: u64 = 64 * 1024;

/// The position up to which the ledger is complete. It is the last line of each write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    /// The position in the log, with the sink instance and the lease epoch that wrote it.
    pub log: KeptPosition,
    /// The position in the snapshot rows, which a sink receives when the log does not reach back far enough.
    pub rows: Option<SnapshotPosition>,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let KeptPosition { position, instance, epoch } = self.log;
        write!(f, "at {position} {instance} {epoch}")?;
        if let Some(SnapshotPosition { seed, complete, after }) = &self.rows {
            write!(f, " {seed} {complete} {}", after.as_ref().map_or("-".to_owned(), |key| hex(key)))?;
        }
        Ok(())
    }
}

impl Position {
    fn parse(line: &str) -> Option<Self> {
        let words: Vec<&str> = line.strip_prefix("at ")?.split(' ').collect();
        let [position, instance, epoch, rows @ ..] = words.as_slice() else { return None };
        let log = KeptPosition {
            position: position.parse().ok()?,
            instance: SinkInstance::new(instance.parse().ok()?),
            epoch: Epoch::new(epoch.parse().ok()?),
        };
        let rows = match rows {
            [seed, complete, after] => Some(SnapshotPosition {
                seed: SeedNumber::new(seed.parse().ok()?),
                complete: complete.parse().ok()?,
                after: unhex(after),
            }),
            _ => None,
        };
        Some(Self { log, rows })
    }
}

/// Encodes bytes as `x` followed by hexadecimal digits.
pub fn hex(bytes: &[u8]) -> String {
    // The prefix keeps an empty value from becoming an empty field.
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    std::iter::once('x').chain(digits.filter_map(|digit| char::from_digit(digit.into(), 16))).collect()
}

/// Decodes the output of [`hex`]. Returns `None` if `word` is not in that format.
pub fn unhex(word: &str) -> Option<Bytes> {
    let digits = word.strip_prefix('x')?;
    let pairs = (0..digits.len()).step_by(2).map(|at| digits.get(at..at + 2));
    pairs.map(|pair| u8::from_str_radix(pair?, 16).ok()).collect()
}

/// Opens or creates the ledger and removes any interrupted write. Returns the file's length and last position.
///
/// Fails with `InvalidData`, and leaves the file unchanged, if the file is not a ledger.
pub fn begin(path: &Path) -> io::Result<(u64, Option<Position>)> {
    let mut file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
    file.lock()?;
    let mut head = Vec::new();
    (&file).take(HEAD.len() as u64).read_to_end(&mut head)?;
    if !HEAD.starts_with(&head) {
        return Err(io::ErrorKind::InvalidData.into());
    }
    if head.len() < HEAD.len() {
        file.rewind()?;
        file.write_all(HEAD)?;
    }
    let (end, position) = last_position(&mut file)?;
    file.set_len(end)?;
    file.sync_all()?;
    // Sync the directory, so that a newly created file survives a power failure.
    let directory = path.parent().filter(|directory| !directory.as_os_str().is_empty());
    File::open(directory.unwrap_or(Path::new(".")))?.sync_all()?;
    Ok((end, position))
}

/// Appends `lines` to the ledger, syncs it, and returns its new length.
///
/// Fails if the file is not `length` bytes long. This stops an old process after a newer one has written to the file.
pub fn append(path: &Path, length: u64, lines: &str) -> io::Result<u64> {
    let mut file = File::options().append(true).open(path)?;
    file.lock()?;
    if file.metadata()?.len() != length {
        return Err(io::Error::other("another process has modified or emptied this ledger"));
    }
    file.write_all(lines.as_bytes())?;
    file.sync_data()?;
    Ok(length + lines.len() as u64)
}

/// Returns the file offset after the last position line, and that position.
fn last_position(file: &mut File) -> io::Result<(u64, Option<Position>)> {
    let length = file.metadata()?.len();
    let mut size = LOOK_BACK;
    loop {
        let start = length.saturating_sub(size);
        let mut text = Vec::new();
        file.seek(SeekFrom::Start(start))?;
        file.read_to_end(&mut text)?;
        if let Some((end, line)) = last_position_in(&text) {
            let position = Position::parse(&line).ok_or(io::ErrorKind::InvalidData)?;
            return Ok((start + end as u64, Some(position)));
        }
        if start == 0 {
            return Ok((HEAD.len() as u64, None));
        }
        // The interrupted write is longer than the searched range.
        size *= 2;
    }
}

/// Returns the end offset and the text of the last complete position line.
fn last_position_in(text: &[u8]) -> Option<(usize, String)> {
    let whole = &text[..=text.iter().rposition(|byte| *byte == b'\n')?];
    let start = whole.windows(4).rposition(|bytes| bytes == b"\nat ")? + 1;
    let end = start + whole[start..].iter().position(|byte| *byte == b'\n')?;
    Some((end + 1, String::from_utf8_lossy(&whole[start..end]).into_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: &str = "at c1-0000000000000001-5 3 4 1 false x6b";

    #[test]
    fn a_position_and_any_bytes_can_be_read_again() {
        let position = Position::parse(AT).expect("a position");
        assert_eq!(position.to_string(), AT);
        assert_eq!(position.rows.and_then(|rows| rows.after), Some("k".into()));
        for bytes in [&b""[..], b"\0", b"\n\xff"] {
            assert_eq!(unhex(&hex(bytes)).as_deref(), Some(bytes));
        }
    }

    #[test]
    fn a_write_that_was_cut_short_is_removed() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("ledger");
        let (length, none) = begin(&path).expect("created");
        assert_eq!(none, None);
        let length = append(&path, length, &format!("set x61 x62\n{AT}\n")).expect("written");
        for torn in ["d", "delete x61\nat c1-", &"delete x61\n".repeat(20_000)] {
            append(&path, length, torn).expect("written");
            assert_eq!(begin(&path).expect("readable"), (length, Position::parse(AT)));
        }
        append(&path, length - 1, "x").expect_err("the length does not match");
    }

    #[test]
    fn a_file_that_is_no_ledger_stays_as_it_is() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("ledger");
        for foreign in ["a note", "tidewire ledgers\n"] {
            std::fs::write(&path, foreign).expect("written");
            assert_eq!(begin(&path).expect_err("not a ledger").kind(), io::ErrorKind::InvalidData);
            assert_eq!(std::fs::read_to_string(&path).expect("readable"), foreign);
        }
    }
}
