//! Builds the admin command for a request about a single sink.

use tidewire_cluster::frontend::admin_command::{AdminCommand, SinkAction};
use tidewire_core::error::Error;
use tidewire_core::feed::KeyRange;
use tidewire_core::tree::{Start, Tree};

use super::AdminResource;
use crate::failure::invalid;
use crate::query::Query;

/// Returns the command for a resource of one sink.
pub(super) fn sink_command(
    resource: AdminResource,
    tree: Option<String>,
    query: &mut Query,
) -> Result<AdminCommand, Error> {
    Ok(match resource {
        AdminResource::Sink(name) => AdminCommand::Sink { name, tree, action: SinkAction::Remove },
        AdminResource::SinkAction(name, action) => AdminCommand::Sink { name, tree, action },
        AdminResource::SinkReset(name) => {
            let to = match query.take_text("to")?.as_deref() {
                Some("beginning") => Start::Beginning,
                Some("now") => Start::Now,
                Some(cursor) => Start::At(cursor.parse()?),
                None => return Err(invalid("to is missing; set it to beginning, now, or a cursor")),
            };
            AdminCommand::Sink { name, tree, action: SinkAction::Reset(to) }
        }
        AdminResource::SinkResend(name) => AdminCommand::Resend { name, tree, keys: keys_of(query)? },
        AdminResource::SinkSkip(name) => match query.take_text("dot")? {
            Some(dot) => AdminCommand::Skip { name, tree, dot },
            None => {
                return Err(invalid(
                    "dot is missing; set it to the record's identity, as shown in the sink's status",
                ));
            }
        },
        _ => return Err(invalid("this is not a sink command")),
    })
}

/// Parses the range of keys to resend.
fn keys_of(query: &mut Query) -> Result<KeyRange, Error> {
    let (one, prefix) =
        (query.take_bytes("key", "key_base64")?, query.take_bytes("prefix", "prefix_base64")?);
    let keys = match (one, prefix) {
        (Some(key), None) => {
            Tree::check_key(&key)?;
            KeyRange::one(key)
        }
        (None, Some(prefix)) => KeyRange::with_prefix(prefix),
        _ => return Err(invalid("specify either a key or a prefix, but not both")),
    };
    Ok(match query.take_bytes("after", "after_base64")? {
        Some(after) => keys.after(&after),
        None => keys,
    })
}
