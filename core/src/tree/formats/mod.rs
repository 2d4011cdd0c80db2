//! The encodings that several floors share: positions, the layout of reserved keys and their values, and exported
//! records. Nothing in this folder reads or writes a tree.

pub(super) mod consumer_keys;
pub(super) mod exported;
pub(super) mod field_list;
pub(super) mod json;
pub(super) mod read_position;
pub(super) mod saga_keys;
pub(super) mod stream_keys;
pub(super) mod stream_position;
pub(super) mod values;
