//! A server whose disk is full.
#![expect(clippy::disallowed_methods, reason = "fills and empties a real file system")]

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;
use tidewire_core::meta::{MetaChange, MetaStore, RedbMeta};

use super::eventually;
use super::server::Server;

/// Bytes of each value.
const VALUE: usize = 64 << 10;
/// What is removed to make room.
const BALLAST: usize = 4 << 20;

/// Why there can be no small file system here, if there cannot. It is mounted in a namespace of the process alone, so that
/// nothing is left behind however the test ends.
fn impossible(dir: &Path) -> Option<String> {
    let mut command = Command::new("unshare");
    command.args(["--mount", "mount", "-t", "tmpfs", "-o", "size=64k", "tidewire"]).arg(dir);
    match command.stdin(Stdio::null()).output() {
        Ok(output) if output.status.success() => None,
        Ok(output) => Some(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
        Err(error) => Some(error.to_string()),
    }
}

#[test]
fn a_full_disk_refuses_writes_until_there_is_room_and_reads_go_on() {
    let mut server = Server::new("a");
    std::fs::create_dir_all(server.data_dir()).expect("created");
    if let Some(reason) = impossible(&server.data_dir()) {
        println!("skipped: no small file system can be mounted here: {reason}");
        return;
    }
    let script = "mount -t tmpfs -o size=16m tidewire \"$1\" && head -c \"$4\" /dev/zero > \"$1/ballast\" \
                  && exec \"$2\" serve -c \"$3\"";
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", script, "sh"]);
    command.arg(server.data_dir()).arg(env!("CARGO_BIN_EXE_tidewire")).arg(server.config());
    command.arg(BALLAST.to_string());
    server.start_with(command);

    let (api, value) = (server.api(), vec![b'v'; VALUE]);
    let mut refused = None;
    for number in 0..400 {
        let (status, body) = api.put(&format!("key-{number}"), &value).expect("an answer");
        if status != 200 {
            refused = Some((number, status, body));
            break;
        }
    }
    let (number, status, body) = refused.expect("16 MiB do not hold 25 MiB");
    let error: Value = serde_json::from_str(&body).expect("json");
    assert_eq!((status, &error["error"]["kind"]), (503, &Value::from("unavailable")), "{body}");
    assert!(error["error"]["message"].as_str().expect("a message").contains("full"), "{body}");
    assert!(number > 10, "only {number} writes fit");
    assert_eq!(api.value("key-0").map(|found| found.len()), Some(VALUE), "reads go on");
    assert_eq!(
        api.get(&format!("key-{number}")).expect("an answer").0,
        404,
        "the refused write did not happen"
    );

    // The process sees a file system that this one does not; the way there is through its root.
    let seen = format!("/proc/{}/root{}/ballast", server.pid(), server.data_dir().display());
    std::fs::remove_file(&seen).expect("the ballast is there");
    eventually("a write is taken again", 30, || api.wrote("after", "room").then_some(()));
    assert_eq!(api.value("after").as_deref(), Some("room"));
    assert_eq!(api.value("key-0").map(|found| found.len()), Some(VALUE));
    println!("full after {number} writes of {VALUE} bytes");
}

#[test]
fn a_tree_on_another_volume_has_a_reserve_of_its_own() {
    let mut server = Server::new("a");
    let (data, other) = (server.data_dir(), server.data_dir().with_file_name("other"));
    for dir in [&data, &other] {
        std::fs::create_dir_all(dir).expect("created");
    }
    if let Some(reason) = impossible(&data) {
        println!("skipped: no small file system can be mounted here: {reason}");
        return;
    }
    let script = "mount -t tmpfs -o size=10m tidewire \"$1\" && mount -t tmpfs -o size=50m tidewire \"$4\" \
                  && mkdir \"$1/trees\" && ln -s \"$4\" \"$1/trees/t\" && exec \"$2\" serve -c \"$3\"";
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", script, "sh"]);
    command.arg(data).arg(env!("CARGO_BIN_EXE_tidewire")).arg(server.config()).arg(other);
    server.start_with(command);

    // Each value has its own noise, so that snapshots cannot be compressed.
    let (api, random) = (server.api(), tidewire_core::random::Random::from_seed(1));
    let refusal = (0..200).find_map(|number| {
        let value: Vec<u8> = (0..VALUE / 2).flat_map(|_| random.next_u64().to_le_bytes()).collect();
        let (status, body) = api.put(&format!("key-{number}"), &value).expect("an answer");
        (status != 200).then_some((number, body))
    });
    let (number, body) = refusal.expect("50 MiB of values leave no reserve");
    assert!(number > 48, "only {number} values of 256 KiB fit: {body}");
    assert!(body.contains("nearly full"), "{body}");
}

#[tokio::test]
async fn the_metadata_recovers_from_a_failed_write_without_room_for_a_copy() {
    let dir = tempfile::tempdir().expect("a directory");
    if let Some(reason) = impossible(dir.path()) {
        println!("skipped: no small file system can be mounted here: {reason}");
        return;
    }
    // The mount lasts until this process reads the end of its input.
    let mut command = Command::new("unshare");
    let script = "mount -t tmpfs -o size=2m tidewire \"$1\" && touch \"$1/ballast\" && exec cat";
    command.args(["--mount", "sh", "-c", script, "sh"]).arg(dir.path()).stdin(Stdio::piped());
    let mut holder = command.spawn().expect("started");
    let mounted = PathBuf::from(format!("/proc/{}/root{}", holder.id(), dir.path().display()));
    eventually("the file system is mounted", 30, || mounted.join("ballast").exists().then_some(()));

    let store = RedbMeta::open(&mounted.join("meta.redb")).expect("opens");
    let put = async |bytes: usize| store.commit(vec![MetaChange::put("key", vec![7; bytes])]).await;
    for _ in 0..10 {
        put(1).await.expect("stored");
    }
    std::fs::write(mounted.join("ballast"), vec![1; 2 << 20]).expect_err("it fills the disk");
    put(100_000).await.expect_err("it does not fit");
    assert_eq!(store.get("key").await.expect("read").map(|value| value.len()), Some(1));
    put(2).await.expect("it fits into the pages that the file has");
    assert!(!mounted.join("meta.redb.new").exists());
    drop(holder.stdin.take());
    holder.wait().expect("it ends");
}
