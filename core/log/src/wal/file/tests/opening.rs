//! Tests of opening a log from a position.

use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;

use super::rig::{DIR, Rig};
use crate::disk::{Disk, MemDisk, OpenMode, read_whole};
use crate::error::StorageErrorKind;
use crate::id::Lsn;
use crate::record::checksum;
use crate::wal::file::format::segment_header::HEADER_BYTES;

#[test]
fn opening_from_a_position_shows_exactly_the_groups_that_reach_beyond_it() {
    let disk = MemDisk::new();
    let mut rig = Rig::open(Arc::new(disk.clone())).expect("opens");
    let places: Vec<(Lsn, Lsn)> = (0..40).map(|at| rig.append(1 + at % 3, 100).expect("appends")).collect();
    for from in 0..=rig.next_lsn.get() {
        let opened = Rig::open_from(Arc::new(disk.copy()), Lsn::new(from)).expect("opens");
        let beyond: Vec<_> = places.iter().copied().filter(|(_, next)| *next > Lsn::new(from)).collect();
        assert_eq!(opened.shown, beyond, "from {from}");
        assert_eq!((opened.next_lsn, opened.next_group), (rig.next_lsn, rig.next_group));
    }
}

#[test]
fn a_file_of_a_newer_version_is_refused_as_such_and_a_damaged_version_number_is_damage() {
    let disk = MemDisk::new();
    let mut rig = Rig::open(Arc::new(disk.clone())).expect("opens");
    let places: Vec<(Lsn, Lsn)> = (0..40).map(|_| rig.append(2, 100).expect("appends")).collect();
    rig.storage.trim_blocking(places[20].0).expect("trims");
    let names = disk.list(Path::new(DIR)).expect("listed");
    let segment = names.iter().rfind(|name| name.ends_with(".seg")).expect("a segment");
    // Each file, with the position of its version and the length of the part that its checksum ends.
    for (name, version_at, length) in
        [("MANIFEST", 3, None), ("TRIM", 3, None), (segment, 4, Some(HEADER_BYTES))]
    {
        for (is_intact, kind) in [(true, StorageErrorKind::Unsupported), (false, StorageErrorKind::Corrupt)] {
            let (copy, path) = (disk.copy(), Path::new(DIR).join(name));
            let mut bytes = read_whole(&copy, &path).expect("read");
            bytes[version_at] += 1;
            if is_intact {
                let end = length.unwrap_or(bytes.len()) - 4;
                let crc = checksum(0, &[&bytes[..end]]);
                bytes[end..end + 4].copy_from_slice(&crc.to_le_bytes());
            }
            let file = copy.open(&path, OpenMode::Write).expect("opened");
            file.write_all_at(&mut [IoSlice::new(&bytes)], 0).expect("written");
            let error = Rig::open(Arc::new(copy)).err().expect("refused");
            assert_eq!(error.kind(), kind, "{name}: {error}");
        }
    }
}
