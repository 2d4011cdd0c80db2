//! Tests of files opened for appending: only one handle holds the lock, and moves are detected.

use std::fs::Permissions;
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;

use super::*;

fn a_file_is_held_once_and_known_wherever_it_is(disk: &dyn Disk, dir: &Path) {
    let (path, moved) = (dir.join("lines"), dir.join("lines.1"));
    let held = disk.open_to_append(&path).unwrap();
    let other = disk.open_to_append(&path).err().map(|error| error.kind());
    assert_eq!(other, Some(ErrorKind::WouldBlock));
    disk.rename(&path, &moved).unwrap();
    assert!(!held.is_at(&path).unwrap() && held.is_at(&moved).unwrap() && held.has_name().unwrap());
    let new = disk.open_to_append(&path).unwrap();
    assert!(new.is_at(&path).unwrap() && !held.is_at(&path).unwrap(), "another file has the name now");
    disk.remove(&moved).unwrap();
    assert!(!held.is_at(&moved).unwrap() && !held.has_name().unwrap());
    drop(new);
    disk.open_to_append(&path).unwrap();
}

#[test]
fn every_disk_knows_who_holds_a_file_and_where_it_is() {
    let root = tempfile::tempdir().unwrap();
    a_file_is_held_once_and_known_wherever_it_is(&RealDisk, root.path());
    let memory = MemDisk::new();
    a_file_is_held_once_and_known_wherever_it_is(&memory, Path::new("/"));
    let faulty = FaultyDisk::over_memory(MemDisk::new(), DiskFaults::from_seed(1));
    a_file_is_held_once_and_known_wherever_it_is(&faulty, Path::new("/"));
    let images = CrashImages::new(&MemDisk::new(), || ());
    a_file_is_held_once_and_known_wherever_it_is(&images, Path::new("/"));
}

#[test]
fn a_process_that_died_holds_no_file() {
    let disk = MemDisk::new();
    let _held: Arc<dyn DiskFile> = disk.open_to_append(Path::new("/lines")).unwrap();
    disk.kill().open_to_append(Path::new("/lines")).unwrap();
}

#[test]
fn nobody_outside_the_group_reads_a_new_file_and_one_that_exists_keeps_its_rights() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("lines");
    let rights = || std::fs::metadata(&path).unwrap().permissions().mode() & 0o777;
    drop(RealDisk.open_to_append(&path).unwrap());
    assert_eq!(rights() & 0o137, 0);
    std::fs::set_permissions(&path, Permissions::from_mode(0o664)).unwrap();
    drop(RealDisk.open_to_append(&path).unwrap());
    assert_eq!(rights(), 0o664);
}

#[test]
fn devices_are_no_files_to_append_to() {
    let refused = RealDisk.open_to_append(Path::new("/dev/null")).err().map(|error| error.kind());
    assert_eq!(refused, Some(ErrorKind::InvalidInput));
}
