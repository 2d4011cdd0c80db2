//! A one-way mailbox whose files are carried by hand: in the wrong order, incomplete, or not at all.

use std::path::{Path, PathBuf};

use super::{
    await_health, await_links, await_reason, await_value, bundles, folder, peer, read_bundle, refuse, run,
};
use crate::processes::server::Server;
use crate::processes::{TREE, eventually};

/// Writes a key, waits until it is in a bundle, and returns the path of that bundle.
fn write(sender: &Server, key: &str) -> PathBuf {
    run(sender, &format!("put t {key} yes"));
    let has_key = |path: &PathBuf| read_bundle(sender, "c", path).contains(key);
    eventually("the write is in a bundle", 60, || {
        bundles(&sender.dir().join("out")).into_iter().rfind(has_key)
    })
}

/// Copies the sender's bundles to the receiver, newest first. `change` can damage or drop each file.
fn carry(sender: &Server, receiver: &Server, change: impl Fn(&Path, Vec<u8>) -> Option<Vec<u8>>) {
    let (folder, temporary) = (receiver.dir().join("in/t.bundles"), receiver.dir().join("in/copying"));
    std::fs::create_dir_all(&folder).expect("created");
    for path in bundles(&sender.dir().join("out")).iter().rev() {
        if let Some(bytes) = std::fs::read(path).ok().and_then(|bytes| change(path, bytes)) {
            std::fs::write(&temporary, bytes).expect("written");
            std::fs::rename(&temporary, folder.join(path.file_name().expect("a name"))).expect("renamed");
        }
    }
}

fn number(bundle: &Path) -> u64 {
    bundle.to_str().and_then(|path| path.rsplit_once('-')?.1.parse().ok()).expect("a number")
}

fn await_problem(receiver: &Server, problem: &str, bundle: &Path) {
    await_links(receiver, "a", "receive", problem, |link| {
        link["mailbox"]["problem"] == problem && link["mailbox"]["problem_bundle"] == number(bundle)
    });
}

#[test]
fn damaged_and_missing_bundles_are_named_and_a_resend_fills_the_gap() {
    let [mut a, mut c] = ["a", "c"].map(Server::new);
    a.configure(&[], &peer(&a, "c", &format!("type = \"dir\", send = {}", folder(a.dir(), "out"))));
    c.configure(&[], &peer(&c, "a", &format!("type = \"dir\", receive = {}", folder(c.dir(), "in"))));
    a.start();
    c.start();
    write(&a, "first-key");
    let damaged = write(&a, "second-key");
    write(&a, "third-key");

    carry(&a, &c, |path, bytes| {
        Some(if path == damaged { bytes[..bytes.len() - 9].to_vec() } else { bytes })
    });
    await_problem(&c, "truncated", &damaged);
    carry(&a, &c, |path, mut bytes| {
        let index = bytes.len() - 40;
        bytes[index] ^= u8::from(path == damaged);
        Some(bytes)
    });
    await_problem(&c, "altered", &damaged);
    await_reason(&c, &format!("undle {}", number(&damaged)));
    await_value(&c, TREE, "first-key", "yes");
    assert_eq!(run(&c, "scan t"), "first-key\tyes", "nothing after the damage is applied");
    c.await_metric("tidewire_mailbox_blocked", 1);
    carry(&a, &c, |_, bytes| Some(bytes));
    await_value(&c, TREE, "third-key", "yes");
    await_links(&c, "a", "receive", "the damage is remembered", |link| {
        link["mailbox"]["last_rejected"].to_string().contains(&format!("undle {}", number(&damaged)))
    });

    let lost = write(&a, "fourth-key");
    write(&a, "fifth-key");
    let without_lost = |path: &Path, bytes| (path != lost).then_some(bytes);
    carry(&a, &c, without_lost);
    await_problem(&c, "missing", &lost);
    assert_eq!(c.api().value("fifth-key"), None);
    refuse(&c, &["peers", "resend", "a", "--from", "1"], "on the sending site");
    refuse(&a, &["peers", "resend", "c", "--from", "100000"], "100000");
    run(&a, &format!("peers resend c --from {}", number(&lost)));
    eventually("the gap is filled", 60, || {
        carry(&a, &c, without_lost);
        c.api().value("fifth-key")
    });
    assert_eq!(c.api().digest(), a.api().digest());
    await_health(&c);
    await_health(&a);
    assert!(a.api().counter("tidewire_mailbox_bundles_total") > Some(4.0));
    demand_readable(&a, &lost);
}

#[test]
fn a_repeated_bundle_is_named_and_counted() {
    let [mut a, mut c] = ["a", "c"].map(Server::new);
    a.configure(&[], &peer(&a, "c", &format!("type = \"dir\", send = {}", folder(a.dir(), "out"))));
    c.configure(&[], &peer(&c, "a", &format!("type = \"dir\", receive = {}", folder(c.dir(), "in"))));
    a.start();
    c.start();
    let first = write(&a, "first-key");
    write(&a, "second-key");
    carry(&a, &c, |_, bytes| Some(bytes));
    await_value(&c, TREE, "second-key", "yes");
    eventually("the applied bundles are removed", 60, || {
        (bundles(&c.dir().join("in")).len() == 1).then_some(())
    });
    let before = c.api().counter("tidewire_mailbox_repeated_total").expect("it exists from the start");

    carry(&a, &c, |path, bytes| (path == first).then_some(bytes));
    await_links(&c, "a", "receive", "the repeated bundle is named", |link| {
        link["mailbox"]["last_repeated"] == number(&first)
            && link["mailbox"]["repeated"].as_f64() > Some(before)
    });
    eventually("the repeated bundle is counted", 60, || {
        (c.api().counter("tidewire_mailbox_repeated_total") > Some(before)).then_some(())
    });
    await_health(&c);
    assert!(run(&c, "status").contains(&format!("last repeated {}", number(&first))));
}

#[test]
fn a_missing_disk_is_shown_and_its_writes_follow_when_it_returns() {
    let [mut a, mut c] = ["a", "c"].map(Server::new);
    let disk = a.dir().join("disk");
    a.configure(&[], &peer(&a, "c", &format!("type = \"dir\", send = {disk:?}")));
    c.configure(&[], &peer(&c, "a", &format!("type = \"dir\", receive = {disk:?}")));
    a.start();
    c.start();
    run(&a, "put t key value");
    await_links(&a, "c", "send", "the disk is missed", |link| {
        link["mailbox"]["problem"] == "unavailable" && link["reason"].to_string().contains("mount its disk")
    });
    std::fs::create_dir(disk).expect("created");
    await_value(&c, TREE, "key", "value");
}

/// Checks that `peers read-bundles` prints the one write in a bundle, and only with the right secret.
fn demand_readable(sender: &Server, bundle: &Path) {
    let read = |secret: &Path| {
        let mut command = sender.command();
        command.args(["peers", "read-bundles", "--secret-file"]).arg(secret).arg(bundle);
        command.output().expect("it runs")
    };
    let line: serde_json::Value =
        serde_json::from_slice(&read(&sender.dir().join("c.secret")).stdout).expect("one line of JSON");
    assert!(line["op"] == "set" && line["key"] == "fourth-key" && line["value"] == "yes", "{line}");
    let refused = read(&sender.config());
    assert!(
        !refused.status.success() && String::from_utf8_lossy(&refused.stderr).contains("different secrets")
    );
}
