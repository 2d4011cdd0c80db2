//! A mailbox shows no key or value without its secret, and a changed message is refused.

use std::path::Path;

use tidewire_mailbox::{BundleReader, Secret};

use super::{SECRET, await_value, folder, peer, run, stop};
use crate::processes::server::Server;
use crate::processes::{TREE, eventually};

const KEY: &str = "patient-7f3a9c";
const VALUE: &str = "diagnosis-41d8e2";

/// Sends a write and a seed through a mailbox. `stored` returns the messages as they lie there.
fn check_mail(
    settings: &str,
    kind: &str,
    address: &str,
    compression: &str,
    stored: impl Fn() -> Vec<Vec<u8>>,
) {
    let [mut a, mut b] = ["a", "b"].map(Server::new);
    let sending = peer(&a, "b", &format!("{kind}, send = {address}"));
    a.configure(&[], &format!("{settings}{sending}compression = {compression:?}\n"));
    b.configure(&[], &format!("{settings}{}", peer(&b, "a", &format!("{kind}, receive = {address}"))));
    // The error for an authentic part of a seed is the only one that names the seed.
    let read = |message: &[u8]| {
        let secret = Secret::new(SECRET.trim().as_bytes()).expect("a secret");
        match BundleReader::new(secret).read(message.to_vec()) {
            Ok(blocks) => Some(if blocks.is_empty() { "idle" } else { "writes" }),
            Err(error) => error.to_string().contains("part of a seed").then_some("seed"),
        }
    };
    let await_bundle = |contents: &str| {
        eventually(contents, 60, || stored().into_iter().find(|message| read(message) == Some(contents)))
    };
    let value = VALUE.repeat(20);
    a.start();
    run(&a, &format!("put t {KEY} {value}"));
    let writes = await_bundle("writes");
    run(&a, "peers resend b --from 0");
    let seed = await_bundle("seed");
    stop(&mut a);

    for message in stored() {
        assert!(message.starts_with(b"TWM2"));
        for text in [KEY, VALUE] {
            assert!(
                !message.windows(text.len()).any(|window| window == text.as_bytes()),
                "{text} is readable"
            );
        }
    }
    for message in [writes, seed] {
        for at in 0..message.len() {
            let mut changed = message.clone();
            changed[at] ^= 1 << (at % 8);
            assert_eq!(read(&changed), None, "byte {at} was changed");
        }
    }
    b.start();
    await_value(&b, TREE, KEY, &value);
}

/// Returns the contents of all messages below a folder.
fn files(folder: &Path) -> Vec<Vec<u8>> {
    let paths = std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let below = paths.filter(|path| path.is_dir()).flat_map(|path| files(&path));
    let is_in_channel = folder.extension().is_some_and(|extension| extension == "bundles");
    let own = super::messages(folder).into_iter().filter(|_| is_in_channel);
    below.chain(own.filter_map(|path| std::fs::read(path).ok())).collect()
}

#[test]
fn a_directory_shows_no_key_or_value() {
    for compression in ["none", "zstd"] {
        let disk = tempfile::tempdir().expect("a directory");
        check_mail("", "type = \"dir\"", &folder(disk.path(), "mail"), compression, || files(disk.path()));
    }
}

#[test]
fn a_store_shows_no_key_or_value() {
    for compression in ["none", "zstd"] {
        let disk = tempfile::tempdir().expect("a directory");
        let store = format!("[stores.shared]\ntype = \"dir\"\npath = {:?}\n", disk.path());
        check_mail(&store, "type = \"store\", store = \"shared\"", "\"mail\"", compression, || {
            files(disk.path())
        });
    }
}

#[cfg(feature = "kafka")]
#[test]
fn a_topic_shows_no_key_or_value() {
    use std::time::Duration;

    use rdkafka::consumer::{BaseConsumer, Consumer};
    use rdkafka::{ClientConfig, Message, Offset, TopicPartitionList};

    for compression in ["none", "zstd"] {
        let cluster = rdkafka::mocking::MockCluster::new(1).expect("a mock cluster");
        cluster.create_topic("mail", 1, 1).expect("created");
        let (brokers, timeout) = (cluster.bootstrap_servers(), Duration::from_secs(30));
        let stored = || {
            let mut config = ClientConfig::new();
            let consumer: BaseConsumer = config
                .set("bootstrap.servers", &brokers)
                .set("group.id", "test")
                .create()
                .expect("a consumer");
            let mut partitions = TopicPartitionList::new();
            partitions.add_partition_offset("mail", 0, Offset::Beginning).expect("added");
            consumer.assign(&partitions).expect("assigned");
            let (first, end) = consumer.fetch_watermarks("mail", 0, timeout).expect("the offsets");
            let next = |_| {
                let message = consumer.poll(timeout).expect("a message").expect("no error");
                assert!(
                    message.key().is_some_and(|key| key.starts_with(b"t.bundles/"))
                        && message.headers().is_none()
                );
                message.payload().expect("a payload").to_vec()
            };
            (first..end).map(next).collect()
        };
        check_mail("", &format!("type = \"kafka\", brokers = {brokers:?}"), "\"mail\"", compression, stored);
    }
}
