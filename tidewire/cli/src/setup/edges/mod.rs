//! The `edges` command, and everything else that sets up or changes edge sites from the operator's folder.

pub(super) mod changes;
pub(super) mod hub_addresses;
pub(super) mod invitation;
mod list;

use std::io::Write;

use clap::{Args, Subcommand};
use tidewire_cluster::admin::JsonText;
use tidewire_cluster::admin::edges::RenewEdge;
use tidewire_cluster::config::{EdgeSettings, HubAddress, Peer};
use tidewire_cluster::internal::matches_tree;
use tidewire_cluster::terminal::CommandFailure;

use self::hub_addresses::HubUrl;
use self::list::ListEdgesArgs;
use super::member_files::{EntryList, MemberFiles};
use super::refusal;
use super::survey::{Survey, SurveyDepth};
use crate::certificates;
use crate::client::{Connection, PlaintextOption};
use crate::table::counted;

#[derive(Debug, Subcommand)]
pub enum EdgesCommand {
    /// List the edge sites with their state, release, health, certificate and pending changes
    List(ListEdgesArgs),
    /// Change the shared trees of edge sites, or the addresses at which they dial the hubs
    Set(SetEdgesArgs),
    /// Renew the certificates of edge sites, with the same keys and names
    Renew(EdgeSelection),
}

/// The edge sites that a command changes.
#[derive(Debug, Args)]
pub struct EdgeSelection {
    /// The name of an edge site, in which * stands for any text, such as 'shop-*'
    #[arg(value_name = "PATTERN", required = true)]
    patterns: Vec<String>,
    #[command(flatten)]
    plaintext: PlaintextOption,
}

/// The arguments of `edges set`.
#[derive(Debug, Args)]
pub struct SetEdgesArgs {
    #[command(flatten)]
    selection: EdgeSelection,
    /// A shared tree that the edge sites read; may be repeated. They remove their copies of the shared trees that are not
    /// named, and of all with --read ''
    #[arg(long = "read", value_name = "TREE", value_delimiter = ',', required_unless_present = "hub_urls")]
    reads: Vec<String>,
    /// The address at which they dial a hub; may be repeated. With several hubs, name the hub. They keep the old addresses
    /// until a new one has answered
    #[arg(long = "hub-url", value_name = "[HUB=]URL")]
    hub_urls: Vec<HubUrl>,
}

pub fn edges(command: &EdgesCommand, out: &mut dyn Write) -> Result<(), CommandFailure> {
    match command {
        EdgesCommand::List(args) => list::list(args, out),
        EdgesCommand::Set(args) => set(args, out),
        EdgesCommand::Renew(selection) => renew(selection, out),
    }
}

impl EdgeSelection {
    /// Reads the hubs, and returns them with the names of the matching edge sites.
    fn resolve(&self, files: &MemberFiles) -> Result<(Survey, Vec<String>), CommandFailure> {
        let connection = Connection { plaintext: self.plaintext, ..Connection::default() };
        let survey = Survey::take(&files.profile, &connection, SurveyDepth::Trees);
        if survey.reports.is_empty() {
            let reason = survey
                .failures
                .first()
                .map(|(hub, failure)| format!("{} cannot be read ({failure})", hub.name));
            return Err(refusal(&reason.unwrap_or_else(|| "all hubs are retired".to_owned())));
        }
        let mut names = changes::active_sites(files, &survey);
        if let Some(pattern) =
            self.patterns.iter().find(|it| !names.iter().any(|name| matches_tree(it, name)))
        {
            return Err(refusal(&format!(
                "no edge site matches {pattern:?}; `tidewire edges list` shows their names"
            )));
        }
        names.retain(|name| self.patterns.iter().any(|pattern| matches_tree(pattern, name)));
        Ok((survey, names))
    }
}

fn set(args: &SetEdgesArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let (mut files, _lock) = MemberFiles::locked("edges set")?;
    let (survey, names) = args.selection.resolve(&files)?;
    let mut shared = Vec::new();
    for read in args.reads.iter().filter(|read| !read.is_empty()) {
        shared.add_missing(&invitation::shared_tree(&files, &survey, read)?);
    }
    let mut hubs: Vec<Peer> = hub_addresses::hubs(&survey, &args.hub_urls)?;
    hubs.retain(|hub| args.hub_urls.iter().any(|url| url.is_for(&hub.id)));
    hubs.iter().try_for_each(|hub| hub_addresses::check_for_edge_sites(&files.profile, hub))?;
    let edit = |name: &str, settings: &mut EdgeSettings| {
        if !args.reads.is_empty() {
            settings.trees.retain(|tree| tree.name == name || shared.named(&tree.name).is_some());
            shared.iter().for_each(|tree| settings.trees.add_missing(tree));
        }
        hubs.iter().for_each(|hub| settings.hubs.set_named(&hub.id, Some(&HubAddress::of(hub))));
        Ok(())
    };
    if changes::change(&mut files, &survey, (&names, true), &edit, out)? == 0 {
        writeln!(out, "nothing to change for {}", counted(names.len() as u64, "edge site"))?;
    }
    Ok(())
}

fn renew(selection: &EdgeSelection, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let (files, _lock) = MemberFiles::locked("edges renew")?;
    let authority =
        files.profile.authority().ok_or_else(|| refusal("the sites of this profile use no TLS"))?;
    let (survey, names) = selection.resolve(&files)?;
    let mut failures = Vec::new();
    for name in &names {
        let pass_on = |certificate: String| {
            let renewal = JsonText(serde_json::json!({"certificate": certificate}).to_string().into());
            let request = RenewEdge { id: name.clone(), renewal };
            let hubs = survey.reports.iter().filter(|hub| hub.has_active_peer(name));
            hubs.map(|hub| hub.client.call(&request).map(drop))
                .collect::<Vec<_>>()
                .into_iter()
                .collect::<Result<(), _>>()
        };
        let renewed = certificates::renew(&authority, name).and_then(pass_on);
        failures.extend(renewed.err().map(|failure| format!("{name}: {failure}")));
    }
    let renewed = (names.len() - failures.len()) as u64;
    if renewed > 0 {
        writeln!(
            out,
            "renewed {}; each edge site installs its own when it next connects",
            counted(renewed, "certificate")
        )?;
    }
    failures.first().map_or(Ok(()), |first| {
        Err(CommandFailure::negative(format!(
            "cannot renew {}, such as {first}",
            counted(failures.len() as u64, "certificate")
        )))
    })
}
