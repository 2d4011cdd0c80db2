//! The checks at the end of a random run. The first site has its values in memory, and the second on disk.

use tidewire_cluster::status::problem_kinds;
use tidewire_cluster::{ErrorKind, RepairOptions, Tree};
use tidewire_core::disk::{Disk, DiskOperation, OpenMode, read_whole, write_atomically};
use tidewire_core::tree::snapshot_value_files;
use tidewire_tests::{CONTESTED, ProblemQueries, SharedSink, World, stream_items};
use tokio::time::sleep;

use super::{SECOND, TREE, tree_dir, value_files};

/// Both settings give equal reads, counts and digests.
pub(super) async fn contents_are_equal(reference: &Tree, tree: &Tree) {
    let rows = reference.scan(b"", None, usize::MAX);
    assert_eq!(tree.scan(b"", None, usize::MAX), rows);
    let limits = (usize::MAX, 2_000);
    let page = tree.fetch_page(b"", None, limits).await.expect("readable");
    assert_eq!(page.rows, reference.fetch_page(b"", None, limits).await.expect("readable").rows);
    for row in &rows {
        assert_eq!(tree.fetch(&row.key).await.expect("readable"), reference.get(&row.key));
    }
    for path in ["a", "b", "c", CONTESTED] {
        assert!(stream_items(tree, path) == stream_items(reference, path), "stream {path} differs");
    }
    assert_eq!(tree.size().entries, reference.size().entries);
    assert_eq!(tree.digest().digest, reference.digest().digest);
}

/// The second site owns the sink, and sends it snapshot rows after each seed.
pub(super) async fn a_sink_gets_the_same_changes(world: &World, sink: &SharedSink) {
    sink.demand_equal(world).await;
    assert!(sink.equals(&world.tree(0)));
}

/// A file outlives all references to it, including those of the older snapshot.
pub(super) async fn all_files_are_intact(world: &World) {
    for site in &world.sites {
        let (tree, dir) = (site.tree().expect("it runs"), tree_dir(site));
        tree.check_values().await.expect("checked");
        assert_eq!(tree.value_usage().damaged_values, 0, "{:?}", tree.value_usage());
        let (files, names) =
            (value_files(site), site.disk().list(&dir.join("snapshots")).unwrap_or_default());
        let paths = names.iter().map(|name| dir.join("snapshots").join(name));
        for path in paths.filter(|path| path.extension().is_some_and(|ending| ending == "snap")) {
            let snapshot = site.disk().open(&path, OpenMode::Read).expect("listed");
            for file in snapshot_value_files(&*snapshot).expect("an intact snapshot") {
                assert!(
                    files.iter().any(|path| path.ends_with(file.name())),
                    "{} lacks {file:?}",
                    path.display()
                );
            }
        }
    }
}

pub(super) async fn a_backup_is_complete(world: &World) {
    let files = world.sites[1].take_backup().await.expect("a backup");
    let mut copy = world.sites[1].open_copy(files).await;
    contents_are_equal(&world.tree(0), &copy.tree().expect("it runs")).await;
    copy.crash().await;
}

/// Writes a value that cannot be compressed, and moves it to disk on the second site.
async fn spilled_value(world: &mut World, key: &'static str) -> Vec<u8> {
    let value: Vec<u8> = (0..16).flat_map(|_| world.random.next_u64().to_le_bytes()).collect();
    world.tree(0).put(key, value.clone()).await.expect("written");
    world.demand_convergence(60 * SECOND).await;
    world.tree(1).spill_values().await.expect("spilled");
    value
}

/// Finds the middle of a value, because compression may merge its ends with their neighbors.
fn position_of(value: &[u8], file: &[u8]) -> Option<usize> {
    file.windows(16).position(|window| window == &value[56..72])
}

pub(super) async fn a_snapshot_repeats_no_value(world: &mut World) {
    let value = spilled_value(world, "probe/snapshot").await;
    for (at, is_in_memory) in [(0, true), (1, false)] {
        let path = world.tree(at).snapshot().await.expect("a snapshot").path;
        let snapshot = read_whole(world.sites[at].disk(), &path).expect("readable");
        assert_eq!(position_of(&value, &snapshot).is_some(), is_in_memory);
    }
}

/// Writes replace values on a disk that fails every read.
pub(super) async fn writes_apply_without_reading(world: &mut World) {
    for key in ["probe/put", "probe/delete", "probe/range"] {
        spilled_value(world, key).await;
    }
    let (reference, tree) = (world.tree(0), world.tree(1));
    world.sites[1].faults.fail_all(DiskOperation::Read);
    tree.fetch("probe/put").await.expect_err("an unreadable value is not absent");
    reference.put("probe/put", "short").await.expect("written");
    reference.delete("probe/delete").await.expect("deleted");
    reference.delete_range("probe/range", "probe/range~").await.expect("deleted");
    sleep(3 * SECOND).await;
    assert_eq!(tree.digest().digest, reference.digest().digest);
    world.sites[1].faults.heal();
    all_files_are_intact(world).await;
}

/// A flipped bit, a short file or a missing file gives errors and a health problem, and never a wrong answer.
pub(super) async fn damage_is_reported_and_repaired(world: &mut World) {
    let value = spilled_value(world, "probe/damage").await;
    world.tree(1).snapshot().await.expect("a snapshot");
    world.sites[1].stop().await;
    let disk = world.sites[1].disk();
    for path in value_files(&world.sites[1]) {
        let mut bytes = read_whole(disk, &path).expect("readable");
        let Some(at) = position_of(&value, &bytes) else { continue };
        bytes[at] ^= 1;
        match world.seed % 3 {
            0 => write_atomically(disk, &path, &bytes).expect("written"),
            1 => write_atomically(disk, &path, &bytes[..at]).expect("written"),
            _ => disk.remove(&path).expect("removed"),
        }
    }
    world.start(1).await;
    let (reference, tree) = (world.tree(0), world.tree(1));
    let cluster = world.sites[1].cluster().expect("it runs").clone();
    tree.fetch("probe/damage").await.expect_err("damaged");
    tree.fetch_page(b"probe/", None, (usize::MAX, usize::MAX)).await.expect_err("a page has no holes");
    for row in reference.scan(b"", None, usize::MAX) {
        match tree.fetch(&row.key).await {
            Ok(found) => assert_eq!(found, reference.get(&row.key)),
            Err(error) => assert_eq!(error.kind(), ErrorKind::Corrupt, "{error}"),
        }
    }
    sleep(3 * SECOND).await;
    cluster.demand_problem(problem_kinds::VALUES_DAMAGED, &[".val", "--repair"]);
    let report = cluster.repair(TREE, "a", &RepairOptions::default()).await.expect("repaired");
    assert!(!cluster.has_problem(problem_kinds::VALUES_DAMAGED), "{report:?}");
    world.sites[1].crash().await;
    world.start(1).await;
    contents_are_equal(&reference, &world.tree(1)).await;
}

/// A site with the default setting has the same files as before, whatever its peers do.
pub(super) async fn memory_makes_no_value_files(world: &World) {
    let (site, path) = (&world.sites[0], world.tree(0).snapshot().await.expect("a snapshot").path);
    let snapshot = site.disk().open(&path, OpenMode::Read).expect("written");
    assert!(snapshot_value_files(&*snapshot).expect("readable").is_empty());
    assert!(site.disk().list(&tree_dir(site)).expect("listed").iter().all(|name| name != "values"));
}
