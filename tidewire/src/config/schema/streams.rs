//! The schema of `[streams]` and `[[stream_rules]]`.

use super::{SectionSchema, ValueKind, key, required, section};

pub(super) const STREAMS: SectionSchema = section(
    "streams",
    "Streams over HTTP.",
    &[
        key("tree", ValueKind::Text, "The tree of the streams under /v1/stream; default: the only one."),
        key("long_poll", ValueKind::Duration, "How long a reader waits for more; 1s to 5m."),
        key("max_bytes", ValueKind::Size, "What the streams of a tree may keep; above it: 429. 0B: none."),
    ],
);

pub(super) const STREAM_RULES: SectionSchema = SectionSchema {
    name: "stream_rules",
    repeated: true,
    open: false,
    meaning: "What streams keep whose paths begin so; the longest prefix counts. Repeat for each.",
    keys: &[
        required("prefix", ValueKind::Text, "Required: what the paths begin with; \"\": all."),
        key("max_age", ValueKind::Duration, "Older items are trimmed."),
        key("max_bytes", ValueKind::Size, "The oldest items are trimmed while a stream has more."),
    ],
};
