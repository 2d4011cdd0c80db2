//! `COMMAND` and the `HELP` subcommands, which describe the command table.

use super::definition::Handler::Immediate;
use super::definition::flags::{self, FAST, LOADING, READONLY, WRITE};
use super::definition::{Access, Command};
use super::table::{all, find, named, subcommands};
use crate::error::CommandError;
use crate::protocol::{Args, ReplyWriter};
use crate::session::Session;

pub(super) const COMMANDS: &[Command] = &[
    Command::new("command", -1, LOADING, Immediate(info)),
    Command::new("command|count", 2, LOADING, Immediate(count)),
    Command::new("command|docs", -2, LOADING, Immediate(docs)),
    Command::new("command|getkeys", -4, LOADING, Immediate(getkeys)),
    Command::new("command|info", -2, LOADING, Immediate(info)),
    Command::new("command|list", -2, LOADING, Immediate(list)),
    Command::new("command|help", 2, LOADING, Immediate(help)),
];

fn top_level() -> impl Iterator<Item = &'static Command> {
    all().iter().filter(|command| !command.name.contains('|'))
}

/// `COMMAND` and `COMMAND INFO [name...]`
fn info(_: &mut Session, args: Args<'_>, reply: &mut ReplyWriter) -> Result<(), CommandError> {
    let names = args.skip(2);
    if names.is_empty() {
        reply.array(top_level().count());
        top_level().for_each(|command| describe(command, reply));
        return Ok(());
    }
    reply.array(names.len());
    for name in names.iter() {
        match all().iter().find(|command| name.eq_ignore_ascii_case(command.name.as_bytes())) {
            Some(command) => describe(command, reply),
            None => reply.null(),
        }
    }
    Ok(())
}

fn describe(command: &'static Command, reply: &mut ReplyWriter) {
    reply.array(10);
    reply.bulk(command.name);
    reply.integer(command.arity.into());
    let names = flags::NAMES.into_iter().filter(|(flag, _)| command.has(*flag)).map(|(_, name)| name);
    status_set(names.chain((command.access == Access::Anyone).then_some("no_auth")).collect(), reply);
    reply.count(command.keys.first);
    reply.integer(command.keys.last);
    reply.count(command.keys.step);
    let categories = [
        command.has(READONLY).then_some("@read"),
        command.has(WRITE).then_some("@write"),
        Some(if command.has(FAST) { "@fast" } else { "@slow" }),
    ];
    status_set(categories.into_iter().flatten().collect(), reply);
    // Tips and key specifications, which only cluster clients use.
    reply.set(0);
    reply.set(0);
    match subcommands(command).count() {
        0 => reply.set(0),
        count => reply.array(count),
    }
    for (_, subcommand) in subcommands(command) {
        describe(subcommand, reply);
    }
}

fn status_set(names: Vec<&str>, reply: &mut ReplyWriter) {
    reply.set(names.len());
    names.into_iter().for_each(|name| reply.status(name));
}

fn count(_: &mut Session, _: Args<'_>, reply: &mut ReplyWriter) -> Result<(), CommandError> {
    reply.count(top_level().count());
    Ok(())
}

/// `redis-cli` asks for the documentation when it starts, and works without any.
fn docs(_: &mut Session, _: Args<'_>, reply: &mut ReplyWriter) -> Result<(), CommandError> {
    reply.map(0);
    Ok(())
}

fn getkeys(_: &mut Session, args: Args<'_>, reply: &mut ReplyWriter) -> Result<(), CommandError> {
    let call = args.skip(2);
    let command = find(call).ok_or(CommandError::fixed("ERR Invalid command specified"))?;
    if command.keys.first == 0 && command.keys.count_at == 0 && !command.keys.follow_streams {
        return Err(CommandError::new("The command has no key arguments"));
    }
    if command.check_arity(call.len()).is_err() {
        return Err(CommandError::new("Invalid number of arguments specified for command"));
    }
    reply.array(command.keys.keys(call).count());
    command.keys.keys(call).for_each(|key| reply.bulk(key));
    Ok(())
}

fn list(_: &mut Session, args: Args<'_>, reply: &mut ReplyWriter) -> Result<(), CommandError> {
    if args.len() > 2 {
        return Err(CommandError::SYNTAX);
    }
    reply.array(all().len());
    all().iter().for_each(|command| reply.bulk(command.name));
    Ok(())
}

/// The `HELP` subcommand of any command, which lists its subcommands.
pub(crate) fn help(_: &mut Session, args: Args<'_>, reply: &mut ReplyWriter) -> Result<(), CommandError> {
    let parent = named(&args[0]).ok_or(CommandError::SYNTAX)?;
    reply.array(1 + subcommands(parent).count());
    reply.status(format!("{} supports these subcommands:", parent.name.to_uppercase()));
    subcommands(parent).for_each(|(name, _)| reply.status(name.to_uppercase()));
    Ok(())
}
