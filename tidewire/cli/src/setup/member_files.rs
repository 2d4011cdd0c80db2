//! [`MemberFiles`]: the profile, and the `members.toml` of each site in the operator's folder.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::Deserialize;
use tidewire_cluster::config::{ClusterConfig, HubAddress, Peer, SinkConfig, TreeConfig};
use tidewire_cluster::internal::Members;
use tidewire_cluster::terminal::CommandFailure;

use super::site_config::{edge_section, peer_section, sink_section, tree_section};
use super::site_folder::{check_empty, config_file};
use crate::client::{Profile, ProfileSite};
use crate::warning::warn;
use crate::whole_file::{self, PUBLIC, SECRET};

const HEADER: &str = "# The peers, trees and sinks that commands have added to this site. Those commands rewrite the file.\n\
                      # The site adopts them at its first start, with --rejoin, or after a restore.\n";

/// The contents of the operator's folder. Changes stay in memory until they are [saved](Self::save).
#[derive(Clone)]
pub(super) struct MemberFiles {
    pub(super) profile: Profile,
    /// Has an entry for every site of the profile.
    pub(super) sites: BTreeMap<String, SiteFiles>,
}

#[derive(Clone, Default)]
pub(super) struct SiteFiles {
    pub(super) members: Members,
    /// The contents of `members.toml` on disk, if it exists.
    pub(super) saved: Option<Members>,
    pub(super) listed: ListedMembers,
    /// All of `tidewire.toml`, if it can be parsed and is not an edge site's.
    pub(super) config: Option<ClusterConfig>,
    /// False if the folder was moved to the site's machine, or if the profile was written by hand.
    pub(super) has_folder: bool,
}

/// The entries of a site's `tidewire.toml`, which commands never rewrite.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct ListedMembers {
    pub(super) peers: Vec<Peer>,
    pub(super) trees: Vec<TreeConfig>,
}

/// A list of peers or trees, in which each name occurs once.
pub(super) trait EntryList<T> {
    fn named(&self, name: &str) -> Option<&T>;
    /// Adds an entry, unless there is one of that name.
    fn add_missing(&mut self, entry: &T);
    /// Replaces, adds or removes an entry.
    fn set_named(&mut self, name: &str, entry: Option<&T>);
}

pub(super) trait NamedEntry: Clone {
    fn name(&self) -> &str;
}

impl NamedEntry for Peer {
    fn name(&self) -> &str {
        &self.id
    }
}

impl NamedEntry for HubAddress {
    fn name(&self) -> &str {
        &self.id
    }
}

impl NamedEntry for TreeConfig {
    fn name(&self) -> &str {
        &self.name
    }
}

impl<T: NamedEntry> EntryList<T> for Vec<T> {
    fn named(&self, name: &str) -> Option<&T> {
        self.iter().find(|entry| entry.name() == name)
    }

    fn add_missing(&mut self, entry: &T) {
        if self.named(entry.name()).is_none() {
            self.push(entry.clone());
        }
    }

    fn set_named(&mut self, name: &str, entry: Option<&T>) {
        if let Some(index) = self.iter().position(|known| known.name() == name) {
            self.splice(index..=index, entry.cloned());
        } else {
            self.extend(entry.cloned());
        }
    }
}

impl MemberFiles {
    pub(super) fn read(profile: Profile) -> Result<Self, CommandFailure> {
        let sites =
            profile.sites.iter().map(|site| Ok((site.name.clone(), SiteFiles::read(&profile, site)?)));
        let sites = sites.collect::<Result<_, CommandFailure>>()?;
        Ok(Self { profile, sites })
    }

    /// Reads the folder for a change. Other changes wait until the returned file is dropped.
    pub(super) fn locked(command: &str) -> Result<(Self, std::fs::File), CommandFailure> {
        let (profile, lock) = Profile::required_by(command)?.locked()?;
        Ok((Self::read(profile)?, lock))
    }

    /// Records a change that the sites have already made. A failure is therefore only a warning.
    pub(super) fn record(change: impl FnOnce(&mut Self) -> Result<(), CommandFailure>) {
        let recorded = Self::locked("this command")
            .and_then(|(mut files, _lock)| change(&mut files).and_then(|()| files.save()));
        warn_if_unrecorded(recorded);
    }

    /// Like [`record`](Self::record), for a command that already holds the lock.
    pub(super) fn save_or_warn(&mut self) {
        warn_if_unrecorded(self.save());
    }

    pub(super) fn members_mut(&mut self, site: &str) -> &mut Members {
        &mut self.sites.entry(site.to_owned()).or_default().members
    }

    /// Returns the files of the sites that are not edge sites.
    pub(super) fn hubs_mut(&mut self) -> impl Iterator<Item = &mut SiteFiles> {
        self.named_hubs_mut().map(|(_, files)| files)
    }

    /// Like [`hubs_mut`](Self::hubs_mut), with their names.
    pub(super) fn named_hubs_mut(&mut self) -> impl Iterator<Item = (&String, &mut SiteFiles)> {
        let hubs: Vec<&String> =
            self.profile.sites.iter().filter(|site| !site.edge).map(|site| &site.name).collect();
        self.sites.iter_mut().filter(move |(name, _)| hubs.contains(name))
    }

    /// Returns the sites that the profile or any file marks as retired.
    pub(super) fn retired(&self) -> BTreeSet<String> {
        let marked = self.profile.sites.iter().filter(|site| site.retired).map(|site| &site.name);
        marked.chain(self.sites.values().flat_map(|site| &site.members.retired)).cloned().collect()
    }

    /// Sets or ends the mark of a site. Its `[[peers]]` entries stay, so that it returns with its limits.
    pub(super) fn set_retired(&mut self, name: &str, is_retired: bool) {
        self.profile
            .sites
            .iter_mut()
            .filter(|site| site.name == name)
            .for_each(|site| site.retired = is_retired);
        // An edge site knows no other.
        let hubs: Vec<&String> =
            self.profile.sites.iter().filter(|site| !site.edge).map(|site| &site.name).collect();
        let is_edge = self.profile.is_edge(name);
        let is_told = |site: &String| !is_edge || hubs.contains(&site);
        for (site, SiteFiles { members, .. }) in self.sites.iter_mut().filter(|(site, _)| is_told(site)) {
            members.retired.retain(|retired| retired != name);
            members.retired.extend((is_retired && site != name).then(|| name.to_owned()));
            members.retired.sort();
            members.missed_deletions.retain(|_| is_retired || site != name);
        }
    }

    /// Returns the files that [`save`](Self::save) would write.
    pub(super) fn unsaved(&self) -> Vec<PathBuf> {
        let sites = self.sites.iter().filter(|(_, site)| site.is_unsaved());
        let profile = self.is_profile_unsaved().then(|| self.profile.file.clone());
        sites.map(|(name, _)| members_file(&self.profile, name)).chain(profile).collect()
    }

    pub(super) fn save(&mut self) -> Result<(), CommandFailure> {
        for (name, site) in self.sites.iter_mut().filter(|(_, site)| site.is_unsaved()) {
            write(&self.profile, name, &site.members)?;
            site.saved = Some(site.members.clone());
        }
        if self.is_profile_unsaved() { self.profile.save() } else { Ok(()) }
    }

    fn is_profile_unsaved(&self) -> bool {
        !Profile::read(&self.profile.file).is_ok_and(|saved| saved.sites == self.profile.sites)
    }
}

impl SiteFiles {
    pub(super) fn read(profile: &Profile, site: &ProfileSite) -> Result<Self, CommandFailure> {
        let (folder, file) = (profile.path(&site.name), members_file(profile, &site.name));
        let saved = file.exists().then(|| Members::read(&file)).transpose()?;
        let text = whole_file::read_toml(&config_file(profile, &site.name)).ok();
        // Next to a profile that was written by hand, a directory of this name may serve another purpose.
        let has_folder = saved.is_some() || text.is_some() || folder.is_dir() && check_empty(&folder).is_ok();
        let listed = text.as_ref().and_then(|text| toml::from_str(text).ok()).unwrap_or_default();
        let config = text.filter(|_| !site.edge).and_then(|text| toml::from_str(&text).ok());
        Ok(Self { members: saved.clone().unwrap_or_default(), saved, listed, config, has_folder })
    }

    fn is_unsaved(&self) -> bool {
        self.has_folder && self.saved.as_ref() != Some(&self.members)
    }
}

/// Records the current settings of a sink, or its removal. Its other settings become former ones.
pub(super) fn set_sink(members: &mut Members, former: &SinkConfig, current: Option<&SinkConfig>) {
    let replaced = members.sinks.extract_if(.., |sink| sink.is_same_sink(former));
    for sink in replaced.chain([former.clone()]) {
        if !members.former_sinks.contains(&sink) {
            members.former_sinks.push(sink);
        }
    }
    members.former_sinks.retain(|sink| Some(sink) != current);
    members.sinks.extend(current.cloned());
}

/// Records that a tree was deleted, together with its sinks.
pub(super) fn remove_tree(members: &mut Members, name: &str) {
    members.trees.set_named(name, None);
    for sink in members.sinks.clone().iter().filter(|sink| sink.tree == name) {
        set_sink(members, sink, None);
    }
}

fn warn_if_unrecorded(result: Result<(), CommandFailure>) {
    if let Err(failure) = result {
        warn(&format!("the profile's folder was not updated: {failure}; fix that and repeat the command"));
    }
}

pub(super) fn members_file(profile: &Profile, site: &str) -> PathBuf {
    profile.path(site).join(Members::FILE)
}

pub(super) fn write(profile: &Profile, site: &str, members: &Members) -> Result<(), CommandFailure> {
    let mut text = format!("{HEADER}retired = {}\n", toml::Value::from(members.retired.clone()));
    if members.invited {
        text += "invited = true\n";
    }
    if !members.missed_deletions.is_empty() {
        text += &format!("missed_deletions = {}\n", toml::Value::from(members.missed_deletions.clone()));
    }
    text.extend(members.edge.iter().map(edge_section));
    text.extend(members.peers.iter().map(peer_section));
    text.extend(members.trees.iter().map(tree_section));
    text.extend(members.sinks.iter().map(|sink| sink_section("sinks", sink)));
    text.extend(members.former_sinks.iter().map(|sink| sink_section("former_sinks", sink)));
    // The URL of a sink, the settings of a mailbox or the address of a custom transport may contain credentials.
    let is_secret = members.sinks.len() + members.former_sinks.len() > 0
        || members.peers.iter().any(|peer| peer.mailbox.is_some() || peer.transport.is_some());
    let file = members_file(profile, site);
    // No command could read the file again.
    tidewire_connectors::text_file::check_toml_size(&text).map_err(|_| {
        whole_file::failed(&file, &"it would be too large; share fewer trees with the edge sites")
    })?;
    whole_file::write(&file, &text, if is_secret { SECRET } else { PUBLIC })
}
