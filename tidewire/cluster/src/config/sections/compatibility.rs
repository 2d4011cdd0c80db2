//! `[compatibility]`: what a site may assume about the releases of the other sites.

use crate::config::Problem;
use crate::config::declaration::settings;

/// The releases that this one knows, oldest first.
const RELEASES: [&str; 7] = ["0.1", "0.2", "0.3", "0.4", "0.5", "0.6", "0.7"];

settings! {
    /// The `[compatibility]` section: what this site may assume about the releases of the other sites.
    #[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
    #[serde(deny_unknown_fields)]
    #[non_exhaustive]
    pub struct CompatibilitySettings {
        /// The oldest release that any site runs, from "0.1" to "0.7". Default: unknown.
        ///
        /// With "0.5" or later, the first use of a feature does not wait for peers to connect. With an earlier release, it
        /// does. Without the setting, it waits only in trees that were created before 0.6. See
        /// docs/operate/upgrades.md#new-features-and-older-releases.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub oldest_release: Option<String> = None,
    }
}

impl Default for CompatibilitySettings {
    fn default() -> Self {
        Self::with_defaults()
    }
}

impl CompatibilitySettings {
    pub(crate) fn promises_release_0_5(&self) -> bool {
        let mut since = RELEASES.into_iter().skip_while(|release| *release != "0.5");
        since.any(|release| self.oldest_release.as_deref() == Some(release))
    }

    pub(in crate::config) fn problem(&self) -> Option<Problem> {
        let unknown = self.oldest_release.as_deref().filter(|release| !RELEASES.contains(release))?;
        let message = format!(
            "{unknown:?} does not name this release or an earlier one; use one of {}, or remove the setting",
            RELEASES.map(|release| format!("{release:?}")).join(", ")
        );
        Some(Problem::new("compatibility.oldest_release", message))
    }
}
