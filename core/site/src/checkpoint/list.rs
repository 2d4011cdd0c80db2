//! [`CheckpointList`], which names the pieces of each file, and its encoding as text.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::ops::Bound;

use xxhash_rust::xxh3::xxh3_128;

use super::layout::is_checkpoint_path;

const HEADER: &str = "tidewire checkpoint 1";
/// The largest piece that the format allows.
pub(super) const MAX_PIECE_BYTES: u64 = 64 << 20;

/// A part of a file, stored as one object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Piece {
    pub(crate) object: String,
    pub(crate) length: u64,
    pub(crate) checksum: u128,
}

impl Piece {
    pub(crate) fn matches(&self, bytes: &[u8]) -> bool {
        bytes.len() as u64 == self.length && xxh3_128(bytes) == self.checksum
    }
}

/// A file of a checkpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ListedFile {
    /// The incarnation of the log that a segment or snapshot belongs to, otherwise zero.
    pub(crate) log: u64,
    /// A checksum of the first and last bytes, with which a local file is recognized without reading all of it.
    pub(crate) fingerprint: u64,
    pub(crate) pieces: Vec<Piece>,
}

impl ListedFile {
    pub(crate) fn length(&self) -> u64 {
        self.pieces.iter().map(|piece| piece.length).sum()
    }

    /// Returns each piece with its position in the file.
    pub(super) fn placed_pieces(&self) -> impl Iterator<Item = (u64, &Piece)> {
        self.pieces.iter().scan(0, |next, piece| {
            let offset = *next;
            *next += piece.length;
            Some((offset, piece))
        })
    }
}

/// The files of a checkpoint, by their paths relative to the data directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CheckpointList {
    pub(crate) files: BTreeMap<String, ListedFile>,
}

impl CheckpointList {
    pub(crate) fn total_bytes(&self) -> u64 {
        self.files.values().map(ListedFile::length).sum()
    }

    pub(crate) fn pieces(&self) -> impl Iterator<Item = &Piece> {
        self.files.values().flat_map(|file| &file.pieces)
    }

    /// Returns the names of all pieces.
    pub(crate) fn objects(&self) -> impl Iterator<Item = &str> {
        self.pieces().map(|piece| piece.object.as_str())
    }

    /// Returns whether `path` is the newest segment of a log, which is followed by the log's `MANIFEST`.
    pub(super) fn is_last_segment(&self, path: &str) -> bool {
        let mut later = self.files.range::<str, _>((Bound::Excluded(path), Bound::Unbounded));
        path.ends_with(".seg") && later.next().is_none_or(|(next, _)| !next.ends_with(".seg"))
    }

    /// Returns the sorted names of the trees that have files.
    pub(crate) fn trees(&self) -> Vec<String> {
        let trees = self.files.keys().filter_map(|path| path.split('/').nth(1));
        let mut trees: Vec<String> = trees.map(str::to_owned).collect();
        trees.sort_unstable();
        trees.dedup();
        trees
    }

    pub(super) fn encode(&self) -> String {
        // Writing to a string cannot fail.
        let mut text = format!("{HEADER}\n");
        for (path, file) in &self.files {
            let _ = writeln!(text, "file {path} {:016x} {:016x}", file.log, file.fingerprint);
            for Piece { object, length, checksum } in &file.pieces {
                let _ = writeln!(text, "piece {object} {length} {checksum:032x}");
            }
        }
        let checksum = xxh3_128(text.as_bytes());
        let _ = writeln!(text, "end {checksum:032x}");
        text
    }

    /// Decodes a list, or returns the reason why it is invalid. Paths are checked, because they decide which files are written.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, String> {
        let text = str::from_utf8(bytes).map_err(|_| "it is not text")?;
        let (body, checksum) = text.rsplit_once("end ").ok_or("its last line is missing")?;
        if checksum != format!("{:032x}\n", xxh3_128(body.as_bytes())) {
            return Err("its checksum is wrong".to_owned());
        }
        let mut lines = body.lines();
        if let Some(other) = Some(lines.next().unwrap_or_default()).filter(|line| *line != HEADER) {
            return Err(format!("it starts with {other:?} instead of {HEADER:?}"));
        }
        let mut files = Vec::new();
        for line in lines {
            decode_line(line, &mut files).ok_or_else(|| format!("the line {line:?} is invalid"))?;
        }
        Ok(Self { files: files.into_iter().collect() })
    }
}

fn decode_line(line: &str, files: &mut Vec<(String, ListedFile)>) -> Option<()> {
    match line.split(' ').collect::<Vec<_>>()[..] {
        ["file", path, log, fingerprint] if is_checkpoint_path(path) => {
            let log = u64::from_str_radix(log, 16).ok()?;
            let fingerprint = u64::from_str_radix(fingerprint, 16).ok()?;
            files.push((path.to_owned(), ListedFile { log, fingerprint, pieces: Vec::new() }));
        }
        ["piece", object, length, checksum] => {
            let length = length.parse().ok().filter(|length| (1..=MAX_PIECE_BYTES).contains(length))?;
            let checksum = u128::from_str_radix(checksum, 16).ok()?;
            files.last_mut()?.1.pieces.push(Piece { object: object.to_owned(), length, checksum });
        }
        _ => return None,
    }
    Some(())
}
