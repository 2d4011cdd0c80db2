//! Batches across trees in the sinks and change streams of real servers, and after an older copy was restored.
#![expect(clippy::disallowed_methods, reason = "reads the file of a real sink and replaces a real directory")]

use serde_json::{Value, json};

use super::copies::copy;
use super::server::Server;
use super::{TREE, eventually};

/// Sets `key` in both trees in one batch, and returns its version.
fn write_both(server: &Server, key: &str) -> String {
    let part = json!({"ops": [{"op": "set", "key": key, "value": "v"}]});
    let body = json!({"trees": {TREE: part, "stock": part}}).to_string();
    let answer = eventually("the batch is accepted", 30, || {
        let (status, answer) = server.api().post("/v1/batch", &[], &body);
        (status == 200).then_some(answer)
    });
    let answer: Value = serde_json::from_str(&answer).expect("JSON");
    answer["trees"]["stock"]["version"].as_str().expect("a version").to_owned()
}

fn await_both(server: &Server, key: &str) {
    eventually(key, 60, || server.api().value(key).and(server.api().on("stock").value(key)));
}

#[test]
fn readers_can_join_the_parts_and_the_repair_of_a_copy_names_the_batches_that_it_splits() {
    let [mut a, mut b] = ["a", "b"].map(Server::new);
    let (stock, file) = ("[[trees]]\nname = \"stock\"\n", b.dir().join("out.jsonl"));
    let sink = format!(
        "{stock}[[sinks]]\nname = \"out\"\ntree = \"stock\"\ntype = \"jsonl\"\npath = \"{}\"\nkey_prefixes = [\"first\"]\n",
        file.display()
    );
    a.configure(&[("b", b.replication_port())], stock);
    b.configure(&[("a", a.replication_port())], &sink);
    b.start();
    a.start();
    let first = write_both(&a, "first");
    await_both(&b, "first");
    let tx = json!({"id": first, "total": 1, "index": 1, "trees": ["stock", TREE]});
    let line: Value =
        eventually("the sink's line", 30, || serde_json::from_slice(&std::fs::read(&file).ok()?).ok());
    assert_eq!([&line["tx"], &b.api().all_changes()[0]["tx"]], [&tx; 2]);

    a.terminate();
    assert_eq!(a.ended(20).code(), Some(0));
    let kept = tempfile::tempdir().expect("a directory");
    copy(&a.data_dir(), kept.path());
    a.start();
    let lost = write_both(&a, "lost");
    await_both(&b, "lost");
    a.kill();
    b.kill();
    std::fs::remove_dir_all(a.data_dir()).expect("removed");
    copy(kept.path(), &a.data_dir());
    a.start();
    // The copy stamps its writes above its stored ceiling, which may be below the lost batch.
    let hlc = |version: &str| version.trim_end_matches("@a").parse::<u64>().expect("an HLC");
    let repeated =
        eventually("a newer batch", 30, || Some(write_both(&a, "copy")).filter(|new| hlc(new) > hlc(&lost)));
    let (code, output) = a.tidewire(&["peers", "reseed", "b"]);
    assert_eq!(code, Some(0), "{output}");
    b.start();
    await_both(&a, "lost");
    let log = a.log();
    // A link that was refused before the seed is retried only after 30 seconds, or after a restart.
    a.kill();
    a.start();
    await_both(&b, "copy");
    let count = |text: &str, version: &str| {
        log.lines().filter(|line| line.contains(text) && line.contains(version)).count()
    };
    assert_eq!(count("brings back this site's lost writes", &lost), 2, "{log}");
    assert_eq!(count("is repeated as separate writes", &repeated), 2, "{log}");
    assert_eq!(count("is repeated as separate writes", &first), 0, "{log}");
}
