//! Compares the running configuration with another one, key by key.

use toml::{Table, Value};

use super::ClusterConfig;
use super::reloading::is_reloadable;

/// Returns the keys that have changed and take effect only after a restart, in order.
///
/// A reload can apply the following, so they are not listed: peers, new trees, sinks, sources, new
/// transports, and the settings that are declared as `reloadable`. Access tokens are not listed either, because
/// only `serve` uses them, and it reloads them itself.
pub(crate) fn needs_restart(running: &ClusterConfig, wanted: &ClusterConfig) -> Vec<String> {
    let mut keys = Vec::new();
    compare_transports(running, wanted, &mut keys);
    let (running, wanted) = (table(running), table(wanted));
    compare("", &running, &wanted, &mut keys);
    compare_trees(&running, &wanted, &mut keys);
    keys
}

/// Serializes a configuration. This should never fail; if it does, the table is empty.
fn table(config: &ClusterConfig) -> Table {
    Table::try_from(config).unwrap_or_default()
}

fn compare(path: &str, running: &Table, wanted: &Table, keys: &mut Vec<String>) {
    let mut names: Vec<&String> = running.keys().chain(wanted.keys()).collect();
    names.sort();
    names.dedup();
    for name in names {
        let is_compared_elsewhere = ["peers", "trees", "sinks", "sources", "transports", "tokens"];
        if path.is_empty() && is_compared_elsewhere.contains(&name.as_str()) {
            continue;
        }
        let at = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
        match (running.get(name), wanted.get(name)) {
            (Some(Value::Table(running)), Some(Value::Table(wanted))) => compare(&at, running, wanted, keys),
            (running, wanted) if running != wanted && !is_reloadable(path, name) => keys.push(at),
            _ => {}
        }
    }
}

/// Adds the changed settings of running transports to `keys`, and the transports that are not used any more. Those keep
/// listening until the next restart.
fn compare_transports(running: &ClusterConfig, wanted: &ClusterConfig, keys: &mut Vec<String>) {
    let wanted = wanted.named_transports();
    for (name, running) in running.named_transports() {
        let at = format!("transports.{name}");
        match wanted.get(&name) {
            Some(wanted) => compare(&at, &running.0, &wanted.0, keys),
            None => keys.push(at),
        }
    }
}

/// Compares the trees that both configurations have, and reports the removed ones.
fn compare_trees(running: &Table, wanted: &Table, keys: &mut Vec<String>) {
    let entries = |config: &Table| -> Vec<(String, Table)> {
        let all = config.get("trees").and_then(Value::as_array).into_iter().flatten();
        all.filter_map(|tree| Some((tree.get("name")?.as_str()?.to_owned(), tree.as_table()?.clone())))
            .collect()
    };
    let wanted = entries(wanted);
    for (name, running) in entries(running) {
        let at = format!("trees[{name}]");
        match wanted.iter().find(|(other, _)| *other == name) {
            Some((_, wanted)) => compare(&at, &running, wanted, keys),
            None => keys.push(at),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Peer, ProviderSettings, SinkConfig, TreeConfig};

    fn config() -> ClusterConfig {
        let mut config = ClusterConfig::new("a", "./data");
        config.trees = vec![TreeConfig::new("orders")];
        config.sinks = vec![SinkConfig::new("out", "orders", "jsonl")];
        config
    }

    #[test]
    fn what_can_be_taken_over_is_not_named() {
        let (running, mut wanted) = (config(), config());
        wanted.peers.push(Peer::new("b", "http://127.0.0.1:1"));
        wanted.trees.push(TreeConfig::new("parcels"));
        wanted.trees[0].interest.push("eu/".into());
        wanted.trees[0].canary = "3s".parse().expect("a duration");
        wanted.trees[0].wal_max_bytes = Some("1GiB".parse().expect("a size"));
        wanted.log.wal_retention = "1h".parse().expect("a duration");
        wanted.sinks[0].settings.insert("path".into(), "other".into());
        wanted.sinks.push(SinkConfig::new("out", "parcels", "jsonl"));
        assert_eq!(needs_restart(&running, &wanted), Vec::<String>::new());
    }

    #[test]
    fn a_transport_that_runs_keeps_its_settings_until_the_next_start() {
        let at = |at: &str| ProviderSettings([("at".to_owned(), at.into())].into_iter().collect());
        let (mut running, mut wanted) = (config(), config());
        running.transports =
            [("mail", at("1")), ("ship", at("1"))].map(|(name, at)| (name.into(), at)).into();
        let over = |name: &str| Peer { transport: Some(name.to_owned()), ..Peer::new("b", "x") };
        wanted.transports = [("ship".to_owned(), at("2")), ("cart".to_owned(), at("1"))].into();
        wanted.peers = vec![over("cart")];
        assert_eq!(needs_restart(&running, &wanted), ["transports.mail", "transports.ship.at"]);
        wanted.peers = vec![over("mail")];
        assert_eq!(needs_restart(&running, &wanted), ["transports.mail.at", "transports.ship.at"]);
    }

    #[test]
    fn a_key_of_a_plugin_needs_a_restart_even_if_it_is_named_like_a_reloadable_one() {
        let with = |value: u32| {
            let keys = format!("wal_retention = {value}\nwal_max_bytes = {value}");
            let text = format!("[cluster]\nid = 'a'\n[log.cloud]\n{keys}\n[transports.ship]\n{keys}");
            toml::from_str::<ClusterConfig>(&text).expect("a configuration")
        };
        assert_eq!(
            needs_restart(&with(1), &with(2)),
            [
                "transports.ship.wal_max_bytes",
                "transports.ship.wal_retention",
                "log.cloud.wal_max_bytes",
                "log.cloud.wal_retention"
            ]
        );
    }

    #[test]
    fn every_other_key_is_named_with_its_place() {
        let (running, mut wanted) = (config(), config());
        wanted.cluster.id = "b".into();
        wanted.limits.max_record_bytes = "2MiB".parse().expect("a size");
        wanted.listen.http = "127.0.0.1:1".parse().expect("an address");
        wanted.trees[0].partitions = 3;
        wanted.sinks.clear();
        let keys = needs_restart(&running, &wanted);
        assert_eq!(
            keys,
            ["cluster.id", "limits.max_record_bytes", "listen.http", "trees[orders].partitions"]
        );
    }
}
