//! Trees with `values = "disk"`.

mod invariants;
mod monitoring;
mod random_steps;
mod readers;

use std::path::PathBuf;
use std::time::Duration;

use tidewire_cluster::config::ValueStorage;
use tidewire_core::disk::Disk;
use tidewire_core::random::Random;
use tidewire_tests::Site;

const SECOND: Duration = Duration::from_secs(1);
const TREE: &str = "t";

pub(crate) fn random_storage(random: &Random) -> ValueStorage {
    if random.chance(0.75) { ValueStorage::Disk } else { ValueStorage::Memory }
}

fn tree_dir(site: &Site) -> PathBuf {
    format!("/data/{}/trees/{TREE}", site.id()).into()
}

fn value_files(site: &Site) -> Vec<PathBuf> {
    let dir = tree_dir(site).join("values");
    site.disk().list(&dir).unwrap_or_default().into_iter().map(|name| dir.join(name)).collect()
}
