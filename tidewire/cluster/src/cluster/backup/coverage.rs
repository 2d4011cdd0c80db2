//! [`TreeCoverage`]: which writes and keys of a tree a backup contains. A later backup reads it to find out whether it
//! may replace this one, without downloading and replaying the tree.

use bytes::Bytes;
use tidewire_core::error::Error;
use tidewire_core::record::Interest;
use tidewire_core::transport::marks::{decode_watermarks, encode_watermarks};
use tidewire_core::transport::wire::OriginWatermarks;
use tidewire_core::tree::{ApplyTarget, Tree};

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct TreeCoverage {
    #[prost(message, repeated, tag = "1")]
    watermarks: Vec<OriginWatermarks>,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    interest: Vec<Bytes>,
}

impl TreeCoverage {
    /// The name of the file among those of its tree. A restore leaves it out.
    pub(super) const FILE: &str = "COVERAGE";

    /// Call this just before the tree's files are listed, so that they contain at least these writes.
    pub(super) fn of(tree: &Tree) -> Self {
        let watermarks = encode_watermarks(&tree.progress().watermarks);
        Self { watermarks, interest: tree.interest().prefixes().to_vec() }
    }

    /// Returns whether `tree` has everything that the backup has. `is_other_log` says that the backup was made from
    /// another data directory.
    pub(super) async fn is_within(&self, tree: &Tree, is_other_log: bool) -> Result<bool, Error> {
        let has_keys = Interest::new(self.interest.clone()).is_ok_and(|keys| tree.interest().includes(&keys));
        match decode_watermarks(&self.watermarks, tree.identity().partitions) {
            Ok(marks) if has_keys => tree.history().has_writes(&marks, is_other_log).await,
            _ => Ok(false),
        }
    }
}
