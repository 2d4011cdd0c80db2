//! Finds the plugin transports that a configuration uses, and checks their `[transports.NAME]` tables.

use std::collections::BTreeMap;

use tidewire_connectors::InvalidSettings;

use crate::config::{ClusterConfig, Peer, Problem, ProviderSettings, Types};

/// Why a peer without a `transport` setting is invalid in a build without the `grpc` feature.
pub(crate) const NO_GRPC: &str = "this server was built without gRPC; name one of its transports, or build it with the Cargo feature `grpc`";

impl Peer {
    /// Returns whether this peer is reached over gRPC, or over the transport that replaces it.
    pub(crate) fn uses_default_transport(&self) -> bool {
        self.transport.is_none() && self.mailbox.is_none()
    }
}

impl ClusterConfig {
    /// Returns the custom transports to run: those that have a section, and those that a peer refers to.
    pub(crate) fn named_transports(&self) -> BTreeMap<String, ProviderSettings> {
        let mut named = self.transports.clone();
        for name in self.peers.iter().filter_map(|peer| peer.transport.as_ref()) {
            named.entry(name.clone()).or_default();
        }
        named
    }

    /// Checks that each named transport exists and that its settings are valid.
    pub(super) fn check_transports(&self, types: &Types, problems: &mut Vec<Problem>) {
        let wrong = |name: &str, settings: &ProviderSettings| types.transport(name, settings).err();
        for (name, settings) in &self.transports {
            let invalid = wrong(name, settings);
            let found = invalid.iter().flat_map(InvalidSettings::problems);
            problems.extend(found.map(|(key, message)| {
                let gap = if key.is_empty() { "" } else { "." };
                Problem::new(format!("transports.{name}{gap}{key}"), message.clone())
            }));
        }
        for (index, peer) in self.peers.iter().enumerate() {
            if !cfg!(feature = "grpc") && types.has_transports() && peer.uses_default_transport() {
                problems.push(Problem::new(format!("peers[{index}].transport"), NO_GRPC));
            }
            let Some(name) = peer.transport.as_ref().filter(|name| !self.transports.contains_key(*name))
            else {
                continue;
            };
            if let Some(invalid) = wrong(name, &ProviderSettings::default()) {
                let advice = match types.has_transport(name) {
                    true => format!("{name:?} needs settings; give them in [transports.{name}]: "),
                    false => String::new(),
                };
                problems
                    .push(Problem::new(format!("peers[{index}].transport"), format!("{advice}{invalid}")));
            }
        }
    }
}

#[cfg(all(test, feature = "server"))]
mod tests {
    use std::sync::Arc;

    use serde::Deserialize;
    use tidewire_core::id::ClusterId;
    use tidewire_core::random::Random;
    use tidewire_core::transport::{MemNetwork, Transport};

    use super::*;
    use crate::config::file::parse_with;
    use crate::config::plugins::problem;
    use crate::config::print::{example_with, render};

    #[derive(Deserialize)]
    struct Berth {
        harbour: String,
    }

    #[derive(Deserialize)]
    struct Anywhere {}

    fn types() -> Types {
        let network = MemNetwork::new(&Random::from_seed(1));
        let made = move |name: &str| {
            let name = ClusterId::new(name).map_err(|error| problem("harbour", &error.to_string()))?;
            Ok(Arc::new(network.endpoint(&name)) as Arc<dyn Transport>)
        };
        let (mut types, other) = (Types::default(), made.clone());
        types.add_transport("ship", move |Berth { harbour }| made(&harbour));
        types.add_transport("mail", move |Anywhere {}| other("a"));
        types
    }

    fn problems(more: &str, types: &Types) -> Vec<String> {
        let text = format!("[cluster]\nid = \"a\"\n{more}");
        let parsed = parse_with(&text, std::iter::empty(), types);
        parsed.err().map_or_else(Vec::new, |error| error.problems().iter().map(ToString::to_string).collect())
    }

    fn peer(transport: &str) -> String {
        format!("[[peers]]\nid = \"b\"\nurl = \"berth 7\"\ntransport = {transport:?}\n")
    }

    #[test]
    fn a_peer_names_a_transport_whose_settings_stand_in_a_table() {
        let ship = "[transports.ship]\nharbour = \"a\"\n";
        for more in [peer("mail"), format!("{ship}{}", peer("ship")), ship.to_owned()] {
            assert_eq!(problems(&more, &types()), [""; 0], "{more}");
        }
        for (more, parts) in [
            (peer("ship"), ["peers[0].transport", "missing field `harbour`", "[transports.ship]"]),
            (peer("shp"), ["peers[0].transport", "did you mean \"ship\"", "allowed: \"ship\", \"mail\""]),
            (peer("Ship"), ["peers[0].transport", "did you mean \"ship\"", "built-in"]),
            ("[transports.shp]\nharbour = \"a\"\n".to_owned(), ["line 3", "transports.shp", "\"ship\""]),
            (
                "[transports.ship]\nharbor = \"a\"\n".to_owned(),
                ["transports.ship.harbor", "did you mean \"harbour\"", "allowed"],
            ),
            ("[transports.ship]\nharbour = \"A\"\n".to_owned(), ["line 4", "transports.ship.harbour", "A"]),
            ("[transports]\nship = 3\n".to_owned(), ["transports.ship", "3", "a table"]),
        ] {
            let messages = problems(&more, &types());
            assert!(
                messages.len() == 1 && parts.iter().all(|part| messages[0].contains(part)),
                "{more}: {messages:?}"
            );
        }
    }

    #[test]
    fn a_program_without_transports_of_its_own_says_so() {
        for more in [peer("ship"), "[transports.ship]\n".to_owned()] {
            let messages = problems(&more, &Types::default());
            assert!(
                messages.len() == 1 && messages[0].contains("no custom transports"),
                "{more}: {messages:?}"
            );
        }
        let url = "[[peers]]\nid = \"b\"\nurl = \"berth 7\"\n";
        assert!(problems(url, &types())[0].contains("http://HOST:PORT"), "of the built-in one");
    }

    #[test]
    fn the_example_and_the_effective_settings_show_transports_of_the_program() {
        let text = example_with(&types());
        assert!(text.contains("# [transports.ship]: harbour\n"), "{text}");
        assert!(!example_with(&Types::default()).contains("[transports"), "there are none to name");
        let text = "[cluster]\nid = \"a\"\n[transports.ship]\nharbour = \"a\"\n";
        let loaded = parse_with(text, std::iter::empty(), &types()).expect("valid");
        let shown = render(&loaded, &types());
        let line = shown.lines().find(|line| line.starts_with("ship = ")).expect("it is shown");
        assert!(line.contains("harbour = \"a\"") && line.ends_with("# line 3"), "{line}");
        let again = parse_with(&shown, std::iter::empty(), &types()).expect("what is shown can be read");
        assert_eq!(again.config, loaded.config);
    }
}
