//! The text forms of a record's version, identity and operation, as clients see them.

use tidewire_core::id::{Dot, Version};
use tidewire_core::record::Kind;
use tidewire_core::tree::Tree;

/// Formats a version as `HLC@ORIGIN`. Each row of a scan has one, so it avoids `format!`.
#[inline]
pub fn version_text(tree: &Tree, version: Version) -> String {
    [version.hlc.get().to_string(), tree.origin_name(version.origin)].join("@")
}

/// Formats a dot as `ORIGIN/PARTITION/OFFSET`.
pub(crate) fn dot_text(tree: &Tree, dot: Dot) -> String {
    format!("{}/{}/{}", tree.origin_name(dot.origin), dot.partition, dot.offset)
}

pub(crate) fn op_name(kind: Kind) -> String {
    let name = match kind {
        Kind::Set => "set",
        Kind::Delete => "delete",
        Kind::DeleteRange => "delete_range",
        Kind::Mark => "mark",
    };
    name.to_owned()
}

pub(crate) fn records(count: u64) -> String {
    if count == 1 { "1 record".to_owned() } else { format!("{count} records") }
}
