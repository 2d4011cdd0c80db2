//! A mailbox peer with `read_prefixes` finds no other key in its mailbox.

use super::{await_health, await_links, await_value, bundles, folder, peer, read_bundle, run, stop};
use crate::processes::server::Server;
use crate::processes::{TREE, eventually};

const RESTRICTION: &str = "read_prefixes = { t = [\"eu-\"] }\ncompression = \"none\"\n";

#[test]
fn the_bundles_for_a_restricted_peer_contain_no_other_key() {
    let [mut a, mut b] = ["a", "b"].map(Server::new);
    let mailbox = folder(a.dir(), "out");
    a.configure(&[], &(peer(&a, "b", &format!("type = \"dir\", send = {mailbox}")) + RESTRICTION));
    b.configure(&[], &peer(&b, "a", &format!("type = \"dir\", receive = {mailbox}")));
    b.hold(&["eu-"]);
    a.start();
    run(&a, "put t eu-deleted yes");
    assert!(a.api().deleted_range("a-secret", "z-secret"));
    run(&a, "put t us-secret yes");
    run(&a, "increment t secret-counter");
    run(&a, "put t eu-last yes");
    let is_in_a_bundle = |text: &str| {
        bundles(&a.dir().join("out")).iter().any(|bundle| read_bundle(&a, "b", bundle).contains(text))
    };
    eventually("the last write is in a bundle", 60, || is_in_a_bundle("eu-last").then_some(()));
    assert!(is_in_a_bundle("eu-deleted") && !is_in_a_bundle("secret"));

    // The receiver starts only now, because it deletes the bundles that it has applied.
    b.start();
    await_value(&b, TREE, "eu-last", "yes");
    assert_eq!(b.api().value("eu-deleted"), None);
}

#[test]
fn a_receipt_with_a_wider_interest_stops_the_bundles_until_the_peer_narrows_it() {
    let [mut a, mut b] = ["a", "b"].map(Server::new);
    let [ab, ba] = ["ab", "ba"].map(|name| folder(a.dir(), name));
    a.configure(&[], &(peer(&a, "b", &format!("type = \"dir\", send = {ab}, receive = {ba}")) + RESTRICTION));
    b.configure(
        &[],
        &(peer(&b, "a", &format!("type = \"dir\", send = {ba}, receive = {ab}")) + "forward = false\n"),
    );
    a.start();
    b.start();
    run(&a, "put t us-secret yes");
    run(&a, "put t eu-first yes");
    await_links(&a, "b", "send", "the interest is refused", |link| {
        link["state"] == "refused" && link["reason"].to_string().contains("may read only")
    });
    run(&a, "put t eu-second yes");
    assert_eq!(b.api().value("us-secret"), None);

    stop(&mut b);
    b.hold(&["eu-"]);
    b.start();
    await_value(&b, TREE, "eu-first", "yes");
    await_value(&b, TREE, "eu-second", "yes");
    await_health(&a);
    await_health(&b);
}
