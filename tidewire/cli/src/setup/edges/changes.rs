//! Changes the settings that edge sites should have: first in the operator's folder, and then on each hub.
//!
//! The folder has them in the `members.toml` of each edge site. A hub that is down gets them from `doctor --fix`.

use std::collections::BTreeMap;
use std::io::Write;

use serde_json::json;
use tidewire_cluster::admin::JsonText;
use tidewire_cluster::admin::edges::{ListEdges, SetEdge};
use tidewire_cluster::config::{Dial, EdgeSettings, HubAddress, Peer, TreeConfig};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::clock::{SystemClock, WallClock};

use super::hub_addresses;
use crate::client::Connection;
use crate::setup::findings::Finding;
use crate::setup::member_files::{EntryList, MemberFiles};
use crate::setup::refusal;
use crate::setup::survey::{SiteReport, Survey, SurveyDepth};
use crate::table::counted;
use crate::warning::warn;

/// Changes the settings of the edge site with this name.
pub(in crate::setup) type Edit<'a> = &'a dyn Fn(&str, &mut EdgeSettings) -> Result<(), CommandFailure>;

/// Returns the edge sites of the profile that are neither retired nor sealed.
pub(in crate::setup) fn active_sites(files: &MemberFiles, survey: &Survey) -> Vec<String> {
    let sites = files.profile.sites.iter().filter(|site| site.edge && !site.retired);
    let names =
        sites.map(|site| &site.name).filter(|name| !survey.is_retired(name) && !survey.is_sealed(name));
    names.cloned().collect()
}

/// Edits the settings of some edge sites, and passes them to the hubs. Returns for how many sites they were passed.
///
/// `are_named` says whether the operator has chosen these sites. If not, those that cannot be changed are only mentioned.
pub(in crate::setup) fn change(
    files: &mut MemberFiles,
    survey: &Survey,
    (names, are_named): (&[String], bool),
    edit: Edit<'_>,
    out: &mut dyn Write,
) -> Result<usize, CommandFailure> {
    if names.is_empty() {
        return Ok(0);
    }
    let (stored, mut wanted, mut skipped) = (newest_on_hubs(survey)?, BTreeMap::new(), Vec::new());
    for name in names {
        let before = current(files, survey, name, stored.get(name))?;
        let mut after = before.clone();
        edit(name, &mut after)?;
        let known = files.sites[name].members.edge.iter().chain(stored.get(name));
        // `peers set` may have made the hubs' part of this change already.
        let differs_from_file =
            are_named && after.number == 0 && after.trees != files.sites[name].listed.trees;
        if after != before
            || differs_from_file
            || after.number > 0 && known.into_iter().all(|known| *known != after)
        {
            // The time keeps the numbers rising even if both the folder and the hubs are old copies.
            after.number = SystemClock.now_millis().max(before.number + 1);
        }
        if let Some(reason) = obstacle(survey, name).filter(|_| after.number > 0) {
            if are_named {
                return Err(refusal(&reason));
            }
            skipped.push(reason);
        } else if after.number > 0 {
            record(files, name, &after);
            wanted.insert(name, after);
        }
    }
    if let Some(reason) = skipped.first() {
        warn(&format!("the change does not reach {}: {reason}", counted(skipped.len() as u64, "edge site")));
    }
    files.save()?;
    let (mut passed, mut failure) = (0, None);
    for (name, settings) in wanted {
        let behind: Vec<&SiteReport> =
            survey.reports.iter().filter(|hub| lacks(hub, name, settings.number)).collect();
        passed += usize::from(!behind.is_empty());
        failure = behind
            .into_iter()
            .filter_map(|hub| pass(hub, name, &settings).err())
            .fold(failure, |first, next| first.or(Some(next)));
    }
    if let Some(failure) = failure {
        return Err(failure.with("fix the cause and repeat the command"));
    }
    if passed > 0 {
        let sites = counted(passed as u64, "edge site");
        writeln!(
            out,
            "changed the settings of {sites}; `tidewire edges list` shows which have yet to apply them"
        )?;
        for (hub, failure) in &survey.failures {
            writeln!(
                out,
                "{} cannot be read ({failure}); when it is running, run `tidewire doctor --fix`",
                hub.name
            )?;
        }
    }
    Ok(passed)
}

/// Says why the hubs cannot take settings for an edge site.
fn obstacle(survey: &Survey, name: &str) -> Option<String> {
    survey.reports.iter().find_map(|hub| {
        let site = &hub.site.name;
        if hub.runs_0_6() {
            return Some(format!("{site} runs release 0.6; upgrade all hubs first"));
        }
        let has_other_rights = hub.peer(name).is_some_and(|peer| !peer.takes_edge_settings());
        has_other_rights.then(|| {
            format!(
                "{name} may write other trees than its own on {site}, so its file must be changed by hand"
            )
        })
    })
}

/// Like [`change`] for all edge sites, after a command that has changed the hubs or their trees.
pub(in crate::setup) fn change_all(
    files: &mut MemberFiles,
    survey: &Survey,
    edit: Edit<'_>,
    connection: &Connection,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    let (names, mut discarded) = (active_sites(files, survey), std::io::sink());
    change(files, survey, (&names, false), edit, if connection.json { &mut discarded } else { out }).map(drop)
}

/// Makes the edge sites stop dialling retired hubs, or dial readmitted ones again. A failure is only a warning, because the
/// sites have already made the change.
pub(in crate::setup) fn follow_retirement(
    files: &mut MemberFiles,
    connection: &Connection,
    hubs: &[String],
    is_retired: bool,
) {
    let is_hub = |name: &String| files.profile.site(name).is_ok_and(|site| !site.edge);
    if !hubs.iter().any(is_hub) || !files.profile.sites.iter().any(|site| site.edge) {
        return;
    }
    let survey = Survey::take(&files.profile, connection, SurveyDepth::Trees);
    let followed = hub_addresses::hubs(&survey, &[]).and_then(|active| {
        let edit = |_: &str, settings: &mut EdgeSettings| {
            settings.hubs.retain(|hub| !is_retired || !hubs.contains(&hub.id));
            // An edge site that knew only the retired hubs needs the others.
            let needs_all = settings.hubs.is_empty();
            let added = active
                .iter()
                .filter(|hub| hubs.contains(&hub.id) != is_retired && (needs_all || !is_retired));
            added.for_each(|hub| settings.hubs.add_missing(&HubAddress::of(hub)));
            Ok(())
        };
        change_all(files, &survey, &edit, connection, &mut std::io::sink())
    });
    if let Err(failure) = followed {
        warn(&format!("the edge sites were not told about the change of hubs: {failure}"));
    }
}

/// Returns the newest settings that any hub has for each edge site.
fn newest_on_hubs(survey: &Survey) -> Result<BTreeMap<String, EdgeSettings>, CommandFailure> {
    let mut newest = BTreeMap::<String, EdgeSettings>::new();
    for hub in
        survey.reports.iter().filter(|hub| hub.status.edges.iter().any(|edge| edge.settings_number > 0))
    {
        for (name, settings) in hub.client.call(&ListEdges {})?.parse()?.settings {
            if newest.get(&name).is_none_or(|known| known.number < settings.number) {
                newest.insert(name, settings);
            }
        }
    }
    Ok(newest)
}

/// Returns the settings that an edge site has or is about to get. Their number is 0 if they are still those of its invitation.
fn current(
    files: &MemberFiles,
    survey: &Survey,
    name: &str,
    stored: Option<&EdgeSettings>,
) -> Result<EdgeSettings, CommandFailure> {
    let own = &files.sites[name];
    let mut settings = match own.members.edge.iter().chain(stored).max_by_key(|settings| settings.number) {
        Some(settings) => settings.clone(),
        None => {
            let mut hubs: Vec<_> =
                own.listed.peers.iter().filter(|hub| hub.dial == Dial::Out).cloned().collect();
            if hubs.is_empty() {
                // The folder was moved to the site's machine.
                hubs = hub_addresses::hubs(survey, &[])?;
            }
            EdgeSettings {
                number: 0,
                trees: own.listed.trees.clone(),
                hubs: hubs.iter().map(HubAddress::of).collect(),
            }
        }
    };
    // `peers set` may have changed the rights since. Another change must neither undo that, nor drop a tree by accident.
    let number = settings.number;
    let is_current = |hub: &&SiteReport| hub.edge(name).is_some_and(|edge| edge.settings_number == number);
    if let Some(edge) = survey.reports.iter().find(is_current).and_then(|hub| hub.edge(name)) {
        let is_deleted =
            |tree: &&String| survey.tree_to_copy(tree).is_none() && survey.deleting_site(tree).is_some();
        let reads: Vec<&String> = edge.reads.iter().filter(|tree| !is_deleted(tree)).collect();
        settings.trees.retain(|tree| tree.name == name || reads.contains(&&tree.name));
        for read in reads {
            if settings.trees.named(read).is_none() {
                settings.trees.extend(survey.tree_to_copy(read));
            }
        }
    }
    if settings.trees.named(name).is_none() {
        let partitions =
            survey.tree_to_copy(name).map_or(TreeConfig::new(name).partitions, |tree| tree.partitions);
        settings.trees.insert(0, TreeConfig { partitions, ..TreeConfig::new(name) });
    }
    Ok(settings)
}

fn record(files: &mut MemberFiles, name: &str, settings: &EdgeSettings) {
    files.members_mut(name).edge = Some(settings.clone());
    for (_, hub) in files.sites.iter_mut().filter(|(_, site)| !site.members.peers.is_empty()) {
        hub.members
            .peers
            .iter_mut()
            .filter(|peer| peer.id == name)
            .for_each(|peer| peer.rights = settings.rights_of(name));
    }
}

/// Returns whether a hub has an edge site, but not its settings with this number.
fn lacks(hub: &SiteReport, name: &str, number: u64) -> bool {
    hub.has_active_peer(name)
        && hub.peer(name).is_some_and(Peer::takes_edge_settings)
        && hub.edge(name).is_none_or(|edge| edge.settings_number < number)
}

fn pass(hub: &SiteReport, name: &str, settings: &EdgeSettings) -> Result<(), CommandFailure> {
    let request = SetEdge { id: name.to_owned(), settings: JsonText(json!(settings).to_string().into()) };
    hub.client.call(&request).map(drop).map_err(|failure| {
        CommandFailure::negative(format!(
            "{} does not take the settings of {name} ({failure})",
            hub.site.name
        ))
    })
}

/// Returns the edge sites whose settings in the folder a hub has missed.
fn missed<'a>(
    files: &'a MemberFiles,
    hub: &'a SiteReport,
) -> impl Iterator<Item = (&'a String, &'a EdgeSettings)> {
    let recorded = files.sites.iter().filter_map(|(name, site)| Some((name, site.members.edge.as_ref()?)));
    recorded.filter(|(name, settings)| lacks(hub, name, settings.number))
}

/// Returns a finding of `doctor` for each hub that has missed a change.
pub(in crate::setup) fn findings(files: &MemberFiles, survey: &Survey) -> Vec<Finding> {
    let finding = |hub: &SiteReport| {
        // A new hub has the right rights without any settings.
        let matters = |(name, settings): &(&String, &EdgeSettings)| {
            hub.edge(name).is_some_and(|edge| edge.settings_number > 0)
                || hub.peer(name).is_some_and(|peer| peer.rights != settings.rights_of(name))
        };
        let count = missed(files, hub).filter(matters).count() as u64;
        let problem = format!("has missed a change to the settings of {}", counted(count, "edge site"));
        (count > 0)
            .then(|| Finding::new("edge_settings", &hub.site, &problem, "tidewire doctor --fix".to_owned()))
    };
    survey.reports.iter().filter_map(finding).collect()
}

/// Gives each hub the newest settings that the folder or another hub has. Returns a line for each hub that lacked some.
pub(in crate::setup) fn repair(
    files: &mut MemberFiles,
    survey: &Survey,
) -> Result<Vec<String>, CommandFailure> {
    let active = active_sites(files, survey);
    for (name, settings) in newest_on_hubs(survey)?.into_iter().filter(|(name, _)| active.contains(name)) {
        if files.sites[&name].members.edge.as_ref().is_none_or(|recorded| recorded.number < settings.number) {
            record(files, &name, &settings);
        }
    }
    files.save()?;
    let mut given = Vec::new();
    for hub in &survey.reports {
        let count = missed(files, hub)
            .try_fold(0, |count, (name, settings)| pass(hub, name, settings).map(|()| count + 1))?;
        given.extend(
            (count > 0)
                .then(|| format!("gave {} the settings of {}", hub.site.name, counted(count, "edge site"))),
        );
    }
    Ok(given)
}
