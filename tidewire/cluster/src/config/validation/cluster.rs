//! [`ClusterConfig::validate`]: runs every check and reports one [`Problem`] for each broken rule.
//!
//! An invalid value is always reported, never corrected.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::net::IpAddr;

use tidewire_core::error::Error;
use tidewire_core::id::{ClusterId, SinkName, TreeName};
use tidewire_core::sink::failover_refusal;

use super::peers::{crowding, mistakable, url_host};
use super::problems::Problems;
use super::sink_files::SinkFiles;
use crate::config::declaration::DeclaredSection;
use crate::config::hosts::is_loopback;
use crate::config::sections::streams::check_rules;
use crate::config::{ClusterConfig, ConfigError, Peer, Problem, Role, TlsSettings, Types};

impl ClusterConfig {
    /// Validates the configuration and returns it unchanged.
    ///
    /// # Errors
    /// Returns one [`Problem`] for each broken rule, with the key, the given value and the allowed values.
    pub fn validate(self) -> Result<Self, ConfigError> {
        self.validate_with(&Types::default())
    }

    /// Like [`validate`](Self::validate), but also accepts the plugins in `types`.
    pub(crate) fn validate_with(self, types: &Types) -> Result<Self, ConfigError> {
        self.validate_without(&BTreeSet::new(), types)
    }

    /// Validates a configuration from which the `unreadable` sections of its file are missing.
    pub(in crate::config) fn validate_without(
        self,
        unreadable: &BTreeSet<&'static str>,
        types: &Types,
    ) -> Result<Self, ConfigError> {
        let mut problems = Problems { found: Vec::new(), unreadable };
        check_name("cluster.id", ClusterId::new(&self.cluster.id), &mut problems);
        if self.cluster.data_dir.as_os_str().is_empty() {
            problems
                .push(Problem::new("cluster.data_dir", "is empty; give the directory to keep the data in"));
        }
        if self.backup.dir.as_ref().is_some_and(|dir| dir.as_os_str().is_empty()) {
            problems
                .push(Problem::new("backup.dir", "is empty; give the directory for backups, or remove it"));
        }
        let TlsSettings { certificate, key, ca, .. } = &self.tls;
        let paths = [
            ("backup.dir", self.backup.dir.as_deref()),
            ("cluster.data_dir", Some(&*self.cluster.data_dir)),
            ("listen.token_file", self.listen.token_file.as_deref()),
            ("tls.certificate", certificate.as_deref()),
            ("tls.key", key.as_deref()),
            ("tls.ca", ca.as_deref()),
            ("listen.certificate", self.listen.certificate.as_deref()),
            ("listen.key", self.listen.key.as_deref()),
        ];
        for (key, _) in paths.iter().filter(|(_, path)| path.is_some_and(|path| path.starts_with("~"))) {
            problems
                .push(Problem::new(*key, "begins with ~, which only a shell expands; write the full path"));
        }
        self.check_listen(&mut problems);
        self.check_redis(&mut problems);
        self.check_tls(&mut problems);
        self.check_tokens(&mut problems);
        self.check_names(&mut problems);
        self.cluster.check_bounds("cluster", &mut problems);
        self.listen.check_bounds("listen", &mut problems);
        self.backup.check_bounds("backup", &mut problems);
        self.check_stores(types, &mut problems);
        self.check_limits(&mut problems);
        self.check_site(types, &mut problems);
        self.check_trees(&mut problems);
        self.check_streams(&mut problems);
        self.check_transports(types, &mut problems);
        self.check_peers(types, &mut problems);
        self.check_mailboxes(types, &mut problems);
        self.check_sinks(types, &mut problems);
        self.check_sources(types, &mut problems);
        self.check_log_providers(types, &mut problems);
        self.check_exposure(&mut problems);
        ConfigError::unless_empty(problems.found)?;
        Ok(self)
    }

    fn check_listen(&self, problems: &mut Problems<'_>) {
        let listen = &self.listen;
        if listen.http == listen.replication && listen.http.port() != 0 {
            problems.push_relying_on(
                &["listen"],
                Problem::new(
                    "listen.replication",
                    format!("{} is taken by listen.http; give each its own port", listen.replication),
                ),
            );
        }
        for (key, address) in [("listen.http", listen.http), ("listen.replication", listen.replication)] {
            let secure = if key == "listen.http" { listen.http_tls } else { self.tls.is_set() };
            if !address.ip().is_loopback() && !secure {
                self.need_plaintext(key, &address, problems);
            }
        }
        if let Some((key, message)) = listen.certificate_problem(&self.tls) {
            problems.push_relying_on(&["listen", "tls"], Problem::new(key, message));
        }
        problems.extend(listen.origin_problems());
    }

    fn check_redis(&self, problems: &mut Problems<'_>) {
        let (listen, databases) = (&self.listen, &self.redis.databases);
        for (index, name) in databases.iter().enumerate() {
            check_name("redis.databases", TreeName::new(name), problems);
            if databases[..index].contains(name) {
                let message = format!("{name:?} is listed twice; give each database its own tree");
                problems.push(Problem::new("redis.databases", message));
            }
        }
        if let Some(letter) = self.redis.keyspace_events.chars().find(|letter| !"gxKE".contains(*letter)) {
            let message =
                format!("{letter:?} is not supported; write \"gxKE\" for the events del and expired");
            problems.push(Problem::new("redis.keyspace_events", message));
        }
        let Some(address) = listen.redis else { return };
        for (key, other) in [("listen.http", listen.http), ("listen.replication", listen.replication)] {
            if address == other && address.port() != 0 {
                let message = format!("{address} is taken by {key}; give each its own port");
                problems.push_relying_on(&["listen"], Problem::new("listen.redis", message));
            }
        }
        if !address.ip().is_loopback() && !listen.redis_tls {
            self.need_plaintext("listen.redis", &address, problems);
        }
    }

    fn check_tls(&self, problems: &mut Problems<'_>) {
        let TlsSettings { certificate, key, ca, .. } = &self.tls;
        let files = [("tls.certificate", certificate), ("tls.key", key), ("tls.ca", ca)];
        if files.iter().any(|(_, file)| file.is_some()) {
            for (key, _) in files.iter().filter(|(_, file)| file.is_none()) {
                problems.push_relying_on(
                    &["tls"],
                    Problem::new(*key, "is missing; [tls] needs certificate, key and ca"),
                );
            }
        }
    }

    fn check_tokens(&self, problems: &mut Problems<'_>) {
        let mut seen = BTreeSet::new();
        if self.listen.metrics_token && !self.has_token() {
            let message = "/metrics cannot require a token because none is configured; set listen.token_file or \
                [[tokens]]";
            problems.push_relying_on(&["listen", "tokens"], Problem::new("listen.metrics_token", message));
        }
        for (index, token) in self.tokens.iter().enumerate() {
            let at = |key: &str| format!("tokens[{index}].{key}");
            token.check_bounds(&format!("tokens[{index}]"), problems);
            if token.name.is_empty() || !seen.insert(&token.name) {
                let message =
                    format!("{:?} is empty or already in use; give each token a unique name", token.name);
                problems.push(Problem::new(at("name"), message));
            }
            if token.file.as_os_str().is_empty() || token.file.starts_with("~") {
                problems.push(Problem::new(
                    at("file"),
                    "must be the path of the file that contains the token, without a leading ~",
                ));
            }
            for name in &token.trees {
                check_name(&at("trees"), TreeName::new(name), problems);
            }
            if token.role == Role::Admin && !token.trees.is_empty() {
                let message =
                    "an admin token applies to the whole site; remove trees, or set role = \"write\"";
                problems.push(Problem::new(at("trees"), message));
            }
        }
    }

    /// A token may name a tree that is created by command, so an unknown name is only a possible mistake.
    pub(in crate::config) fn token_warnings(&self) -> Vec<String> {
        let known = self.tree_names();
        let named =
            self.tokens.iter().flat_map(|token| token.trees.iter().map(move |tree| (&token.name, tree)));
        named.filter(|(_, tree)| !known.contains(&tree.as_str())).map(|(token, tree)| format!(
            "token {token} names the tree {tree}, which is not under [[trees]]; check the name, unless the tree \
             is created by command"
        )).collect()
    }

    fn check_streams(&self, problems: &mut Problems<'_>) {
        let known = self.tree_names();
        if let Some(name) = self.streams.tree.as_ref().filter(|name| !known.contains(&name.as_str())) {
            problems.push_relying_on(&["trees"], Problem::new("streams.tree", no_such_tree(name, &known)));
        }
        self.streams.check_bounds("streams", problems);
        self.streams.check_webhooks(self.listen.http, problems);
        check_rules(&self.stream_rules, problems);
    }

    fn check_names(&self, problems: &mut Vec<Problem>) {
        let part = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
        for (index, name) in self.listen.names.iter().enumerate() {
            if name.parse::<IpAddr>().is_err() && (name.is_empty() || !name.bytes().all(part)) {
                problems.push(Problem::new(
                    format!("listen.names[{index}]"),
                    format!("{name:?} is not a host name; write it without scheme and port, such as \"data.example\""),
                ));
            }
        }
    }

    fn need_plaintext(&self, key: &str, address: &dyn Display, problems: &mut Problems<'_>) {
        if !self.listen.insecure_plaintext {
            let way = match key {
                "listen.http" => "set listen.http_tls = true, ",
                "listen.redis" => "set listen.redis_tls = true, ",
                "listen.replication" => "set the files in [tls], ",
                _ => "use https:// and set the files in [tls], ",
            };
            problems.push_relying_on(&["listen", "tls"], Problem::new(
                key,
                format!(
                    "{address} can be reached from other machines without TLS; {way}use a loopback address, or set \
                     listen.insecure_plaintext = true on a network you trust"
                ),
            ));
        }
    }

    fn check_peers(&self, types: &Types, problems: &mut Problems<'_>) {
        problems.extend(crowding(self.peers.iter()).map(|message| Problem::new("peers", message)));
        let known = self.tree_names();
        let listed_trees: BTreeSet<&str> = known.iter().copied().collect();
        let mut seen = BTreeSet::new();
        for (index, peer) in self.peers.iter().enumerate() {
            let at = |key: &str| format!("peers[{index}].{key}");
            check_name(&at("id"), ClusterId::new(&peer.id), problems);
            if peer.id == self.cluster.id {
                problems.push(Problem::new(
                    at("id"),
                    format!("{:?} is this site's own id (cluster.id); use the id of the other site", peer.id),
                ));
            }
            if !seen.insert(&peer.id) {
                problems.push(Problem::new(
                    at("id"),
                    format!("{:?} is listed twice; list each peer once", peer.id),
                ));
            }
            problems
                .extend(peer.conflicts().into_iter().map(|(key, message)| Problem::new(at(key), message)));
            Self::check_peer_trees(peer, (&known, &listed_trees), &at, problems);
            if types.replaces_grpc {
                continue;
            }
            let others = peer.own_other_urls().map(|url| ("other_urls", url));
            for (key, url) in peer.own_url().map(|url| ("url", url)).into_iter().chain(others) {
                self.check_peer_url(peer, url, &at(key), problems);
            }
        }
        for pair in mistakable(self.peers.iter()) {
            let at = self.peers.iter().position(|peer| peer.id == pair.other.as_str()).unwrap_or_default();
            problems.push(Problem::new(format!("peers[{at}].certificate"), pair.to_string()));
        }
    }

    fn check_peer_trees(
        peer: &Peer,
        (known, sorted): (&[&str], &BTreeSet<&str>),
        at: &dyn Fn(&str) -> String,
        problems: &mut Problems<'_>,
    ) {
        let listed = peer.trees.iter().map(|name| ("trees", name));
        let rights = peer.rights.iter().map(|right| ("rights", &right.tree));
        let restricted = peer.read_prefixes.keys().map(|name| ("read_prefixes", name));
        for (key, name) in
            listed.chain(rights).chain(restricted).filter(|(_, name)| !sorted.contains(name.as_str()))
        {
            problems.push_relying_on(&["trees"], Problem::new(at(key), no_such_tree(name, known)));
        }
    }

    fn check_peer_url(&self, peer: &Peer, url: &str, key: &str, problems: &mut Problems<'_>) {
        match url_host(url) {
            Err(message) => problems.push(Problem::new(key, message)),
            Ok(_) if peer.uses_tls() && !self.tls.is_set() => {
                let message = "requires TLS, but this site has no certificate; set the files in [tls]";
                problems.push_relying_on(&["tls"], Problem::new(key, message));
            }
            Ok(host) if peer.uses_tls() || is_loopback(host) => {}
            Ok(host) => self.need_plaintext(key, &host, problems),
        }
    }

    fn check_sinks(&self, types: &Types, problems: &mut Problems<'_>) {
        let known = self.tree_names();
        let (mut seen, mut files) = (BTreeSet::new(), SinkFiles::new(&self.cluster.data_dir));
        for (index, sink) in self.sinks.iter().enumerate() {
            let at = |key: &str| format!("sinks[{index}].{key}");
            check_name(&at("name"), SinkName::new(&sink.name), problems);
            if let Some(owner) = &sink.owner {
                check_name(&at("owner"), ClusterId::new(owner), problems);
            }
            sink.check_bounds(&format!("sinks[{index}]"), problems);
            if !seen.insert((&sink.tree, &sink.name)) {
                let message = format!(
                    "{:?} is listed twice for tree {:?}; give each sink a unique name",
                    sink.name, sink.tree
                );
                problems.push(Problem::new(at("name"), message));
            }
            if !known.contains(&sink.tree.as_str()) {
                problems.push_relying_on(
                    &["trees"],
                    Problem::new(
                        at("tree"),
                        sink.pattern_refusal().unwrap_or_else(|| no_such_tree(&sink.tree, &known)),
                    ),
                );
            }
            if sink.key_prefixes.iter().any(String::is_empty) {
                let message = "contains an empty string, which matches every key; remove it";
                problems.push(Problem::new(at("key_prefixes"), message));
            }
            let tree = self.known_trees().find(|tree| tree.name == sink.tree);
            let conflicts = if sink.takes_events(types) {
                sink.event_conflicts(tree, !self.peers.is_empty())
            } else {
                [sink.stream_conflicts(tree), sink.database_conflicts(tree)].concat()
            };
            problems.extend(conflicts.into_iter().map(|(key, message)| Problem::new(at(key), message)));
            match types.sink(sink) {
                Ok(mut built) if sink.failover_wait().is_some() => {
                    let refusal =
                        failover_refusal(built.as_mut(), sink.owner.is_some(), sink.min_replicas.into());
                    problems.extend(refusal.map(|message| Problem::new(at("failover_after"), message)));
                }
                Ok(_) => {}
                Err(invalid) => problems.extend(invalid.problems().iter().map(|(key, message)| {
                    let key = if key.is_empty() { at("type") } else { at(key) };
                    Problem::new(key, message.clone())
                })),
            }
            let taken = types.file_of(sink).and_then(|path| files.take(&sink.name, &path));
            problems.extend(taken.map(|message| Problem::new(at("path"), message)));
        }
    }
}

pub(super) fn check_name<T>(key: &str, name: Result<T, Error>, problems: &mut Vec<Problem>) {
    if let Err(error) = name {
        problems.push(Problem::new(key, error.to_string()));
    }
}

pub(super) fn no_such_tree(name: &str, known: &[&str]) -> String {
    let allowed = if known.is_empty() { String::new() } else { format!("; allowed: {}", known.join(", ")) };
    format!(
        "there is no tree {name:?}; list it under [[trees]], or if it was created by command, copy the current \
         members.toml next to the configuration{allowed}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The keys of all problems.
    fn keys(config: &ClusterConfig) -> Vec<String> {
        let error = config.clone().validate().err();
        error.map_or_else(Vec::new, |error| {
            error.problems().iter().map(|problem| problem.key.clone()).collect()
        })
    }

    #[test]
    fn the_defaults_are_valid() {
        ClusterConfig::new("eu-west", "./data").validate().expect("defaults");
    }

    #[test]
    fn a_name_to_listen_for_has_neither_scheme_nor_port() {
        let mut config = ClusterConfig::new("eu-west", "./data");
        config.listen.names = ["data.example", "10.0.0.1", "::1", "a_b"].map(str::to_owned).into();
        config.clone().validate().expect("names");
        config.listen.names = ["", "http://a", "a:80", "a/b", "*"].map(str::to_owned).into();
        assert_eq!(config.validate().expect_err("no names").problems().len(), 5);
    }

    #[test]
    fn tls_needs_all_its_files_and_then_serves_addresses_that_others_reach() {
        let mut config = ClusterConfig::new("eu-west", "./data");
        config.listen.replication = "10.0.0.1:7400".parse().expect("an address");
        config.peers = vec![Peer::new("b", "https://10.0.0.2:7400"), Peer::new("c", "https://10.0.0.3:7400")];
        config.tls.certificate = Some("a.crt".into());
        assert_eq!(keys(&config), ["tls.key", "tls.ca"]);
        (config.tls.key, config.tls.ca) = (Some("a.key".into()), Some("ca.crt".into()));
        assert_eq!(keys(&config), [""; 0]);
        config.peers.iter_mut().for_each(|peer| peer.certificate = Some("spiffe://all".into()));
        assert_eq!(keys(&config), ["peers[1].certificate"], "one could pass for the other");
        config.peers[1].certificate = Some("*.example".into());
        assert_eq!(keys(&config), ["peers[1].certificate"]);
        config.peers[1] = Peer::new("c", "http://10.0.0.3:7400");
        assert_eq!(keys(&config), ["peers[1].url"], "this one is not encrypted");
    }

    #[test]
    fn https_needs_a_certificate_and_serves_addresses_that_others_reach() {
        let mut config = ClusterConfig::new("eu-west", "./data");
        config.listen.token_file = Some("token".into());
        config.listen.http = "10.0.0.1:7401".parse().expect("an address");
        assert_eq!(keys(&config), ["listen.http"]);
        config.listen.http_tls = true;
        assert_eq!(keys(&config), ["listen.http_tls"]);
        config.listen.certificate = Some("a.crt".into());
        assert_eq!(keys(&config), ["listen.certificate"]);
        config.listen.key = Some("a.key".into());
        assert_eq!(keys(&config), [""; 0]);
        config.listen.http_tls = false;
        assert_eq!(keys(&config), ["listen.http", "listen.certificate"]);
    }

    #[test]
    fn the_redis_port_needs_its_own_address_and_tls_if_others_reach_it() {
        let mut config = ClusterConfig::new("eu-west", "./data");
        config.listen.token_file = Some("token".into());
        config.listen.redis = Some(config.listen.http);
        assert_eq!(keys(&config), ["listen.redis"]);
        config.listen.redis = "10.0.0.1:6379".parse().ok();
        assert_eq!(keys(&config), ["listen.redis"]);
        config.listen.redis_tls = true;
        assert_eq!(keys(&config), ["listen.redis_tls"]);
        (config.listen.certificate, config.listen.key) = (Some("a.crt".into()), Some("a.key".into()));
        assert_eq!(keys(&config), [""; 0]);
        config.redis.databases = ["a", "a", "B"].map(str::to_owned).into();
        assert_eq!(keys(&config), ["redis.databases"; 2]);
    }

    #[test]
    fn every_broken_rule_is_reported_at_once() {
        let mut config = ClusterConfig::new("EU", "");
        config.peers.push(Peer::new("EU", "http://10.0.0.1:1"));
        let error = config.validate().expect_err("wrong");
        let keys: Vec<&str> = error.problems().iter().map(|problem| problem.key.as_str()).collect();
        assert_eq!(keys, ["cluster.id", "cluster.data_dir", "peers[0].id", "peers[0].id", "peers[0].url"]);
    }
}
