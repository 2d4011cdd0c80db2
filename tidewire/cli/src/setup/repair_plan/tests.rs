//! The rules of `doctor --fix`, as tables.
//!
//! A case describes the sites of a profile as `NAME: REPORT / FILE`, separated by semicolons. A name that ends in `!` is
//! marked as retired. Reports and files consist of these words:
//!
//! | Word | Meaning |
//! |---|---|
//! | `b`, `down=b`, `new=b` | An added peer that is connected, was connected, or has never been |
//! | `limited=b`, `relayed=b`, `mailbox=b`, `sealed=b`, `retired=b` | Other peers |
//! | `tree=t`, `narrow=t`, `split=t`, `deleted=t` | A tree, one with an `interest` or other partitions, and a deleted one |
//! | `silent` | The site does not answer |

use serde_json::{Value, json};
use tidewire_cluster::config::MailboxConfig;
use tidewire_cluster::internal::Members;
use tidewire_cluster::terminal::CommandFailure;

use super::*;
use crate::client::{Client, Connection, Profile, ProfileSite};
use crate::setup::member_files::SiteFiles;
use crate::setup::member_findings;

const URL: &str = "http://127.0.0.1:1";

fn words(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.split_whitespace().map(|word| word.split_once('=').unwrap_or(("up", word)))
}

fn members(text: &str) -> Members {
    let mut members = Members::default();
    for (kind, name) in words(text) {
        let (peer, tree) = (Peer::new(name, URL), TreeConfig::new(name));
        match kind {
            "tree" => members.trees.push(tree),
            "narrow" => members.trees.push(TreeConfig { interest: vec!["eu/".into()], ..tree }),
            "split" => members.trees.push(TreeConfig { partitions: 7, ..tree }),
            "deleted" => {}
            "retired" => members.retired.push(name.into()),
            "limited" => members.peers.push(Peer { accept_forwarded: false, ..peer }),
            "relayed" => members.peers.push(peer.forward(true)),
            "mailbox" => members.peers.push(Peer::by_mailbox(name, MailboxConfig::new("dir"))),
            _ => members.peers.push(peer),
        }
    }
    members
}

fn report(site: ProfileSite, text: &str) -> SiteReport {
    let Members { retired, peers, trees, .. } = members(text);
    let names = |wanted: &str| -> Vec<String> {
        words(text).filter(|(kind, _)| *kind == wanted).map(|(_, name)| name.to_owned()).collect()
    };
    let lag = json!({"entries": 0, "bytes": 0, "seconds": 0});
    let link = |id| json!({"id": id, "tree": "t", "direction": "send", "state": "caught_up", "lag": lag});
    let member = |peer: &Peer| {
        let sealed = names("sealed").contains(&peer.id);
        json!({"id": peer.id, "source": "kept", "paused": false, "sealed": sealed, "peer": peer})
    };
    let retirement = |id| json!({"id": id, "by": "a", "heir": "a", "stage": "complete"});
    let joined = peers.iter().map(|peer| peer.id.clone()).filter(|id| !names("new").contains(id));
    let json = json!({
        "cluster": site.name, "version": "", "boot": "", "uptime_seconds": 0, "trees": [], "sinks": [],
        "listen": {"http": "127.0.0.1:1", "replication": "127.0.0.1:1"}, "health": {"state": "ok", "reasons": []},
        "peers": Value::from_iter(names("up").into_iter().map(link)),
        "members": Value::from_iter(peers.iter().map(member)),
        "retirements": Value::from_iter(retired.into_iter().map(retirement)),
        "joined_peers": Value::from_iter(joined),
    });
    let tree =
        |tree: &TreeConfig| json!({"name": tree.name, "source": "kept", "open": true, "settings": tree});
    SiteReport {
        site,
        client: Client::new(&Connection { url: Some(URL.into()), ..Connection::default() })
            .expect("an address"),
        status: serde_json::from_value(json.clone()).expect("a status"),
        json,
        trees: serde_json::from_value(trees.iter().map(tree).collect()).expect("trees"),
        deleted_trees: names("deleted"),
        named_trees: Vec::new(),
        added_sinks: Vec::new(),
        clock_offset_ms: None,
    }
}

/// Compares what `describe` says about the plan of each case, and checks that completing a folder twice changes nothing.
fn check(cases: &[(&str, &str)], describe: impl Fn(&RepairPlan<'_>) -> Vec<String>) {
    for (case, expected) in cases {
        let profile = Profile { file: "profile.toml".into(), ca: None, sites: Vec::new() };
        let (mut files, mut survey) = (MemberFiles { profile, sites: [].into() }, Survey::default());
        for text in case.split("; ") {
            let (name, text) = text.split_once(':').expect("a name");
            let (state, file) = text.split_once('/').unwrap_or((text, ""));
            let (name, retired) = (name.replace('!', ""), name.ends_with('!'));
            let own =
                SiteFiles { members: members(file), saved: Some(members(file)), ..SiteFiles::default() };
            files.sites.insert(name.clone(), own);
            let site = ProfileSite {
                name,
                url: URL.into(),
                replication: URL.into(),
                token_file: None,
                retired,
                edge: false,
            };
            files.profile.sites.push(site.clone());
            match state.trim() {
                "silent" => survey.failures.push((site, CommandFailure::server("no answer"))),
                state => survey.reports.push(report(site, state)),
            }
        }
        let survey = survey.without_retired(&files.profile);
        let plan = RepairPlan::new(files, &survey);
        assert_eq!(describe(&plan).join(", "), *expected, "{case}");
        for (name, site) in RepairPlan::new(plan.files.clone(), &survey).files.sites {
            assert_eq!(site.members, plan.files.sites[&name].members, "{case}");
            let saved = site.saved.expect("a file");
            assert!(
                site.members.peers.starts_with(&saved.peers) && site.members.trees.starts_with(&saved.trees),
                "{case}"
            );
        }
    }
}

fn steps(plan: &RepairPlan<'_>) -> Vec<String> {
    plan.steps().iter().map(ToString::to_string).collect()
}

#[test]
fn a_peer_is_added_only_if_it_has_linked_and_nothing_excludes_it() {
    let cases = [
        ("a: b; b: a", ""),
        ("a: b; b: a c; c: a b", "the peer c to a"),
        ("a:; b: down=a", "the peer b to a"),
        ("a: b / c; b: a new=c; c: new=a new=b", ""),
        ("a: b / c; b: a", ""),
        ("a: b / c; b: a sealed=c; c: a b", ""),
        ("a: b / c; b: a retired=c; c: a b", ""),
        ("a: b / c; b: a c; c!: a b", ""),
        ("a: b; b: a limited=c; c: a b", ""),
        ("a: b; b: a relayed=c; c: a b", ""),
        ("a: b; b: a mailbox=c; c: a b", ""),
        ("a: b / limited=c; b: a c; c: a b", ""),
    ];
    check(&cases, steps);
}

#[test]
fn a_tree_is_added_only_if_another_site_has_it_and_none_has_deleted_it() {
    let cases = [
        ("a: b / tree=t; b: a tree=t", "the tree t to a"),
        ("a: / tree=t; b: a tree=t", "the peer b to a, the tree t to a"),
        ("a: limited=b / tree=t; b: a tree=t", "the tree t to a"),
        ("a: / limited=b tree=t; b: a tree=t", ""),
        ("a: b; b: a tree=t", ""),
        ("a: mailbox=b / tree=t; b: a tree=t", ""),
        ("a: b / tree=t; b: a / tree=t", ""),
        ("a: b / split=t; b: a tree=t", ""),
        ("a: b tree=t / narrow=t; b: a tree=t", ""),
        ("a: b deleted=t / tree=t; b: a tree=t", ""),
        ("a: b c / tree=t; b: a c tree=t; c: a b deleted=t", ""),
        ("a: retired=b / tree=t; b: a tree=t", ""),
    ];
    check(&cases, steps);
}

#[test]
fn no_site_changes_unless_every_active_site_was_heard() {
    let cases = [
        ("a: b / tree=t; b: a tree=t; c: silent", ""),
        ("a: b / tree=t; b: a c tree=t", ""),
        ("a: b down=c / tree=t; b: a tree=t; c!: silent", "the tree t to a"),
        ("a: down=c; b: a retired=c; c: silent", "the peer b to a"),
    ];
    check(&cases, steps);
}

#[test]
fn a_retired_mark_begins_and_ends_only_without_dispute() {
    let cases = [
        ("a: b retired=c; b: a retired=c; c: silent", "c"),
        ("a: retired=c", "c"),
        ("a: b retired=c; b: a down=c; c: silent", ""),
        ("a: retired=c; c: a", ""),
        ("a: b c; b: a c; c!: a b", ""),
        ("a: b c; b: a down=c; c!: a b", "c"),
        ("a: b c; b: a retired=c; c!: a b", "c"),
        ("a: b c; b: silent; c!: a b", "c"),
        ("a:; c!: silent", "c"),
        ("c!:", "c"),
    ];
    check(&cases, |plan| Vec::from_iter(plan.files.retired()));
}

#[test]
fn the_folder_gains_nothing_that_was_deleted_retired_or_cancelled() {
    let cases = [
        ("a: b limited=x tree=t; b: a", "b, x, t"),
        ("a: b tree=t; b: a deleted=t", "b"),
        ("a: b new=c; b: a", "b"),
        ("a: b; b: a; c: silent", "b"),
        ("a: b down=c; b: a retired=c; c: silent", "b"),
        ("a: silent; b: down=a", "b"),
    ];
    check(&cases, |plan| {
        let Members { peers, trees, .. } = plan.files.sites["a"].members.clone();
        peers.into_iter().map(|peer| peer.id).chain(trees.into_iter().map(|tree| tree.name)).collect()
    });
}

#[test]
fn doctor_prints_a_command_for_what_it_may_not_add() {
    let cases = [
        ("a: b / tree=t; b: a tree=t", "doctor --fix"),
        ("a: b; b: a split=t", "trees create t partitions=7 --all"),
        ("a: b deleted=t; b: a tree=t / tree=t", "trees create t --all"),
        ("a: b deleted=t; b: a new=c tree=t", "peers remove c --at b, trees delete t --all"),
        ("a: / limited=b; b: a", "peers add b http://127.0.0.1:1 --own-writes-only --at a"),
        ("a: / relayed=b; b: a", "peers add b http://127.0.0.1:1 --forward=true --at a"),
        ("a: b / c; b: a / c; c: silent", ""),
    ];
    let command = |fix: String| fix.split("    #").next().expect("text").replace("tidewire ", "");
    check(&cases, |plan| {
        member_findings::all(plan).into_iter().map(|finding| command(finding.fix)).collect()
    });
}
