//! [`SiteTemplate`]: generates the text of a site's `tidewire.toml`. Does no I/O.

use serde::Serialize;
use tidewire_cluster::config::{
    ByteSize, ClusterConfig, EdgeSettings, HubAddress, Peer, SinkConfig, TreeConfig,
};
use tidewire_cluster::status::SharedSettings;
use tidewire_cluster::terminal::CommandFailure;
use toml::{Table, Value};

use super::address::{SiteAddress, SitePort};
use super::site_folder::{ADMIN_TOKEN, APP_TOKEN, READ_TOKEN};

/// What all generated sites have in common.
pub(super) struct SiteTemplate {
    /// Whether the sites use TLS and tokens.
    pub(super) is_secured: bool,
    /// Whether the site only dials out. Its first tree is then its own, and it only reads the others.
    pub(super) is_edge: bool,
    pub(super) has_redis: bool,
    /// The trees that the file lists.
    pub(super) trees: Vec<TreeConfig>,
    /// The trees for `members.toml`, which commands can change.
    pub(super) created_trees: Vec<TreeConfig>,
    pub(super) settings: SharedSettings,
}

impl SiteTemplate {
    /// The first tree holds the streams, and the trees are the Redis databases in their order.
    pub(super) fn new(trees: Vec<TreeConfig>) -> Self {
        let mut settings = SharedSettings::of(&ClusterConfig::new("", ""));
        settings.redis_databases = trees.iter().map(|tree| tree.name.clone()).collect();
        settings.streams_tree = settings.redis_databases.first().cloned();
        Self {
            is_secured: true,
            is_edge: false,
            has_redis: false,
            trees: Vec::new(),
            created_trees: trees,
            settings,
        }
    }

    /// Returns the file of one site. Fails if a server would refuse it.
    pub(super) fn render(&self, site: &SiteAddress, peers: &[Peer]) -> Result<String, CommandFailure> {
        let name = &site.name;
        let mut text = format!(
            "# `tidewire config example` describes every setting. Settings may also name the trees of members.toml.\n\
             [cluster]\nid = \"{name}\"\ndata_dir = \"data\"\n\n\
             [listen]\n"
        );
        if !self.is_edge {
            text += &format!("replication = \"{}\"\n", site.listen(SitePort::Replication));
        }
        text += &format!("http = \"{}\"\n", site.listen(SitePort::Http));
        if self.has_redis {
            text +=
                &format!("redis = \"{}\"\nredis_tls = {}\n", site.listen(SitePort::Redis), self.is_secured);
        }
        if self.is_secured {
            text += &format!(
                "http_tls = true\ntoken_file = \"{ADMIN_TOKEN}\"\n\n\
                 [tls]\ncertificate = \"{name}.crt\"\nkey = \"{name}.key\"\nca = \"ca.crt\"\n\n\
                 [[tokens]]\nname = \"app\"\nfile = \"{APP_TOKEN}\"\nrole = \"write\"\n"
            );
        }
        if self.is_secured && self.is_edge {
            text += &format!("\n[[tokens]]\nname = \"read\"\nfile = \"{READ_TOKEN}\"\nrole = \"read\"\n");
        }
        text += "\n[backup]\ndir = \"backups\"\n";
        text += &self.shared_sections();
        text.extend(self.trees.iter().map(tree_section));
        for peer in peers.iter().filter(|peer| peer.id != *name) {
            text += &peer_section(peer);
        }
        let config = toml::from_str::<ClusterConfig>(&text);
        let mut config = config.map_err(|error| CommandFailure::usage(error.message()))?;
        config.trees.extend_from_slice(&self.created_trees);
        config.validate()?;
        Ok(text)
    }

    fn shared_sections(&self) -> String {
        let SharedSettings { max_record_bytes, streams_tree, redis_databases, keyspace_events, .. } =
            &self.settings;
        let (mut text, defaults) = (String::new(), ClusterConfig::new("", ""));
        if *max_record_bytes != defaults.limits.max_record_bytes.get() {
            text += &format!("\n[limits]\nmax_record_bytes = \"{}\"\n", ByteSize::new(*max_record_bytes));
        }
        // Release 0.4 refuses a write buffer that is smaller than the largest record.
        let buffer = max_record_bytes.saturating_mul(2);
        if buffer > defaults.log.pending_bytes.get() {
            text += &format!("\n[log]\npending_bytes = \"{}\"\n", ByteSize::new(buffer));
        }
        if let Some(tree) = streams_tree {
            text += &format!("\n[streams]\ntree = {}\n", Value::from(tree.as_str()));
        }
        if self.has_redis {
            text += &format!("\n[redis]\ndatabases = {}\n", Value::from(redis_databases.clone()));
            if !keyspace_events.is_empty() {
                text += &format!("keyspace_events = {}\n", Value::from(keyspace_events.as_str()));
            }
        }
        text
    }
}

pub(super) fn peer_section(peer: &Peer) -> String {
    section("peers", &changed_settings(peer, &Peer::new("", "")))
}

pub(super) fn edge_section(settings: &EdgeSettings) -> String {
    let mut text = format!("\n[edge]\nnumber = {}\n", settings.number);
    text.extend(
        settings
            .trees
            .iter()
            .map(|tree| section("edge.trees", &changed_settings(tree, &TreeConfig::new("")))),
    );
    text.extend(
        settings.hubs.iter().map(|hub| section("edge.hubs", &changed_settings(hub, &HubAddress::default()))),
    );
    text
}

pub(super) fn sink_section(list: &str, sink: &SinkConfig) -> String {
    section(list, &changed_settings(sink, &SinkConfig::new("", "", "")))
}

fn section(list: &str, settings: &Table) -> String {
    // Each value is printed by itself, so that tables such as `mailbox` stay inline.
    settings.iter().fold(format!("\n[[{list}]]\n"), |text, (key, value)| format!("{text}{key} = {value}\n"))
}

pub(super) fn tree_section(tree: &TreeConfig) -> String {
    format!(
        "\n[[trees]]\nname = {}\n{}",
        Value::from(tree.name.as_str()),
        changed_settings(tree, &TreeConfig::new(&tree.name))
    )
}

/// Returns the settings that differ from their defaults.
pub(super) fn changed_settings<T: Serialize>(settings: &T, defaults: &T) -> Table {
    let [mut settings, defaults] =
        [settings, defaults].map(|it| Table::try_from(it).expect("settings are plain data"));
    settings.retain(|key, value| defaults.get(key) != Some(&*value));
    settings
}
