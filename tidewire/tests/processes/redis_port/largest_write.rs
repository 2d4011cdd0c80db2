//! The largest write that a site accepts, which must reach every copy of the tree.

use super::add_redis_port;
use super::client::RespClient;
use crate::processes::server::Server;
use crate::processes::{eventually, random, versions};

/// Copies a list of random items in one write of nearly 24 MiB, and returns the digest of the tree.
pub(in crate::processes) fn write_largest(server: &Server, port: u16) -> (String, u64) {
    let (mut client, random) = (RespClient::connect(port), random("largest write"));
    eventually("lists can be written", 60, || (client.call("RPUSH list first") == ":1").then_some(()));
    let item = |_| (0..60).map(|_| format!("{:016x}", random.below(u64::MAX))).collect::<Vec<_>>().concat();
    let push = || format!("RPUSH list {}", (0..1_000).map(item).collect::<Vec<_>>().join(" "));
    for _ in 0..24 {
        assert!(client.call(&push()).starts_with(':'));
    }
    client.check(&[("COPY list copy REPLACE", ":1")]);
    assert_eq!(client.call(&push()), ":25001");
    client.check(&[("COPY list more REPLACE", "-ERR the write is over the limit of 25165824 bytes")]);
    server.api().digest().expect("a digest")
}

pub(in crate::processes) fn await_digest(server: &Server, digest: &(String, u64)) {
    eventually("the largest write arrives", 120, || (server.api().digest()? == *digest).then_some(()));
}

#[test]
fn the_largest_write_reaches_a_neighbouring_version_with_a_small_buffer_and_survives_a_crash() {
    let [mut a, mut b] = ["a", "b"].map(Server::new);
    a.configure(&[("b", b.replication_port())], "");
    b.configure(&[("a", a.replication_port())], "[log]\npending_bytes = \"1MiB\"");
    let port = add_redis_port(&a, "");
    a.start();
    versions::start(&mut b, &versions::other());
    let digest = write_largest(&a, port);
    await_digest(&b, &digest);
    a.kill();
    b.kill();
    versions::start(&mut b, &versions::other());
    await_digest(&b, &digest);
}
