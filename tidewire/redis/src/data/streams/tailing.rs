//! `XREAD`, which returns the entries after given IDs and can wait for them. Readers remove nothing, so they need no
//! queue.

use bytes::Bytes;
use tidewire_core::tree::{EntryId, OperationError, Transaction};
use tokio_util::sync::CancellationToken;

use super::ids::parse_id;
use super::ranges::write_entries;
use crate::commands::{self, BlockedReply, CommandBatch};
use crate::data::blocking::{BYTES_PER_KEY, deadline_after, reach};
use crate::data::{Keyspace, Replied};
use crate::error::CommandError;
use crate::protocol::{Args, Protocol, ReplyWriter};
use crate::session::Session;

/// The most entries of one stream that a client gets after it has waited, unless it has set `COUNT`.
const COUNT_AFTER_WAIT: usize = 1_000;

/// `XREAD [COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]`
struct ReadRequest<'a> {
    count: Option<usize>,
    block_ms: Option<u64>,
    /// The keys, followed by their IDs.
    streams: Args<'a>,
}

impl<'a> ReadRequest<'a> {
    fn parse(args: Args<'a>, is_script: bool) -> Result<Self, CommandError> {
        let needs_group = |option: &str| {
            CommandError::new(format_args!(
                "The {option} option is only supported by XREADGROUP. You called XREAD instead."
            ))
        };
        let (mut options, mut count, mut block_ms) = (args.skip(1), None, None);
        while !(options.is(0, "streams") && options.len() > 1) {
            if options.is(0, "count") {
                count = usize::try_from(options.integer(1)?).ok().filter(|count| *count > 0);
            } else if options.is(0, "block") && options.len() > 1 {
                if is_script {
                    let name = args[0].escape_ascii();
                    return Err(CommandError::new(format_args!(
                        "{name} command is not allowed with BLOCK option from scripts"
                    )));
                }
                let millis = options
                    .integer(1)
                    .map_err(|_| CommandError::new("timeout is not an integer or out of range"))?;
                block_ms = Some(u64::try_from(millis).map_err(|_| CommandError::NEGATIVE_TIMEOUT)?);
            } else if options.is(0, "group") && options.len() > 2 {
                return Err(needs_group("GROUP"));
            } else {
                return Err(if options.is(0, "noack") { needs_group("NOACK") } else { CommandError::SYNTAX });
            }
            options = options.skip(2);
        }
        let streams = options.skip(1);
        if !streams.len().is_multiple_of(2) {
            return Err(CommandError::new(
                "Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.",
            ));
        }
        Ok(Self { count, block_ms, streams })
    }

    fn keys(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        self.streams.iter().take(self.streams.len() / 2)
    }

    /// Checks the types of the keys, and returns the ID after which each is read.
    fn positions(&self, view: &Transaction<'_>) -> Result<Vec<EntryId>, CommandError> {
        let position = |(key, id): (&[u8], &[u8])| match (view.redis_stream(key)?, id) {
            (stream, b"$") => Ok(stream.head()?.last_id),
            (_, b">") => Err(CommandError::new(
                "The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.",
            )),
            _ => parse_id(id),
        };
        self.keys().zip(self.streams.skip(self.streams.len() / 2).iter()).map(position).collect()
    }

    /// Writes the entries after `positions`, if there are any. Returns whether it did.
    fn answer(
        &self,
        view: &Transaction<'_>,
        positions: &[EntryId],
        reply: &mut ReplyWriter,
    ) -> Result<bool, CommandError> {
        let mut ready = Vec::new();
        for (key, after) in self.keys().zip(positions) {
            let stream = match view.redis_stream(key) {
                // A blocked client keeps waiting if its key gets another type.
                Err(OperationError::WrongType(_)) => continue,
                stream => stream?,
            };
            let ranks = stream.count_up_to(*after)..stream.count();
            ready.extend((!ranks.is_empty()).then_some((key, stream, ranks)));
        }
        match reply.protocol {
            _ if ready.is_empty() => return Ok(false),
            Protocol::Resp2 => reply.array(ready.len()),
            Protocol::Resp3 => reply.map(ready.len()),
        }
        for (key, stream, ranks) in ready {
            if reply.protocol == Protocol::Resp2 {
                reply.array(2);
            }
            reply.bulk(key);
            write_entries(&stream, ranks.take(self.count.unwrap_or(usize::MAX)), reply)?;
        }
        Ok(true)
    }
}

/// Checks the options of an `XREAD` that a script calls, which must not include `BLOCK`.
#[cfg(feature = "lua")]
pub(crate) fn check_read_in_script(args: Args<'_>) -> Replied {
    ReadRequest::parse(args, true).map(drop)
}

/// `XREAD` within a transaction or a script, where it does not wait.
pub(super) fn read_at_once(
    keyspace: &mut Keyspace<'_, '_>,
    args: Args<'_>,
    reply: &mut ReplyWriter,
) -> Replied {
    let request = ReadRequest::parse(args, false)?;
    if !request.answer(keyspace, &request.positions(keyspace)?, reply)? {
        reply.null_array();
    }
    Ok(())
}

pub(super) fn start(
    session: &mut Session,
    args: Args<'_>,
    mut reply: ReplyWriter,
    give_up: CancellationToken,
) -> Result<BlockedReply, CommandError> {
    let (request, client) = (ReadRequest::parse(args, false)?, session.client()?.clone());
    let mut share = client.server.memory.share();
    if !share.try_resize(2 * args.bytes.len() + BYTES_PER_KEY * args.len()) {
        return Err(CommandError::BUFFERS_FULL);
    }
    // `$` must be resolved before the client gets its earlier replies, because it may react to them with an `XADD`.
    client.tree.check_complete()?;
    let positions = client.tree.local_view(|view| request.positions(view))?;
    let mut command = CommandBatch::default();
    command.push(commands::find(args).ok_or(CommandError::SYNTAX)?, args);
    Ok(Box::pin(async move {
        let (_share, tree, mut request) = (share, client.tree, ReadRequest::parse(command.get(0).1, false)?);
        let watch = tree.watch_keys(request.keys().map(Bytes::copy_from_slice).collect());
        let (deadline, mut may_wait) =
            (request.block_ms.and_then(deadline_after), request.block_ms.is_some());
        loop {
            if tree.fetch_view(|view| request.answer(view, &positions, &mut reply)).await?? {
                return Ok(reply);
            }
            if !may_wait {
                break;
            }
            request.count.get_or_insert(COUNT_AFTER_WAIT);
            tokio::select! { biased;
                () = give_up.cancelled() => break,
                error = tree.gone() => return Err(error.into()),
                // One more read follows, because only a node with its lease knows that there are no entries.
                () = reach(deadline) => may_wait = false,
                () = watch.changed() => {}
            }
        }
        reply.null_array();
        Ok(reply)
    }))
}
