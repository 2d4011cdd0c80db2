//! The table of all admin commands, and [`Route`], which finds the commands of a path.

use super::endpoint::Flag;
use super::{
    Endpoint, Method, dead_letters, edges, maintenance, nodes, peers, problems, readers, sinks, sources,
    streams, trees,
};
use crate::config::Role;

static FAMILIES: &[&[&Endpoint]] = &[
    maintenance::ENDPOINTS,
    problems::ENDPOINTS,
    trees::ENDPOINTS,
    streams::ENDPOINTS,
    dead_letters::ENDPOINTS,
    peers::ENDPOINTS,
    edges::ENDPOINTS,
    readers::ENDPOINTS,
    nodes::ENDPOINTS,
    sources::ENDPOINTS,
    sinks::ENDPOINTS,
];

/// Returns all admin commands.
pub fn endpoints() -> impl Iterator<Item = &'static Endpoint> {
    FAMILIES.iter().copied().flatten().copied()
}

/// A path that has admin commands, one for each method that it supports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// The declared path.
    template: &'static str,
    /// The names and decoded values of the path parameters.
    arguments: Vec<(&'static str, String)>,
    role: Role,
    is_tree_scoped: bool,
}

impl Route {
    /// Finds the route of a path, given as its segments between the slashes. Each segment is a pair of the text in the
    /// request and its percent-decoded form.
    pub fn find(segments: &[(&str, String)]) -> Option<Self> {
        endpoints().find_map(|endpoint| Self::matching(endpoint, segments))
    }

    fn matching(endpoint: &'static Endpoint, segments: &[(&str, String)]) -> Option<Self> {
        if endpoint.path.split('/').count() != segments.len() {
            return None;
        }
        let is_exact = endpoint.flags.contains(&Flag::ExactPath);
        let mut arguments = Vec::new();
        for (declared, (raw, decoded)) in endpoint.path.split('/').zip(segments) {
            match declared.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')) {
                Some(name) => arguments.push((name, decoded.clone())),
                None if declared == *raw || !is_exact && declared == decoded => {}
                None => return None,
            }
        }
        let is_tree_scoped = endpoint.flags.contains(&Flag::TreeScoped);
        Some(Self { template: endpoint.path, arguments, role: endpoint.role, is_tree_scoped })
    }

    /// Returns the command for a method, if the path supports it.
    pub fn endpoint(&self, method: Method) -> Option<&'static Endpoint> {
        endpoints().find(|endpoint| endpoint.path == self.template && endpoint.method == method)
    }

    /// Returns whether `endpoint` has this path.
    pub fn leads_to(&self, endpoint: &Endpoint) -> bool {
        endpoint.path == self.template
    }

    /// Returns the role that a token needs. A method without a command needs the role of the path's first command.
    pub fn role(&self, method: Option<Method>) -> Role {
        method.and_then(|method| self.endpoint(method)).map_or(self.role, |endpoint| endpoint.role)
    }

    /// Returns the value of a path parameter.
    pub fn argument(&self, name: &str) -> Option<&str> {
        self.arguments.iter().find(|(declared, _)| *declared == name).map(|(_, value)| value.as_str())
    }

    /// Returns the tree that the commands are confined to. Most admin commands concern the whole site, even if their
    /// path names a tree.
    pub fn tree(&self) -> Option<&str> {
        self.argument("tree").filter(|_| self.is_tree_scoped)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tidewire_core::disk::MemDisk;
    use tidewire_core::error::{Error, ErrorKind};
    use tidewire_core::meta::MemMeta;
    use tidewire_core::random::Random;
    use tidewire_core::transport::MemNetwork;

    use super::*;
    use crate::admin::{AdminRequest, Location};
    use crate::config::TreeConfig;
    use crate::{Cluster, ClusterConfig, ClusterId};

    fn route(path: &str) -> Option<Route> {
        let segments: Vec<_> = path.split('/').map(|raw| (raw, raw.replace("%65", "e"))).collect();
        Route::find(&segments)
    }

    /// Opens a site in memory whose configuration lists the tree `t` and the peer `eu`.
    async fn open_site() -> Cluster {
        let (network, id) = (MemNetwork::new(&Random::from_seed(0)), ClusterId::new("us").expect("a name"));
        let mut config = ClusterConfig::new("us", "/us");
        config.trees.push(TreeConfig::new("t"));
        let builder = Cluster::builder(config)
            .peer("eu", "mem://eu")
            .transport(Arc::new(network.endpoint(&id)))
            .disk(Arc::new(MemDisk::new()))
            .meta(Arc::new(MemMeta::new()))
            .simulated(std::time::Duration::from_millis(1));
        builder.open().await.expect("the site opens")
    }

    async fn run<R: AdminRequest>(site: &Cluster, request: &R) -> Result<serde_json::Value, Error> {
        R::ENDPOINT.call(site, request.arguments())?.await
    }

    #[test]
    fn every_command_is_reached_by_its_own_path_and_method() {
        for endpoint in endpoints() {
            let route = route(endpoint.path).expect(endpoint.name);
            assert_eq!(route.endpoint(endpoint.method).map(|found| found.name), Some(endpoint.name));
            let in_path: Vec<_> = route.arguments.iter().map(|(name, _)| *name).collect();
            let declared: Vec<_> = endpoint.parameters_in(Location::Path).map(|found| found.name).collect();
            assert_eq!(in_path, declared, "{}", endpoint.name);
            // The scope is checked before the method is, so all commands of a path must agree on it.
            assert_eq!(
                route.tree().is_some(),
                endpoint.flags.contains(&Flag::TreeScoped),
                "{}",
                endpoint.name
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_examples_of_every_command_are_a_valid_request() {
        let site = open_site().await;
        for endpoint in endpoints() {
            let examples = endpoint.parameters.iter().map(|parameter| parameter.example.map(Vec::from));
            let error = endpoint.call(&site, examples.collect()).err();
            assert!(error.is_none(), "{}: {error:?}", endpoint.name);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_without_a_required_argument_is_invalid() {
        let site = open_site().await;
        for endpoint in endpoints() {
            for omitted in endpoint.parameters.iter().filter(|parameter| parameter.is_required) {
                let others = endpoint.parameters.iter().map(|parameter| {
                    parameter.example.filter(|_| parameter.name != omitted.name).map(Vec::from)
                });
                let error = endpoint.call(&site, others.collect()).map(drop).expect_err(endpoint.name);
                assert_eq!(error.kind(), ErrorKind::Invalid, "{} without {}", endpoint.name, omitted.name);
            }
        }
    }

    #[test]
    fn only_the_comparison_of_a_tree_is_open_to_other_roles_than_admin() {
        let open: Vec<_> = endpoints().filter(|endpoint| endpoint.role != Role::Admin).collect();
        assert_eq!(
            open.iter().map(|endpoint| endpoint.path).collect::<Vec<_>>(),
            ["/v1/trees/{tree}/verify"]
        );
        let peers = route("/v1/admin/peers").expect("a route");
        assert_eq!([peers.role(None), peers.role(Some(Method::Delete))], [Role::Admin; 2]);
        assert_eq!(route("/v1/admin/trees/t/gc").expect("a route").tree(), Some("t"));
        assert_eq!(route("/v1/admin/trees/t/set").expect("a route").tree(), None);
    }

    #[test]
    fn a_path_matches_only_as_a_whole() {
        for bad in
            ["", "sink", "sinks/a/halt", "sinks/a/pause/now", "dead-letters", "peers/a/b", "trees/t/r%65pair"]
        {
            assert_eq!(route(&format!("/v1/admin/{bad}")), None, "{bad}");
        }
        assert_eq!(route("/v1/admin/p%65ers/%65u/seal").expect("a route").argument("id"), Some("eu"));
    }

    #[tokio::test(start_paused = true)]
    async fn the_fields_of_a_request_arrive_in_its_command() {
        let site = open_site().await;
        let [tree, origin, partition, offset] = ["t", "eu", "3", "17"].map(str::to_owned);
        let replay = dead_letters::ReplayDeadLetter { tree, origin, partition, offset };
        let error = run(&site, &replay).await.expect_err("the tree has no dead letters");
        assert!(error.to_string().contains("no dead letter eu/3/17"), "{error}");
        let remove = |until_restart| peers::RemovePeer { id: "eu".into(), until_restart };
        assert_eq!(run(&site, &remove(false)).await.expect_err("it is listed").kind(), ErrorKind::Conflict);
        assert_eq!(run(&site, &remove(true)).await.expect("removed")["peer"], "eu");
    }

    #[tokio::test(start_paused = true)]
    async fn a_resend_takes_one_key_or_one_prefix_in_either_encoding() {
        let site = open_site().await;
        let nothing = sinks::ResendToSink {
            name: "out".into(),
            tree: None,
            key: None,
            key_base64: None,
            prefix: None,
            prefix_base64: None,
            after: None,
            after_base64: None,
        };
        let prefix = sinks::ResendToSink { prefix: Some(vec![0xfb]), ..nothing.clone() };
        // A plus sign that the client did not encode arrives as a space.
        let continued = sinks::ResendToSink { after_base64: Some(" +8=".into()), ..prefix.clone() };
        let validate = |request: &sinks::ResendToSink| {
            sinks::ResendToSink::ENDPOINT
                .call(&site, request.arguments())
                .map(drop)
                .map_err(|error| error.kind())
        };
        assert_eq!(validate(&continued), Ok(()));
        for bad in [
            sinks::ResendToSink { key: Some(b"k".to_vec()), ..prefix.clone() },
            sinks::ResendToSink { prefix_base64: Some("YQ==".into()), ..prefix.clone() },
            sinks::ResendToSink { after_base64: Some("*".into()), ..prefix },
            nothing,
        ] {
            assert_eq!(validate(&bad), Err(ErrorKind::Invalid), "{bad:?}");
        }
    }
}
