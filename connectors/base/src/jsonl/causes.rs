//! The possible losses and notices of a JSON lines sink.

use tidewire_core::health::{Ending, causes};

causes! {
    /// A rotation that truncated the file may have lost lines.
    ROTATED_LINES = "jsonl.rotated_lines", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) {reason} when its file was truncated, replaced or deleted, so a rotated copy may lack \
                  some lines",
        remedy: "set `path` to a file and rotate by moving it; if lines are missing, run `tidewire sinks reset {sink} --tree \
                 {tree} --to beginning`",
    }
    /// The node cannot read the file behind standard output, so a rotation can lose lines unnoticed.
    UNREADABLE_OUTPUT = "jsonl.unreadable_output", LOSS_CHECK_UNAVAILABLE {
        message: "sink {sink} ({tree}) cannot read the file behind standard output, so it may not notice that a rotation has \
                  lost lines",
        remedy: "set `path` to a file, or let the node read that file and run `tidewire sinks restart {sink} --tree {tree}`",
    }
}
