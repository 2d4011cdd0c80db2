//! Mistakes in the files of nodes are reported with the setting that is wrong.

use super::exchange::call;
use super::{SharedStore, await_log, edit, start_cluster, with_config};
use crate::processes::eventually;
use crate::processes::server::Server;

fn await_output(node: &Server, args: &[&str], text: &str) {
    eventually(text, 30, || node.tidewire(args).1.contains(text).then_some(()));
}

#[test]
fn a_copied_url_or_name_shows_in_health_and_prevents_a_handover() {
    let store = SharedStore::new();
    let [a, b, twin] = ["a", "b", "a"].map(|name| store.node("eu", name, ""));
    let url = |node: &Server| format!("url = \"http://127.0.0.1:{}\"", node.http_port());
    edit(&b, &url(&b), &url(&a));
    let [a, _b, twin] = start_cluster([a, b, twin]);
    await_output(&a, &["status"], "standby b has the same site.url");
    await_output(&a, &["status"], "standby a has the same site.node");
    await_log(&twin, "has the same site.node", 1);
    let (_, list) = a.tidewire(&["nodes", "list"]);
    assert!(
        list.contains("duplicate site.url") && list.matches(env!("CARGO_PKG_VERSION")).count() == 3,
        "{list}"
    );
    let (code, output) = a.tidewire(&["nodes", "handover", "--to", "b"]);
    assert!(code != Some(0) && output.contains("same site.url"), "{output}");
}

#[test]
fn a_missing_cluster_is_reported_until_it_exists() {
    let store = SharedStore::new();
    let [one] = start_cluster([store.node("one", "a", "clusters = ['two']")]);
    await_output(&one, &["status"], "the cluster two in site.clusters does not exist");
    call(&one, "PUT /v1/trees/events/keys/k", &[], "v").check(404, "two in site.clusters");
    let two = store.node("two", "a", "");
    edit(&two, "name = \"t\"", "name = \"events\"");
    let _two = start_cluster([two]);
    call(&one, "PUT /v1/trees/events/keys/k", &[], "v").check(200, "@two");
    await_output(&one, &["status"], "health ok");
}

#[test]
fn serve_creates_nothing_at_a_mistyped_path() {
    let store = SharedStore::new();
    let (node, typo) = (store.node("eu", "a", ""), store.0.path().join("typo"));
    edit(&node, &format!("{:?}", store.0.path()), &format!("{typo:?}"));
    assert_eq!(with_config(&node, &["config", "check"]).0, Some(0));
    let (_, output) = with_config(&node, &["serve"]);
    assert!(output.contains("there is no site") && !output.contains("standing by"), "{output}");
    assert!(!typo.exists());
}

#[test]
fn stores_check_says_that_separate_checkpoints_must_survive_a_region_too() {
    let (store, files) = (SharedStore::new(), SharedStore::new());
    let section = format!("[stores.bulk]\ntype = \"dir\"\npath = {:?}\n", files.0.path());
    for (setting, checked) in [("bulk", "shared"), ("bulk", "bulk"), ("shared", "shared")] {
        let node = store.node("eu", "a", &format!("files = \"{setting}\"\n{section}"));
        let (code, output) = with_config(&node, &["stores", "check", checked]);
        assert_eq!((code, output.contains("site.files")), (Some(0), setting == "bulk"), "{output}");
    }
}
