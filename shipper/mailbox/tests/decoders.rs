//! Fuzzes the decoders of bundles and receipts, as `core/tests/decoders.rs` describes.

#[path = "../../../core/tests/fuzzing/mod.rs"]
mod fuzzing;

#[test]
fn no_bytes_make_a_decoder_panic_take_memory_or_believe_what_a_checksum_denies() {
    fuzzing::fuzz(tidewire_mailbox::DECODERS);
}
