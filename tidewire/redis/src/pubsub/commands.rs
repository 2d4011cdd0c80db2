//! The commands that publish, subscribe and list channels.

use bytes::Bytes;
use tidewire_cluster::config::Role;
use tidewire_core::limits::MAX_KEY_BYTES;

use super::TopicKind::{self, Channel, Pattern, Shard};
use super::inbox::Message;
use super::{Subscriptions, broker, check_single_writer, events, outbox};
use crate::commands::Handler::{Data, Immediate, Subcommands};
use crate::commands::flags::{FAST, LOADING, NOSCRIPT, SLOW, WRITE};
use crate::commands::{Access, Command, glob, help};
use crate::data::Keyspace;
use crate::error::CommandError;
use crate::protocol::{Args, ReplyWriter};
use crate::session::Session;

type Replied = Result<(), CommandError>;

const READER: Access = Access::Tree(Role::Read);

pub(crate) const COMMANDS: &[Command] = &[
    Command::new("publish", 3, WRITE | FAST, Data(publish)),
    Command::new("spublish", 3, WRITE | FAST, Data(publish)),
    Command::new("subscribe", -2, NOSCRIPT, Immediate(subscribe)).with_access(READER),
    Command::new("psubscribe", -2, NOSCRIPT, Immediate(subscribe)).with_access(READER),
    Command::new("ssubscribe", -2, NOSCRIPT, Immediate(subscribe)).with_access(READER),
    Command::new("unsubscribe", -1, NOSCRIPT, Immediate(unsubscribe)),
    Command::new("punsubscribe", -1, NOSCRIPT, Immediate(unsubscribe)),
    Command::new("sunsubscribe", -1, NOSCRIPT, Immediate(unsubscribe)),
    Command::new("pubsub", -2, 0, Subcommands),
    Command::new("pubsub|channels", -2, SLOW, Data(channels)).with_access(READER),
    Command::new("pubsub|shardchannels", -2, SLOW, Data(channels)).with_access(READER),
    Command::new("pubsub|numsub", -2, 0, Data(numsub)).with_access(READER),
    Command::new("pubsub|shardnumsub", -2, 0, Data(numsub)).with_access(READER),
    Command::new("pubsub|numpat", 2, 0, Data(numpat)).with_access(READER),
    Command::new("pubsub|help", 2, LOADING, Immediate(help)),
    Command::new("config|set", -4, NOSCRIPT, Immediate(events::config_set))
        .with_access(Access::Tree(Role::Write)),
];

/// Returns the kind of a command whose name is `base`, possibly after a prefix.
fn kind_of(args: Args<'_>, base: &str) -> TopicKind {
    match args[0][0].to_ascii_lowercase() {
        _ if args.is(0, base) => Channel,
        b'p' => Pattern,
        _ => Shard,
    }
}

fn check_name(name: &[u8]) -> Replied {
    if name.len() > MAX_KEY_BYTES {
        return Err(CommandError::new(format_args!(
            "a channel or pattern can have at most {MAX_KEY_BYTES} bytes"
        )));
    }
    Ok(())
}

fn publish(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    check_single_writer(&keyspace.client.tree)?;
    check_name(&args[1])?;
    let [channel, payload] = [&args[1], &args[2]].map(Bytes::copy_from_slice);
    reply.count(outbox::stage(
        keyspace.client,
        [Message { kind: kind_of(args, "publish"), channel, payload }],
    )?);
    Ok(())
}

fn confirm(reply: &mut ReplyWriter, kind: TopicKind, action: &str, name: Option<&[u8]>, count: usize) {
    reply.push(3);
    reply.bulk([kind.prefix(), action].concat());
    reply.bulk_or_null(name);
    reply.count(count);
    // The change has happened, so no error may replace its confirmation.
    reply.begin();
}

fn subscribe(session: &mut Session, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let (kind, names, client) = (kind_of(args, "subscribe"), args.skip(1), session.client()?.clone());
    if kind == Shard && session.is_in_exec {
        return Err(CommandError::new("SSUBSCRIBE isn't allowed for a DENY BLOCKING client"));
    }
    check_single_writer(&client.tree)?;
    names.iter().try_for_each(check_name)?;
    if session.subscriptions.as_ref().is_some_and(|existing| existing.database != client.database) {
        return Err(CommandError::new(
            "this connection has subscriptions in another database; use a second one",
        ));
    }
    if session.placement.origin.as_ref().is_some_and(|origin| origin.database != client.database)
        && names.iter().any(|name| name.starts_with(events::CHANNEL_PREFIX))
    {
        return Err(CommandError::new(
            "the channels of keyspace events contain the database's number, which differs at the home; give all \
             sites the same redis.databases",
        ));
    }
    let subscriptions = session.subscriptions.get_or_insert_with(|| Subscriptions::new(client, session.id));
    for (name, count) in names.iter().zip(subscriptions.add(kind, names)?) {
        confirm(reply, kind, "subscribe", Some(name), count);
    }
    Ok(())
}

fn unsubscribe(session: &mut Session, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let (kind, subscriptions) = (kind_of(args, "unsubscribe"), &mut session.subscriptions);
    let names = match subscriptions {
        Some(all) if args.len() == 1 => all.names(kind),
        _ => args.skip(1).iter().map(Bytes::copy_from_slice).collect(),
    };
    let counts: Vec<usize> =
        names.iter().map(|name| subscriptions.as_mut().map_or(0, |all| all.remove(kind, name))).collect();
    // After the confirmation, a client would take a message for the reply to its next command.
    if let Some(all) = subscriptions.as_ref().filter(|_| !session.is_in_exec) {
        all.inbox.write_to(reply, usize::MAX);
    }
    for (name, count) in names.iter().zip(counts) {
        confirm(reply, kind, "unsubscribe", Some(name), count);
    }
    if names.is_empty() {
        confirm(reply, kind, "unsubscribe", None, subscriptions.as_ref().map_or(0, |all| all.count(kind)));
    }
    Ok(())
}

/// `PUBSUB CHANNELS [pattern]` and `PUBSUB SHARDCHANNELS [pattern]`
fn channels(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    if args.len() > 3 {
        let before = "unknown subcommand or wrong number of arguments for ";
        return Err(CommandError::quoting(before, &args[1], ". Try PUBSUB HELP."));
    }
    let (client, kind) = (keyspace.client, if args.is(1, "channels") { Channel } else { Shard });
    check_single_writer(&client.tree)?;
    let mut names = client.server.broker.names(client.database, kind, b"");
    if let Some(source) = args.get(2) {
        let pattern = glob::Pattern::new(source);
        names.retain(|name| broker::matches(source, &pattern, name));
    }
    reply.array(names.len());
    names.iter().for_each(|name| reply.bulk(name));
    Ok(())
}

fn numsub(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let (client, kind) = (keyspace.client, if args.is(1, "numsub") { Channel } else { Shard });
    check_single_writer(&client.tree)?;
    reply.array(2 * (args.len() - 2));
    for name in args.skip(2).iter() {
        reply.bulk(name);
        reply.count(client.server.broker.subscriber_count(client.database, kind, name));
    }
    Ok(())
}

fn numpat(keyspace: &mut Keyspace<'_, '_>, _: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let client = keyspace.client;
    check_single_writer(&client.tree)?;
    reply.count(client.server.broker.names(client.database, Pattern, b"").len());
    Ok(())
}

/// Refuses the commands whose replies a RESP2 subscriber could not tell from messages.
pub(crate) fn check_subscriber_command(command: &Command) -> Replied {
    let name = command.name;
    if name.ends_with("subscribe") || matches!(name, "ping" | "quit" | "reset") {
        return Ok(());
    }
    Err(CommandError::new(format_args!(
        "Can't execute '{name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
    )))
}

/// Answers the `PING` of a RESP2 subscriber.
pub(crate) fn subscriber_ping(args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    if args.len() > 2 {
        return Err(CommandError::wrong_arity("ping"));
    }
    reply.array(2);
    reply.bulk("pong");
    reply.bulk(args.get(1).unwrap_or_default());
    Ok(())
}
