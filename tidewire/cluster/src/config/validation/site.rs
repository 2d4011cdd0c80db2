//! Checks `[site]`, and its conflicts with other settings.

use tidewire_core::id::ClusterId;
use tidewire_core::wal::file::FileSource;

use super::cluster::check_name;
use super::peers::url_host;
use super::problems::Problems;
use crate::config::declaration::DeclaredSection;
use crate::config::hosts::is_loopback;
use crate::config::{ClusterConfig, Problem, Types};

impl ClusterConfig {
    pub(super) fn check_site(&self, types: &Types, problems: &mut Problems<'_>) {
        let Some(site) = &self.site else { return };
        self.check_store_name("site.store", &site.store, types, problems);
        if let Some(files) = &site.files {
            self.check_store_name("site.files", files, types, problems);
        }
        if ClusterId::new(&site.node).is_err() {
            let message =
                format!("{:?} is not a valid name; it must match [a-z0-9][a-z0-9_.-]{{0,62}}", site.node);
            problems.push(Problem::new("site.node", message));
        }
        if let Some(url) = &site.url {
            self.check_node_url(url, problems);
        }
        site.check_bounds("site", problems);
        for (index, id) in site.clusters.iter().enumerate() {
            check_name("site.clusters", ClusterId::new(id), problems);
            if *id == self.cluster.id || site.clusters[..index].contains(id) {
                let message =
                    format!("{id:?} is listed twice or is cluster.id; list each other cluster once");
                problems.push(Problem::new("site.clusters", message));
            }
        }
        if self.log.provider != FileSource::NAME {
            let message =
                "cannot be combined with [site], which keeps the logs in its store; remove one of them";
            problems.push(Problem::new("log.provider", message));
        }
    }

    fn check_node_url(&self, url: &str, problems: &mut Problems<'_>) {
        let message = match url_host(url) {
            Err(_) => "must be https://HOST:PORT or http://HOST:PORT, without credentials or a path",
            Ok("0.0.0.0" | "[::]") => "must name an address at which the other nodes can reach this one",
            Ok(_) if url.starts_with("http://") && self.listen.http_tls => {
                "must start with https://, because listen.http_tls is set"
            }
            Ok(host)
                if url.starts_with("http://") && !is_loopback(host) && !self.listen.insecure_plaintext =>
            {
                "would carry forwarded requests and their tokens without TLS; use https:// with listen.http_tls = \
                 true, or set listen.insecure_plaintext = true on a network you trust"
            }
            Ok(_) => return,
        };
        problems.push_relying_on(&["listen"], Problem::new("site.url", message));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Peer, SinkConfig, SiteSettings, TreeConfig};

    fn config() -> ClusterConfig {
        let text = "[cluster]\nid = 'eu'\n[stores.shared]\ntype = 'dir'\npath = '/store'";
        let mut config: ClusterConfig = toml::from_str(text).expect("a configuration");
        config.site = Some(SiteSettings::new("shared", "a"));
        config
    }

    fn broken_keys(change: impl FnOnce(&mut SiteSettings)) -> Vec<String> {
        let mut config = config();
        change(config.site.as_mut().expect("it is set"));
        let problems = config.validate().err().map(|error| error.problems().to_vec()).unwrap_or_default();
        problems.into_iter().map(|problem| problem.key).collect()
    }

    #[test]
    fn each_invalid_site_setting_is_named() {
        assert_eq!(broken_keys(|site| site.url = Some("https://a.example:7401".into())), [""; 0]);
        assert_eq!(broken_keys(|site| site.store = "other".into()), ["site.store"]);
        assert_eq!(broken_keys(|site| site.files = Some("other".into())), ["site.files"]);
        assert_eq!(broken_keys(|site| site.node = "a/b".into()), ["site.node"]);
        assert_eq!(broken_keys(|site| site.lease = "1ms".parse().expect("a duration")), ["site.lease"]);
        for url in ["a:7401", "http://10.0.0.1:7401", "https://0.0.0.0:7401", "https://u:p@a:1"] {
            assert_eq!(broken_keys(|site| site.url = Some(url.into())), ["site.url"], "{url}");
        }
        let clusters = ["eu", "b", "b", "B"].map(str::to_owned).into();
        assert_eq!(broken_keys(|site| site.clusters = clusters), ["site.clusters"; 3]);
    }

    #[test]
    fn a_site_cannot_have_a_log_provider() {
        let mut config = config();
        config.trees.push(TreeConfig { log_provider: Some("table".to_owned()), ..TreeConfig::new("orders") });
        let error = config.clone().validate().expect_err("a conflict").to_string();
        assert!(error.contains("trees[0].log_provider") && error.contains("[site]"), "{error}");
        config.trees[0].log_provider = Some("files".to_owned());
        config.clone().validate().expect("files are what a site uses");
        config.log.provider = "table".to_owned();
        assert!(
            config.validate().expect_err("a conflict").to_string().contains("cannot be combined with [site]")
        );
    }

    #[cfg(feature = "jsonl")]
    #[test]
    fn a_sink_that_writes_a_local_file_causes_a_warning() {
        let mut config = config();
        config.trees.push(TreeConfig::new("orders"));
        config.sinks.push(SinkConfig::new("out", "orders", "jsonl"));
        config.sinks[0].settings.insert("path".into(), "out.jsonl".into());
        assert!(config.warnings().iter().any(|warning| warning.contains("sink out writes the local file")));
        config.site = None;
        assert_eq!(config.warnings(), [""; 0]);
    }

    #[test]
    fn only_shared_settings_change_the_checksum() {
        let (first, mut second) = (config(), config());
        second.cluster.data_dir = "elsewhere".into();
        second.listen.http = "127.0.0.1:9".parse().expect("an address");
        second.site =
            Some(SiteSettings { url: Some("https://b:9".into()), ..SiteSettings::new("moved", "b") });
        second.stores.clear();
        assert_eq!(first.shared_checksum(), second.shared_checksum());
        second.peers.push(Peer::new("us", "http://127.0.0.1:1"));
        assert_ne!(first.shared_checksum(), second.shared_checksum());
    }
}
