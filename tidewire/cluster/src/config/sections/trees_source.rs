//! The settings of a source of the type `trees`.

use crate::config::declaration::settings;

settings! {
    /// The settings of a source that collects other trees of the site.
    #[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
    #[serde(deny_unknown_fields)]
    pub struct TreesSourceConfig {
        #[required]
        /// The trees to collect, including future ones. `*` matches any text, as in "shop-*".
        ///
        /// The key `sale-1` of the tree `shop-17` becomes `shop-17/sale-1`, and the paths of streams get the same prefix.
        pub from: String,
        /// Whether a key that is deleted or expires in its tree is deleted from the copy too. Defaults to `true`.
        pub deletes: bool = true,
    }
}
