//! The metadata keys through which opening a directory leaves work for the running site.

/// The key that marks a first catch-up. Its value is empty while the site is unready, and then lists
/// the peers that it gave up on.
pub(super) const CATCHING_UP: &str = "catching_up";
/// The start of the metadata keys that request comparisons.
pub(super) const REQUEST_PREFIX: &str = "compare/";

/// Returns the metadata key that requests a comparison of a tree with all its peers.
pub(super) fn comparison_request_key(tree: &str) -> String {
    format!("{REQUEST_PREFIX}{tree}")
}
