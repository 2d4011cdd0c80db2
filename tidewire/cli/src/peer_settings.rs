//! The `peers set` and `peers resend` commands.

use std::io::Write;

use clap::Args;
use serde_json::{Value, json};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::on_one_line;

use super::client::{Client, Connection, segment};
use super::trees::parse_setting;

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
    let mut settings = json!({});
    for (key, text) in &args.settings {
        settings[key] = match (key.as_str(), text.as_str()) {
            (_, "") => Value::Null,
            ("mailbox" | "rights" | "read_prefixes", _) | ("forward", "true" | "false") => {
                parse_toml(text)
                    .map_err(|why| CommandFailure::usage(format!("{key}: {}", on_one_line(&why))))?
            }
            _ => json!(text),
        };
    }
    let path = format!("/v1/admin/peers/{}/set", segment(&args.id));
    let answer = Client::new(&args.connection)?.post_json(&path, settings.to_string().as_bytes())?;
    if args.connection.json {
        writeln!(out, "{answer}")?;
    } else {
        writeln!(out, "changed {}", on_one_line(&args.id))?;
    }
    Ok(())
}

pub(super) fn resend(args: &ResendArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let (path, from) = (format!("/v1/admin/peers/{}/resend", segment(&args.id)), args.from.to_string());
    let mut query: Vec<(&str, &[u8])> = vec![("from", from.as_bytes())];
    query.extend(args.tree.iter().map(|tree| ("tree", tree.as_bytes())));
    let answer = Client::new(&args.connection)?.order("POST", &path, &query, None)?;
    if args.connection.json {
        writeln!(out, "{answer}")?;
    } else {
        let id = on_one_line(&args.id);
        writeln!(out, "resending to {id} from bundle {from}; `tidewire status` shows the progress")?;
    }
    Ok(())
}
