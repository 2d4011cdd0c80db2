//! Fuzzes the decoders. For any input, a decoder must not panic, exceed its memory limit, or accept data with a wrong
//! checksum.
//!
//! Each decoder in a module's `DECODERS` list reads its corpus, `corpus/<decoder>/`, and seeded mutations of it, both
//! with and without corrected checksums. Corpus files whose names start with `good` must be accepted. Those that start
//! with `bad` must be rejected, so add an input there if a decoder wrongly accepts it. `TIDEWIRE_REGENERATE=1`
//! regenerates the good files while the format may still change. For longer runs, see
//! [`Seeds`](tidewire_core::testing::Seeds).
//!
//! The allocator counts the memory of the whole process, so this is the only test in its binary.

mod fuzzing;

use tidewire_core::testing::Decoder;
use tidewire_core::{cross_tree, cursors, record, transport, tree, wal};

fn decoders() -> Vec<Decoder> {
    let rooms =
        [record::DECODERS, wal::file::DECODERS, transport::DECODERS, cursors::DECODERS, cross_tree::DECODERS];
    rooms.iter().chain(tree::DECODERS).copied().flatten().cloned().collect()
}

#[test]
fn no_bytes_make_a_decoder_panic_take_memory_or_believe_what_a_checksum_denies() {
    fuzzing::fuzz(&decoders());
}
