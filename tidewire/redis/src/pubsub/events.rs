//! The keyspace events `del` and `expired`, and the setting that turns them on.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_core::tree::Tree;
use tokio::time::{Instant, sleep};
use tokio_util::sync::DropGuard;

use super::inbox::Message;
use super::{TopicKind, check_single_writer, outbox};
use crate::commands::Command;
use crate::commands::flags::WRITE;
use crate::data::{Client, Keyspace};
use crate::error::CommandError;
use crate::protocol::{Args, ReplyWriter};
use crate::session::Session;
use crate::state::ServerState;

pub(crate) const SETTING: &str = "notify-keyspace-events";
/// The start of the channels of all events.
pub(super) const CHANNEL_PREFIX: &[u8] = b"__key";

const DELETES: u8 = 1;
const EXPIRIES: u8 = 1 << 1;
const BY_KEY: u8 = 1 << 2;
const BY_EVENT: u8 = 1 << 3;
/// The characters of the setting, in the order in which Redis shows them.
const LETTERS: [(u8, u8); 4] = [(b'g', DELETES), (b'x', EXPIRIES), (b'K', BY_KEY), (b'E', BY_EVENT)];

/// The shortest pause between two scans for expired keys.
const SCAN_PAUSE: Duration = Duration::from_millis(250);
/// The pause is at least this many times as long as the scan, so that a large tree does not keep a core busy.
const PAUSE_PER_SCAN: u32 = 9;

/// The events that one database publishes.
#[derive(Default)]
pub(crate) struct EventSetting {
    flags: AtomicU8,
    /// Stops the task that looks for expired keys.
    scanner: Mutex<Option<DropGuard>>,
}

impl EventSetting {
    fn has(&self, flags: u8) -> bool {
        self.flags.load(Ordering::Relaxed) & flags != 0
    }

    /// Returns the value for `CONFIG GET`.
    pub(crate) fn text(&self) -> String {
        LETTERS
            .into_iter()
            .filter(|(_, flag)| self.has(*flag))
            .map(|(letter, _)| char::from(letter))
            .collect()
    }
}

/// Whether clients have subscribed to the events of a database that publishes none.
pub(crate) fn are_awaited_in_vain(server: &ServerState, database: usize) -> bool {
    let setting = &server.events[database];
    let is_on = setting.has(DELETES | EXPIRIES) && setting.has(BY_KEY | BY_EVENT);
    !is_on
        && TopicKind::ALL
            .into_iter()
            .any(|kind| !server.broker.names(database, kind, CHANNEL_PREFIX).is_empty())
}

fn parse_flags(letters: &[u8]) -> Result<u8, CommandError> {
    let failed = |reason| {
        CommandError::new(format_args!(
            "CONFIG SET failed (possibly related to argument '{SETTING}') - {reason}"
        ))
    };
    if !letters.iter().all(|letter| b"Ag$lshzxeKEtmdn".contains(letter)) {
        return Err(failed("Invalid event class character. Use 'Ag$lshzxeKEtmdn'."));
    }
    let flags = letters.iter().try_fold(0, |flags, letter| {
        LETTERS.iter().find(|(known, _)| known == letter).map(|(_, flag)| flags | flag)
    });
    flags.ok_or_else(|| failed("Tidewire publishes only the events del and expired. Use 'gxKE'."))
}

/// `CONFIG SET notify-keyspace-events flags`
pub(super) fn config_set(
    session: &mut Session,
    args: Args<'_>,
    reply: &mut ReplyWriter,
) -> Result<(), CommandError> {
    if !args.len().is_multiple_of(2) {
        return Err(CommandError::SYNTAX);
    }
    if args.len() > 4 || !args.is(2, SETTING) {
        return Err(CommandError::new(format_args!(
            "'config|set' is not supported by Tidewire: settings other than {SETTING} are changed in its configuration \
             file"
        )));
    }
    let (flags, Client { server, database, tree, .. }) = (parse_flags(&args[3])?, session.client()?);
    if flags != 0 {
        check_single_writer(tree)?;
    }
    set_flags(server, *database, flags)?;
    reply.ok();
    Ok(())
}

/// Turns on the events of the configuration in every database, once the site is open.
pub(crate) fn apply_configured(server: &Arc<ServerState>) {
    let applied = parse_flags(server.config.keyspace_events.as_bytes()).and_then(|flags| {
        (0..server.database_count()).try_for_each(|database| set_flags(server, database, flags))
    });
    if let Err(error) = applied {
        tracing::error!(error = %error.text().escape_ascii(), "cannot turn on keyspace events");
    }
}

fn set_flags(server: &Arc<ServerState>, database: usize, flags: u8) -> Result<(), CommandError> {
    let (setting, open) = (&server.events[database], server.open.get().ok_or(CommandError::LOADING)?);
    let mut scanner = setting.scanner.lock();
    setting.flags.store(flags, Ordering::Relaxed);
    if flags & EXPIRIES == 0 {
        *scanner = None;
    } else if scanner.is_none() {
        let stop = open.site.stop_token().child_token();
        *scanner = Some(stop.clone().drop_guard());
        let now = server.find_tree(database).ok().map(|tree| tree.local_view(|view| view.now_ms()));
        let scans = announce_expiries(server.clone(), database, now);
        open.tasks.spawn("redis expiry events", async move {
            stop.run_until_cancelled(scans).await;
        });
    }
    Ok(())
}

fn messages(server: &ServerState, database: usize, event: &'static str, key: &[u8]) -> Vec<Message> {
    let forms = [(BY_KEY, "keyspace", key, event.as_bytes()), (BY_EVENT, "keyevent", event.as_bytes(), key)];
    let wanted = forms.into_iter().filter(|(flag, ..)| server.events[database].has(*flag));
    let messages = wanted.map(|(_, form, subject, payload)| Message {
        kind: TopicKind::Channel,
        channel: [format!("__{form}@{database}__:").as_bytes(), subject].concat().into(),
        payload: Bytes::copy_from_slice(payload),
    });
    messages.collect()
}

/// Runs a command, and stages `del` for each of its keys that it has removed.
pub(crate) fn with_deletes(
    keyspace: &mut Keyspace<'_, '_>,
    command: &Command,
    args: Args<'_>,
    run: impl FnOnce(&mut Keyspace<'_, '_>) -> Result<(), CommandError>,
) -> Result<(), CommandError> {
    let client = keyspace.client;
    // Redis has other events for the old name of a key. Each command of a script comes here on its own.
    if !client.server.events[client.database].has(DELETES)
        || !command.has(WRITE)
        || !keyspace.is_single_writer()
        || matches!(command.name, "rename" | "renamenx" | "eval" | "evalsha")
    {
        return run(keyspace);
    }
    let mut seen = BTreeSet::new();
    let existing: Vec<&[u8]> =
        command.keys.keys(args).filter(|key| keyspace.info(key).is_some() && seen.insert(*key)).collect();
    run(keyspace)?;
    let deleted = existing.into_iter().filter(|key| keyspace.info(key).is_none());
    outbox::stage(client, deleted.flat_map(|key| messages(&client.server, client.database, "del", key)))
        .map(drop)
}

/// Publishes `del` if a removal in several steps has left nothing of a key.
pub(crate) fn after_removal(server: &ServerState, database: usize, tree: &Tree, key: &[u8]) {
    if server.events[database].has(DELETES) && tree.local_view(|view| view.info(key).is_none()) {
        announce(server, database, "del", key);
    }
}

fn announce(server: &ServerState, database: usize, event: &'static str, key: &[u8]) {
    messages(server, database, event, key)
        .into_iter()
        .for_each(|message| server.broker.publish(database, message));
}

/// Publishes `expired` for the keys with a deadline after `mark`, as their time comes. There is no mark while the
/// tree does not exist.
async fn announce_expiries(server: Arc<ServerState>, database: usize, mut mark: Option<u64>) {
    let mut scan_time = Duration::ZERO;
    let mut hold = server.find_tree(database).ok().zip(mark).map(|(tree, at)| tree.hold_expired_after(at));
    loop {
        sleep(SCAN_PAUSE.max(std::mem::take(&mut scan_time) * PAUSE_PER_SCAN)).await;
        let Ok(tree) = server.find_tree(database) else { continue };
        // Unlike a view, a transaction waits for the writes that were decided before it, which may change deadlines.
        // If the log fails, there are no such writes.
        let decided = tree.transact(|transaction| Ok(transaction.now_ms())).await;
        let now = decided.map_or_else(|_| tree.local_view(|view| view.now_ms()), |decided| decided.value);
        let after = mark.replace(now).unwrap_or(now);
        let is_due =
            check_single_writer(&tree).is_ok() && tree.local_view(|view| view.has_expired_keys(after, now));
        let mut next = is_due.then_some(0);
        while let Some(cursor) = next {
            let began = Instant::now();
            let (keys, rest) = tree.local_view(|view| view.expired_keys(after, now, cursor));
            (next, scan_time) = ((rest != 0).then_some(rest), scan_time + began.elapsed());
            keys.iter().for_each(|key| announce(&server, database, "expired", key));
            tokio::task::yield_now().await;
        }
        hold.replace(tree.hold_expired_after(now));
    }
}
