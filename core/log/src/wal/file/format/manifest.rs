//! The `MANIFEST` file, which stores the [`LogIdentity`] of a log and is replaced atomically.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::segment_header::SegmentNumber;
use super::small_file::{check_version, seal, unseal};
use crate::disk::{Disk, OpenMode, write_atomically};
use crate::error::{StorageError, StorageErrorKind};
use crate::id::{ClusterId, Incarnation, TreeName};
use crate::record::{Fields, MergeMode};
use crate::wal::LogIdentity;

const MAGIC: &[u8; 4] = b"TWM1";
const NAME: &str = "MANIFEST";

fn corrupt(path: &Path, what: &str) -> StorageError {
    StorageError::new(
        StorageErrorKind::Corrupt,
        format!("{}: {what}; restore this tree's directory from a backup", path.display()),
    )
}

impl LogIdentity {
    /// Returns the path of the manifest in the log directory `dir`.
    pub fn path(dir: &Path) -> PathBuf {
        dir.join(NAME)
    }

    /// Reads the identity from the manifest in `dir`. Returns `None` if there is no manifest.
    ///
    /// # Errors
    /// Returns `Corrupt` if the manifest is damaged, `Unsupported` if a newer version wrote it, and `Io` if it cannot be
    /// read.
    pub fn load(disk: &dyn Disk, dir: &Path) -> Result<Option<Self>, StorageError> {
        let path = Self::path(dir);
        let io = |error: std::io::Error| {
            StorageError::new(StorageErrorKind::Io, format!("{} cannot be read", path.display()))
                .with_source(error)
        };
        if !disk.exists(&path).map_err(io)? {
            return Ok(None);
        }
        let file = disk.open(&path, OpenMode::Read).map_err(io)?;
        let length = file.len().map_err(io)?.min(1 << 20);
        let mut bytes = vec![0; usize::try_from(length).unwrap_or(0)];
        let read = file.read_at(&mut bytes, 0).map_err(io)?;
        bytes.truncate(read);
        check_version(&path, &bytes, MAGIC)?;
        Self::decode(&bytes).map(Some).map_err(|what| corrupt(&path, &what))
    }

    /// Returns `true` if `dir` contains a segment file.
    ///
    /// # Errors
    /// Fails if the directory cannot be listed.
    pub fn has_segments(disk: &dyn Disk, dir: &Path) -> Result<bool, StorageError> {
        let io = |error: std::io::Error| {
            StorageError::new(StorageErrorKind::Io, format!("{} cannot be listed", dir.display()))
                .with_source(error)
        };
        if !disk.exists(dir).map_err(io)? {
            return Ok(false);
        }
        let names = disk.list(dir).map_err(io)?;
        Ok(names.iter().any(|name| SegmentNumber::from_file_name(name).is_some()))
    }

    /// Replaces the manifest in `dir` atomically and durably.
    ///
    /// # Errors
    /// Fails if the manifest cannot be written. The old manifest then remains.
    pub fn store(&self, disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
        let path = Self::path(dir);
        write_atomically(disk, &path, &self.encode()).map_err(|error| {
            StorageError::new(StorageErrorKind::Io, format!("{} cannot be written", path.display()))
                .with_source(error)
        })
    }

    /// Returns the contents of the manifest.
    #[doc(hidden)]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        bytes.extend_from_slice(&self.incarnation.get().to_le_bytes());
        bytes.extend_from_slice(&self.partitions.to_le_bytes());
        for text in [self.cluster.as_str(), self.tree.as_str(), self.merge.name()] {
            put_text(&mut bytes, text);
        }
        let origins = u16::try_from(self.origins.len()).expect("known clusters are bounded");
        bytes.extend_from_slice(&origins.to_le_bytes());
        for (name, incarnation) in self.origins.values() {
            put_text(&mut bytes, name.as_str());
            bytes.extend_from_slice(&incarnation.get().to_le_bytes());
        }
        seal(bytes)
    }

    /// Parses the contents of a manifest.
    ///
    /// # Errors
    /// Returns a description of the damage.
    #[doc(hidden)]
    pub fn decode(bytes: &[u8]) -> Result<Self, String> {
        let fields = unseal(bytes, MAGIC, "manifest")?;
        Self::decode_body(fields).ok_or_else(|| "the manifest has an invalid field".to_owned())
    }

    fn decode_body(body: &[u8]) -> Option<Self> {
        let mut fields = Fields::new("a manifest", body);
        let incarnation = Incarnation::new(fields.u64().ok()?);
        let partitions = fields.u16().ok()?;
        let cluster = ClusterId::new(take_text(&mut fields)?).ok()?;
        let tree = TreeName::new(take_text(&mut fields)?).ok()?;
        let merge = MergeMode::from_name(take_text(&mut fields)?)?;
        let count = fields.u16().ok()?;
        let mut origins = BTreeMap::new();
        for _ in 0..count {
            let name = ClusterId::new(take_text(&mut fields)?).ok()?;
            let incarnation = Incarnation::new(fields.u64().ok()?);
            origins.insert(name.tag(), (name, incarnation));
        }
        fields.is_empty().then_some(Self { incarnation, cluster, tree, partitions, merge, origins })
    }
}

fn put_text(bytes: &mut Vec<u8>, text: &str) {
    bytes.push(u8::try_from(text.len()).expect("names are at most 63 bytes"));
    bytes.extend_from_slice(text.as_bytes());
}

fn take_text<'a>(fields: &mut Fields<'a>) -> Option<&'a str> {
    let length = fields.u8().ok()?;
    std::str::from_utf8(fields.bytes(length.into()).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manifest_reads_back_and_every_flipped_bit_is_noticed() {
        let name = |text| ClusterId::new(text).expect("name");
        let manifest = LogIdentity {
            incarnation: Incarnation::new(77),
            cluster: name("here"),
            tree: TreeName::new("orders").expect("name"),
            partitions: 8,
            merge: MergeMode::LastWriterWins,
            origins: [(name("there").tag(), (name("there"), Incarnation::new(5)))].into(),
        };
        let bytes = manifest.encode();
        assert_eq!(LogIdentity::decode(&bytes), Ok(manifest));
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 4;
            assert!(LogIdentity::decode(&damaged).is_err(), "byte {at}");
        }
    }
}
