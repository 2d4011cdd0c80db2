//! The findings of `doctor` about missing peers and trees, and its notes about the operator's folder. Does no I/O.

use std::collections::BTreeSet;

use tidewire_cluster::config::{Dial, Peer, TreeConfig};
use tidewire_cluster::status::Direction;

use super::findings::{Finding, arguments};
use super::member_files::{EntryList, members_file};
use super::repair_plan::{RepairPlan, RepairStep};
use super::shell_word;
use super::site_config::changed_settings;
use super::survey::{SiteReport, added_peers, created_trees, restriction};

const FIX: &str = "tidewire doctor --fix";

/// Returns the findings in the order in which their commands work: a tree can rejoin only once the peers are right.
pub(super) fn all(plan: &RepairPlan<'_>) -> Vec<Finding> {
    let (mut findings, steps) = (Vec::new(), plan.steps());
    let reports = || plan.survey.reports.iter();
    findings.extend(reports().flat_map(|report| unwanted_peers(plan, report)));
    let active = || reports().filter(|report| !plan.is_retired(&report.site.name));
    findings.extend(active().flat_map(|report| missing_peers(plan, &steps, report)));
    findings.extend(active().flat_map(|report| missing_trees(plan, &steps, report)));
    findings
}

fn unwanted_peers(plan: &RepairPlan<'_>, report: &SiteReport) -> Vec<Finding> {
    let (profile, name) = (&plan.files.profile, &report.site.name);
    let is_unknown = |peer: &&Peer| {
        restriction(peer).is_none() && profile.site(&peer.id).is_err() && !plan.survey.is_retired(&peer.id)
    };
    let finding = |peer: &Peer| {
        let problem = format!("has the peer {}, which the profile does not list", peer.id);
        let add = format!("add it to {}", profile.file.display());
        let remove = format!("tidewire peers remove {} --at {name}", peer.id);
        let fix = if plan.may_be_cancelled(peer) {
            format!("{remove}    # or {add}")
        } else {
            format!("use the current profile if this is an old copy, or {add}, or: {remove}")
        };
        Finding::new("unknown_peer", &report.site, &problem, fix)
    };
    report.active_peers().filter(is_unknown).map(finding).collect()
}

fn missing_peers(plan: &RepairPlan<'_>, steps: &[RepairStep<'_>], report: &SiteReport) -> Vec<Finding> {
    let (survey, name, mut findings) = (plan.survey, &report.site.name, Vec::new());
    for other in
        plan.files.profile.sites.iter().filter(|other| other.name != *name && !survey.is_retired(&other.name))
    {
        let (id, answer) = (&other.name, survey.report(&other.name));
        if report.member(id).is_some_and(|member| member.sealed) {
            let fix = format!("tidewire peers resume {id} --at {name}    # or retire it if it is lost");
            findings.push(Finding::new("missing_peer", &report.site, &format!("has sealed {id}"), fix));
            continue;
        }
        if answer.is_some() && !plan.is_retired(id) && is_ignored(report, id) {
            let problem =
                format!("has no links to {id}; an outdated members.toml may list that site as retired");
            let fix = format!("tidewire peers resume {id} --at {name}");
            findings.push(Finding::new("missing_peer", &report.site, &problem, fix));
        }
        let is_expected = if other.edge {
            plan.files.sites[name].members.peers.named(id).is_some()
        } else {
            plan.is_mesh() || answer.is_some_and(|other| other.peer(name).is_some())
        };
        // A silent site that has never connected may be a cancelled invitation in an old profile.
        let exists = answer.is_some() || (other.edge || survey.has_linked(id)) && !plan.is_retired(id);
        if !is_expected || !exists || report.peer(id).is_some() {
            continue;
        }
        let is_planned = |step: &RepairStep<'_>| matches!(step, RepairStep::AddPeer(to, peer) if to.site.name == *name && peer.id == *id);
        let fix = if plan.is_retired(id) {
            format!(
                "the profile marks it as retired; stop it, or: tidewire peers resume {id} --complete --at {name}"
            )
        } else if plan.has_missed_invitation(report, id) && steps.iter().any(is_planned) {
            FIX.to_owned()
        } else if let Some(peer) = plan.files.sites[name].members.peers.named(id) {
            let alternative = steps.iter().any(is_planned).then(|| format!("    # or: {FIX}"));
            add_peer_command(peer, name) + &alternative.unwrap_or_default()
        } else {
            let limits = if plan.is_mesh() { "" } else { "    # add the limits that it should have" };
            add_peer_command(&survey.peer_to_copy(other), name) + limits
        };
        findings.push(Finding::new("missing_peer", &report.site, &format!("lacks the peer {id}"), fix));
    }
    findings
}

/// Whether a site does not even try to connect to a peer that should get all its trees.
fn is_ignored(report: &SiteReport, id: &str) -> bool {
    let status = &report.status;
    report.peer(id).is_some_and(|peer| restriction(peer).is_none())
        && report.member(id).is_some_and(|member| !member.paused)
        && !status.trees.is_empty()
        && !status.peers.iter().any(|link| link.id == id && link.direction == Direction::Send)
}

/// Returns the command that adds a peer with all its limits.
fn add_peer_command(peer: &Peer, site: &str) -> String {
    let id = &peer.id;
    let rights = peer.rights.iter().filter(|right| right.read || right.write);
    // A mailbox may contain credentials, and the options cannot express the other cases.
    let is_reached = peer.url.is_some() || peer.dial == Dial::In;
    if peer.mailbox.is_some() || peer.send != is_reached || rights.clone().count() < peer.rights.len() {
        return format!("run `tidewire peers add {id} --at {site}` with the settings in {site}/members.toml");
    }
    let mut command = format!("tidewire peers add {id}");
    let mut option = |name: &str, value: &str| command += &format!(" {name}{}", shell_word(value.as_ref()));
    peer.url.iter().for_each(|url| option("", url));
    peer.other_urls.iter().for_each(|url| option("--other-url ", url));
    peer.transport.iter().for_each(|name| option("--transport ", name));
    peer.certificate.iter().for_each(|name| option("--certificate ", name));
    peer.trees.iter().for_each(|tree| option("--tree ", tree));
    for right in rights {
        let access = if right.read { ["read", "both"][usize::from(right.write)] } else { "write" };
        option("--right ", &format!("{}={access}", right.tree));
    }
    for (tree, prefixes) in &peer.read_prefixes {
        prefixes.iter().for_each(|prefix| option("--read-prefix ", &format!("{tree}={prefix}")));
    }
    let mut others = changed_settings(peer, &Peer::new("", ""));
    others.get("forward").iter().for_each(|forward| option("--forward=", &forward.to_string()));
    for (key, name) in [("dial", "--dial "), ("expect_every", "--expect-every ")] {
        others.get(key).and_then(toml::Value::as_str).iter().for_each(|value| option(name, value));
    }
    command.extend((!peer.receive).then_some(" --send-only"));
    command.extend((!peer.accept_forwarded).then_some(" --own-writes-only"));
    others.retain(|key, _| matches!(key, "rate_limit" | "compression" | "proxy"));
    if !others.is_empty() {
        command += &format!(" --at {site} && tidewire peers set {id}{}", arguments(&others));
    }
    format!("{command} --at {site}")
}

fn missing_trees(plan: &RepairPlan<'_>, steps: &[RepairStep<'_>], report: &SiteReport) -> Vec<Finding> {
    let (survey, site, mut findings) = (plan.survey, &report.site, Vec::new());
    let missing = survey.tree_names().into_iter().filter(|name| report.tree(name).is_none());
    for tree in missing.filter_map(|name| survey.tree_to_copy(name)) {
        let name = &tree.name;
        // A tree that is kept from a site on purpose is not missing there.
        let Some(holder) = survey.holders(name).find(|holder| holder.shares(name, &site.name)) else {
            continue;
        };
        let mut problem = format!("lacks the tree {name}, which {} has", holder.site.name);
        let is_planned = |step: &RepairStep<'_>| matches!(step, RepairStep::AddTree(to, tree) if to.site.name == site.name && tree.name == *name);
        // Only `trees delete --all` removes a tree from the files of the sites that still have it.
        let is_unrecorded = |holder: &SiteReport| {
            let saved = plan.files.sites[&holder.site.name].saved.as_ref();
            !holder.lists_tree(name) && saved.is_some_and(|saved| saved.trees.named(name).is_none())
        };
        let deleter = survey.deleting_site(name);
        problem.extend(deleter.map(|deleter| format!(" and {deleter} has deleted")));
        let (create, delete) = tree_commands(&tree);
        let fix = if steps.iter().any(is_planned) {
            FIX.to_owned()
        } else if deleter.is_some() && survey.holders(name).all(is_unrecorded) {
            format!("{delete}    # or, to keep its data: {create}")
        } else {
            format!("{create}    # or, to delete its data: {delete}")
        };
        findings.push(Finding::new("missing_tree", site, &problem, fix));
    }
    for step in steps {
        if let RepairStep::AddTree(to, TreeConfig { name, .. }) = step
            && to.site.name == site.name
            && survey.holders(name).next().is_none()
        {
            let (problem, fix) =
                (format!("lacks the tree {name}"), format!("{FIX}    # while {name} is online"));
            findings.push(Finding::new("missing_tree", site, &problem, fix));
        }
    }
    findings
}

/// Returns the commands that create and delete a tree on all sites.
fn tree_commands(tree: &TreeConfig) -> (String, String) {
    let (name, settings) = (&tree.name, arguments(&changed_settings(tree, &TreeConfig::new(&tree.name))));
    (format!("tidewire trees create {name}{settings} --all"), format!("tidewire trees delete {name} --all"))
}

/// Describes the entries about which a site and its file disagree, where either could be outdated.
pub(super) fn notes(plan: &RepairPlan<'_>) -> Vec<String> {
    let mut notes = Vec::new();
    for report in &plan.survey.reports {
        let name = &report.site.name;
        let (members, file) = (&plan.files.sites[name].members, members_file(&plan.files.profile, name));
        let mut note = |text: String| notes.push(format!("{} {text}", file.display()));
        let differs = |noun: &str, entry: &str, recorded: toml::Table, own: toml::Table| {
            let keys: BTreeSet<&str> = recorded.keys().chain(own.keys()).map(String::as_str).collect();
            format!(
                "and the site disagree about {} of the {noun} {entry}; set the right values with \
                 `tidewire {noun}s set {entry} KEY=VALUE --at {name}`",
                Vec::from_iter(keys).join(", ")
            )
        };
        for peer @ Peer { id, .. } in members.peers.iter().filter(|peer| !plan.is_retired(&peer.id)) {
            if let Some(own) = added_peers(&report.status.members).find(|own| own.id == *id && *own != peer) {
                note(differs("peer", id, changed_settings(peer, own), changed_settings(own, peer)));
            } else if report.member(id).is_none() && plan.files.profile.site(id).is_err() {
                let add = add_peer_command(peer, name);
                note(format!(
                    "has the peer {id}, which the site lacks; to add it: {add}; to drop the entry: tidewire peers remove {id} --at {name}"
                ));
            }
        }
        for tree in &members.trees {
            if let Some(own) = created_trees(&report.trees).find(|own| own.name == tree.name && *own != tree)
            {
                note(differs("tree", &tree.name, changed_settings(tree, own), changed_settings(own, tree)));
            } else if plan.silent_site().is_none()
                && !plan.survey.edge.contains(&tree.name)
                && plan.survey.holders(&tree.name).next().is_none()
            {
                let (create, delete) = tree_commands(tree);
                note(format!("has the tree {}, which no site has; run `{create}` or `{delete}`", tree.name));
            }
        }
    }
    notes
}
