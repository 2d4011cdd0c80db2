//! Records in the operator's folder what the `peers`, `trees` and `sinks` commands have changed on one site.

use std::io::Write;

use tidewire_cluster::admin::peers::ListPeers;
use tidewire_cluster::admin::trees::ListTrees;
use tidewire_cluster::config::SinkConfig;
use tidewire_cluster::terminal::CommandFailure;

use super::edges::changes::follow_retirement;
use super::member_files::{EntryList, MemberFiles, remove_tree, set_sink};
use super::survey::{added_peers, added_sinks, created_trees};
use crate::client::{Client, Connection};
use crate::warning::warn;

/// The entry of `members.toml` that a command changes.
#[derive(Clone, Copy)]
pub(crate) enum MemberChange<'a> {
    Peer(&'a str),
    Tree(&'a str),
    RemovedPeer(&'a str),
    DeletedTree(&'a str),
}

impl MemberChange<'_> {
    /// Runs `command`, and then copies the entry from the site to its file, if the site is in the profile.
    pub(crate) fn record(
        self,
        connection: &Connection,
        out: &mut dyn Write,
        command: impl FnOnce(&mut dyn Write) -> Result<(), CommandFailure>,
    ) -> Result<(), CommandFailure> {
        // The output comes last, because a closed pipe ends the command.
        let (site, mut output) = (connection.resolve()?.site, Vec::new());
        let result = command(&mut output);
        // The site refuses a repeated command, but the first run may have stopped before it wrote the file.
        let is_repeated = result.as_ref().is_err_and(|failure| match self {
            Self::Peer(_) | Self::Tree(_) => failure.is_conflict(),
            Self::RemovedPeer(_) | Self::DeletedTree(_) => failure.is_missing(),
        });
        let mut is_changed = false;
        if let Some(site) = site.filter(|_| result.is_ok() || is_repeated) {
            MemberFiles::record(|files| {
                if !files.sites.get(&site).is_some_and(|site| site.has_folder) {
                    return Ok(());
                }
                let (members, client) = (files.members_mut(&site), Client::new(connection)?);
                let before = members.clone();
                match self {
                    Self::Peer(id) if !is_repeated || members.peers.named(id).is_none() => {
                        let peers = client.call(&ListPeers {})?.parse()?.members;
                        members.peers.set_named(id, added_peers(&peers).find(|peer| peer.id == id));
                    }
                    Self::Tree(name) if !is_repeated || members.trees.named(name).is_none() => {
                        let trees = client.call(&ListTrees {})?.parse()?.trees;
                        members.trees.set_named(name, created_trees(&trees).find(|tree| tree.name == name));
                    }
                    Self::Peer(_) | Self::Tree(_) => {}
                    Self::RemovedPeer(id) => members.peers.set_named(id, None),
                    Self::DeletedTree(name) => {
                        remove_tree(members, name);
                        members.missed_deletions.retain(|missed| missed != name);
                    }
                }
                let differs = *members != before;
                files.save().map(|()| is_changed = differs)
            });
        }
        result.map_err(|failure| {
            if is_changed { failure.with("members.toml was updated to match") } else { failure }
        })?;
        Ok(out.write_all(&output)?)
    }
}

/// What a command does to a sink.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SinkChange {
    Add,
    Change,
    Remove,
}

impl SinkChange {
    /// Runs `command`, and then copies the sink's settings from the site to its file, if the site is in the profile.
    pub(crate) fn record(
        self,
        (name, tree): (&str, Option<&str>),
        connection: &Connection,
        out: &mut dyn Write,
        command: impl FnOnce(&mut dyn Write) -> Result<(), CommandFailure>,
    ) -> Result<(), CommandFailure> {
        let (site, client, mut output) = (connection.resolve()?.site, Client::new(connection)?, Vec::new());
        let find = |sinks: &[SinkConfig]| {
            let mut found =
                sinks.iter().filter(|sink| sink.name == name && tree.is_none_or(|tree| sink.tree == tree));
            found.next().filter(|_| found.next().is_none()).cloned()
        };
        let before = if site.is_some() { added_sinks(&client)?.sinks } else { Vec::new() };
        let result = command(&mut output);
        let is_repeated = result.as_ref().is_err_and(|failure| {
            self == Self::Add && failure.is_conflict() || self == Self::Remove && failure.is_missing()
        });
        let mut is_changed = false;
        if let Some(site) = site.filter(|_| result.is_ok() || is_repeated) {
            MemberFiles::record(|files| {
                if !files.sites.get(&site).is_some_and(|site| site.has_folder) {
                    return Ok(());
                }
                let after = added_sinks(&client)?;
                let members = files.members_mut(&site);
                let (current, recorded) = (find(&after.sinks), find(&members.sinks));
                // A refused `sinks add` does not confirm that the site has the right settings.
                let is_unconfirmed = is_repeated && self == Self::Add && recorded.is_some();
                let sink = find(&before).or_else(|| current.clone()).or(recorded);
                let Some(sink) = sink.filter(|_| !is_unconfirmed) else { return Ok(()) };
                set_sink(members, &sink, current.as_ref());
                files.save().map(|()| is_changed = true)
            });
        } else if result.is_ok() && added_sinks(&client).is_ok_and(|site| site.has_members_file) {
            warn(
                "no members.toml was updated, so a recovery could undo this; run `tidewire doctor --fix` with the profile",
            );
        }
        result.map_err(|failure| {
            if is_changed { failure.with("members.toml was updated to match") } else { failure }
        })?;
        Ok(out.write_all(&output)?)
    }
}

/// Marks sites as retired, or ends their marks, if the command went to a site of the profile.
pub(crate) fn set_retired(connection: &Connection, names: &[String], is_retired: bool) {
    if connection.resolve().is_ok_and(|access| access.site.is_some()) {
        MemberFiles::record(|files| {
            names.iter().for_each(|name| files.set_retired(name, is_retired));
            files.save()?;
            follow_retirement(files, connection, names, is_retired);
            Ok(())
        });
    }
}
