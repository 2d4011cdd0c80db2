//! `invite --edge`: writes the folder of a site that only dials out, and gives every hub its tree and its peer entry.
//!
//! The hubs are the sites of the profile that are not edge sites. A second run skips the steps that are done.
//! A hub that is down gets the entries in its `members.toml`, from which `doctor --fix` adds them later.

use std::io::Write;
use std::time::Duration;

use serde_json::json;
use tidewire_cluster::admin::JsonText;
use tidewire_cluster::admin::peers::AddPeer;
use tidewire_cluster::admin::readers::ListReaders;
use tidewire_cluster::admin::trees::DeleteTree;
use tidewire_cluster::config::{Dial, Peer, TreeConfig, TreeRight};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::id::TreeName;
use tidewire_core::limits::{MAX_KNOWN_CLUSTERS, MAX_PEERS};

use super::hub_addresses::{self, HubUrl};
use crate::client::ProfileSite;
use crate::setup::address::SiteAddress;
use crate::setup::all_trees::create_or_adopt;
use crate::setup::invite::{check_name, check_settled, template_of, unfinished};
use crate::setup::member_files::{EntryList, MemberFiles, SiteFiles};
use crate::setup::site_config::SiteTemplate;
use crate::setup::site_folder::{self, APP_TOKEN, READ_TOKEN};
use crate::setup::survey::{SiteReport, Survey};
use crate::setup::{refusal, shell_word};

/// How long an edge site and its hubs may be out of touch. It covers a long weekend or a week's holiday.
const EXPECT_EVERY: Duration = Duration::from_hours(7 * 24);

/// An edge site that is being invited.
struct Invitation<'a> {
    site: &'a SiteAddress,
    /// Its own tree, which has its name.
    tree: TreeConfig,
    /// The shared trees that it reads.
    shared: Vec<TreeConfig>,
}

pub(in crate::setup) fn add(
    mut files: MemberFiles,
    survey: &Survey,
    site: &SiteAddress,
    (reads, hub_urls): (&[String], &[HubUrl]),
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    let (name, is_secured) = (&site.name, files.profile.ca.is_some());
    let entry = ProfileSite { edge: true, ..site.profile_entry(is_secured) };
    check_name(&files.profile, survey, &entry)?;
    check_settled(survey)?;
    check_room(survey, name)?;
    let invitation = Invitation::new(&files, survey, site, reads)?;
    let mut hubs = hub_addresses::hubs(survey, hub_urls)?;
    for hub in hubs.iter_mut().filter(|hub| !hub_urls.iter().any(|url| url.is_for(&hub.id))) {
        hub_addresses::follow_move(&files, survey, hub);
    }
    check_hubs(&files, survey, site, (&hubs, !hub_urls.is_empty()))?;
    let config = invitation.template(survey, is_secured).render(site, &invitation.hub_entries(hubs))?;

    site_folder::reserve(&mut files.profile, entry)?;
    let peer = invitation.entry_on_hubs();
    let own = files.sites.entry(name.clone()).or_default();
    (own.has_folder, own.members.invited) = (true, true);
    // Retired hubs get the entries too, for the day on which they rejoin.
    for hub in files.hubs_mut() {
        hub.members.trees.add_missing(&invitation.tree);
        hub.members.peers.add_missing(&peer);
    }
    files.save()?;
    // The operator may have edited the configuration since the first run, so it is written only once.
    if !site_folder::config_file(&files.profile, name).exists() {
        site_folder::write(&files.profile, site, &config)?;
    }
    writeln!(out, "wrote {}", files.profile.path(name).display())?;

    for hub in survey.reports.iter().filter(|hub| hub.tree(name).is_none()) {
        create_or_adopt(hub, &invitation.tree).map_err(|failure| unfinished(&hub.site, &failure))?;
    }
    let request = AddPeer { peer: JsonText(json!(peer).to_string().into()) };
    for hub in &survey.reports {
        if hub.peer(name).is_none() {
            hub.client.call(&request).map_err(|failure| unfinished(&hub.site, &failure))?;
        }
        writeln!(out, "{} has the tree {name}, and waits for {name} to call", hub.site.name)?;
    }
    for (hub, failure) in &survey.failures {
        writeln!(
            out,
            "{} cannot be read ({failure}); when it is running again, run `tidewire doctor --fix` to give it {name}",
            hub.name
        )?;
    }
    for hub in &SiteFiles::read(&files.profile, files.profile.site(name)?)?.listed.peers {
        let urls: Vec<&str> = hub.url.iter().chain(&hub.other_urls).map(String::as_str).collect();
        writeln!(out, "{name} dials {} at {}", hub.id, urls.join(", "))?;
    }
    Ok(print_next_steps(&files, site, out)?)
}

/// Checks that every hub can have one more peer, before any is changed.
fn check_room(survey: &Survey, name: &str) -> Result<(), CommandFailure> {
    for hub in survey.reports.iter().filter(|hub| hub.peer(name).is_none()) {
        let (site, peers) = (&hub.site.name, hub.active_peers().count());
        if peers >= MAX_PEERS {
            return Err(refusal(&format!(
                "{site} has {peers} peers, which is the limit; retire the edge sites that are gone, or start another fleet with `tidewire init`"
            )));
        }
        let old = survey.reports.iter().find(|hub| hub.runs_0_6());
        if let Some(old) = old.filter(|_| hub.status.members.len() + 1 >= MAX_KNOWN_CLUSTERS) {
            return Err(refusal(&format!(
                "{} runs release 0.6, which allows at most {} peers; upgrade all hubs first",
                old.site.name,
                MAX_KNOWN_CLUSTERS - 1
            )));
        }
    }
    Ok(())
}

/// Checks the entries that `site` is to get for its hubs. `are_given` says whether the command names their addresses.
fn check_hubs(
    files: &MemberFiles,
    survey: &Survey,
    site: &SiteAddress,
    (hubs, are_given): (&[Peer], bool),
) -> Result<(), CommandFailure> {
    let name = &site.name;
    if let Some((hub, failure)) = survey.failures.iter().find(|(hub, _)| !files.sites[&hub.name].has_folder) {
        return Err(refusal(&format!(
            "{} cannot be read ({failure}), and it has no folder here that could record {name}; repeat the command \
             when it is running",
            hub.name
        )));
    }
    hubs.iter().try_for_each(|hub| site.check_edge_of(hub))?;
    // Other sites may know the hubs by other addresses.
    let of_shops =
        files.sites.values().flat_map(|other| &other.listed.peers).filter(|hub| hub.dial == Dial::Out);
    let changed =
        files.sites.values().flat_map(|other| &other.members.edge).flat_map(|settings| &settings.hubs);
    for hub in changed {
        hub.urls.iter().try_for_each(|url| site.check_cannot_pose_as(&Peer::new(&hub.id, url)))?;
    }
    hub_addresses::hubs(survey, &[])?
        .iter()
        .chain(of_shops)
        .try_for_each(|hub| site.check_cannot_pose_as(hub))?;
    let is_changed = |earlier: &Peer| {
        hubs.iter().any(|hub| {
            hub.id == earlier.id && (&hub.url, &hub.other_urls) != (&earlier.url, &earlier.other_urls)
        })
    };
    if are_given && files.sites.get(name).is_some_and(|earlier| earlier.listed.peers.iter().any(is_changed)) {
        return Err(refusal(&format!(
            "{name} was invited with other addresses; change them with `tidewire edges set {name} --hub-url`"
        )));
    }
    Ok(())
}

impl<'a> Invitation<'a> {
    fn new(
        files: &MemberFiles,
        survey: &Survey,
        site: &'a SiteAddress,
        reads: &[String],
    ) -> Result<Self, CommandFailure> {
        let name = &site.name;
        TreeName::new(name)?;
        let earlier = files.sites.get(name);
        // For a hub that is down, use the trees that its files list.
        let mut silent = survey.failures.iter().map(|(hub, _)| &files.sites[&hub.name]);
        let exists = survey.tree_names().contains(name.as_str())
            || silent.any(|hub| hub.members.trees.named(name).or(hub.listed.trees.named(name)).is_some());
        if earlier.is_none() && exists {
            return Err(refusal(&format!(
                "the tree {name} exists, and the edge site could read and change it; choose another name"
            )));
        }
        let mut shared = Vec::new();
        for read in reads {
            shared.add_missing(&shared_tree(files, survey, read)?);
        }
        let listed = earlier.map(|files| &files.listed.trees).filter(|trees| !trees.is_empty());
        if listed.is_some_and(|trees| {
            trees.len() != shared.len() + 1 || shared.iter().any(|tree| trees.named(&tree.name).is_none())
        }) {
            return Err(refusal(&format!(
                "{name} was invited with other trees; repeat that command, or run `tidewire invite --cancel {name}`"
            )));
        }
        Ok(Self { site, tree: TreeConfig::new(name), shared })
    }

    /// Returns the rights to the own tree and the shared ones, of which only one direction is allowed.
    fn rights(&self, are_shared_sent: bool) -> Vec<TreeRight> {
        let right = |tree: &TreeConfig, read, write| TreeRight { tree: tree.name.clone(), read, write };
        let shared = self.shared.iter().map(|tree| right(tree, are_shared_sent, !are_shared_sent));
        [right(&self.tree, true, true)].into_iter().chain(shared).collect()
    }

    fn entry_on_hubs(&self) -> Peer {
        Peer {
            expect_every: Some(EXPECT_EVERY.into()),
            accept_forwarded: false,
            rights: self.rights(true),
            ..Peer::dialling_in(&self.site.name)
        }
    }

    fn hub_entries(&self, hubs: Vec<Peer>) -> Vec<Peer> {
        let expect_every = Some(EXPECT_EVERY.into());
        hubs.into_iter()
            .map(|hub| Peer { dial: Dial::Out, expect_every, rights: self.rights(false), ..hub })
            .collect()
    }

    fn template(&self, survey: &Survey, is_secured: bool) -> SiteTemplate {
        let of_hubs = template_of(survey);
        let mut template = SiteTemplate::new([std::slice::from_ref(&self.tree), &self.shared].concat());
        template.settings.max_record_bytes = of_hubs.settings.max_record_bytes;
        // The settings from its hubs override these, but it must be able to start before it has any.
        template.trees = std::mem::take(&mut template.created_trees);
        SiteTemplate { is_secured, is_edge: true, has_redis: of_hubs.has_redis, ..template }
    }
}

/// Returns the settings of a tree that an edge site is to read.
pub(super) fn shared_tree(
    files: &MemberFiles,
    survey: &Survey,
    name: &str,
) -> Result<TreeConfig, CommandFailure> {
    let refuse = |reason: String| Err(refusal(&format!("--read {name}: {reason}")));
    let lacking = survey.reports.iter().find(|hub| hub.tree(name).is_none());
    match (survey.tree_to_copy(name), lacking) {
        _ if files.profile.is_edge(name) => refuse("it is the tree of an edge site".to_owned()),
        (None, _) => refuse(format!(
            "there is no such tree; correct the name, or run `tidewire trees create {name} --all`"
        )),
        (_, Some(hub)) => refuse(format!("{} lacks that tree; run `tidewire doctor`", hub.site.name)),
        (Some(TreeConfig { home: Some(home), .. }), _) => refuse(format!(
            "it has the home {home}, which would wait for every edge site; share a tree without a home"
        )),
        (Some(tree), None) => Ok(tree),
    }
}

fn print_next_steps(files: &MemberFiles, site: &SiteAddress, out: &mut dyn Write) -> std::io::Result<()> {
    let (name, profile) = (&site.name, &files.profile);
    if site.is_local() {
        writeln!(out, "\nStart the site:")?;
        site_folder::print_start(profile, site, out)?;
    } else {
        writeln!(
            out,
            "\nCopy {} to the site's machine, and run this there:",
            shell_word(&profile.path(name))
        )?;
        writeln!(out, "  tidewire serve -c {name}/tidewire.toml")?;
    }
    site_folder::print_service(out)?;
    if profile.ca.is_some() {
        writeln!(
            out,
            "\nIts applications need ca.crt and {APP_TOKEN} from that folder, or {READ_TOKEN} if they only read.\n\
             No other site accepts these tokens."
        )?;
    }
    Ok(())
}

/// Describes the contents or users that a tree has on a hub, if there are any.
fn use_of_tree(hub: &SiteReport, name: &str) -> Result<Option<&'static str>, CommandFailure> {
    let status = &hub.status;
    // The entries include those of streams and consumers.
    if status.trees.iter().any(|tree| tree.name == name && tree.entries > 0) {
        return Ok(Some("is not empty"));
    }
    if status.sinks.iter().any(|sink| sink.tree == name) {
        return Ok(Some("has a sink"));
    }
    if status.sources.iter().any(|source| source.tree == name) {
        return Ok(Some("has a source"));
    }
    let readers = hub.client.call(&ListReaders {})?.parse()?.readers;
    Ok(readers.iter().any(|reader| reader.tree == name).then_some("has a named reader"))
}

/// Deletes the tree of a cancelled invitation from the hubs, unless one of them uses it.
pub(in crate::setup) fn remove_tree(
    files: &mut MemberFiles,
    survey: &Survey,
    name: &str,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    for hub in survey.holders(name) {
        if let Some(reason) = use_of_tree(hub, name).map_err(|failure| unfinished(&hub.site, &failure))? {
            let site = &hub.site.name;
            writeln!(
                out,
                "the tree {name} {reason} on {site}, and stays; `tidewire trees delete {name} --all` deletes it"
            )?;
            return Ok(());
        }
    }
    for hub in survey.holders(name) {
        let request = DeleteTree { tree: name.to_owned(), force: true };
        hub.client.call(&request).map_err(|failure| unfinished(&hub.site, &failure))?;
    }
    files.hubs_mut().for_each(|hub| hub.members.trees.set_named(name, None));
    Ok(())
}
