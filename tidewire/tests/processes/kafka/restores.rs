//! The site of a sink goes back to an older copy of its data directory.
#![expect(clippy::disallowed_methods, reason = "moves a real directory as an operator would")]

use std::collections::BTreeSet;
use std::process::Command;

use super::super::eventually;
use super::super::server::Server;
use super::broker::Broker;
use super::topic::Message;
use super::{PARTITIONS, check_last_values, read};

/// A site with a sink, which may have a peer.
struct Rig {
    broker: Broker,
    name: String,
    site: Server,
    peer: Option<Server>,
}

impl Rig {
    /// Starts the sites, delivers three keys, and copies the data directory.
    fn start(delivery: &str, has_peer: bool) -> Self {
        let (broker, name) = (Broker::given(), format!("older-{delivery}-{has_peer}-{}", std::process::id()));
        let sink = format!(
            "[[sinks]]\nname = '{name}'\ntree = 't'\ntype = 'kafka'\nbrokers = '{}'\ntopic = '{name}'\n\
             partitions = {PARTITIONS}\ndelivery = '{delivery}'\n",
            broker.address
        );
        let (site, mut peer) = (Server::new("eu"), has_peer.then(|| Server::new("us")));
        site.configure(&Vec::from_iter(peer.iter().map(|peer| (peer.id(), peer.replication_port()))), &sink);
        if let Some(peer) = &mut peer {
            peer.configure(&[(site.id(), site.replication_port())], "");
            peer.start();
        }
        let mut rig = Self { broker, name, site, peer };
        rig.site.start();
        ["kept", "changed", "deleted"].into_iter().for_each(|key| rig.put(key, "old"));
        rig.await_state("caught_up");
        rig.site.terminate();
        assert!(rig.site.ended(60).success());
        let copy =
            Command::new("cp").arg("-a").arg(rig.site.data_dir()).arg(rig.site.dir().join("copy")).status();
        assert!(copy.expect("cp runs").success());
        rig.site.start();
        rig
    }

    fn put(&self, key: &str, value: &str) {
        eventually("a write is acknowledged", 90, || self.site.api().wrote(key, value).then_some(()));
    }

    /// Waits until the sink is in `state`, and returns its reason.
    fn await_state(&self, state: &str) -> String {
        eventually(&format!("the sink is {state}"), 120, || {
            let sink = &self.site.api().json("/v1/status")?["sinks"][0];
            (sink["state"] == state).then(|| sink["reason"].to_string())
        })
    }

    /// Delivers three more changes, and starts the site from the copy.
    fn go_back(&mut self) {
        self.put("changed", "new");
        self.put("added", "new");
        assert_eq!(self.site.tidewire(&["delete", "t", "deleted"]).0, Some(0));
        self.await_state("caught_up");
        self.await_peer();
        self.site.kill();
        std::fs::remove_dir_all(self.site.data_dir()).expect("removed");
        std::fs::rename(self.site.dir().join("copy"), self.site.data_dir()).expect("moved");
        self.site.start();
    }

    fn await_peer(&self) {
        if let Some(peer) = &self.peer {
            eventually("the sites agree", 120, || {
                (peer.api().digest()? == self.site.api().digest()?).then_some(())
            });
        }
    }

    /// Writes another key, and returns the messages once the topic equals the tree.
    fn demand_equal(&self, key: &str) -> Vec<Message> {
        self.put(key, "new");
        self.await_state("caught_up");
        let messages = read(&self.broker, &self.name, &BTreeSet::new());
        check_last_values(&messages, &self.site.api().scan());
        messages
    }
}

#[test]
#[ignore = "needs Kafka: scripts/test services"]
fn needs_kafka_a_sink_resumes_once_an_older_copy_has_its_writes_back() {
    for delivery in ["at_least_once", "exactly_once"] {
        let mut rig = Rig::start(delivery, true);
        rig.go_back();
        rig.await_peer();
        let messages = rig.demand_equal("later");
        assert!(delivery == "at_least_once" || messages.len() == 7, "{messages:#?}");
    }
}

#[test]
#[ignore = "needs Kafka: scripts/test services"]
fn needs_kafka_a_sink_halts_until_it_is_reset_if_an_older_copy_has_lost_its_writes() {
    for delivery in ["at_least_once", "exactly_once"] {
        let mut rig = Rig::start(delivery, false);
        rig.go_back();
        // These take the offsets of the lost writes.
        ["deleted", "added", "changed"].into_iter().for_each(|key| rig.put(key, "other"));
        let reason = rig.await_state("halted");
        assert!(reason.contains(&format!("tidewire sinks reset {} --to beginning", rig.name)), "{reason}");
        assert_eq!(rig.site.tidewire(&["sinks", "reset", &rig.name, "--to", "beginning"]).0, Some(0));
        rig.demand_equal("later");
        // The lost writes are still in the topic's history, which must not halt the sink again.
        rig.site.kill();
        rig.site.start();
        rig.demand_equal("last");
    }
}
