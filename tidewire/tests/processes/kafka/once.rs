//! A sink that delivers exactly once: a program that reads committed messages sees each change once, in the order of its
//! key, and a table that it makes of them is the tree.

use std::collections::{BTreeMap, BTreeSet};

use rustix::process::{Pid, Signal, kill_process};
use tidewire_core::random::Random;

use super::super::relay::Relay;
use super::super::server::Server;
use super::super::{eventually, now, pause, random, sized};
use super::broker::Broker;
use super::topic::{Message, read_in_java};
use super::{
    BATCH, KEYS, PARTITIONS, RANGE, Told, await_delivery, check_last_values, check_order, fresh, key,
    operations, read, told,
};

/// What happens to the server, or to the broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Trouble {
    Kill,
    Pause,
    Cut,
    KillBroker,
}

/// Kills, pauses and cuts, at random.
struct Troubles<'a> {
    random: &'a Random,
    broker: &'a Broker,
    relay: &'a Relay,
    count: usize,
}

impl Troubles<'_> {
    /// One in twenty is the broker's, and the first twelve have one.
    fn next(&mut self, server: &mut Server) -> Trouble {
        self.count += 1;
        let trouble = match self.count % 20 {
            6 => Trouble::KillBroker,
            _ => [Trouble::Kill, Trouble::Kill, Trouble::Pause, Trouble::Cut][self.below(4)],
        };
        match trouble {
            Trouble::Kill => {
                server.kill();
                server.start();
            }
            Trouble::Pause => {
                let pid = Pid::from_raw(i32::try_from(server.pid()).expect("a number of a process"));
                let tell = |signal| kill_process(pid.expect("not 0"), signal).expect("a child of ours");
                tell(Signal::STOP);
                // Now and then for longer than a transaction may stay open.
                pause(if self.below(10) == 0 { 17_000 } else { self.random.below(1_000) });
                tell(Signal::CONT);
            }
            Trouble::Cut => self.relay.cut(self.random.below(1_000)),
            Trouble::KillBroker => {
                self.broker.kill();
                self.broker.restart();
            }
        }
        trouble
    }

    fn below(&self, end: u64) -> usize {
        usize::try_from(self.random.below(end)).expect("small")
    }
}

/// Writes batches until all troubles are over.
fn write_meanwhile(server: &mut Server, troubles: &mut Troubles<'_>, count: usize) {
    let random = random("exactly once");
    // The number of batches depends on the machine's speed, so it must not change the other choices.
    let lifetimes = random.fork();
    let (mut batch, mut seen) = (0, BTreeMap::<Trouble, usize>::new());
    for _ in 0..count {
        // The sink stores its position once a second: some lives end before that, others behind it.
        let next = now() + std::time::Duration::from_millis(200 + lifetimes.below(1_500));
        while now() < next {
            let operations = operations(batch, random.below(KEYS));
            let api = server.api();
            eventually("a batch is acknowledged", 60, || api.wrote_operations(&operations).then_some(()));
            if batch % 5 == 4 {
                let from = random.below(KEYS - RANGE);
                let (from, to) = (key(from), key(from + RANGE));
                eventually("a range delete", 60, || api.deleted_range(&from, &to).then_some(()));
            }
            batch += 1;
            pause(20);
        }
        *seen.entry(troubles.next(server)).or_default() += 1;
    }
    println!("{} changes, {seen:?}", batch * BATCH);
}

#[test]
#[ignore = "needs Kafka: scripts/test services"]
fn needs_kafka_each_change_arrives_once_whatever_fails() {
    let (broker, random) = (Broker::start(), random("troubles"));
    let relay = Relay::to(&broker.dir);
    let name = format!("once-{}", std::process::id());
    let mut server = Server::new("eu-west");
    let sink = format!(
        "[[sinks]]\nname = \"to-kafka\"\ntree = \"t\"\ntype = \"kafka\"\nbrokers = \"{}\"\ntopic = \"{name}\"\n\
         partitions = {PARTITIONS}\ndelivery = \"exactly_once\"\nprogress_topic = \"{name}.{{sink}}\"\n",
        relay.address
    );
    server.configure(&[], &sink);
    server.start();
    let mut troubles = Troubles { random: &random, broker: &broker, relay: &relay, count: 0 };
    write_meanwhile(&mut server, &mut troubles, sized(12, 200));

    let told = told(&server.api());
    let of_keys = told.iter().filter(|change| change.op != "delete_range");
    let wanted: BTreeSet<&str> = of_keys.map(|change: &Told| change.dot.as_str()).collect();
    let (tree, begun) = (server.api().scan(), now());
    await_delivery(&server);
    let count = check_once(&read(&broker, &name, &wanted), &wanted, &tree);
    println!("all {count} messages are there after {:?}", begun.elapsed());
    check_once(&read_in_java(&broker, &name, count), &wanted, &tree);
    println!("and a consumer in Java has them after {:?}", begun.elapsed());
}

/// Every change is there once, in the order of its key, and the last ones make the tree. Answers how many messages there are.
fn check_once(messages: &[Message], wanted: &BTreeSet<&str>, tree: &BTreeMap<String, String>) -> usize {
    let seen: BTreeSet<&str> = messages.iter().map(|message| message.headers["tw-dot"].as_str()).collect();
    let missing = wanted.difference(&seen).next();
    assert!(missing.is_none(), "{missing:?} is missing among {} messages", messages.len());
    let fresh = fresh(messages);
    let repeat = messages.iter().zip(&fresh).find(|(message, fresh)| !std::ptr::eq(*message, **fresh));
    assert!(messages.len() == fresh.len(), "{} repeats, {repeat:?}", messages.len() - fresh.len());
    check_order(&fresh);
    check_last_values(messages, tree);
    messages.len()
}
