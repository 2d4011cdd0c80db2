//! The files that a checkpoint lists include every value file that its snapshots name.

use std::sync::Arc;

use tidewire_cluster::{Error, ErrorKind};
use tidewire_core::disk::{
    Disk, DiskFaults, DiskOperation, FaultyDisk, MemDisk, read_whole, write_atomically,
};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::tree::snapshot_value_files;
use tidewire_site::journaled::{Contents, CutFile, LocalDir, list_files};
use tidewire_tests::virtual_time;

use super::{DIRS, files_in, fill, filled, locate, on_disk, until};

fn list(disk: &MemDisk, faults: &DiskFaults) -> Result<Vec<CutFile>, Error> {
    let disk = Arc::new(FaultyDisk::over_memory(disk.clone(), faults.clone()));
    list_files(&LocalDir {
        disk,
        root: "/data/a".into(),
        limits: on_disk(),
        tasks: Tasks::new(Threads::Inline),
    })
}

/// Gives `disk` the snapshots and value files of `later`.
fn advance(disk: &MemDisk, later: &MemDisk) {
    for folder in ["snapshots", "values"] {
        files_in(disk, DIRS[0], folder).iter().for_each(|path| disk.remove(path).unwrap());
        for path in files_in(later, DIRS[0], folder) {
            write_atomically(disk, &path, &read_whole(later, &path).unwrap()).unwrap();
        }
    }
}

#[test]
fn a_listing_is_complete_whenever_the_tree_removes_its_files() {
    virtual_time(async {
        let world = filled(1, 30).await;
        let (tree, later) = (world.tree(0), world.sites[0].disk());
        let (first_file, _) = locate(later, DIRS[0], 0);
        fill(&tree, 0..30).await;
        tree.snapshot().await.unwrap();
        let earlier = later.copy();
        tree.snapshot().await.unwrap();
        until(&world, "the old files are removed", || !later.exists(&first_file).unwrap()).await;

        let counted = DiskFaults::from_seed(1);
        list(&earlier.copy(), &counted).unwrap();
        for nth in 1..=counted.count(DiskOperation::Open) {
            let (disk, faults) = (earlier.copy(), DiskFaults::from_seed(1));
            let (changed, later) = (disk.clone(), later.clone());
            faults.before_nth(DiskOperation::Open, nth, move || advance(&changed, &later));
            let (files, mut named) = (list(&disk, &faults).unwrap(), Vec::new());
            for snapshot in files.iter().filter(|file| file.path.ends_with(".snap")) {
                if let Contents::AppendOnly { file, .. } = &snapshot.contents {
                    named.extend(snapshot_value_files(file.as_ref()).unwrap());
                }
            }
            let is_listed = |name: String| files.iter().any(|file| file.path.ends_with(&name));
            assert!(
                !named.is_empty() && named.iter().all(|file| is_listed(file.name())),
                "before open {nth}"
            );
        }

        earlier.remove(&first_file).unwrap();
        assert_eq!(list(&earlier, &counted).unwrap_err().kind(), ErrorKind::Corrupt);
    });
}
