//! Problems that outlast a restart: an open and an accepted finding in the registers of two trees, a backup that keeps
//! failing, and an acknowledged notice.
#![expect(clippy::disallowed_methods, reason = "damages the files of a real process")]

use serde_json::{Value, json};
use tidewire_core::meta::{MetaChange, MetaStore, RedbMeta};

use super::site::{BACKUPS, Site, TREES, list, select};
use super::{Workspace, assert_facts};
use crate::processes::eventually;
use crate::processes::redis_port::client::RespClient;

const FINDING: &str = "metadata.damaged_entry";
const FAILING_BACKUP: &str = "backup.failing";
const NOTICE: &str = "redis.keyspace_events_off";

/// The problems with this cause, without the fields that a later version may word differently.
fn problems(site: &Site, cause: &str) -> Vec<Value> {
    let status = site.get("/v1/status");
    let found = list(&status["problems"]).iter().filter(|problem| problem["cause"] == cause);
    found.map(|problem| select(problem, &["id", "kind", "subject"])).collect()
}

fn accept(site: &Site, problem: &Value) {
    site.run(&["problems", "accept", problem["id"].as_str().expect("an ID")]);
}

/// Causes the notice, for as long as the returned client is connected.
fn await_keyspace_events(site: &Site) -> RespClient {
    let mut client = site.redis();
    client.call("SUBSCRIBE __keyevent@0__:expired");
    client
}

/// Writes a metadata entry of each tree that the next start cannot decode.
fn damage_metadata(site: &Site) {
    let meta = RedbMeta::open(&site.folder.join("data/meta.redb")).expect("the site has stopped");
    let changes = TREES.map(|tree| MetaChange::put(format!("lone_parts/{tree}"), vec![0xff; 3]));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(meta.commit(changes.into())).expect("written");
}

pub(super) fn write(workspace: &Workspace) -> Value {
    let mut site = Site::new(workspace, "eu", "eu", BACKUPS);
    site.start();
    TREES.iter().for_each(|tree| site.put(tree, "kept", "1"));
    site.stop();
    damage_metadata(&site);
    site.start();
    let findings = eventually("both trees report the damage", 60, || {
        Some(problems(&site, FINDING)).filter(|findings| findings.len() == 2)
    });
    accept(&site, findings.iter().find(|finding| finding["subject"]["tree"] == "stock").expect("listed"));

    // The backup of another site is never replaced.
    let backup = site.folder.join("backups/daily");
    std::fs::create_dir_all(&backup).expect("created");
    std::fs::write(backup.join("BACKUP"), "cluster other\n").expect("written");
    for _ in 0..2 {
        assert_ne!(site.server.tidewire(&["backup", "daily"]).0, Some(0));
    }
    std::fs::remove_dir_all(backup).expect("removed");

    let subscriber = await_keyspace_events(&site);
    accept(&site, problems(&site, NOTICE).first().expect("the notice shows at once"));
    drop(subscriber);

    let (findings, backups) = (problems(&site, FINDING), problems(&site, FAILING_BACKUP));
    assert_eq!((findings.len(), backups.len()), (1, 1), "{findings:?} {backups:?}");
    let facts = json!({"site": site.facts(), "finding": findings[0], "backup": backups[0]});
    site.stop();
    facts
}

pub(super) fn resume(workspace: &Workspace, facts: &Value) {
    let mut site = Site::new(workspace, "eu", "eu", BACKUPS);
    site.start();
    assert_facts("site", &site.facts(), &facts["site"]);
    for (name, cause) in [("finding", FINDING), ("backup", FAILING_BACKUP)] {
        let listed = eventually(&format!("{cause} is reported"), 60, || {
            Some(problems(&site, cause)).filter(|listed| !listed.is_empty())
        });
        assert_eq!(listed.len(), 1, "{listed:?}");
        assert_facts(name, &listed[0], &facts[name]);
    }
    let subscriber = await_keyspace_events(&site);
    assert_eq!(problems(&site, NOTICE), [] as [Value; 0], "the notice was acknowledged");
    drop(subscriber);

    accept(&site, &facts["finding"]);
    site.run(&["backup", "daily"]);
    site.stop();
    site.start();
    assert_eq!([problems(&site, FINDING), problems(&site, FAILING_BACKUP)].concat(), [] as [Value; 0]);
}
