//! The conformance suite for implementations of [`Disk`].

use std::io::{ErrorKind, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::atomic::{read_whole, write_atomically};
use super::contract::{Disk, DiskFile, OpenMode};

/// Checks that a [`Disk`] fulfills its contract. Each call of `make` must return a disk and a new, empty directory on
/// it.
///
/// # Panics
/// Panics if a check fails.
pub fn conformance(make: impl Fn() -> (Arc<dyn Disk>, PathBuf)) {
    let claims: [fn(&dyn Disk, &Path); 11] = [
        a_new_file_is_empty_and_made_once,
        what_is_missing_is_not_found,
        slices_are_written_one_after_the_other,
        what_is_appended_lies_behind_the_last_byte,
        a_read_is_short_only_at_the_end,
        resizing_cuts_and_fills_with_zeros,
        a_handle_for_reading_does_not_write,
        names_are_listed_in_order,
        a_rename_replaces_and_handles_stay_on_their_files,
        a_lock_is_held_once,
        small_files_are_replaced_whole,
    ];
    for claim in claims {
        let (disk, dir) = make();
        claim(disk.as_ref(), &dir);
    }
}

fn new_file(disk: &dyn Disk, path: &Path) -> Arc<dyn DiskFile> {
    disk.open(path, OpenMode::CreateNew).expect("creating a file must succeed")
}

fn write(file: &dyn DiskFile, offset: u64, bytes: &[u8]) {
    file.write_all_at(&mut [IoSlice::new(bytes)], offset).expect("writing must succeed");
}

fn content(file: &dyn DiskFile) -> Vec<u8> {
    let mut bytes = vec![0xAA; 64 * 1024];
    let read = file.read_at(&mut bytes, 0).expect("reading must succeed");
    bytes.truncate(read);
    assert_eq!(file.len().expect("querying the length must succeed"), read as u64);
    bytes
}

fn a_new_file_is_empty_and_made_once(disk: &dyn Disk, dir: &Path) {
    let path = dir.join("new");
    assert!(!disk.exists(&path).expect("checking a path must succeed"));
    let file = new_file(disk, &path);
    assert!(file.is_empty().expect("querying the length must succeed"));
    assert!(disk.exists(&path).expect("checking a path must succeed"));
    assert!(disk.exists(dir).expect("checking a path must succeed"));
    let again = disk.open(&path, OpenMode::CreateNew).err().expect("creating an existing file must fail");
    assert_eq!(again.kind(), ErrorKind::AlreadyExists);
    assert!(again.to_string().contains("new"), "the error must name the path: {again}");
}

fn what_is_missing_is_not_found(disk: &dyn Disk, dir: &Path) {
    let path = dir.join("missing");
    let kinds = [
        disk.open(&path, OpenMode::Read).err(),
        disk.open(&path, OpenMode::Write).err(),
        disk.open(&path.join("file"), OpenMode::CreateNew).err(),
        disk.rename(&path, &dir.join("other")).err(),
        disk.remove(&path).err(),
        disk.list(&path).err(),
        disk.sync_dir(&path).err(),
    ];
    for (index, error) in kinds.into_iter().enumerate() {
        assert_eq!(error.map(|error| error.kind()), Some(ErrorKind::NotFound), "call {index}");
    }
}

fn slices_are_written_one_after_the_other(disk: &dyn Disk, dir: &Path) {
    let file = new_file(disk, &dir.join("slices"));
    // More slices than one call of a system takes, empty ones among them.
    let parts: Vec<Vec<u8>> = (0..3000_usize).map(|n| vec![(n % 251) as u8; n % 7]).collect();
    let mut slices: Vec<IoSlice<'_>> = parts.iter().map(|part| IoSlice::new(part)).collect();
    file.write_all_at(&mut slices, 5).expect("writing must succeed");
    file.sync_data().expect("the call must succeed on a healthy disk");
    let expected: Vec<u8> = [0; 5].into_iter().chain(parts.concat()).collect();
    assert!(content(file.as_ref()) == expected);
    file.write_all_at(&mut [], 0).expect("an empty write must succeed");
    file.write_all_at(&mut [IoSlice::new(&[])], 1 << 20).expect("an empty write must succeed");
    assert!(content(file.as_ref()) == expected, "an empty write must not change the file");
}

fn what_is_appended_lies_behind_the_last_byte(disk: &dyn Disk, dir: &Path) {
    let path = dir.join("appended");
    let file = disk.open_to_append(&path).expect("`open_to_append` must create the file");
    assert_eq!(file.append(b"one").expect("writing must succeed"), 3);
    disk.open(&path, OpenMode::Write)
        .expect("the path must exist")
        .set_len(1)
        .expect("another handle must be able to truncate the file");
    assert_eq!(file.append(b"two").expect("writing must succeed"), 4);
    assert_eq!(content(file.as_ref()), b"otwo");
    drop(file);
    let again = disk.open_to_append(&path).expect("the path must exist");
    assert_eq!(again.append(b"!").expect("writing must succeed"), 5);
    assert!(again.is_at(&path).expect("checking a path must succeed"));
}

fn a_read_is_short_only_at_the_end(disk: &dyn Disk, dir: &Path) {
    let file = new_file(disk, &dir.join("read"));
    write(file.as_ref(), 0, b"0123456789");
    let mut buf = [0; 4];
    for (offset, expected) in [(0, "0123"), (5, "5678"), (8, "89"), (10, ""), (1000, "")] {
        let read = file.read_at(&mut buf, offset).expect("reading must succeed");
        assert_eq!(&buf[..read], expected.as_bytes(), "from {offset}");
        buf.fill(0);
        assert!(!file.read_cached_at(&mut buf, offset) || buf == expected.as_bytes(), "cached, at {offset}");
    }
}

fn resizing_cuts_and_fills_with_zeros(disk: &dyn Disk, dir: &Path) {
    let file = new_file(disk, &dir.join("resized"));
    write(file.as_ref(), 0, &[7; 2000]);
    file.set_len(3).expect("writing must succeed");
    file.set_len(6).expect("writing must succeed");
    assert_eq!(content(file.as_ref()), [7, 7, 7, 0, 0, 0]);
    write(file.as_ref(), 8, &[9]);
    assert_eq!(content(file.as_ref()), [7, 7, 7, 0, 0, 0, 0, 0, 9]);
}

fn a_handle_for_reading_does_not_write(disk: &dyn Disk, dir: &Path) {
    let path = dir.join("read_only");
    write(new_file(disk, &path).as_ref(), 0, b"kept");
    let reader = disk.open(&path, OpenMode::Read).expect("the path must exist");
    assert!(reader.write_all_at(&mut [IoSlice::new(b"lost")], 0).is_err());
    assert!(reader.set_len(0).is_err());
    let writer = disk.open(&path, OpenMode::Write).expect("the path must exist");
    write(writer.as_ref(), 4, b"!");
    assert_eq!(content(reader.as_ref()), b"kept!");
}

fn names_are_listed_in_order(disk: &dyn Disk, dir: &Path) {
    for name in ["b", "a", "c.tmp"] {
        new_file(disk, &dir.join(name));
    }
    disk.create_dir_all(&dir.join("b2/inner/deep")).expect("creating directories must succeed");
    disk.create_dir_all(&dir.join("b2/inner")).expect("creating existing directories must succeed");
    new_file(disk, &dir.join("b2/inner/file"));
    assert_eq!(disk.list(dir).expect("the path must exist"), ["a", "b", "b2", "c.tmp"]);
    assert_eq!(disk.list(&dir.join("b2")).expect("the path must exist"), ["inner"]);
    assert_eq!(disk.list(&dir.join("b2/inner")).expect("the path must exist"), ["deep", "file"]);
    disk.remove(&dir.join("a")).expect("the path must exist");
    disk.sync_dir(dir).expect("the call must succeed on a healthy disk");
    assert_eq!(disk.list(dir).expect("the path must exist"), ["b", "b2", "c.tmp"]);
    assert!(disk.create_dir_all(&dir.join("b")).is_err(), "creating a directory over a file must fail");
    // A disk may keep its directories.
    assert!(disk.remove_dir(&dir.join("b2/inner/deep")).is_ok());
    let left = disk.list(&dir.join("b2/inner")).expect("the path must exist");
    assert!(left == ["file"] || left == ["deep", "file"], "{left:?}");
}

fn a_rename_replaces_and_handles_stay_on_their_files(disk: &dyn Disk, dir: &Path) {
    let (from, to) = (dir.join("from"), dir.join("to"));
    let (moved, replaced) = (new_file(disk, &from), new_file(disk, &to));
    write(moved.as_ref(), 0, b"moved");
    write(replaced.as_ref(), 0, b"replaced");
    disk.rename(&from, &to).expect("a rename must replace the target");
    write(moved.as_ref(), 5, b" on");
    assert_eq!(disk.list(dir).expect("the path must exist"), ["to"]);
    assert_eq!(read_whole(disk, &to).expect("the path must exist"), b"moved on");
    assert_eq!(content(replaced.as_ref()), b"replaced");
    disk.remove(&to).expect("the path must exist");
    assert_eq!(content(moved.as_ref()), b"moved on");
    disk.create_dir_all(&dir.join("elsewhere")).expect("creating directories must succeed");
    new_file(disk, &from);
    let across =
        disk.rename(&from, &dir.join("elsewhere/from")).expect_err("a rename across directories must fail");
    assert_eq!(across.kind(), ErrorKind::InvalidInput);
}

fn a_lock_is_held_once(disk: &dyn Disk, dir: &Path) {
    let path = dir.join("LOCK");
    let held = disk.lock(&path).expect("locking must succeed");
    assert_eq!(disk.lock(&path).err().map(|error| error.kind()), Some(ErrorKind::WouldBlock));
    let other = disk.lock(&dir.join("OTHER")).expect("locks on different files must be independent");
    drop(held);
    let _again = disk.lock(&path).expect("dropping the guard must release the lock");
    drop(other);
    assert!(disk.exists(&path).expect("checking a path must succeed"));
}

fn small_files_are_replaced_whole(disk: &dyn Disk, dir: &Path) {
    let path = dir.join("small");
    for bytes in [&b"first"[..], b"", b"a longer one"] {
        write_atomically(disk, &path, bytes).expect("the call must succeed on a healthy disk");
        assert_eq!(read_whole(disk, &path).expect("the path must exist"), bytes);
    }
    new_file(disk, &dir.join("small.tmp"));
    write_atomically(disk, &path, b"after a leftover").expect("a leftover temporary file must be replaced");
    assert_eq!(disk.list(dir).expect("the path must exist"), ["small"]);
}
