//! [`Sites`]: the servers of one round, and the commands that an operator runs on them.
#![expect(clippy::disallowed_methods, reason = "writes the configuration files of real processes")]

use tidewire_core::feed::Cursor;

use super::super::super::TREE;
use super::super::super::relay::Relay;
use super::super::super::server::{Server, free_port};
use super::super::PARTITIONS;
use super::super::broker::Broker;
use super::{NAMES, Plan, wait_for};

/// The name of the site that replaces the lost one.
const REPLACEMENT: &str = "sa-east";

/// Three sites in a full mesh, with two exactly-once sinks. The site that will be lost owns one, and a survivor the other.
pub(super) struct Sites<'a> {
    /// The sites in the order of [`NAMES`].
    pub(super) first: [Server; 3],
    /// The topics, whose sinks have the same names.
    pub(super) topics: [String; 2],
    plan: &'a Plan,
    /// The `[[sinks]]` sections, which are the same on every site.
    sinks: String,
    /// Carries the link from the lost site to the survivor that is left behind.
    relay: Option<Relay>,
}

impl<'a> Sites<'a> {
    /// Starts the sites, and waits until they are ready.
    pub(super) fn start(broker: &Broker, plan: &'a Plan, seed: u64) -> Self {
        let topics = ["moves", "stays"].map(|name| format!("{name}-{}-{seed}", std::process::id()));
        let section = |topic: &str, owner: &str| {
            format!(
                "[[sinks]]\nname = \"{topic}\"\ntree = \"{TREE}\"\ntype = \"kafka\"\nbrokers = \"{}\"\n\
                 topic = \"{topic}\"\npartitions = {PARTITIONS}\ndelivery = \"exactly_once\"\nowner = \"{owner}\"\n\
                 min_replicas = 2\n",
                broker.address
            )
        };
        let sinks = section(&topics[0], NAMES[plan.lost]) + &section(&topics[1], NAMES[plan.bystander]);
        let mut first = NAMES.map(Server::new);
        let relay =
            plan.left_behind.map(|site| Relay::between(loopback(free_port()), address_of(&first[site])));
        for (from, site) in first.iter().enumerate() {
            let peer = |to: usize| match &relay {
                Some(relay) if from == plan.lost && Some(to) == plan.left_behind => {
                    (NAMES[to], relay.address.clone())
                }
                _ => (NAMES[to], address_of(&first[to])),
            };
            let peers: Vec<_> = (0..NAMES.len()).filter(|to| *to != from).map(peer).collect();
            configure(site, &peers, &sinks);
        }
        first.iter_mut().for_each(Server::start);
        first.iter().for_each(await_readiness);
        Self { first, topics, plan, sinks, relay }
    }

    /// The heir and the other survivor.
    pub(super) fn survivors(&self) -> [&Server; 2] {
        [&self.first[self.plan.heir], &self.first[self.plan.bystander]]
    }

    /// Waits until both sinks have delivered something, and the heir knows it. A takeover without any watermarks would
    /// deliver snapshot rows.
    pub(super) fn await_deliveries(&self) {
        for owner in [self.plan.lost, self.plan.bystander] {
            wait_for("the sinks deliver", || {
                let sinks = &self.first[owner].api().json("/v1/status").unwrap_or_default()["sinks"];
                let has_delivered = (0..2).any(|sink: usize| sinks[sink]["delivered"].as_u64() > Some(0));
                has_delivered.then_some(()).ok_or_else(|| sinks.to_string())
            });
        }
        wait_for("the heir has the watermarks of both sinks", || {
            let sinks = &self.first[self.plan.heir].api().json("/v1/status").unwrap_or_default()["sinks"];
            let has_advanced = |sink: usize| {
                let position =
                    sinks[sink]["checkpoint"].as_str().and_then(|text| text.parse::<Cursor>().ok());
                position.is_some_and(|position| position.lsn.get() > 0)
            };
            (0..2).all(has_advanced).then_some(()).ok_or_else(|| sinks.to_string())
        });
    }

    /// Cuts the link to the survivor that is left behind. Returns false if the plan has none.
    pub(super) fn cut_link(&mut self) -> bool {
        self.relay.take().is_some()
    }

    /// Runs `peers retire` on the heir, once.
    pub(super) fn retire(&self) {
        let lost = NAMES[self.plan.lost];
        for site in self.survivors() {
            wait_for("the link to the lost site is shown as down", || {
                let link = site.api().peer(lost, "send").unwrap_or_default();
                (link["state"] == "connecting").then_some(()).ok_or_else(|| link.to_string())
            });
        }
        let (code, output) = self.first[self.plan.heir].tidewire(&["peers", "retire", lost]);
        assert_eq!(code, Some(0), "{output}");
        for moved in
            [format!("stream: {lost}"), format!("consumer: {lost}"), format!("sink: {}", self.topics[0])]
        {
            assert!(output.contains(&format!("  1 {moved}\n")), "{moved} is missing:\n{output}");
        }
    }

    /// Starts an empty site as a peer of the survivors, and waits until it is ready.
    pub(super) fn add_replacement(&self) -> Server {
        let mut site = Server::new(REPLACEMENT);
        configure(&site, &self.survivors().map(|peer| (peer.id(), address_of(peer))), &self.sinks);
        let url = format!("http://{}", address_of(&site));
        for survivor in self.survivors() {
            let (code, output) = survivor.tidewire(&["peers", "add", REPLACEMENT, &url]);
            assert_eq!(code, Some(0), "{output}");
        }
        let before = self.first[self.plan.heir].api().scan();
        site.start();
        await_readiness(&site);
        let found = site.api().scan();
        let missing = before.keys().filter(|key| !found.contains_key(*key)).count();
        assert_eq!(missing, 0, "the new site is ready without some of the {} keys", before.len());
        site
    }
}

fn loopback(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

fn address_of(site: &Server) -> String {
    loopback(site.replication_port())
}

/// Writes a configuration that has only names, addresses and the sinks. All else keeps its default.
fn configure(site: &Server, peers: &[(&str, String)], sinks: &str) {
    let peers: Vec<String> = peers
        .iter()
        .map(|(id, address)| format!("[[peers]]\nid = \"{id}\"\nurl = \"http://{address}\"\n"))
        .collect();
    let text = format!(
        "[cluster]\nid = \"{}\"\ndata_dir = \"{}\"\n[listen]\nhttp = \"{}\"\nreplication = \"{}\"\n\
         [[trees]]\nname = \"{TREE}\"\n{sinks}{}",
        site.id(),
        site.data_dir().display(),
        loopback(site.http_port()),
        address_of(site),
        peers.concat()
    );
    std::fs::write(site.config(), text).expect("written");
}

fn await_readiness(site: &Server) {
    let api = site.api();
    wait_for(&format!("{} is ready", site.id()), || match api.admin("GET", "/readyz?sinks=false") {
        (200, _) => Ok(()),
        (_, reasons) => Err(reasons),
    });
}
