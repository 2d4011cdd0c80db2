//! The message for a part of Tidewire that was left out of this build.

/// Says that this build lacks `what`, and how to get it. `feature` is one of the default features of `tidewire`.
pub fn missing_feature(what: &str, feature: &str) -> String {
    format!(
        "this build has no {what}, because it lacks the Cargo feature `{feature}`; \
         in a clone, `cargo install --locked --path tidewire` installs a build that has it"
    )
}
