//! The `streams` commands: create, append to, read and manage streams.

use std::io::{IsTerminal, Write};

use clap::{Args, Subcommand};
use serde::Deserialize;
use tidewire_cluster::admin::AdminRequest;
use tidewire_cluster::admin::streams::{
    AppendRolledBackItems, DismissRolledBackItems, ListRolledBackItems, MoveStreams, MovedStreams,
    RolledBackItems, TakeStreamsOver,
};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::Printable;
use tidewire_core::units::HumanDuration;

use super::Table;
use super::client::{Client, Connection, encode, tree_path};
use super::data::whole_seconds;
use super::stream_items::{append, read};

#[derive(Debug, Subcommand)]
pub enum StreamsCommand {
    /// List the streams of a tree
    List {
        /// List only paths with this prefix
        #[arg(long, default_value = "")]
        prefix: String,
        #[command(flatten)]
        place: Place,
    },
    /// Create a stream if it does not exist
    Create {
        /// The stream, such as mail/eu
        path: String,
        /// The media type of the stream's items; by default text/plain, or application/json with --keys
        #[arg(long = "type", value_name = "MEDIA TYPE")]
        content_type: Option<String>,
        /// Use the keys that consist of this prefix and a number as the items, such as events/ for events/1
        #[arg(long, value_name = "PREFIX")]
        keys: Option<String>,
        /// The number in the first key; by default, the lowest that exists, or 1
        #[arg(long, value_name = "NUMBER", requires = "keys")]
        first_key: Option<u64>,
        /// Delete the stream after it has been unused for this long, such as 7d
        #[arg(long)]
        ttl: Option<HumanDuration>,
        #[command(flatten)]
        place: Place,
    },
    /// Create a stream that branches off another stream and shares its earlier items
    Fork {
        /// The stream to fork
        source: String,
        /// The new stream
        path: String,
        /// Fork after this offset; by default, after the last item
        #[arg(long, value_name = "OFFSET", allow_hyphen_values = true)]
        from: Option<String>,
        #[command(flatten)]
        place: Place,
    },
    /// Append an item, creating the stream if it does not exist
    Append {
        /// The stream, such as mail/eu
        path: String,
        /// The item, or - to append each line of standard input. In a text stream, a newline is added
        #[arg(allow_hyphen_values = true)]
        item: String,
        /// The media type to use if the stream is created
        #[arg(long = "type", value_name = "MEDIA TYPE", default_value = "text/plain")]
        content_type: String,
        #[command(flatten)]
        place: Place,
    },
    /// Print the items of a stream
    Read {
        /// The stream
        path: String,
        /// Start after this offset; "now" starts with the next new item
        #[arg(long, value_name = "now|OFFSET", default_value = "-1", allow_hyphen_values = true)]
        from: String,
        /// Keep printing new items as they arrive
        #[arg(long)]
        follow: bool,
        #[command(flatten)]
        place: Place,
    },
    /// Print new items as they arrive
    Follow {
        /// The stream
        path: String,
        /// Start after this offset; -1 starts with the oldest retained item
        #[arg(long, value_name = "OFFSET", default_value = "now", allow_hyphen_values = true)]
        from: String,
        #[command(flatten)]
        place: Place,
    },
    /// Close a stream, so that no more items can be appended
    Close {
        /// The stream
        path: String,
        #[command(flatten)]
        place: Place,
    },
    /// Remove the items before a given number, on every site
    Trim {
        /// The stream
        path: String,
        /// The number of the first item to keep
        before: u64,
        #[command(flatten)]
        place: Place,
    },
    /// Move the home of streams and their consumers from this site to another, which then accepts their appends
    Move {
        /// The path prefix of the streams, or "" for all
        prefix: String,
        /// The cluster.id of the new home
        #[arg(long, value_name = "CLUSTER")]
        to: String,
        /// The tree that contains the streams
        #[arg(long)]
        tree: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Make this site the home of streams and consumers whose home is permanently gone and sealed
    Failover {
        /// The path prefix of the streams, or "" for all
        prefix: String,
        /// The tree that contains the streams
        #[arg(long)]
        tree: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Show the items that were rolled back by a failover, or by restoring the home from an older copy
    RolledBack {
        /// The stream
        path: String,
        /// Append each item to the stream again, once, and settle the stream's dead letters
        #[arg(long)]
        append: bool,
        /// Leave the items out, and stop reporting them in the health of this site
        #[arg(long, conflicts_with = "append")]
        dismiss: bool,
        /// The tree that contains the stream
        #[arg(long)]
        tree: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Delete a stream and all its items, on every site
    Delete {
        /// The stream
        path: String,
        #[command(flatten)]
        place: Place,
    },
}

/// The server and tree that contain the streams.
#[derive(Debug, Args)]
pub struct Place {
    /// The tree; by default, the tree that the server's configuration names for streams, or its only tree
    #[arg(long)]
    pub(super) tree: Option<String>,
    #[command(flatten)]
    pub(super) connection: Connection,
}

impl Place {
    pub(super) fn path_of(&self, stream: &str) -> String {
        match &self.tree {
            Some(tree) => tree_path(tree, &format!("streams/{}", encode(stream.as_bytes()))),
            None => format!("/v1/stream/{}", encode(stream.as_bytes())),
        }
    }
}

/// Runs a `streams` command. Items are written to `raw` unescaped, unless stdout is a terminal.
pub fn run(command: &StreamsCommand, raw: &mut dyn Write) -> Result<(), CommandFailure> {
    let (mut shown, is_terminal) = (Printable(raw), std::io::stdout().is_terminal());
    let out: &mut dyn Write = if is_terminal { &mut shown } else { shown.0 };
    match command {
        StreamsCommand::List { prefix, place } => list(prefix, place, out),
        StreamsCommand::Create { path, content_type, keys, first_key, ttl, place } => {
            let ttl = ttl.map(whole_seconds).transpose()?.map(|seconds| seconds.to_string());
            let default_type = if keys.is_some() { "application/json" } else { "text/plain" };
            let mut headers = vec![("Content-Type", content_type.as_deref().unwrap_or(default_type))];
            headers.extend(ttl.as_deref().map(|ttl| ("Stream-TTL", ttl)));
            let prefix = keys.as_ref().map(|prefix| encode(prefix.as_bytes()));
            let first_key = first_key.map(|first| first.to_string());
            headers.extend(prefix.as_deref().map(|prefix| ("Tidewire-Key-Prefix", prefix)));
            headers.extend(first_key.as_deref().map(|first| ("Tidewire-First-Key", first)));
            send("PUT", path, place, &headers)
        }
        StreamsCommand::Fork { source, path, from, place } => {
            let source = place.path_of(source);
            let mut headers = vec![("Stream-Forked-From", source.as_str())];
            headers.extend(from.as_deref().map(|from| ("Stream-Fork-Offset", from)));
            send("PUT", path, place, &headers)
        }
        StreamsCommand::Close { path, place } => send("POST", path, place, &[("Stream-Closed", "true")]),
        StreamsCommand::Append { path, item, content_type, place } => {
            append(&place.path_of(path), item, content_type, &place.connection, out)
        }
        StreamsCommand::Read { path, from, follow, place } => {
            read(&place.path_of(path), from, *follow, &place.connection, (out, is_terminal))
        }
        StreamsCommand::Follow { path, from, place } => {
            read(&place.path_of(path), from, true, &place.connection, (out, is_terminal))
        }
        StreamsCommand::Trim { path, before, place } => {
            let before = before.to_string();
            let query: [(&str, &[u8]); 1] = [("before", before.as_bytes())];
            let client = Client::new(&place.connection)?;
            client.exchange(("DELETE", &place.path_of(path)), &query, &[], b"").map(drop)
        }
        StreamsCommand::Delete { path, place } => send("DELETE", path, place, &[]),
        StreamsCommand::Move { prefix, to, tree, connection } => {
            let request = MoveStreams { tree: tree.clone(), prefix: prefix.clone(), to: to.clone() };
            change_homes(connection, &request, out)
        }
        StreamsCommand::Failover { prefix, tree, connection } => {
            change_homes(connection, &TakeStreamsOver { tree: tree.clone(), prefix: prefix.clone() }, out)
        }
        StreamsCommand::RolledBack { path, append, dismiss, tree, connection } => {
            rolled_back(connection, (tree, path), *append, *dismiss, out)
        }
    }
}

/// Changes the home of streams and prints their paths.
fn change_homes(
    connection: &Connection,
    request: &impl AdminRequest<Response = MovedStreams>,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    let moved = Client::new(connection)?.call(request)?.parse()?;
    for path in &moved.streams {
        writeln!(out, "{path}")?;
    }
    super::consumers::report_moved(moved);
    Ok(())
}

fn rolled_back(
    connection: &Connection,
    (tree, path): (&str, &str),
    append: bool,
    dismiss: bool,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    let client = Client::new(connection)?;
    let reply = if append {
        client.call(&AppendRolledBackItems { tree: tree.to_owned(), path: path.to_owned() })?
    } else if dismiss {
        client.call(&DismissRolledBackItems { tree: tree.to_owned(), path: path.to_owned() })?
    } else {
        client.call(&ListRolledBackItems { tree: tree.to_owned(), path: path.to_owned() })?
    };
    let RolledBackItems { items, total, exists, .. } = reply.parse()?;
    for item in reply.json_list().as_array().into_iter().flatten() {
        writeln!(out, "{item}")?;
    }
    // This is no failure, because `--append` also settles the dead letters of a deleted stream.
    if items.is_empty() && !exists {
        CommandFailure::usage(format!("there is no stream {path:?} in tree {tree} on this site")).report();
    }
    if total > items.len() {
        let all = if append { "all of them were appended" } else { "--append appends all of them" };
        let note = format!("only the first {} of {total} rolled-back items are shown; {all}", items.len());
        CommandFailure::usage(note).report();
    }
    Ok(())
}

/// A request about a stream that has no body.
fn send(method: &str, path: &str, place: &Place, headers: &[(&str, &str)]) -> Result<(), CommandFailure> {
    let client = Client::new(&place.connection)?;
    client.exchange((method, &place.path_of(path)), &[], headers, b"").map(drop)
}

/// A page of the list.
#[derive(Deserialize)]
struct Listed {
    streams: Vec<serde_json::Value>,
    next: Option<String>,
}

fn list(prefix: &str, place: &Place, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::new(&place.connection)?;
    let path = place.tree.as_ref().map_or_else(|| "/v1/stream".to_owned(), |tree| tree_path(tree, "streams"));
    let mut table = Table::new(["STREAM", "HOME", "TYPE", "FIRST", "LAST", ""]);
    let mut after: Option<String> = None;
    loop {
        let mut query: Vec<(&str, &[u8])> = vec![("prefix", prefix.as_bytes())];
        query.extend(after.as_ref().map(|after| ("after", after.as_bytes())));
        let page = client.json(&path, &query)?;
        let page = Listed::deserialize(page).map_err(|error| client.not_understood(&error))?;
        for stream in page.streams {
            if place.connection.json {
                writeln!(out, "{stream}")?;
                continue;
            }
            let text =
                |name: &str| stream[name].as_str().map_or_else(|| stream[name].to_string(), str::to_owned);
            let note = match (stream["key_prefix"].as_str(), stream["missing_key"].as_str()) {
                (Some(prefix), Some(key)) => format!("keys under {prefix}, waiting for {key}"),
                (Some(prefix), None) => format!("keys under {prefix}"),
                _ if stream["closed"] == true => "closed".to_owned(),
                _ => String::new(),
            };
            table.row([text("path"), text("home"), text("content_type"), text("first"), text("last"), note]);
        }
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    if !place.connection.json {
        write!(out, "{table}")?;
    }
    Ok(())
}
