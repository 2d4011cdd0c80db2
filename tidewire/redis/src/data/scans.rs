//! The commands that walk through a database or a collection: `KEYS` and the four scans.

use tidewire_core::limits::MAX_KEY_BYTES;
use tidewire_core::random::Random;
use tidewire_core::tree::{ElementRef, Transaction, ValueType};
use tokio_util::sync::CancellationToken;

use super::keys::type_name;
use super::{Keyspace, Replied};
use crate::commands::flags::{READONLY, SLOW};
use crate::commands::glob::Pattern;
use crate::commands::{BlockedReply, Command, Handler};
use crate::error::{CommandError, excerpt};
use crate::memory::MemoryShare;
use crate::protocol::{Args, MAX_REPLY_BYTES, ReplyWriter, format_double};
use crate::session::Session;

/// The number of keys that `KEYS` and `FLUSHDB` visit while they hold the tree's lock.
pub(super) const STEP_KEYS: usize = 2048;
/// A larger `COUNT` is reduced to this, because writers wait during a scan.
const MAX_COUNT: usize = 16 * 1024;
/// Like Redis, a scan returns a collection of up to this many elements in one page.
const SMALL_COLLECTION: usize = 128;
/// A page of elements is shortened until their names have at most this many bytes.
const PAGE_NAME_BYTES: usize = 2 * 1024 * 1024;
/// The longest pattern for names that are longer than a key. A match can take the product of both lengths.
const LONG_NAME_PATTERN_BYTES: usize = 256;
/// The bits of the tree's own cursors, and those of the tag above them. Together they fit into a JavaScript number.
const CURSOR_BITS: u32 = 33;
const TAG_BITS: u32 = 20;

const FLAGS: u16 = READONLY | SLOW;

pub(super) const COMMANDS: &[Command] = &[
    Command::new("keys", 2, FLAGS, Handler::Waiting(keys_in_steps, keys_at_once)),
    Command::new("scan", -2, FLAGS, Handler::Data(scan)),
    Command::data("hscan", -3, FLAGS, |keys, args, reply| scan_elements(keys, args, reply, ValueType::Map)),
    Command::data("sscan", -3, FLAGS, |keys, args, reply| scan_elements(keys, args, reply, ValueType::Set)),
    Command::data("zscan", -3, FLAGS, |keys, args, reply| {
        scan_elements(keys, args, reply, ValueType::SortedSet)
    }),
];

/// A random number in the cursors of one run of the server. Keys have other places after a restart, so a cursor with
/// another tag starts the scan over.
#[derive(Clone, Copy)]
pub(crate) struct CursorTag(u64);

impl CursorTag {
    pub(crate) fn random() -> Self {
        Self(1 + Random::from_os().below((1 << TAG_BITS) - 1))
    }

    /// Accepts the same texts as C's `strtoul`, without leading spaces.
    fn parse(self, text: &[u8]) -> Result<u64, CommandError> {
        let cursor = match std::str::from_utf8(excerpt(text, usize::MAX)) {
            Ok("") => Some(0),
            Ok(text) => match text.strip_prefix('-').filter(|digits| !digits.starts_with('+')) {
                Some(digits) => digits.parse().ok().map(u64::wrapping_neg),
                None => text.parse().ok(),
            },
            Err(_) => None,
        };
        let cursor: u64 = cursor.ok_or(CommandError::fixed("ERR invalid cursor"))?;
        Ok(if cursor >> CURSOR_BITS == self.0 { cursor % (1 << CURSOR_BITS) } else { 0 })
    }

    /// Starts the reply to a scan. The array of its items must follow.
    fn reply(self, cursor: u64, reply: &mut ReplyWriter) {
        reply.array(2);
        reply.bulk(if cursor == 0 { 0 } else { (self.0 << CURSOR_BITS) | cursor }.to_string());
    }
}

/// Keys that were copied out of a tree, in one buffer.
#[derive(Default)]
pub(super) struct KeyList {
    bytes: Vec<u8>,
    ends: Vec<usize>,
}

impl KeyList {
    pub(super) fn push(&mut self, key: &[u8]) {
        self.bytes.extend_from_slice(key);
        self.ends.push(self.bytes.len());
    }

    pub(super) fn len(&self) -> usize {
        self.ends.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes.len() + size_of_val(self.ends.as_slice())
    }

    pub(super) fn get(&self, index: usize) -> &[u8] {
        &self.bytes[index.checked_sub(1).map_or(0, |previous| self.ends[previous])..self.ends[index]]
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &[u8]> {
        (0..self.len()).map(|index| self.get(index))
    }

    fn reply(&self, reply: &mut ReplyWriter) {
        reply.array(self.len());
        self.iter().for_each(|key| reply.bulk(key));
    }
}

/// Returns the prefix of all keys that a command examines, if it searches the database.
pub(super) fn searched_prefix<'a>(command: &Command, args: Args<'a>) -> Option<&'a [u8]> {
    let pattern = match command.name {
        "keys" => args.get(1)?,
        "scan" => ScanOptions::parse(args.skip(2), true).ok()?.pattern,
        "dbsize" => b"*".as_slice(),
        _ => return None,
    };
    pattern.split(|byte| b"*?[\\".contains(byte)).next()
}

struct ScanOptions<'a> {
    pattern: &'a [u8],
    count: usize,
    type_name: Option<&'a [u8]>,
}

impl<'a> ScanOptions<'a> {
    fn parse(mut args: Args<'a>, allows_type: bool) -> Result<Self, CommandError> {
        let mut options = Self { pattern: b"*", count: 10, type_name: None };
        while !args.is_empty() {
            let value = args.get(1).ok_or(CommandError::SYNTAX)?;
            if args.is(0, "count") {
                let count = usize::try_from(args.integer(1)?).ok().filter(|count| *count > 0);
                options.count = count.ok_or(CommandError::SYNTAX)?.min(MAX_COUNT);
            } else if args.is(0, "match") {
                options.pattern = value;
            } else if args.is(0, "type") && allows_type {
                options.type_name = Some(value);
            } else {
                return Err(CommandError::SYNTAX);
            }
            args = args.skip(2);
        }
        Ok(options)
    }
}

/// The pattern of `MATCH` or `KEYS`.
struct NameFilter {
    pattern: Pattern,
    /// In Redis, an empty name matches only the empty pattern and a single star.
    matches_empty: bool,
}

impl NameFilter {
    fn new(pattern: &[u8]) -> Self {
        Self { pattern: Pattern::new(pattern), matches_empty: matches!(pattern, b"" | b"*") }
    }

    fn matches(&self, name: &[u8]) -> bool {
        if name.is_empty() { self.matches_empty } else { self.pattern.matches(name) }
    }
}

/// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`
fn scan(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let tag = keyspace.client.server.cursor_tag;
    let (cursor, options) = (tag.parse(&args[1])?, ScanOptions::parse(args.skip(2), true)?);
    let (filter, mut keys) = (NameFilter::new(options.pattern), KeyList::default());
    let next = keyspace.scan_keys(cursor, options.count, &mut |key, info| {
        let is_type = |name: &[u8]| name.eq_ignore_ascii_case(type_name(info).as_bytes());
        if options.type_name.is_none_or(is_type) && filter.matches(key) {
            keys.push(key);
        }
    });
    tag.reply(next, reply);
    keys.reply(reply);
    Ok(())
}

/// `HSCAN`, `SSCAN` and `ZSCAN`: `key cursor [MATCH pattern] [COUNT count]`
fn scan_elements(
    keyspace: &mut Keyspace<'_, '_>,
    args: Args<'_>,
    reply: &mut ReplyWriter,
    value_type: ValueType,
) -> Replied {
    let tag = keyspace.client.server.cursor_tag;
    let (cursor, collection) = (tag.parse(&args[2])?, keyspace.collection(&args[1], value_type)?);
    let (mut page, mut next): (Vec<ElementRef<'_>>, u64) = (Vec::new(), 0);
    let mut is_compact = false;
    // Redis does not look at the options if the key is missing.
    if !collection.is_empty() {
        let options = ScanOptions::parse(args.skip(3), false)?;
        let fits = |page: &[ElementRef<'_>]| {
            page.iter().map(|element| element.name().len()).sum::<usize>() <= PAGE_NAME_BYTES
        };
        if collection.len() <= SMALL_COLLECTION {
            page.extend(collection.range(0..SMALL_COLLECTION));
            is_compact = page.iter().all(|element| element.name().len() <= 64);
        }
        let (mut count, mut is_done) = (options.count, !page.is_empty() && fits(&page));
        while !is_done {
            page.clear();
            next = collection.scan(cursor, count, &mut |element| page.push(element));
            (count, is_done) = (count / 2, count <= 1 || fits(&page));
        }
        if options.pattern.len() > LONG_NAME_PATTERN_BYTES
            && page.iter().any(|element| element.name().len() > MAX_KEY_BYTES)
        {
            return Err(CommandError::new(format_args!(
                "a pattern for names of more than {MAX_KEY_BYTES} bytes may have at most {LONG_NAME_PATTERN_BYTES} bytes"
            )));
        }
        let filter = NameFilter::new(options.pattern);
        page.retain(|element| filter.matches(element.name()));
    }
    tag.reply(next, reply);
    reply.array(page.len() * if value_type == ValueType::Set { 1 } else { 2 });
    for element in page {
        reply.bulk(element.name());
        match value_type {
            ValueType::Map => reply.bulk(element.value()),
            ValueType::SortedSet => reply.bulk(scanned_score(element.score(), is_compact)),
            _ => {}
        }
    }
    Ok(())
}

/// Redis stores the whole scores of a compact sorted set as integers, and `ZSCAN` shows them without an exponent.
fn scanned_score(score: f64, is_compact: bool) -> String {
    if is_compact && score.fract() == 0.0 && score.abs() <= (i64::MAX / 2) as f64 {
        (score as i64).to_string()
    } else {
        format_double(score)
    }
}

/// The progress of `KEYS`.
struct KeySearch {
    filter: NameFilter,
    cursor: u64,
    found: KeyList,
    share: MemoryShare,
}

impl KeySearch {
    fn new(pattern: &[u8], share: MemoryShare) -> Self {
        Self { filter: NameFilter::new(pattern), cursor: 0, found: KeyList::default(), share }
    }

    /// Visits some more keys, and returns whether the search is over.
    fn step(&mut self, view: &Transaction<'_>) -> Result<bool, CommandError> {
        self.cursor = view.scan_keys(self.cursor, STEP_KEYS, &mut |key, _| {
            if self.filter.matches(key) {
                self.found.push(key);
            }
        });
        if !self.share.try_resize(self.found.bytes()) {
            return Err(CommandError::BUFFERS_FULL);
        }
        // Beyond this size, the reply becomes an error in any case.
        Ok(self.cursor == 0 || self.found.bytes.len() + 6 * self.found.len() > MAX_REPLY_BYTES + 1024)
    }

    /// Sorts the keys, because a key that was written between two steps may have been found twice.
    fn reply(&self, reply: &mut ReplyWriter) {
        let mut keys: Vec<&[u8]> = self.found.iter().collect();
        if self.cursor == 0 {
            keys.sort_unstable();
            keys.dedup();
        }
        reply.array(keys.len());
        keys.into_iter().for_each(|key| reply.bulk(key));
    }
}

fn keys_at_once(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let mut search = KeySearch::new(&args[1], keyspace.client.server.memory.share());
    while !search.step(keyspace)? {}
    search.reply(reply);
    Ok(())
}

fn keys_in_steps(
    session: &mut Session,
    args: Args<'_>,
    mut reply: ReplyWriter,
    give_up: CancellationToken,
) -> Result<BlockedReply, CommandError> {
    let (tree, mut search) =
        (session.tree()?.clone(), KeySearch::new(&args[1], session.server.memory.share()));
    let command = crate::commands::find(args).ok_or(CommandError::SYNTAX)?;
    tree.local_view(|view| super::check_interest(view, command, args))?;
    Ok(Box::pin(async move {
        while !tree.fetch_view(|view| search.step(view)).await?? {
            if give_up.is_cancelled() {
                return Err(CommandError::DISCONNECT);
            }
            tokio::task::yield_now().await;
        }
        search.reply(&mut reply);
        Ok(reply)
    }))
}
