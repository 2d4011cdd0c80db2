//! The `peers` commands: list and manage the sites that a server replicates with.

mod bundles;

use std::collections::BTreeMap;
use std::io::Write;

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tidewire_cluster::admin::peers::{
    AddPeer, AffectedPeer, PausePeer, RemovePeer, ReseedPeer, RestartPeer, ResumePeer, SealPeer,
};
use tidewire_cluster::admin::{AdminRequest, JsonText};
use tidewire_cluster::config::{Dial, Forward, Peer, TreeRight};
use tidewire_cluster::retirement::{RetirementStage, RetirementStatus};
use tidewire_cluster::status::{Member, PeerSource, problem_kinds};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::on_one_line;

use self::bundles::{ReadBundlesArgs, read_bundles};
use super::client::{Client, Connection};
use super::peer_settings::{ResendArgs, SetPeerArgs, parse_toml, resend, set};
use super::resume::complete;
use super::retire::{RetireArgs, retire};
use super::setup::recording::{MemberChange, set_retired};
use super::setup::repair::check_no_deleted_tree;
use super::status::{fetch, peers_table};
use super::table::{Table, bytes_for_people};
use super::warning::warn;

/// The commands about peers.
#[derive(Debug, Subcommand)]
pub enum PeersCommand {
    /// List the links with their state and lag, and the peers
    List(Connection),
    /// Add a peer; it is kept across restarts
    Add(Box<AddPeerArgs>),
    /// Change the settings of a peer that was added with `peers add`
    Set(SetPeerArgs),
    /// Pause replication with a peer until it is resumed, even across restarts; the log is retained for it
    Pause(PeerArgs),
    /// Resume a paused peer, or allow a sealed or retired site to return
    Resume(ResumeArgs),
    /// Close the links to a peer, clear its recorded errors, and reconnect
    Restart(PeerArgs),
    /// Request a snapshot of one or all trees from a peer, for example after restoring files from a copy
    Reseed(ReseedArgs),
    /// Write bundles to a mailbox peer again, after some were lost or damaged
    Resend(ResendArgs),
    /// Print the sender's own writes in bundle files, as JSON lines that `load` can import; needs no server
    ReadBundles(ReadBundlesArgs),
    /// Stop replicating with a peer and release the log that was retained for it
    Remove(RemovePeerArgs),
    /// Retire lost sites everywhere: share their last writes, seal them, and take over their streams, consumers,
    /// sinks and sources
    Retire(RetireArgs),
    /// Seal a site that is gone, on this site only: fetch its last writes, then stop waiting and retaining the log for it
    Seal(PeerArgs),
}

/// The arguments of `peers add`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("reached").args(["peer_url", "dial"]).multiple(true))]
pub struct AddPeerArgs {
    /// The peer's cluster.id
    id: String,
    /// The peer's replication address, as https://HOST:PORT; if omitted, this site only receives from the peer, unless
    /// it has --dial in
    peer_url: Option<String>,
    /// The address of another node of the peer, which is tried if the first does not answer; may be repeated
    #[arg(long = "other-url", value_name = "URL", requires = "peer_url")]
    other_urls: Vec<String>,
    /// Which site opens the connections: in if only the peer can dial, and out if only this site can [default: both]
    #[arg(long, value_name = "WAY", value_parser = ["both", "in", "out"])]
    dial: Option<String>,
    /// Only send to the peer. It never sends its own writes here, and this site does not wait for them
    #[arg(long, requires = "reached")]
    send_only: bool,
    /// Reach the peer through this transport, which must be running in your custom server
    #[arg(long, value_name = "NAME")]
    transport: Option<String>,
    /// Reach the peer through mailboxes. Write the table as in the configuration file, such as '{ type = "store",
    /// store = "shared", send = "eu-us", receive = "us-eu", secret_file = "us.secret" }'
    #[arg(long, value_name = "TABLE", value_parser = parse_toml, conflicts_with = "peer_url")]
    mailbox: Option<Value>,
    /// For a mailbox without receive: how long the log is retained for resending bundles [default: 7d]
    #[arg(long, value_name = "DURATION", requires = "mailbox")]
    resend_window: Option<String>,
    /// How long the peer may be away before health is degraded [default: 1h for a mailbox]
    #[arg(long, value_name = "DURATION")]
    expect_every: Option<String>,
    /// The URI or DNS name that the peer's certificate must contain
    #[arg(long, value_name = "NAME")]
    certificate: Option<String>,
    /// Accept only the peer's own writes, not writes that it forwards from other sites
    #[arg(long)]
    own_writes_only: bool,
    /// Grant the peer access to a tree; repeat for each tree. If used, the peer has no access to other trees
    #[arg(long = "right", value_name = "TREE=read|write|both", value_parser = parse_right)]
    rights: Vec<TreeRight>,
    /// Let the peer read only the keys of a tree that start with this prefix; may be repeated
    #[arg(long = "read-prefix", value_name = "TREE=PREFIX", value_parser = parse_read_prefix)]
    read_prefixes: Vec<(String, String)>,
    /// Replicate only this tree; may be repeated
    #[arg(long = "tree", value_name = "TREE")]
    trees: Vec<String>,
    /// Forward writes from other sites: all (true), none (false), or by default those that the peer requests
    #[arg(long, value_name = "true|false|on_demand", num_args = 0..=1, require_equals = true,
          default_missing_value = "true")]
    forward: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

/// The arguments of `peers resume`.
#[derive(Debug, Args)]
pub struct ResumeArgs {
    /// The peer's cluster.id
    id: String,
    /// Also recover the writes and stream items that only this peer has, on all sites, and wait until that is done.
    /// With a profile, adds the peers and trees that it has missed.
    /// Stops before anything that would discard data, and is safe to repeat
    #[arg(long)]
    complete: bool,
    /// Show the next steps and what is in the way, and change nothing
    #[arg(long, requires = "complete")]
    dry_run: bool,
    #[command(flatten)]
    connection: Connection,
}

/// The arguments of `peers reseed`.
#[derive(Debug, Args)]
pub struct ReseedArgs {
    /// The peer's cluster.id
    id: String,
    /// Reseed only this tree; by default, every tree that is replicated with the peer
    #[arg(long, value_name = "TREE")]
    tree: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

/// The arguments of `peers remove`.
#[derive(Debug, Args)]
pub struct RemovePeerArgs {
    /// The peer's cluster.id
    id: String,
    /// Remove the peer even if the configuration file lists it; it returns at the next start or reload
    #[arg(long)]
    until_restart: bool,
    #[command(flatten)]
    connection: Connection,
}

/// A peer of a server.
#[derive(Debug, Args)]
pub struct PeerArgs {
    /// The peer's cluster.id
    id: String,
    #[command(flatten)]
    connection: Connection,
}

pub fn run(command: &PeersCommand, out: &mut dyn Write) -> Result<(), CommandFailure> {
    match command {
        PeersCommand::List(connection) => list(connection, out),
        PeersCommand::Add(args) => {
            MemberChange::Peer(&args.id).record(&args.connection, out, |out| add(args, out))
        }
        PeersCommand::Set(args) => set(args, out),
        PeersCommand::Resend(args) => resend(args, out),
        PeersCommand::ReadBundles(args) => read_bundles(args, out),
        PeersCommand::Pause(PeerArgs { id, connection }) => {
            act(connection, &PausePeer { id: id.clone() }, out, |_| {
                format!("paused {id}; the log is retained for it")
            })
        }
        PeersCommand::Resume(ResumeArgs { id, complete: true, dry_run, connection }) => {
            check_no_deleted_tree(id, connection)?;
            complete(id, *dry_run, connection, out)
        }
        PeersCommand::Resume(ResumeArgs { id, connection, .. }) => {
            check_no_deleted_tree(id, connection)?;
            act(connection, &ResumePeer { id: id.clone() }, out, |_| format!("resumed {id}"))?;
            set_retired(connection, std::slice::from_ref(id), false);
            Ok(())
        }
        PeersCommand::Restart(PeerArgs { id, connection }) => {
            act(connection, &RestartPeer { id: id.clone() }, out, |_| format!("restarted {id}"))
        }
        PeersCommand::Seal(PeerArgs { id, connection }) => {
            act(connection, &SealPeer { id: id.clone() }, out, |freed| {
                format!("sealed {id}; released {freed} of log")
            })
        }
        PeersCommand::Retire(args) => retire(args, out),
        PeersCommand::Reseed(args) => reseed(args, out),
        PeersCommand::Remove(args) => {
            MemberChange::RemovedPeer(&args.id).record(&args.connection, out, |out| remove(args, out))
        }
    }
}

fn list(connection: &Connection, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let (raw, status) = fetch(connection)?;
    let problems = raw["problems"].as_array().into_iter().flatten();
    let damage = problems.filter(|problem| problem["kind"] == problem_kinds::TREE_DAMAGED.name);
    for tree in damage.filter_map(|problem| problem["subject"]["tree"].as_str()) {
        warn(&format!("the result may be incomplete, because tree {tree} is damaged"));
    }
    if connection.json {
        let part = |name: &str| raw.get(name).cloned().unwrap_or(Value::Null);
        writeln!(out, "{}", json!({"peers": part("peers"), "members": part("members")}))?;
        return Ok(());
    }
    if status.members.is_empty() && status.peers.is_empty() {
        writeln!(out, "no peers: add [[peers]] to the configuration file, or run `tidewire peers add`")?;
        return Ok(());
    }
    write!(out, "{}", peers_table(&status.peers))?;
    if !status.members.is_empty() {
        writeln!(out)?;
        write!(out, "{}", members_table(&status.members, &status.retirements))?;
    }
    for peer in status.members.iter().filter_map(|member| member.peer.as_ref()) {
        for (tree, prefixes) in &peer.read_prefixes {
            writeln!(
                out,
                "{}",
                on_one_line(&format!("{} may read only {prefixes:?} of tree {tree}", peer.id))
            )?;
        }
    }
    Ok(())
}

fn members_table(members: &[Member], retirements: &[RetirementStatus]) -> Table {
    let mut table = Table::new(["PEER", "FROM", "URL", "SEND", "FORWARD", "ADMIN STATE"]);
    for member in members {
        let text = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
        let stage = retirements.iter().find(|retired| retired.id == member.id).map(|retired| retired.stage);
        let retired = if stage == Some(RetirementStage::Complete) { "retired" } else { "retiring" };
        let ordered = [(member.paused, "paused"), (member.sealed, "sealed out"), (stage.is_some(), retired)];
        let ordered: Vec<&str> = ordered.into_iter().filter(|(is, _)| *is).map(|(_, word)| word).collect();
        let source = match member.source {
            PeerSource::Listed => "configuration",
            PeerSource::Kept => "peers add",
            PeerSource::None => "-",
        };
        let peer = member.peer.as_ref();
        table.row([
            member.id.clone(),
            source.to_owned(),
            text(peer.and_then(addresses)),
            text(peer.map(|peer| peer.sends().to_string())),
            text(peer.map(|peer| peer.forward.to_string())),
            if ordered.is_empty() { "-".to_owned() } else { ordered.join(", ") },
        ]);
    }
    table
}

/// Returns the URLs or the mailboxes of a peer, for display.
fn addresses(peer: &Peer) -> Option<String> {
    if peer.dial == Dial::In {
        return Some("(dials in)".to_owned());
    }
    let Some(mailbox) = &peer.mailbox else {
        return Some([&[peer.url.clone()?][..], &peer.other_urls].concat().join(", "));
    };
    let addresses: Vec<String> =
        mailbox.addresses().map(|(key, address)| format!("{key} {address}")).collect();
    Some(format!("{} mailbox: {}", mailbox.kind, addresses.join(", ")))
}

fn parse_right(given: &str) -> Result<TreeRight, String> {
    let form = "allowed: TREE=read, TREE=write or TREE=both";
    let (tree, right) = given.split_once('=').ok_or(form)?;
    let (read, write) = match right {
        "read" => (true, false),
        "write" => (false, true),
        "both" => (true, true),
        _ => return Err(form.to_owned()),
    };
    Ok(TreeRight { tree: tree.to_owned(), read, write })
}

fn parse_read_prefix(given: &str) -> Result<(String, String), String> {
    let parts = given.split_once('=').filter(|(tree, prefix)| !tree.is_empty() && !prefix.is_empty());
    let (tree, prefix) = parts.ok_or("expected TREE=PREFIX, such as orders=eu/")?;
    Ok((tree.to_owned(), prefix.to_owned()))
}

fn add(args: &AddPeerArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let has_address = args.peer_url.is_some() || args.mailbox.is_some() || args.dial.as_deref() == Some("in");
    let forward = match args.forward.as_deref() {
        Some("true") => json!(true),
        Some("false") => json!(false),
        Some(other) => json!(other),
        None if has_address => json!(Forward::OnDemand),
        None => json!(false),
    };
    let mut peer = json!({
        "id": args.id, "url": args.peer_url, "send": has_address,
        "forward": forward, "receive": !args.send_only,
    });
    if !args.other_urls.is_empty() {
        peer["other_urls"] = json!(args.other_urls);
    }
    let optional = [
        ("dial", json!(args.dial)),
        ("transport", json!(args.transport)),
        ("certificate", json!(args.certificate)),
        ("mailbox", json!(args.mailbox)),
        ("resend_window", json!(args.resend_window)),
        ("expect_every", json!(args.expect_every)),
    ];
    for (key, value) in optional.into_iter().filter(|(_, value)| !value.is_null()) {
        peer[key] = value;
    }
    if args.own_writes_only {
        peer["accept_forwarded"] = json!(false);
    }
    if !args.trees.is_empty() {
        peer["trees"] = json!(args.trees);
    }
    if !args.rights.is_empty() {
        peer["rights"] = json!(args.rights);
    }
    if !args.read_prefixes.is_empty() {
        let mut by_tree = BTreeMap::<&str, Vec<&str>>::new();
        for (tree, prefix) in &args.read_prefixes {
            by_tree.entry(tree).or_default().push(prefix);
        }
        peer["read_prefixes"] = json!(by_tree);
    }
    let request = AddPeer { peer: JsonText(peer.to_string().into_bytes()) };
    args.connection.run(&request, out, |_| format!("added {} (kept across restarts)", args.id))
}

fn remove(args: &RemovePeerArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let request = RemovePeer { id: args.id.clone(), until_restart: args.until_restart };
    act(&args.connection, &request, out, |freed| format!("removed {}; released {freed} of log", args.id))
}

fn reseed(args: &ReseedArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    args.connection.run(&ReseedPeer { id: args.id.clone(), tree: args.tree.clone() }, out, |_| {
        format!("asked {} for a snapshot; `tidewire status` shows the progress", args.id)
    })
}

/// Sends a command, and prints its response as JSON, or as the text that `words` builds from the number of freed bytes.
fn act(
    connection: &Connection,
    request: &impl AdminRequest<Response = AffectedPeer>,
    out: &mut dyn Write,
    words: impl FnOnce(&str) -> String,
) -> Result<(), CommandFailure> {
    let client = Client::new(connection)?;
    let reply = client.call(request)?;
    if connection.json {
        writeln!(out, "{}", reply.json)?;
        return Ok(());
    }
    let done = reply.parse().unwrap_or_default();
    let scope = if done.readmitted == Some(true) { "; it is readmitted on all sites" } else { "" };
    writeln!(out, "{}{scope}", on_one_line(&words(&bytes_for_people(done.freed_bytes))))?;
    for warning in done.warning.iter().chain(done.unfetched.iter().flatten()) {
        writeln!(out, "warning: {}", on_one_line(warning))?;
    }
    Ok(())
}
