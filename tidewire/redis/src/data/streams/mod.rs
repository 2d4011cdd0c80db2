//! The commands for Redis streams, without consumer groups.

mod ids;
mod ranges;
mod tailing;
mod trimming;
mod writes;

#[cfg(feature = "lua")]
pub(crate) use self::tailing::check_read_in_script;
pub(super) use self::trimming::large_trim;
use crate::commands::flags::{BLOCKING, DENYOOM, FAST, LOADING, READONLY, WRITE};
use crate::commands::{Command, Handler, help};
use crate::error::CommandError;

const NO_SUCH_KEY: CommandError = CommandError::fixed("ERR no such key");

pub(super) const COMMANDS: &[Command] = &[
    Command::data("xadd", -5, WRITE | DENYOOM | FAST, writes::xadd),
    Command::data("xdel", -3, WRITE | FAST, writes::xdel),
    Command::data("xsetid", -3, WRITE | DENYOOM | FAST, writes::xsetid),
    Command::data("xtrim", -4, WRITE, trimming::xtrim),
    Command::data("xlen", 2, READONLY | FAST, ranges::xlen),
    Command::data("xrange", -4, READONLY, ranges::xrange),
    Command::data("xrevrange", -4, READONLY, ranges::xrange),
    Command::new("xread", -4, READONLY | BLOCKING, Handler::Waiting(tailing::start, tailing::read_at_once))
        .with_stream_keys(),
    Command::new("xinfo", -2, 0, Handler::Subcommands),
    Command::data("xinfo|stream", -3, READONLY, ranges::xinfo_stream).with_keys(2, 2, 1),
    Command::data("xinfo|groups", 3, READONLY, ranges::xinfo_groups).with_keys(2, 2, 1),
    Command::new("xinfo|help", 2, LOADING, Handler::Immediate(help)),
];
