//! The pops that wait for an element. They wait outside the tree's rounds, and try again when one of their keys changes.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidewire_core::error::Error;
use tidewire_core::tree::{ListEnd, Transaction, ValueType};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::arguments::float;
use super::pop_queues::Place;
use super::{Client, Keyspace, Replied, check_interest, conditions, lists, sorted_sets};
use crate::commands::flags::{BLOCKING, DENYOOM, FAST, NOSCRIPT, WRITE};
use crate::commands::{self, BlockedReply, Command, CommandBatch, Handler};
use crate::error::CommandError;
use crate::protocol::{Args, Protocol, ReplyWriter};
use crate::pubsub::{StagedMessage, events};
use crate::session::Session;

/// The memory that waiting for one key takes, in addition to the key.
pub(super) const BYTES_PER_KEY: usize = 256;
/// How long a pop whose time has run out waits before it checks again whether elements are left for it.
const GRACE: Duration = Duration::from_millis(20);
const FLAGS: u16 = WRITE | NOSCRIPT | BLOCKING;
const POP: Handler = Handler::Waiting(start, pop_at_once);

pub(super) const COMMANDS: &[Command] = &[
    Command::new("blpop", -3, FLAGS, POP).with_keys(1, -2, 1),
    Command::new("brpop", -3, FLAGS, POP).with_keys(1, -2, 1),
    Command::new("blmove", 6, FLAGS | DENYOOM, POP).with_keys(1, 2, 1),
    Command::new("brpoplpush", 4, FLAGS | DENYOOM, POP).with_keys(1, 2, 1),
    Command::new("bzpopmin", -3, FLAGS | FAST, POP).with_keys(1, -2, 1),
    Command::new("bzpopmax", -3, FLAGS | FAST, POP).with_keys(1, -2, 1),
];

/// The arguments of a blocking pop.
#[derive(Clone, Copy)]
struct PopRequest<'a> {
    args: Args<'a>,
    value_type: ValueType,
    is_move: bool,
}

impl<'a> PopRequest<'a> {
    fn new(args: Args<'a>) -> Self {
        let is_sorted = args.is(0, "bzpopmin") || args.is(0, "bzpopmax");
        let value_type = if is_sorted { ValueType::SortedSet } else { ValueType::List };
        Self { args, value_type, is_move: args.is(0, "blmove") || args.is(0, "brpoplpush") }
    }

    /// Checks the arguments, and returns the timeout in milliseconds.
    fn timeout(self) -> Result<u64, CommandError> {
        if self.is_move {
            lists::move_ends(self.args)?;
        }
        let seconds = float(&self.args[self.args.len() - 1]);
        let millis =
            seconds.map_err(|_| CommandError::new("timeout is not a float or out of range"))? * 1000.0;
        // Redis says the same about a timeout that overflows.
        if (0.0..i64::MAX as f64).contains(&millis.ceil()) {
            Ok(millis.ceil() as u64)
        } else {
            Err(CommandError::NEGATIVE_TIMEOUT)
        }
    }

    /// Returns the keys to pop from, in order of preference.
    fn sources(self) -> impl Iterator<Item = &'a [u8]> {
        self.args.skip(1).iter().take(if self.is_move { 1 } else { self.args.len() - 2 })
    }

    fn has_elements(self, view: &Transaction<'_>, key: &[u8]) -> bool {
        view.info(key).is_some_and(|info| info.value_type == self.value_type)
    }

    fn has_any_elements(self, view: &Transaction<'_>) -> bool {
        self.sources().any(|key| self.has_elements(view, key))
    }

    /// Returns the first source that exists, and fails if that has another type.
    fn first_source(self, view: &Transaction<'_>) -> Result<Option<&'a [u8]>, CommandError> {
        match self.sources().find(|key| view.info(key).is_some()) {
            Some(key) if !self.has_elements(view, key) => Err(CommandError::WRONG_TYPE),
            found => Ok(found),
        }
    }

    /// Pops from a source that has elements.
    fn pop(self, keyspace: &mut Keyspace<'_, '_>, key: &[u8], reply: &mut ReplyWriter) -> Replied {
        if self.is_move {
            return lists::lmove(keyspace, self.args, reply);
        }
        reply.array(if self.value_type == ValueType::List { 2 } else { 3 });
        reply.bulk(key);
        if self.value_type == ValueType::SortedSet {
            return sorted_sets::pop_one(keyspace, key, self.args.is(0, "bzpopmax"), reply);
        }
        let end = if self.args.is(0, "blpop") { ListEnd::Front } else { ListEnd::Back };
        reply.bulk_or_null(keyspace.pop(key, end)?);
        Ok(())
    }
}

/// A blocking pop within a transaction, where it does not wait.
fn pop_at_once(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let request = PopRequest::new(args);
    request.timeout()?;
    match request.first_source(keyspace)? {
        Some(key) => return request.pop(keyspace, key, reply),
        None if request.is_move => reply.null(),
        None => reply.null_array(),
    }
    Ok(())
}

/// Returns the end of a wait, or `None` if it has none. A timeout of zero means forever.
pub(super) fn deadline_after(millis: u64) -> Option<Instant> {
    // Timers cannot be set arbitrarily far ahead.
    const YEAR_MILLIS: u64 = 365 * 24 * 3600 * 1000;
    (1..YEAR_MILLIS).contains(&millis).then(|| Instant::now() + Duration::from_millis(millis))
}

pub(super) async fn reach(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

fn start(
    session: &mut Session,
    args: Args<'_>,
    mut reply: ReplyWriter,
    give_up: CancellationToken,
) -> Result<BlockedReply, CommandError> {
    let request = PopRequest::new(args);
    let (deadline, client) = (deadline_after(request.timeout()?), session.client()?.clone());
    let definition = commands::find(args).ok_or(CommandError::SYNTAX)?;
    conditions::check_site(&client)?;
    client.tree.local_view(|view| {
        check_interest(view, definition, args)?;
        request.first_source(view)
    })?;
    let mut share = client.server.memory.share();
    if !share.try_resize(2 * args.bytes.len() + BYTES_PER_KEY * args.len()) {
        return Err(CommandError::BUFFERS_FULL);
    }
    let mut command = CommandBatch::default();
    command.push(definition, args);
    let keys: Vec<Bytes> = request.sources().map(Bytes::copy_from_slice).collect();
    let is_list = request.value_type == ValueType::List;
    let destination = request.is_move.then(|| Bytes::copy_from_slice(&args[2]));
    // The client joins the queues only once this future runs, so that others never wait for its earlier replies to be sent.
    Ok(Box::pin(async move {
        let _share = share;
        let names = keys.iter().map(|key| (client.database, is_list, key.clone())).collect();
        let place = Place::take(client.server.pop_queues.clone(), names, destination);
        let pop = Arc::new(BlockedPop { client, command, place, protocol: reply.protocol });
        if let Some(popped) = pop.clone().wait(keys, deadline, &give_up).await? {
            return Ok(popped);
        }
        // A timeout says that the keys are empty, which a node without its lease cannot know.
        if !give_up.is_cancelled() {
            let tree = pop.client.tree.clone();
            // Other clients must not wait behind this one in the meantime.
            drop(pop);
            tree.check_lease().await?;
        }
        reply.null_array();
        Ok(reply)
    }))
}

/// A pop whose client has a place in the queues.
struct BlockedPop {
    client: Client,
    command: CommandBatch,
    place: Place,
    protocol: Protocol,
}

impl BlockedPop {
    fn request(&self) -> PopRequest<'_> {
        PopRequest::new(self.command.get(0).1)
    }

    /// Returns the first source with elements for which no earlier client is waiting.
    fn available(&self, view: &Transaction<'_>) -> Option<&[u8]> {
        let request = self.request();
        let mut sources = request.sources().enumerate();
        sources
            .find(|(index, key)| request.has_elements(view, key) && self.place.is_next(*index))
            .map(|(_, key)| key)
    }

    /// Returns the reply and its events, or `None` if there is nothing to pop after all.
    fn decide(
        &self,
        transaction: &mut Transaction<'_>,
    ) -> Result<Option<(ReplyWriter, Vec<StagedMessage>)>, CommandError> {
        self.place.wait_again();
        let Some(key) = self.available(transaction) else { return Ok(None) };
        let (client, mut reply) = (&self.client, ReplyWriter::new(self.protocol));
        let (command, args) = self.command.get(0);
        // The interest and the peers may have changed while the client waited.
        conditions::check_site(client)?;
        check_interest(transaction, command, args)?;
        let popped = transaction.atomically(|transaction| {
            events::with_deletes(&mut Keyspace { client, transaction }, command, args, |keyspace| {
                self.request().pop(keyspace, key, &mut reply)
            })
        });
        let messages = client.outbox.take();
        popped?;
        self.place.serve();
        Ok(Some((reply, messages)))
    }

    /// Returns the reply, or `None` if the time runs out or the connection closes first.
    async fn wait(
        self: Arc<Self>,
        keys: Vec<Bytes>,
        deadline: Option<Instant>,
        give_up: &CancellationToken,
    ) -> Result<Option<ReplyWriter>, CommandError> {
        let (tree, request) = (&self.client.tree, self.request());
        tree.admit(tidewire_core::tree::Access::Decision).await?;
        let watch = tree.watch_keys(keys);
        let mut is_new = true;
        loop {
            let (has_elements, is_next) =
                tree.local_view(|view| (request.has_any_elements(view), self.available(view).is_some()));
            // Clients that arrive together try in the same round, where each is served before the next is decided.
            if is_next || (is_new && has_elements) {
                let (pop, give_up) = (self.clone(), give_up.clone());
                let decide = move |transaction: &mut Transaction<'_>| {
                    // A blocked client may leave while its pop waits for a round, and the element would be lost.
                    let has_left = !is_new && give_up.is_cancelled();
                    Ok::<_, Error>(if has_left { Ok(None) } else { pop.decide(transaction) })
                };
                let decided = tree.transact(decide).await?;
                if let Some((reply, messages)) = decided.value? {
                    messages.iter().for_each(StagedMessage::commit);
                    return Ok(Some(reply));
                }
            }
            is_new = false;
            // While there are elements, either this client or an earlier one is about to be served.
            let deadline =
                deadline.map(|end| if has_elements { end.max(Instant::now() + GRACE) } else { end });
            tokio::select! { biased;
                () = give_up.cancelled() => return Ok(None),
                error = tree.gone() => return Err(error.into()),
                // Otherwise each push would wake all clients of the key.
                () = watch.changed(), if self.place.is_next_anywhere() => {}
                () = self.place.moved_up() => {}
                () = reach(deadline) => {
                    if !tree.local_view(|view| request.has_any_elements(view)) {
                        return Ok(None);
                    }
                }
            }
        }
    }
}
