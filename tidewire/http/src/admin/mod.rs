//! The admin endpoints. This file translates requests under `/v1/admin/` into admin commands, and the
//! submodules add the maintenance endpoints.

mod backup;
mod digest;
mod gc;
mod node_commands;
mod sink_commands;
pub(super) mod snapshot;
mod transfer;
mod verification;

use std::collections::BTreeMap;

use axum::body::Body;
use axum::http::Method;
use axum::response::Response;
use serde_json::{Value, json};
use tidewire_cluster::frontend::admin_command::{
    AdminCommand, LetterAction, PeerAction, SinkAction, SourceAction,
};
use tidewire_cluster::retirement::RetireOptions;
use tidewire_core::error::Error;

use self::node_commands::node_command;
use self::sink_commands::sink_command;
use super::api::Api;
use super::failure::{RequestFailure, invalid};
use super::json::json_answer;
use super::query::Query;

/// The maximum size of an admin command's body.
pub(super) const COMMAND_BYTES: usize = 64 * 1024;

/// A resource below `/v1/admin/`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum AdminResource {
    /// All sinks.
    Sinks,
    /// One sink, by name.
    Sink(String),
    /// An action on one sink.
    SinkAction(String, SinkAction),
    /// Changes the settings of a sink.
    SinkChange(String),
    /// Moves a sink to another position.
    SinkReset(String),
    /// Resends keys to a sink.
    SinkResend(String),
    /// The record at which one sink is halted.
    SinkSkip(String),
    /// The dead letters of one sink.
    DeadLetters(String),
    /// One dead letter of a sink, identified by origin, partition and offset.
    SinkLetter(String, String),
    /// Replays a dead letter of a sink.
    SinkLetterReplay(String, String),
    /// All sources.
    Sources,
    /// An action on one source.
    Source(String, SourceAction),
    /// The dead letters of a tree.
    TreeLetters(String),
    /// One dead letter of a tree, identified by origin, partition and offset.
    TreeLetter(String, String),
    /// Replays a dead letter of a tree.
    TreeLetterReplay(String, String),
    /// All named readers of changes.
    Readers,
    /// One named reader.
    Reader(String),
    /// All trees.
    Trees,
    /// One tree.
    Tree(String),
    /// Changes the settings of a tree.
    TreeSet(String),
    /// Changes the home of a consumer in a tree.
    ConsumerHome(String, HomeChange),
    /// Changes the home of streams in a tree.
    StreamHome(String, HomeChange),
    /// The rolled-back items of a stream.
    LeftOut(String),
    /// All links.
    Peers,
    /// One peer.
    Peer(String),
    /// Changes the settings of a peer.
    PeerSet(String),
    /// Resends bundles to a mailbox peer.
    PeerResend(String),
    /// Reseeds from a peer.
    PeerReseed(String),
    /// Retires sites, whose names are separated by commas.
    PeerRetire(String),
    /// An action on one peer.
    PeerAction(String, PeerAction),
    /// The owner and the standbys.
    Nodes,
    /// Hands the site over to a standby.
    NodesHandover,
    /// Moves the site to this store.
    StoreMove(String),
    /// Deletes the site's objects from this store.
    StoreReclaim(String),
}

/// How the home of streams or of a consumer changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HomeChange {
    /// From this site to another.
    Move,
    /// To this site, from one that is permanently gone.
    Failover,
}

impl AdminResource {
    /// Parses the decoded path segments after `/v1/admin/`.
    pub(super) fn parse(segments: &[String]) -> Option<Self> {
        let words: Vec<&str> = segments.iter().map(String::as_str).collect();
        Some(match words.as_slice() {
            ["sinks"] => Self::Sinks,
            ["sinks", name] => Self::Sink((*name).to_owned()),
            ["sinks", name, "pause"] => Self::SinkAction((*name).to_owned(), SinkAction::Pause),
            ["sinks", name, "resume"] => Self::SinkAction((*name).to_owned(), SinkAction::Resume),
            ["sinks", name, "restart"] => Self::SinkAction((*name).to_owned(), SinkAction::Restart),
            ["sinks", name, "accept"] => Self::SinkAction((*name).to_owned(), SinkAction::Accept),
            ["sinks", name, "takeover"] => Self::SinkAction((*name).to_owned(), SinkAction::Takeover),
            ["sinks", name, "change"] => Self::SinkChange((*name).to_owned()),
            ["sinks", name, "reset"] => Self::SinkReset((*name).to_owned()),
            ["sinks", name, "resend"] => Self::SinkResend((*name).to_owned()),
            ["sinks", name, "skip"] => Self::SinkSkip((*name).to_owned()),
            ["dead-letters", name] => Self::DeadLetters((*name).to_owned()),
            ["dead-letters", name, origin, partition, offset] => {
                Self::SinkLetter((*name).to_owned(), format!("{origin}/{partition}/{offset}"))
            }
            ["dead-letters", name, origin, partition, offset, "replay"] => {
                Self::SinkLetterReplay((*name).to_owned(), format!("{origin}/{partition}/{offset}"))
            }
            ["trees", tree, "dead-letters"] => Self::TreeLetters((*tree).to_owned()),
            ["trees", tree, "dead-letters", origin, partition, offset] => {
                Self::TreeLetter((*tree).to_owned(), format!("{origin}/{partition}/{offset}"))
            }
            ["trees", tree, "dead-letters", origin, partition, offset, "replay"] => {
                Self::TreeLetterReplay((*tree).to_owned(), format!("{origin}/{partition}/{offset}"))
            }
            ["sources"] => Self::Sources,
            ["sources", name, "pause"] => Self::Source((*name).to_owned(), SourceAction::Pause),
            ["sources", name, "resume"] => Self::Source((*name).to_owned(), SourceAction::Resume),
            ["sources", name, "reset"] => Self::Source((*name).to_owned(), SourceAction::Reset),
            ["sources", name, "takeover"] => Self::Source((*name).to_owned(), SourceAction::Takeover),
            ["readers"] => Self::Readers,
            ["readers", name] => Self::Reader((*name).to_owned()),
            ["trees"] => Self::Trees,
            ["trees", tree] => Self::Tree((*tree).to_owned()),
            ["trees", tree, "set"] => Self::TreeSet((*tree).to_owned()),
            ["trees", tree, "consumers", "move"] => Self::ConsumerHome((*tree).to_owned(), HomeChange::Move),
            ["trees", tree, "consumers", "failover"] => {
                Self::ConsumerHome((*tree).to_owned(), HomeChange::Failover)
            }
            ["trees", tree, "streams", "move"] => Self::StreamHome((*tree).to_owned(), HomeChange::Move),
            ["trees", tree, "streams", "failover"] => {
                Self::StreamHome((*tree).to_owned(), HomeChange::Failover)
            }
            ["trees", tree, "streams", "rolled-back"] => Self::LeftOut((*tree).to_owned()),
            ["peers"] => Self::Peers,
            ["peers", name] => Self::Peer((*name).to_owned()),
            ["peers", name, "set"] => Self::PeerSet((*name).to_owned()),
            ["peers", name, "resend"] => Self::PeerResend((*name).to_owned()),
            ["peers", name, "reseed"] => Self::PeerReseed((*name).to_owned()),
            ["peers", names, "retire"] => Self::PeerRetire((*names).to_owned()),
            ["peers", name, "pause"] => Self::PeerAction((*name).to_owned(), PeerAction::Pause),
            ["peers", name, "resume"] => Self::PeerAction((*name).to_owned(), PeerAction::Resume),
            ["peers", name, "restart"] => Self::PeerAction((*name).to_owned(), PeerAction::Restart),
            ["peers", name, "seal"] => Self::PeerAction((*name).to_owned(), PeerAction::Seal),
            ["nodes"] => Self::Nodes,
            ["nodes", "handover"] => Self::NodesHandover,
            ["stores", name, "move"] => Self::StoreMove((*name).to_owned()),
            ["stores", name, "reclaim"] => Self::StoreReclaim((*name).to_owned()),
            _ => return None,
        })
    }

    /// Returns the query parameters that the command accepts.
    fn parameters(&self, method: &Method) -> &'static [&'static str] {
        match self {
            Self::Sink(_) | Self::SinkAction(..) | Self::DeadLetters(_) | Self::PeerReseed(_) => &["tree"],
            Self::SinkLetter(..) | Self::SinkLetterReplay(..) | Self::Reader(_) => &["tree"],
            Self::SinkChange(_) | Self::Source(..) => &["tree"],
            Self::SinkReset(_) => &["tree", "to"],
            Self::SinkResend(_) => {
                &["tree", "key", "key_base64", "prefix", "prefix_base64", "after", "after_base64"]
            }
            Self::SinkSkip(_) => &["tree", "dot"],
            Self::Peer(_) if *method == Method::DELETE => &["until_restart"],
            Self::PeerResend(_) => &["tree", "from"],
            Self::PeerRetire(_) => &["heir", "dry_run", "accept_loss"],
            Self::Tree(_) | Self::TreeSet(_) => &["force"],
            Self::ConsumerHome(_, HomeChange::Move) => &["name", "to"],
            Self::ConsumerHome(..) => &["name"],
            Self::StreamHome(_, HomeChange::Move) => &["prefix", "to"],
            Self::StreamHome(..) => &["prefix"],
            Self::LeftOut(_) => &["path"],
            Self::NodesHandover => &["to"],
            Self::StoreMove(_) => &["files"],
            _ => &[],
        }
    }

    /// Returns whether the command takes a body.
    fn takes_body(&self, method: &Method) -> bool {
        *method == Method::POST
            && matches!(
                self,
                Self::Peers
                    | Self::PeerSet(_)
                    | Self::Trees
                    | Self::TreeSet(_)
                    | Self::Sinks
                    | Self::SinkChange(_)
            )
    }

    pub(super) fn methods(&self) -> &'static str {
        match self {
            Self::DeadLetters(_) | Self::TreeLetters(_) | Self::Readers | Self::Nodes => "GET, HEAD",
            Self::TreeLetter(..) | Self::SinkLetter(..) => "GET, HEAD, DELETE",
            Self::TreeLetterReplay(..) | Self::SinkLetterReplay(..) => "POST",
            Self::Sink(_) | Self::Peer(_) | Self::Tree(_) | Self::Reader(_) => "DELETE",
            Self::SinkAction(..) | Self::SinkReset(_) | Self::SinkResend(_) | Self::SinkSkip(_) => "POST",
            Self::PeerReseed(_) | Self::PeerAction(..) | Self::TreeSet(_) | Self::StreamHome(..) => "POST",
            Self::Sources => "GET, HEAD",
            Self::Source(..) => "POST",
            Self::LeftOut(_) => "GET, HEAD, POST",
            Self::PeerRetire(_) | Self::NodesHandover | Self::StoreMove(_) | Self::StoreReclaim(_) => "POST",
            Self::Peers | Self::Trees | Self::Sinks => "GET, HEAD, POST",
            Self::SinkChange(_) | Self::ConsumerHome(..) | Self::PeerSet(_) | Self::PeerResend(_) => "POST",
        }
    }
}

impl Api {
    pub(super) async fn admin(
        &self,
        resource: AdminResource,
        method: &Method,
        query: Option<&str>,
        body: &mut Body,
    ) -> Result<Response, RequestFailure> {
        let mut query = Query::parse(query, resource.parameters(method))?;
        let received = self.receive(body, COMMAND_BYTES, "the limit for an admin command").await?;
        if !resource.takes_body(method) && !received.bytes.is_empty() {
            let said = "this command takes no body; pass its arguments in the path and the query parameters";
            return Err(invalid(said).into());
        }
        let tree = query.take_text("tree")?;
        let until_restart = query.take_flag("until_restart")?;
        let settings = || settings_of(&received.bytes);
        let command = match resource {
            AdminResource::Sinks if *method == Method::POST => AdminCommand::AddSink(settings()?),
            AdminResource::SinkChange(name) => AdminCommand::ChangeSink { name, tree, settings: settings()? },
            AdminResource::Sinks => return Ok(json_answer(&json!({"sinks": self.site.status().sinks}))),
            AdminResource::Sink(_)
            | AdminResource::SinkAction(..)
            | AdminResource::SinkReset(_)
            | AdminResource::SinkResend(_)
            | AdminResource::SinkSkip(_) => sink_command(resource, tree, &mut query)?,
            AdminResource::DeadLetters(name) => {
                AdminCommand::DeadLetters { name, tree, action: LetterAction::List }
            }
            AdminResource::SinkLetter(name, dot) => {
                AdminCommand::DeadLetters { name, tree, action: letter_action(method, dot) }
            }
            AdminResource::SinkLetterReplay(name, dot) => {
                AdminCommand::DeadLetters { name, tree, action: LetterAction::Replay(dot) }
            }
            AdminResource::Sources => return Ok(self.list_sources()),
            AdminResource::Source(name, action) => AdminCommand::Source { name, tree, action },
            AdminResource::Readers => AdminCommand::ListReaders,
            AdminResource::Reader(name) => AdminCommand::RemoveReader { name, tree },
            AdminResource::TreeLetters(tree) => AdminCommand::Letters { tree, action: LetterAction::List },
            AdminResource::TreeLetter(tree, dot) => {
                AdminCommand::Letters { tree, action: letter_action(method, dot) }
            }
            AdminResource::TreeLetterReplay(tree, dot) => {
                AdminCommand::Letters { tree, action: LetterAction::Replay(dot) }
            }
            AdminResource::Trees if *method == Method::POST => AdminCommand::CreateTree(settings()?),
            AdminResource::Trees => AdminCommand::ListTrees,
            AdminResource::TreeSet(tree) => {
                let (settings, force) = (settings()?, query.take_flag("force")?);
                AdminCommand::SetTree { tree, settings, force }
            }
            AdminResource::Tree(tree) => AdminCommand::DeleteTree { tree, force: query.take_flag("force")? },
            AdminResource::ConsumerHome(tree, change) => consumer_home_command(tree, change, &mut query)?,
            AdminResource::StreamHome(tree, change) => home_order(tree, change, &mut query)?,
            AdminResource::LeftOut(tree) => {
                let path = query.take_text("path")?.ok_or_else(|| invalid("path is missing"))?;
                AdminCommand::LeftOut { tree, path, append: *method == Method::POST }
            }
            AdminResource::Peers if *method == Method::POST => add_peer_command(&received.bytes)?,
            AdminResource::Peers => {
                let status = self.site.status();
                return Ok(json_answer(&json!({"peers": status.peers, "members": status.members})));
            }
            AdminResource::Peer(id) => AdminCommand::RemovePeer { id, until_restart },
            AdminResource::PeerAction(id, action) => AdminCommand::Peer { id, action },
            AdminResource::PeerSet(id) => AdminCommand::SetPeer { id, settings: settings()? },
            AdminResource::PeerResend(id) => resend_command(id, tree, &mut query)?,
            AdminResource::PeerRetire(ids) => retire_command(&ids, &mut query)?,
            AdminResource::PeerReseed(id) => AdminCommand::ReseedPeer { id, tree },
            AdminResource::Nodes
            | AdminResource::NodesHandover
            | AdminResource::StoreMove(_)
            | AdminResource::StoreReclaim(_) => node_command(resource, &mut query)?,
        };
        Ok(json_answer(&self.site.carry_out(command).await?))
    }

    fn list_sources(&self) -> Response {
        json_answer(&json!({"sources": self.site.status().sources}))
    }
}

fn settings_of(body: &[u8]) -> Result<BTreeMap<String, Value>, Error> {
    serde_json::from_slice(body).map_err(|error| {
        invalid(format!(
            "the body must be an object of settings, such as {{\"wal_retention\":\"7d\"}}: {error}"
        ))
    })
}

/// Builds the command that changes the home of streams.
fn home_order(tree: String, change: HomeChange, query: &mut Query) -> Result<AdminCommand, Error> {
    let (prefix, to) = (query.take_text("prefix")?, query.take_text("to")?);
    if change == HomeChange::Move && to.is_none() {
        return Err(invalid("to is missing; set it to the site that the streams move to"));
    }
    let prefix = prefix.ok_or_else(|| invalid("prefix is missing; use an empty prefix for all streams"))?;
    Ok(AdminCommand::StreamHome { tree, prefix, to })
}

/// Builds the command that changes the home of a consumer.
fn consumer_home_command(tree: String, change: HomeChange, query: &mut Query) -> Result<AdminCommand, Error> {
    let (name, to) = (query.take_text("name")?, query.take_text("to")?);
    if change == HomeChange::Move && to.is_none() {
        return Err(invalid("to is missing; set it to the site that the consumer moves to"));
    }
    let name = name.ok_or_else(|| invalid("name is missing; set it to the name of the consumer"))?;
    Ok(AdminCommand::ConsumerHome { tree, name, to })
}

fn add_peer_command(body: &[u8]) -> Result<AdminCommand, Error> {
    let peer = serde_json::from_slice(body);
    peer.map(AdminCommand::AddPeer).map_err(|error| invalid(format!("the body is not a valid peer: {error}")))
}

fn resend_command(id: String, tree: Option<String>, query: &mut Query) -> Result<AdminCommand, Error> {
    let from = query.take_text("from")?.and_then(|from| from.parse().ok());
    let from =
        from.ok_or_else(|| invalid("from must be the number of the first bundle that the peer lacks"))?;
    Ok(AdminCommand::ResendBundles { id, tree, from })
}

fn retire_command(ids: &str, query: &mut Query) -> Result<AdminCommand, Error> {
    let heir = query.take_text("heir")?;
    let options = RetireOptions {
        heir,
        dry_run: query.take_flag("dry_run")?,
        accept_loss: query.take_flag("accept_loss")?,
    };
    Ok(AdminCommand::RetirePeers { ids: ids.split(',').map(str::to_owned).collect(), options })
}

/// The action that a request for a single dead letter asks for.
fn letter_action(method: &Method, dot: String) -> LetterAction {
    if *method == Method::DELETE { LetterAction::Drop(dot) } else { LetterAction::Show(dot) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(path: &str) -> Option<AdminResource> {
        AdminResource::parse(&path.split('/').map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn a_path_below_admin_names_one_thing_to_do() {
        assert_eq!(parse("sinks/a/pause"), Some(AdminResource::SinkAction("a".into(), SinkAction::Pause)));
        assert_eq!(parse("sinks/a/accept"), Some(AdminResource::SinkAction("a".into(), SinkAction::Accept)));
        let reset = parse("sinks/a/reset").expect("known");
        assert_eq!((reset.methods(), reset.parameters(&Method::POST)), ("POST", &["tree", "to"][..]));
        let letter = parse("trees/t/dead-letters/eu/3/17/replay");
        assert_eq!(letter, Some(AdminResource::TreeLetterReplay("t".into(), "eu/3/17".into())));
        assert_eq!(parse("peers/a/reseed").map(|resource| resource.methods()), Some("POST"));
        assert_eq!(parse("peers/a/seal"), Some(AdminResource::PeerAction("a".into(), PeerAction::Seal)));
        assert_eq!(parse("trees").map(|resource| resource.methods()), Some("GET, HEAD, POST"));
        assert_eq!(parse("trees/t/set"), Some(AdminResource::TreeSet("t".into())));
        assert_eq!(AdminResource::Tree("t".into()).parameters(&Method::DELETE), ["force"]);
        assert_eq!(parse("sinks/a").map(|resource| resource.methods()), Some("DELETE"));
        let [get, delete] = [Method::GET, Method::DELETE];
        assert_eq!(AdminResource::Peer("a".into()).parameters(&delete), ["until_restart"]);
        assert!(
            AdminResource::PeerAction("a".into(), PeerAction::Pause).parameters(&Method::POST).is_empty()
        );
        assert!(
            AdminResource::TreeLetters("t".into()).parameters(&get).is_empty(),
            "its tree is in its path"
        );
        for bad in ["", "sink", "sinks/a/halt", "sinks/a/pause/now", "dead-letters", "peers/a/b"] {
            assert_eq!(parse(bad), None, "{bad}");
        }
    }
}
