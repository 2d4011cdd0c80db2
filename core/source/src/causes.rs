//! The causes of what a source describes in its own words.

use tidewire_core::health::causes;

causes! {
    /// A plugin's tree differs from the system that it reads. See `docs/connect/sources.md#managing-sources`.
    DIVERGED = "source.diverged", SOURCE_DIVERGED {
        message: "source {source} ({tree}): {message}",
        remedy: "to read everything again, run `tidewire sources reset {source} --tree {tree}`",
    }
    /// A plugin has left out rows, as configured.
    DISCARDED_ROWS = "source.discarded_rows", SOURCE_DISCARDED_ROWS {
        message: "source {source} ({tree}): {message}",
        remedy: "if readers need such rows, change the source's settings",
    }
    /// A plugin cannot check for lost changes.
    UNAVAILABLE_CHECK = "source.unavailable_check", LOSS_CHECK_UNAVAILABLE {
        message: "source {source} ({tree}): {message}",
        remedy: "until the check can run, compare the tree with the other system yourself",
    }
}
