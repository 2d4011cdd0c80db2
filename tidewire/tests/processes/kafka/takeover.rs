//! A sink is taken over while its owner runs, and is taken back after a kill.

use std::collections::BTreeSet;

use serde_json::Value;

use super::super::server::Server;
use super::super::{eventually, pause};
use super::broker::Broker;
use super::replaced::delete_topic;
use super::{PARTITIONS, check_last_values, check_order, fresh, read, told};

/// Gives both sites the sink with these further settings. A site whose settings are `None` does not have the sink.
fn configure(sites: &[Server; 2], sink: &str, settings: [Option<&str>; 2]) {
    for (at, more) in settings.into_iter().enumerate() {
        let other = &sites[1 - at];
        let section = more.map(|more| format!("{sink}{more}")).unwrap_or_default();
        sites[at].configure(&[(other.id(), other.replication_port())], &section);
    }
}

fn sink_of(site: &Server) -> Value {
    site.api().json("/v1/status").map(|status| status["sinks"][0].clone()).unwrap_or_default()
}

fn await_state(site: &Server, state: &str, owner: Option<&str>) {
    eventually(&format!("the sink on {} is {state}", site.id()), 90, || {
        let sink = sink_of(site);
        (sink["state"] == state && sink["owner"].as_str() == owner).then_some(())
    });
}

/// Writes to a few keys on each of the sites in turn.
fn write(sites: &[&Server], round: u32) {
    for number in 0..40 {
        for site in sites {
            let (key, value) = (format!("key-{}", number % 7), format!("{}-{round}-{number}", site.id()));
            eventually("a write is acknowledged", 30, || site.api().wrote(&key, &value).then_some(()));
            let own = format!("only-{}", site.id());
            eventually("a write is acknowledged", 30, || site.api().wrote(&own, &value).then_some(()));
        }
        pause(10);
    }
}

fn take_over(site: &Server, sink: &str, former: &str) {
    let (code, output) = site.tidewire(&["sinks", "takeover", sink]);
    assert!(code == Some(0) && output.contains(&format!("took over {sink} from {former}")), "{output}");
}

#[test]
#[ignore = "needs Kafka: scripts/test services"]
fn needs_kafka_each_change_arrives_once_across_takeovers() {
    let broker = Broker::given();
    let name = format!("takeover-{}", std::process::id());
    let sink = format!(
        "[[sinks]]\nname = \"{name}\"\ntree = \"t\"\ntype = \"kafka\"\nbrokers = \"{}\"\ntopic = \"{name}\"\n\
         partitions = {PARTITIONS}\ndelivery = \"exactly_once\"\n",
        broker.address
    );
    let mut sites = [Server::new("eu-west"), Server::new("us-east")];
    configure(&sites, &sink, [Some(""), None]);
    sites.iter_mut().for_each(Server::start);
    write(&[&sites[0], &sites[1]], 0);
    await_state(&sites[0], "caught_up", None);

    configure(&sites, &sink, [Some("owner = \"eu-west\"\n"); 2]);
    sites.iter().for_each(Server::hang_up);
    await_state(&sites[1], "standby", Some("eu-west"));
    // The progress topic has no watermarks yet. Without those of the owner's report, a takeover needs snapshot rows.
    eventually("the standby has the owner's watermarks", 90, || {
        (sink_of(&sites[1])["lag"]["entries"] == 0).then_some(())
    });
    write(&[&sites[0], &sites[1]], 1);
    std::thread::scope(|scope| {
        scope.spawn(|| write(&[&sites[0], &sites[1]], 2));
        take_over(&sites[1], &name, "eu-west");
    });
    await_state(&sites[0], "standby", Some("us-east"));
    await_state(&sites[1], "caught_up", Some("us-east"));

    // Only the surviving site writes, so it has everything that the killed owner may have delivered.
    write(&[&sites[0]], 3);
    sites[1].kill();
    write(&[&sites[0]], 4);
    take_over(&sites[0], &name, "us-east");
    await_state(&sites[0], "caught_up", Some("eu-west"));
    sites[1].start();
    await_state(&sites[1], "standby", Some("eu-west"));
    write(&[&sites[0], &sites[1]], 5);
    eventually("the sites agree", 30, || {
        (sites[0].api().digest()? == sites[1].api().digest()?).then_some(())
    });
    await_state(&sites[0], "caught_up", Some("eu-west"));

    let changes = told(&sites[0].api());
    let unrivalled = changes.iter().filter(|change| change.key.starts_with("only-"));
    let wanted: BTreeSet<&str> = unrivalled.map(|change| change.dot.as_str()).collect();
    let messages = read(&broker, &name, &wanted);
    let fresh = fresh(&messages);
    assert_eq!(fresh.len(), messages.len(), "some changes arrived twice");
    check_order(&fresh);
    check_last_values(&messages, &sites[0].api().scan());
}

#[test]
#[ignore = "needs Kafka: scripts/test services"]
fn needs_kafka_the_successor_of_an_at_least_once_sink_notices_a_deleted_topic() {
    let (broker, topic) = (Broker::given(), format!("inherited-{}", std::process::id()));
    let sink = format!(
        "[[sinks]]\nname = \"out\"\ntree = \"t\"\ntype = \"kafka\"\nbrokers = \"{}\"\ntopic = \"{topic}\"\n\
         partitions = {PARTITIONS}\nconnect_timeout = \"2s\"\npartition_check = \"500ms\"\n",
        broker.address
    );
    let mut sites = [Server::new("eu-west"), Server::new("us-east")];
    configure(&sites, &sink, [Some("owner = \"eu-west\"\n"); 2]);
    sites.iter_mut().for_each(Server::start);
    // A standby that has passed its own writes has also stored the state with which the owner delivered them.
    let deliver_from = |standby: &Server, owner: &str, round: u32| {
        await_state(standby, "standby", Some(owner));
        write(&[standby], round);
        eventually("the standby has the owner's progress", 90, || {
            (sink_of(standby)["lag"]["entries"] == 0).then_some(())
        });
    };
    deliver_from(&sites[1], "eu-west", 0);
    take_over(&sites[1], "out", "eu-west");
    deliver_from(&sites[0], "us-east", 1);
    await_state(&sites[1], "caught_up", Some("us-east"));
    eventually("the sites agree", 30, || {
        (sites[0].api().digest()? == sites[1].api().digest()?).then_some(())
    });

    sites[1].kill();
    delete_topic(&broker, &topic);
    take_over(&sites[0], "out", "us-east");
    eventually("the successor misses the topic", 90, || {
        let sink = sink_of(&sites[0]);
        (sink["state"] == "halted" && sink["reason"].as_str()?.contains(&topic)).then_some(())
    });
    let (code, output) = sites[0].tidewire(&["sinks", "reset", "out", "--to", "beginning"]);
    assert_eq!(code, Some(0), "{output}");
    await_state(&sites[0], "caught_up", Some("eu-west"));
}
