//! The `invite` command: writes the folder of a new site, and adds it as a peer on all others.
//!
//! It changes nothing until every site has answered, because a missing one may have more trees or restricted peers. An
//! edge site gets only the trees that the command names, so one hub is enough for it.
//! It then saves the profile, writes the folder and adds the peers. A second run skips the steps that are done.

use std::io::Write;

use clap::Args;
use tidewire_cluster::admin::JsonText;
use tidewire_cluster::admin::peers::{AddPeer, RemovePeer};
use tidewire_cluster::config::{EdgeSettings, HubAddress, Peer, TreeConfig};
use tidewire_cluster::retirement::RetirementStage;
use tidewire_cluster::status::{EdgeState, EdgeStatus, HomeStatus};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::small_map::SmallMap;

use super::address::SiteAddress;
use super::edges::hub_addresses::HubUrl;
use super::edges::{changes, invitation};
use super::member_files::{EntryList, MemberFiles, members_file};
use super::repair_plan::RepairPlan;
use super::site_config::SiteTemplate;
use super::site_folder::{self, RESERVED_NAMES};
use super::survey::{SiteReport, Survey, SurveyDepth, restriction};
use super::{findings, refusal};
use crate::client::{Connection, PlaintextOption, Profile, ProfileSite, wait};
use crate::whole_file;

/// How long to wait for all sites to learn of a retirement or a new home.
const SETTLING_SECONDS: u32 = 30;

/// The arguments of `invite`.
#[derive(Debug, Args)]
pub struct InviteArgs {
    /// The new site and its machine, as for `init`
    #[arg(value_name = "NAME=HOST[:PORT]", required_unless_present = "cancel")]
    site: Option<SiteAddress>,
    /// Invite a site that only dials out, such as a shop behind NAT. It writes only a tree of its own name, and HOST is the
    /// name that its own clients use
    #[arg(long, conflicts_with = "cancel")]
    edge: bool,
    /// A shared tree that the edge site reads; may be repeated
    #[arg(long = "read", value_name = "TREE", requires = "edge")]
    reads: Vec<String>,
    /// The address at which the edge site dials a hub, such as that of a load balancer, in place of the addresses of the
    /// hub's nodes; may be repeated. With several hubs, name the hub
    #[arg(long = "hub-url", value_name = "[HUB=]URL", requires = "edge")]
    hub_urls: Vec<HubUrl>,
    /// Remove an invited site that has never connected
    #[arg(long, value_name = "NAME", conflicts_with = "site")]
    cancel: Option<String>,
    #[command(flatten)]
    plaintext: PlaintextOption,
}

pub fn invite(args: &InviteArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let (files, _lock) = MemberFiles::locked("invite")?;
    let name = args.site.as_ref().map(|site| &site.name).or(args.cancel.as_ref()).expect("clap requires one");
    let connection = Connection { plaintext: args.plaintext, ..Connection::default() };
    let take_survey = || Survey::take(&files.profile, &connection, SurveyDepth::Trees);
    let mut survey = take_survey();
    // `peers retire` and `trees move` can return a moment before every site knows the result.
    for _ in 0..SETTLING_SECONDS {
        let is_complete = survey.failures.iter().all(|(site, _)| site.name == *name);
        if !is_complete || args.site.is_none() || change_in_progress(&survey).is_none() {
            break;
        }
        wait(1_000);
        survey = take_survey();
    }
    let is_needed = |site: &ProfileSite| !args.edge && site.name != *name || survey.reports.is_empty();
    if let Some((site, failure)) = survey.failures.iter().find(|(site, _)| is_needed(site)) {
        return Err(refusal(&format!(
            "{0} cannot be read ({failure}); repeat the command when it is running. If it is lost, run `tidewire peers \
             retire {0}` first, and if it never joined, `tidewire invite --cancel {0}`",
            site.name
        )));
    }
    if survey.reports.is_empty() {
        return Err(refusal("all sites of the profile are retired; add the remaining sites to it"));
    }
    let files = RepairPlan::new(files, &survey).files;
    match &args.site {
        Some(site) if args.edge => invitation::add(files, &survey, site, (&args.reads, &args.hub_urls), out),
        Some(site) => add(files, &survey, site, out),
        None => cancel(files, &survey, name, out),
    }
}

fn add(
    mut files: MemberFiles,
    survey: &Survey,
    site: &SiteAddress,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    let (name, entry) = (&site.name, site.profile_entry(files.profile.ca.is_some()));
    check_name(&files.profile, survey, &entry)?;
    check_mesh(&files.profile, survey)?;
    for edge in files.profile.sites.iter().filter(|site| site.edge).filter_map(SiteAddress::of) {
        edge.check_edge_of(&Peer::new(name, &entry.replication))?;
    }
    let is_running = survey.report(name).is_some();
    let mut edges = survey.reports.iter().flat_map(|hub| &hub.status.edges);
    if let Some(EdgeStatus { id, .. }) = edges.find(|edge| edge.state == EdgeState::Paused) {
        return Err(refusal(&format!(
            "the edge site {id} is paused, and {name} would accept it; resume or retire it first"
        )));
    }
    if !is_running {
        prepare_folder(&mut files, survey, site)?;
        writeln!(out, "wrote {}", files.profile.path(name).display())?;
    }
    // Retired sites get the entry too, for the day on which they rejoin.
    for (other, own) in files.named_hubs_mut().filter(|(other, _)| *other != name) {
        if survey.report(other).map_or(own.listed.peers.named(name), |report| report.peer(name)).is_none() {
            own.members.peers.set_named(name, Some(&Peer::new(name, &entry.replication)));
        }
    }
    files.save()?;
    let peer = serde_json::json!({"id": name, "url": entry.replication});
    let request = AddPeer { peer: JsonText(peer.to_string().into()) };
    for report in survey.reports.iter().filter(|report| report.site.name != *name) {
        if report.peer(name).is_none() {
            report.client.call(&request).map_err(|failure| unfinished(&report.site, &failure))?;
        }
        writeln!(out, "{} has {name} as a peer", report.site.name)?;
    }
    let address = HubAddress::of(&Peer::new(name, &entry.replication));
    let dial_it = |_: &str, settings: &mut EdgeSettings| {
        settings.hubs.add_missing(&address);
        Ok(())
    };
    changes::change_all(&mut files, survey, &dial_it, &Connection::default(), out)?;
    if is_running {
        writeln!(out, "{name} is already running")?;
        return Ok(());
    }
    writeln!(out, "\nStart the site:")?;
    site_folder::print_start(&files.profile, site, out)?;
    site_folder::print_service(out)?;
    writeln!(
        out,
        "\nThe other sites retain their logs for {name} from now on. If it will not start soon, run `tidewire invite --cancel {name}`."
    )?;
    if survey
        .reports
        .iter()
        .map(|report| &report.status)
        .any(|status| status.sinks.len() + status.sources.len() > 0)
    {
        writeln!(out, "Sinks and sources were not copied. Add those for which {name} should be a standby.")?;
    }
    Ok(())
}

/// Accepts a new name, or the repetition of an invitation.
pub(super) fn check_name(
    profile: &Profile,
    survey: &Survey,
    entry: &ProfileSite,
) -> Result<(), CommandFailure> {
    let (name, reports) = (&entry.name, || survey.reports.iter());
    if survey.is_retired(name)
        || survey.is_sealed(name)
        || profile.site(name).is_ok_and(|known| known.retired)
    {
        return Err(refusal(&format!("{name} was retired or sealed; give the new site another name")));
    }
    let has_connected = reports().any(|report| report.has_heard_from(name));
    let is_taken = match profile.site(name) {
        Ok(known) if known.replication != entry.replication || known.edge != entry.edge => true,
        Ok(_) => survey.report(name).is_none() && (has_connected || survey.listing_site(name).is_some()),
        Err(_) => has_connected || reports().any(|report| report.peer(name).is_some()),
    };
    if is_taken {
        return Err(refusal(&format!(
            "the name {name} belongs to another site; choose another name. If {name} has lost its disk, start it with \
             `tidewire serve --rejoin`, and if it never joined, run `tidewire invite --cancel {name}`"
        )));
    }
    Ok(())
}

/// Checks that a site which exchanges everything with all others fits in.
fn check_mesh(profile: &Profile, survey: &Survey) -> Result<(), CommandFailure> {
    for report in &survey.reports {
        let site = &report.site.name;
        if profile.site(site)?.retired {
            return Err(refusal(&format!(
                "{site} is retired, but running; stop it, or run `tidewire peers resume {site} --complete`"
            )));
        }
        for peer in report.active_peers().filter(|peer| !profile.is_edge(&peer.id)) {
            if let Some(setting) = restriction(peer) {
                return Err(refusal(&format!(
                    "{site} has `{setting}` for its peer {}, and a site that replicates with all others could bypass \
                     that; add the site by hand: run `tidewire certificates issue`, list its trees and peers with their \
                     limits in its configuration, and run `tidewire peers add` on each of those peers",
                    peer.id
                )));
            }
            if profile.site(&peer.id).is_err() {
                let file = profile.file.display();
                return Err(refusal(&format!(
                    "{site} has the peer {}, which {file} lacks; add it there",
                    peer.id
                )));
            }
        }
    }
    check_settled(survey)
}

/// Checks that the sites agree on what a new one is to copy.
pub(super) fn check_settled(survey: &Survey) -> Result<(), CommandFailure> {
    if let Some(reason) = change_in_progress(survey) {
        return Err(refusal(&reason));
    }
    match findings::tree_differences(survey).first() {
        Some(finding) => {
            Err(refusal(&format!("the sites disagree: {}; run `tidewire doctor`", finding.problem)))
        }
        None => Ok(()),
    }
}

/// Describes a retirement or a change of a home that has not reached every site.
fn change_in_progress(survey: &Survey) -> Option<String> {
    let mut homes = SmallMap::new();
    for SiteReport { site, status, .. } in &survey.reports {
        let announced =
            status.retirements.iter().filter(|retirement| retirement.stage == RetirementStage::Announced);
        let lost_homes = status.homes.iter().map(|tree| &tree.home).filter(|home| survey.is_retired(home));
        if let Some(id) = announced.map(|retirement| &retirement.id).chain(lost_homes).next() {
            return Some(format!(
                "{} is still retiring {id}; finish that with `tidewire peers retire {id}`",
                site.name
            ));
        }
        for HomeStatus { tree, home, .. } in &status.homes {
            if homes.insert(tree, home).is_some_and(|other| other != home) {
                return Some(format!("the sites disagree about the home of {tree}; run `tidewire doctor`"));
            }
        }
    }
    None
}

fn prepare_folder(
    files: &mut MemberFiles,
    survey: &Survey,
    site: &SiteAddress,
) -> Result<(), CommandFailure> {
    let (retired, mut peers) = (files.retired(), Vec::new());
    let profile = &mut files.profile;
    for other in survey.reports.iter().map(|report| &report.site) {
        SiteAddress::of(other).iter().try_for_each(|other| site.check_against(other))?;
        peers.push(survey.peer_to_copy(other));
    }
    let mut template = SiteTemplate { is_secured: profile.ca.is_some(), ..template_of(survey) };
    // A tree in the configuration could not be changed or deleted by command, so the others go into `members.toml`.
    let is_listed = |tree: &TreeConfig| survey.reports.iter().any(|report| report.lists_tree(&tree.name));
    let mut trees = template.trees.clone();
    let is_needed = |tree: &TreeConfig| template.settings.streams_tree.as_ref() == Some(&tree.name);
    trees.retain(|tree| is_listed(tree) || is_needed(tree) || survey.deleting_site(&tree.name).is_none());
    (template.trees, template.created_trees) = template.trees.into_iter().partition(is_listed);
    let config = template.render(site, &peers)?;
    site_folder::reserve(profile, site.profile_entry(template.is_secured))?;
    // The operator may have edited the configuration since the first run, so it is written only once.
    let is_new = !site_folder::config_file(profile, &site.name).exists();
    let edge_sites = changes::active_sites(files, survey);
    let own = files.sites.entry(site.name.clone()).or_default();
    for peer in edge_sites.iter().filter_map(|name| survey.reports.iter().find_map(|hub| hub.peer(name))) {
        own.members.peers.set_named(&peer.id, Some(peer));
    }
    let listed = if is_new { &template.trees } else { &own.listed.trees };
    trees.retain(|tree| listed.named(&tree.name).is_none());
    own.members.invited = true;
    (own.members.trees, own.members.retired, own.has_folder) = (trees, Vec::from_iter(retired), true);
    files.save()?;
    if is_new { site_folder::write(&files.profile, site, &config) } else { Ok(()) }
}

pub(super) fn template_of(survey: &Survey) -> SiteTemplate {
    let mut template = SiteTemplate::new(Vec::new());
    template.trees = survey.tree_names().into_iter().filter_map(|name| survey.tree_to_copy(name)).collect();
    let statuses = || survey.reports.iter().map(|report| &report.status);
    let with_redis = statuses().find(|status| status.listen.redis.is_some());
    template.has_redis = with_redis.is_some();
    let mut settings = with_redis.into_iter().chain(statuses()).filter_map(|status| status.settings.as_ref());
    if let Some(first) = settings.next() {
        template.settings = first.clone();
        // The new site must accept the largest write of any other.
        template.settings.max_record_bytes =
            settings.map(|other| other.max_record_bytes).fold(first.max_record_bytes, u64::max);
    }
    template
}

fn cancel(
    mut files: MemberFiles,
    survey: &Survey,
    name: &str,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    let profile = &files.profile;
    let entry = profile.site(name)?;
    let has_started =
        entry.retired || survey.report(name).is_some() || profile.path(name).join("data").exists();
    if has_started || survey.reports.iter().any(|report| report.has_heard_from(name)) {
        return Err(refusal(&format!(
            "{name} has been started, and may have accepted writes; stop it and run `tidewire peers retire {name}`"
        )));
    }
    if let Some(site) = survey.listing_site(name) {
        return Err(refusal(&format!(
            "the configuration file of {site} lists {name}; run `tidewire peers retire {name}`"
        )));
    }
    for report in survey.reports.iter().filter(|report| report.peer(name).is_some()) {
        let request = RemovePeer { id: name.to_owned(), until_restart: false };
        report.client.call(&request).map_err(|failure| unfinished(&report.site, &failure))?;
    }
    // A profile that was written by hand may have a site called `ca`, whose key must not be taken for a generated one.
    if !RESERVED_NAMES.contains(&name) {
        whole_file::remove(&members_file(profile, name))?;
        site_folder::remove(profile, entry)?;
    }
    if entry.edge {
        invitation::remove_tree(&mut files, survey, name, out)?;
    }
    files.profile.sites.retain(|site| site.name != name);
    files.sites.remove(name);
    files.sites.values_mut().for_each(|site| site.members.peers.set_named(name, None));
    files.save()?;
    let forget_it = |_: &str, settings: &mut EdgeSettings| {
        settings.hubs.set_named(name, None);
        Ok(())
    };
    changes::change_all(&mut files, survey, &forget_it, &Connection::default(), out)?;
    writeln!(out, "removed {name} from all sites and from the profile; delete any copies of its folder")?;
    Ok(())
}

pub(super) fn unfinished(site: &ProfileSite, failure: &CommandFailure) -> CommandFailure {
    CommandFailure::negative(format!(
        "cannot change the peers of {} ({failure}); repeat the command to finish",
        site.name
    ))
}
