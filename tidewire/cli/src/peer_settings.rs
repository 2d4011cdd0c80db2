//! The `peers set` and `peers resend` commands.

use std::io::Write;

use clap::Args;
use serde_json::{Value, json};
use tidewire_cluster::admin::Settings;
use tidewire_cluster::admin::peers::{ResendBundles, SetPeer};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::on_one_line;

use super::client::Connection;
use super::setup::recording::MemberChange;
use super::trees::{check_unique, parse_setting};

/// The arguments of `peers set`.
#[derive(Debug, Args)]
pub struct SetPeerArgs {
    /// The peer's cluster.id
    id: String,
    /// A [[peers]] setting, such as expect_every=2d. Write tables, such as mailbox, as in the file. An empty value (KEY=)
    /// restores the default
    #[arg(value_name = "KEY=VALUE", required = true, value_parser = parse_setting)]
    settings: Vec<(String, String)>,
    #[command(flatten)]
    connection: Connection,
}

/// The arguments of `peers resend`.
#[derive(Debug, Args)]
pub struct ResendArgs {
    /// The peer's cluster.id
    id: String,
    /// The number of the first bundle that the peer lacks, as shown by `tidewire status` on the peer
    #[arg(long, value_name = "NUMBER")]
    from: u64,
    /// The tree that the bundle belongs to; required if the peer receives several trees
    #[arg(long, value_name = "TREE")]
    tree: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

/// Parses a value that is written as in the configuration file.
pub(super) fn parse_toml(text: &str) -> Result<Value, String> {
    let table: toml::Table =
        format!("value = {text}").parse().map_err(|error: toml::de::Error| error.message().to_owned())?;
    Ok(json!(table.get("value")))
}

pub(super) fn set(args: &SetPeerArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    check_unique(&args.settings)?;
    let mut settings = Settings::new();
    for (key, text) in &args.settings {
        let value = match (key.as_str(), text.as_str()) {
            (_, "") => Value::Null,
            ("mailbox" | "rights" | "read_prefixes", _) | ("forward", "true" | "false") => {
                parse_toml(text)
                    .map_err(|why| CommandFailure::usage(format!("{key}: {}", on_one_line(&why))))?
            }
            _ => json!(text),
        };
        settings.insert(key.clone(), value);
    }
    MemberChange::Peer(&args.id).record(&args.connection, out, |out| {
        args.connection
            .run(&SetPeer { id: args.id.clone(), settings }, out, |_| format!("changed {}", args.id))
    })
}

pub(super) fn resend(args: &ResendArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let ResendArgs { id, from, tree, connection } = args;
    connection.run(&ResendBundles { id: id.clone(), tree: tree.clone(), from: *from }, out, |_| {
        format!("resending to {id} from bundle {from}; `tidewire status` shows the progress")
    })
}
