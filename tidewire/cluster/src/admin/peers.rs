//! The admin commands about peers.

use tidewire_core::error::Error;

use super::endpoint::commands;
use super::parameter::invalid;
use super::schema::responses;
use super::{JsonText, Parameter, Settings};
use crate::config::{Peer, check_empty_lists};
use crate::retirement::{RetireOptions, RetirementReport, ReturnMode, ReturnSummary, SealReport};
use crate::status::{Member, PeerStatus, Status};

const PEER: Parameter = Parameter::path("The ID of the peer.").example("us-east");

commands! {
    /// List the links and peers
    ListPeers: Get "/v1/admin/peers", Admin {} -> PeerList,
        "The links, and the peers with any state set by command, such as paused or sealed."
    => |site| {
        let Status { peers, members, .. } = site.status();
        PeerList { peers, members }
    };

    /// Add a peer
    AddPeer: Post "/v1/admin/peers", Admin {
        peer: JsonText = Parameter::body("The keys of a [[peers]] section of the configuration file.")
            .schema(r##"{"$ref": "#/components/schemas/Peer"}"##)
            .example(r#"{"id": "us-east", "url": "http://127.0.0.1:7410"}"#),
    } -> ConfiguredPeer, "The peer was added, and the node connects to it. The peer is kept across restarts."
    let peer = parse_peer(&peer)?;
    => |site| site.add_peer_by_command(peer).await?;

    /// Remove a peer
    RemovePeer: Delete "/v1/admin/peers/{id}", Admin {
        id: String = PEER,
        until_restart: bool = Parameter::query(
            "Must be true to remove a peer that is listed in the configuration file. That peer returns at the \
             next start.",
        ).example("true"),
    } -> AffectedPeer, "The peer was removed, and replication with it has stopped."
    => |site| {
        if !until_restart {
            site.demand_unlisted(&id)?;
        }
        AffectedPeer { freed_bytes: site.remove_peer(&id).await?, ..AffectedPeer::new(id) }
    };

    /// Pause replication with a peer
    PausePeer: Post "/v1/admin/peers/{id}/pause", Admin {
        id: String = PEER,
    } -> AffectedPeer, "The peer's links are paused until you resume them."
    => |site| site.pause_peer(&id).await.map(|()| AffectedPeer::new(id))?;

    /// Resume a paused peer, or readmit a sealed or retired one
    ResumePeer: Post "/v1/admin/peers/{id}/resume", Admin {
        id: String = PEER,
    } -> AffectedPeer,
        "The peer was resumed. For a sealed or retired site, the response also has a warning, and for a retired \
         one readmitted."
    => |site| site.resume_peer_by_command(id).await?;

    /// Bring a site back, and recover its writes on all sites
    ///
    /// Resumes or readmits the site. All sites then append its rolled-back stream items, request the seeds that they
    /// need, and settle their stale dead letters. Each call starts the next steps.
    CompleteReturn: Post "/v1/admin/peers/{id}/complete", Admin {
        id: String = PEER,
        dry_run: bool = Parameter::query("Only report the next steps."),
        repeated: bool = Parameter::query("Fail with 409 if the site is retired, instead of readmitting it."),
    } -> ReturnSummary, "The report. While its state is in_progress, call again with repeated=true."
    => |site| {
        let mode = match (dry_run, repeated) {
            (true, _) => ReturnMode::DryRun,
            (false, true) => ReturnMode::Continue,
            (false, false) => ReturnMode::Begin,
        };
        site.complete_return(&id, mode).await?
    };

    /// Close a peer's links and reconnect
    RestartPeer: Post "/v1/admin/peers/{id}/restart", Admin {
        id: String = PEER,
    } -> AffectedPeer, "The links were restarted."
    => |site| site.restart_peer(&id).await.map(|()| AffectedPeer::new(id))?;

    /// Seal a site that is permanently gone
    SealPeer: Post "/v1/admin/peers/{id}/seal", Admin {
        id: String = PEER,
    } -> AffectedPeer,
        "The site was sealed. This site retains no log for it, does not wait for it, and accepts none of its \
         writes. The field unfetched lists its writes that could not be fetched from peers first."
    => |site| {
        let SealReport { freed_bytes, unfetched } = site.seal_peer(&id).await?;
        AffectedPeer { freed_bytes, unfetched: Some(unfetched), ..AffectedPeer::new(id) }
    };

    /// Retire lost sites on all remaining sites
    ///
    /// The remaining sites exchange the last writes of the lost sites and seal them, and the heir takes over their
    /// streams, consumers, sinks and sources. The call can be repeated. It fails with 409 while a remaining site has
    /// a working link to a lost one.
    RetirePeers: Post "/v1/admin/peers/{ids}/retire", Admin {
        ids: String = Parameter::path("The ids of the lost sites, separated by commas.").example("us-east"),
        heir: Option<String> = Parameter::query("The site that takes over. The default is this site."),
        dry_run: bool = Parameter::query("Only report what would happen."),
        accept_loss: bool =
            Parameter::query("Finish even if a remaining site is away or cannot get all writes."),
    } -> RetirementReport, "The report. Only the state complete means that the retirement is finished."
    => |site| {
        let ids: Vec<&str> = ids.split(',').collect();
        site.retire_peers(&ids, &RetireOptions { heir, dry_run, accept_loss }).await?
    };

    /// Change the settings of a peer that was added at run time
    SetPeer: Post "/v1/admin/peers/{id}/set", Admin {
        id: String = PEER,
        settings: Settings = Parameter::body(
            "The settings to change, as keys of a [[peers]] section. Null restores the default.",
        ).example(r#"{"rate_limit": "1MiB"}"#),
    } -> ConfiguredPeer, "The new settings are in effect."
    => |site| site.set_peer_by_command(&id, settings).await?;

    /// Write bundles to a mailbox peer again
    ResendBundles: Post "/v1/admin/peers/{id}/resend", Admin {
        id: String = PEER,
        tree: Option<String> = Parameter::query(
            "The tree that the bundle belongs to. Required if the peer receives several trees.",
        ),
        from: u64 = Parameter::query("The number of the first bundle that the peer lacks.")
            .example("1")
            .if_missing("from must be the number of the first bundle that the peer lacks"),
    } -> ResentBundles, "Resending has started."
    => |site| ResentBundles { tree: site.resend_bundles(&id, tree.as_deref(), from).await?, peer: id, from };

    /// Request a snapshot from a peer
    ReseedPeer: Post "/v1/admin/peers/{id}/reseed", Admin {
        id: String = PEER,
        tree: Option<String> = Parameter::query("The tree to reseed. The default is all trees."),
    } -> RequestedSeeds, "The snapshot was requested."
    => |site| RequestedSeeds { trees: site.reseed(&id, tree.as_deref()).await?, peer: id };
}

fn parse_peer(body: &JsonText) -> Result<Peer, Error> {
    let not_a_peer = |error: serde_json::Error| invalid(format!("the body is not a valid peer: {error}"));
    let peer: Peer = serde_json::from_slice(&body.0).map_err(not_a_peer)?;
    check_empty_lists(serde_json::from_slice(&body.0).map_err(not_a_peer)?).map_err(|error| {
        invalid(format!("peer {}: {}", peer.id, error.lines().collect::<Vec<_>>().join("; ")))
    })?;
    Ok(peer)
}

responses! {
    /// The links and peers of a site.
    pub struct PeerList {
        /// Each link, as in the status.
        pub peers: Vec<PeerStatus>,
        /// Each peer, as in the status.
        pub members: Vec<Member>,
    }

    /// A peer that was added or changed.
    #[serde(default)]
    pub struct ConfiguredPeer {
        /// The ID of the peer.
        pub peer: String,
    }

    /// A peer that a command was applied to.
    #[serde(default)]
    pub struct AffectedPeer {
        /// The ID of the peer.
        pub peer: String,
        /// The number of bytes of log that were released.
        pub freed_bytes: u64,
        /// True if a retired site was resumed, which readmits it on all sites.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub readmitted: Option<bool>,
        /// What to expect from a sealed or retired site that was resumed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub warning: Option<String>,
        /// After a seal, the reasons why some of the site's last writes may be missing.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub unfetched: Option<Vec<String>>,
    }

    /// The bundles that are being written to a mailbox again.
    #[serde(default)]
    pub struct ResentBundles {
        /// The ID of the peer.
        pub peer: String,
        /// The name of the tree.
        pub tree: String,
        /// The number of the first bundle.
        pub from: u64,
    }

    /// The snapshots that were requested from a peer.
    #[serde(default)]
    pub struct RequestedSeeds {
        /// The ID of the peer.
        pub peer: String,
        /// The names of the trees.
        pub trees: Vec<String>,
    }
}

impl AffectedPeer {
    pub(crate) fn new(peer: String) -> Self {
        Self { peer, ..Self::default() }
    }
}
