//! The table of all admin commands, and [`Route`], which finds the commands of a path.

use super::endpoint::Flag;
use super::{
    Endpoint, Method, dead_letters, maintenance, nodes, peers, problems, readers, sinks, sources, streams,
    trees,
};
use crate::config::Role;

static FAMILIES: &[&[&Endpoint]] = &[
    maintenance::ENDPOINTS,
    problems::ENDPOINTS,
    trees::ENDPOINTS,
    streams::ENDPOINTS,
    dead_letters::ENDPOINTS,
    peers::ENDPOINTS,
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
    use tidewire_core::error::ErrorKind;
    use tidewire_core::feed::KeyRange;

    use super::*;
    use crate::admin::{Action, AdminRequest, Location};
    use crate::frontend::admin_command::{AdminCommand, LetterAction};

    fn route(path: &str) -> Option<Route> {
        let segments: Vec<_> = path.split('/').map(|raw| (raw, raw.replace("%65", "e"))).collect();
        Route::find(&segments)
    }

    fn action<R: AdminRequest>(request: &R) -> Result<Action, ErrorKind> {
        R::ENDPOINT.action(request.arguments()).map_err(|error| error.kind())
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

    #[test]
    fn the_examples_of_every_command_are_a_valid_request() {
        for endpoint in endpoints() {
            let examples = endpoint.parameters.iter().map(|parameter| parameter.example.map(Vec::from));
            let action = endpoint.action(examples.collect());
            assert!(action.is_ok(), "{}: {action:?}", endpoint.name);
        }
    }

    #[test]
    fn a_request_without_a_required_argument_is_invalid() {
        for endpoint in endpoints() {
            for omitted in endpoint.parameters.iter().filter(|parameter| parameter.is_required) {
                let others = endpoint.parameters.iter().map(|parameter| {
                    parameter.example.filter(|_| parameter.name != omitted.name).map(Vec::from)
                });
                let error = endpoint.action(others.collect()).expect_err(endpoint.name);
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

    #[test]
    fn the_fields_of_a_request_arrive_in_its_command() {
        let [tree, origin, partition, offset] = ["t", "eu", "3", "17"].map(str::to_owned);
        let replay = dead_letters::ReplayDeadLetter { tree, origin, partition, offset };
        let command =
            AdminCommand::Letters { tree: "t".into(), action: LetterAction::Replay("eu/3/17".into()) };
        assert_eq!(action(&replay), Ok(command.into()));
        for until_restart in [false, true] {
            let command = AdminCommand::RemovePeer { id: "eu".into(), until_restart };
            assert_eq!(action(&peers::RemovePeer { id: "eu".into(), until_restart }), Ok(command.into()));
        }
    }

    #[test]
    fn a_resend_takes_one_key_or_one_prefix_in_either_encoding() {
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
        let keys = KeyRange::with_prefix(vec![0xfb]).after(&[0xfb, 0xef]);
        assert_eq!(
            action(&continued),
            Ok(AdminCommand::Resend { name: "out".into(), tree: None, keys }.into())
        );
        for bad in [
            sinks::ResendToSink { key: Some(b"k".to_vec()), ..prefix.clone() },
            sinks::ResendToSink { prefix_base64: Some("YQ==".into()), ..prefix.clone() },
            sinks::ResendToSink { after_base64: Some("*".into()), ..prefix },
            nothing,
        ] {
            assert_eq!(action(&bad), Err(ErrorKind::Invalid), "{bad:?}");
        }
    }
}
