//! [`SeedFile`]: stores the [`SeedRecord`] of a tree on the local disk, or through the mirror of its site.

use std::path::PathBuf;
use std::sync::Arc;

use super::record::SeedRecord;
use crate::disk::Disk;
use crate::error::Error;
use crate::id::{Incarnation, TreeName};
use crate::tasks::Tasks;
use crate::wal::{Mirror, TreeFile};

/// The file `SEED` of one tree.
pub(crate) struct SeedFile {
    pub(in crate::tree) disk: Arc<dyn Disk>,
    /// The tree's own directory.
    pub(in crate::tree) dir: PathBuf,
    pub(in crate::tree) tree: TreeName,
    pub(in crate::tree) incarnation: Incarnation,
    /// Set if the site has several nodes.
    pub(in crate::tree) mirror: Option<Arc<dyn Mirror>>,
    pub(in crate::tree) tasks: Tasks,
}

impl SeedFile {
    /// Replaces the stored record atomically and durably.
    pub(in crate::tree) async fn store(&self, record: &SeedRecord) -> Result<(), Error> {
        if let Some(mirror) = &self.mirror {
            let contents = record.encode(self.incarnation).into();
            return mirror.write_file(&self.tree, TreeFile::Seed, Some(contents)).await;
        }
        let (disk, dir, incarnation) = (self.disk.clone(), self.dir.clone(), self.incarnation);
        let record = record.clone();
        Ok(self.tasks.blocking(move || record.store(disk.as_ref(), &dir, incarnation)).await??)
    }
}
