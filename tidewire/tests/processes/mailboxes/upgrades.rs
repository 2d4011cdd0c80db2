//! Sites that share only a mailbox are upgraded from the binary in `TIDEWIRE_OTHER`, which may be unable to read
//! encrypted mail.

use std::path::{Path, PathBuf};

use super::{await_health, await_links, await_value, bundles, folder, messages, peer, run, stop};
use crate::processes::load::Stream;
use crate::processes::server::Server;
use crate::processes::versions::{OWN, other, start};
use crate::processes::{TREE, eventually, random};

/// Returns two sites with a mailbox in each direction. Each keeps its outbox in its folder `out`.
fn sites() -> [Server; 2] {
    let [a, b] = ["a", "b"].map(Server::new);
    for (site, other) in [(&a, &b), (&b, &a)] {
        let [send, receive] = [site, other].map(|writer| folder(writer.dir(), "out"));
        let place = format!("type = \"dir\", send = {send}, receive = {receive}");
        site.configure(&[], &peer(site, other.id(), &place));
    }
    [a, b]
}

/// Runs `change` while both sites take writes, and checks that both end with all acknowledged ones.
fn under_load(sites: &mut [Server; 2], stream: &Stream, change: impl FnOnce(&mut [Server; 2])) {
    let await_writes = || {
        let enough = stream.count() + 200;
        eventually("writes are acknowledged", 60, || (stream.count() >= enough).then_some(()));
    };
    std::thread::scope(|scope| {
        sites.iter().for_each(|site| drop(stream.start(scope, site)));
        await_writes();
        change(sites);
        await_writes();
        stream.stop();
    });
    eventually("both hold the same", 60, || {
        (sites[0].api().digest()? == sites[1].api().digest()?).then_some(())
    });
    sites.iter().for_each(|site| stream.assert_kept(site));
}

fn is_encrypted(message: &Path) -> bool {
    std::fs::read(message).is_ok_and(|bytes| bytes.starts_with(b"TWM2"))
}

/// Returns whether the newest message in a channel of an outbox is encrypted.
fn is_newest_encrypted(outbox: &Path, channel: &str) -> bool {
    messages(&outbox.join(channel)).last().is_some_and(|message| is_encrypted(message))
}

/// Checks that a write of each site travels in an encrypted bundle, and is confirmed by an encrypted receipt.
fn check_mail_is_encrypted(sites: &[Server; 2], key: &str) {
    for site in sites {
        run(site, &format!("put t {key}-{} yes --replicas 2 --wait 60s", site.id()));
    }
    for site in sites {
        for channel in ["t.bundles", "t.receipts"] {
            eventually(&format!("{} encrypts {channel}", site.id()), 60, || {
                is_newest_encrypted(&site.dir().join("out"), channel).then_some(())
            });
        }
        await_health(site);
    }
}

#[test]
fn mailbox_peers_are_upgraded_under_load_in_either_order_and_end_with_encrypted_mail() {
    let (old, new, random) = (other(), PathBuf::from(OWN), random("mailbox upgrades"));
    for (first, second) in [(0, 1), (1, 0)] {
        let (mut sites, stream) = (sites(), Stream::default());
        sites.iter_mut().for_each(|site| start(site, &old));
        let switch = |sites: &mut [Server; 2], at: usize, binary: &PathBuf| {
            under_load(sites, &stream, |sites| {
                if random.chance(0.5) {
                    stop(&mut sites[at]);
                } else {
                    sites[at].kill();
                }
                start(&mut sites[at], binary);
            });
        };
        switch(&mut sites, first, &new);
        switch(&mut sites, second, &new);
        check_mail_is_encrypted(&sites, "upgraded");
        // The site that goes back finds encrypted mail in its inbox.
        switch(&mut sites, first, &old);
        sites.iter().for_each(await_health);
        switch(&mut sites, first, &new);
        check_mail_is_encrypted(&sites, "upgraded-again");
        println!("{} writes acknowledged, all kept on both", stream.count());
    }
}

#[test]
fn mailbox_peers_are_upgraded_after_a_new_site_has_written_to_an_older_one() {
    let [mut new, mut old] = sites();
    new.start();
    run(&new, "put t early yes");
    stop(&mut new);
    assert!(is_newest_encrypted(&new.dir().join("out"), "t.bundles"));
    start(&mut old, &other());
    run(&old, "put t old yes");
    new.start();
    await_value(&old, TREE, "early", "yes");
    await_value(&new, TREE, "old", "yes");
    await_health(&old);
    stop(&mut old);
    old.start();
    check_mail_is_encrypted(&[new, old], "upgraded");
}

#[test]
fn mailbox_peers_are_upgraded_without_loss_if_a_one_way_sender_goes_first() {
    let [mut sender, mut receiver] = ["a", "b"].map(Server::new);
    let (mailbox, outbox) = (folder(sender.dir(), "out"), sender.dir().join("out"));
    sender.configure(&[], &peer(&sender, "b", &format!("type = \"dir\", send = {mailbox}")));
    receiver.configure(&[], &peer(&receiver, "a", &format!("type = \"dir\", receive = {mailbox}")));
    start(&mut sender, &other());
    start(&mut receiver, &other());
    run(&sender, "put t before yes");
    await_value(&receiver, TREE, "before", "yes");
    stop(&mut sender);
    stop(&mut receiver);
    sender.start();
    run(&sender, "put t after yes");
    stop(&mut sender);
    assert!(is_newest_encrypted(&outbox, "t.bundles"));

    let encrypted: Vec<_> = bundles(&outbox).into_iter().filter(|bundle| is_encrypted(bundle)).collect();
    start(&mut receiver, &other());
    await_links(&receiver, "a", "receive", "the bundles are applied or refused", |link| {
        link["mailbox"]["problem"] == "unsupported" || receiver.api().value("after").is_some()
    });
    let is_applied = receiver.api().value("after").is_some();
    stop(&mut receiver);
    assert!(is_applied || encrypted.iter().all(|bundle| bundle.exists()), "a bundle was removed unread");
    receiver.start();
    await_value(&receiver, TREE, "after", "yes");
    await_health(&receiver);
}
