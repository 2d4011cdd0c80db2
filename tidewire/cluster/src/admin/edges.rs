//! The admin commands about the edge sites of a hub.

use std::collections::BTreeMap;

use tidewire_core::error::Error;

use super::endpoint::commands;
use super::parameter::invalid;
use super::peers::ConfiguredPeer;
use super::schema::responses;
use super::{JsonText, Parameter};
use crate::config::EdgeSettings;
use crate::status::EdgeStatus;

const EDGE: Parameter = Parameter::path("The ID of the edge site.").example("shop-17");

commands! {
    /// List the edge sites
    ListEdges: Get "/v1/admin/edges", Admin {} -> EdgeList,
        "The edge sites with their state, release, problems, certificate and pending changes."
    => |site| EdgeList { edges: site.edges(), settings: site.edge_settings() };

    /// Set the trees and hubs of an edge site
    ///
    /// Call it on every hub. The edge site applies the settings when it next connects, and removes its copy of a shared
    /// tree that they omit.
    SetEdge: Post "/v1/admin/edges/{id}/set", Admin {
        id: String = EDGE,
        settings: JsonText = Parameter::body(
            "A number above that of the last settings, the [[trees]] sections of its own tree and the shared ones, and its hubs.",
        )
        .schema(r#"{"type": "object", "required": ["number", "trees", "hubs"]}"#)
        .example(
            r#"{"number": 1, "trees": [{"name": "shop-17"}, {"name": "prices"}], "hubs": [{"id": "hub", "urls": ["https://hub.example:7400"]}]}"#,
        ),
    } -> ConfiguredPeer, "The settings are stored, and the edge site has the rights that they need."
    let settings = parse::<EdgeSettings>(&settings)?;
    => |site| site.set_edge(&id, &settings).await.map(|()| ConfiguredPeer { peer: id })?;

    /// Pass a renewed certificate to an edge site
    RenewEdge: Post "/v1/admin/edges/{id}/renew", Admin {
        id: String = EDGE,
        renewal: JsonText = Parameter::body("The certificate as PEM. It must have the key and the names of the current one.")
            .schema(r#"{"type": "object", "required": ["certificate"], "properties": {"certificate": {"type": "string"}}}"#)
            .example(r#"{"certificate": "-----BEGIN CERTIFICATE-----"}"#),
    } -> ConfiguredPeer, "The certificate is stored. The edge site installs it when it next connects."
    let renewal = parse::<Renewal>(&renewal)?;
    => |site| site.renew_edge(&id, &renewal.certificate).await.map(|()| ConfiguredPeer { peer: id })?;
}

#[derive(serde::Deserialize)]
#[serde(deny_unknown_fields)]
struct Renewal {
    certificate: String,
}

fn parse<T: serde::de::DeserializeOwned>(body: &JsonText) -> Result<T, Error> {
    serde_json::from_slice(&body.0).map_err(|error| invalid(format!("the body is not valid: {error}")))
}

responses! {
    /// The edge sites of a hub.
    pub struct EdgeList {
        /// Each edge site, as in the status.
        pub edges: Vec<EdgeStatus>,
        /// The settings that were set for them, by ID.
        pub settings: BTreeMap<String, EdgeSettings>,
    }
}
