//! [`Encoder`]: turns each change into a sequence of messages.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::record::Kind;
use tidewire_core::tree::{Change, ChangeView, TreeIdentity};

use super::contract::Format;
use super::headers::{Headers, POSITION, Stamp};
use super::hidden::RowRedactor;
use super::message::Message;
use super::settings::FormatSettings;

/// The number of removed keys that are looked up at a time for a range delete.
const REMOVED_AT_ONCE: usize = 1_000;

/// Turns changes into messages.
///
/// Most changes produce one message. A delete may also produce a tombstone, and a range delete may produce messages for
/// each key that it removed. All messages of a change have the same headers.
///
/// ```ignore
/// encoder.begin(&change);
/// while encoder.next(&mut message)? {
///     send(&message).await?;
/// }
/// ```
pub struct Encoder {
    view: Arc<dyn ChangeView>,
    format: Box<dyn Format>,
    pub(super) redactor: RowRedactor,
    tombstones: bool,
    stamp: Stamp,
    headers: Headers,
    left: Left,
}

/// The messages that remain to be produced for the current change.
#[derive(Default)]
struct Left {
    change: Option<Change>,
    /// Set in place of the change if it could not be redacted.
    error: Option<SinkError>,
    /// Whether fields of the change were excluded or masked.
    is_redacted: bool,
    /// The change is encoded as a single message.
    whole: bool,
    /// Keys whose delete comes next.
    keys: std::vec::IntoIter<Bytes>,
    /// Set if the range delete may have removed more keys. Holds the key after which the lookup continues.
    further: Option<Option<Bytes>>,
    /// The key whose tombstone comes next.
    tombstone: Option<Bytes>,
}

impl Encoder {
    /// Creates an encoder for a destination that stores a sequence of changes, such as a file. A delete becomes a
    /// message with a value.
    pub fn new(settings: &FormatSettings, identity: &TreeIdentity, view: Arc<dyn ChangeView>) -> Self {
        Self::with(settings.make(identity, &view), view).with_settings(settings)
    }

    /// Creates an encoder with a custom [`Format`].
    pub fn with(format: Box<dyn Format>, view: Arc<dyn ChangeView>) -> Self {
        let (stamp, headers, left) = (Stamp::default(), Headers::default(), Left::default());
        Self { view, format, redactor: RowRedactor::default(), tombstones: false, stamp, headers, left }
    }

    /// Applies the settings that do not depend on the format: the headers, and the excluded and masked fields. The format
    /// then receives only redacted changes.
    #[must_use]
    pub fn with_settings(self, settings: &FormatSettings) -> Self {
        let mut stamp = Stamp::new(settings.message_headers.clone());
        stamp.tree = self.stamp.tree;
        Self { stamp, redactor: RowRedactor::new(settings, &self.view), ..self }
    }

    /// Replaces the format, for example once a registry has assigned an ID to its schema. All settings stay.
    #[doc(hidden)]
    pub fn set_format(&mut self, format: Box<dyn Format>) {
        self.format = format;
    }

    /// Makes every delete end with a tombstone. Use this for a destination that keeps the last message of each key,
    /// such as a Kafka topic.
    #[must_use]
    pub fn with_tombstones(self) -> Self {
        Self { tombstones: true, ..self }
    }

    /// Adds the header `tw-tree`, whichever headers the settings select. Use this for a destination that a source can read.
    #[must_use]
    pub fn with_tree_header(mut self, identity: &TreeIdentity) -> Self {
        self.stamp.tree = Some(identity.tree.clone());
        self
    }

    /// Starts encoding a change, and discards any remaining messages of the previous one. Internal maintenance changes
    /// produce no messages.
    pub fn begin(&mut self, change: &Change) {
        let ranges = self.format.has_ranges();
        // A later range delete will not list this key any more, so it is deleted here.
        let is_forgotten = change.kind == Kind::Set && !ranges && self.view.is_forgotten(change);
        let redacted = match self.redactor.apply(change) {
            Err(error) if is_forgotten && error.kind() == SinkErrorKind::Record => Ok(Cow::Borrowed(change)),
            Ok(_) if is_forgotten => Ok(Cow::Borrowed(change)),
            redacted => redacted,
        };
        let change = match &redacted {
            Ok(change) => change.as_ref(),
            Err(error) => {
                self.left = Left { error: Some(error.clone()), ..Left::default() };
                return;
            }
        };
        self.stamp.write(self.view.as_ref(), change, &mut self.headers);
        let is_redacted = matches!(redacted, Ok(Cow::Owned(_)));
        let mut left = Left { change: Some(change.clone()), is_redacted, ..Left::default() };
        match change.kind {
            Kind::Mark => {}
            Kind::DeleteRange if !ranges => left.further = Some(None),
            Kind::Delete => left.keys = vec![change.key.clone()].into_iter(),
            Kind::Set if is_forgotten => left.keys = vec![change.key.clone()].into_iter(),
            Kind::Set | Kind::DeleteRange => left.whole = true,
        }
        self.left = left;
    }

    /// Writes the next message of the current change into `message`. Returns `false` if there are no more.
    ///
    /// # Errors
    /// Returns an error of the kind `Record` if the change cannot be represented in this format. If fields are
    /// hidden, it returns `Config` for a row of a source whose key is hidden or whose hidden column has another name, and `Transient` for a
    /// snapshot row while the tree is importing a seed.
    pub fn next(&mut self, message: &mut Message) -> Result<bool, SinkError> {
        let Some(change) = &self.left.change else { return self.left.error.take().map_or(Ok(false), Err) };
        if std::mem::take(&mut self.left.whole) {
            // No other message needs these headers.
            std::mem::swap(&mut message.headers, &mut self.headers);
            message.key = change.end_key.is_none().then(|| change.key.clone());
            if self.view.has_stream_items()
                && let Some((path, position)) = change.stream_item()
            {
                // The items of a stream share their message key, so that a partitioned destination keeps their order.
                message.key = Some(change.key.slice(..path.len()));
                message.headers.push(POSITION, format_args!("{position}"));
            }
            return self.encode(change, message).map(|()| true);
        }
        let tombstone = self.left.tombstone.take();
        let only_tombstones = self.tombstones && !self.format.has_deletes();
        let is_tombstone = tombstone.is_some() || only_tombstones;
        // A set member with a hidden field was never delivered, and its delete would reveal the field.
        let mut keys = std::iter::from_fn(|| self.left.next_key(self.view.as_ref()));
        let Some(key) = tombstone.or_else(|| keys.find(|key| !self.redactor.general().is_in_key(key))) else {
            // The change shares memory with its batch, which an idle encoder must not keep.
            self.left.change = None;
            return Ok(false);
        };
        message.headers.clone_from(&self.headers);
        message.key = Some(key.clone());
        if is_tombstone {
            message.clear();
            return Ok(true);
        }
        let delete = self.left.delete_of(key.clone());
        self.left.tombstone = self.tombstones.then_some(key);
        self.encode(&delete, message).map(|()| true)
    }

    fn encode(&self, change: &Change, message: &mut Message) -> Result<(), SinkError> {
        if self.left.is_redacted {
            self.format.encode_redacted(change, message)
        } else {
            self.format.encode(change, message)
        }
    }
}

impl Left {
    fn next_key(&mut self, view: &dyn ChangeView) -> Option<Bytes> {
        if let Some(key) = self.keys.next() {
            return Some(key);
        }
        // Keys that were set since have messages of their own.
        let after = self.further.take()?;
        let keys = view.removed(self.change.as_ref()?, after.as_deref(), REMOVED_AT_ONCE);
        self.further = keys.last().filter(|_| keys.len() == REMOVED_AT_ONCE).cloned().map(Some);
        self.keys = keys.into_iter();
        self.keys.next()
    }

    /// Returns a delete of `key` with the version of the current change.
    fn delete_of(&self, key: Bytes) -> Change {
        let change = self.change.clone().expect("a key belongs to a change");
        Change { kind: Kind::Delete, key, end_key: None, value: Bytes::new(), deadline_ms: None, ..change }
    }
}
