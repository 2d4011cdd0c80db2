//! The causes of problems that a hub reports about its edge sites, and an edge site about its shared trees.

use tidewire_core::health::causes;

causes! {
    /// Connected edge sites have a problem of their own. There is one report for each cause, which is its component.
    REPORTED = "edge.reported", EDGE_SITES {
        message: "{sites} reported {component}; {first} says: {description}",
        remedy: "`tidewire edges list` shows what each one reports, and docs/reference/problems.md has the remedy for that cause",
    }
    /// Edge sites keep running as they were, because they cannot apply a change. See `docs/operate/edge-sites.md`.
    CHANGE_REFUSED = "edge.change_refused", EDGE_SITES {
        message: "{sites} cannot apply a change; {first} says: {reason}",
        remedy: "`tidewire edges list` shows each reason; remove its cause, or repeat the command with a correction",
    }
    /// Edge sites of release 0.6 keep running as they were, and apply the change after their upgrade.
    OLD_RELEASE = "edge.old_release", EDGE_SITES {
        message: "{sites} cannot apply a change, because release 0.6 takes none from a hub",
        remedy: "upgrade them; until then, they keep their certificates and settings, and serve their old copy of any tree that was withdrawn",
    }
    /// This hub was down during a change, or was restored from an older backup.
    HUB_OUTDATED = "edge.hub_outdated", EDGE_SITES {
        message: "this hub has missed a change to the settings of {sites}",
        remedy: "run `tidewire doctor --fix` with the current profile",
    }
    /// Certificates of edge sites expire within 60 days. Once one has expired, you have to copy a new one to its machine.
    CERTIFICATES_EXPIRING = "edge.certificates_expiring", CERTIFICATE_EXPIRING {
        message: "the certificates of {sites} need renewing; that of {first} {expiry}",
        remedy: "run `tidewire edges renew '*'`, and see that those sites connect before then",
    }
    /// The edge site's copy would be frozen, so it refuses to serve it.
    TREE_WITHDRAWN = "edge.tree_withdrawn", LINK_REFUSED {
        message: "tree {tree} is not served, because the hubs no longer send it",
        remedy: "at head office, run `tidewire edges set {site} --read TREE`, with a `--read` for each tree that it should have",
    }
}
