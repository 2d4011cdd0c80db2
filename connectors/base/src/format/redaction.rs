//! [`Redaction`]: removes and masks fields of JSON values before a sink delivers them.
//!
//! When in doubt, it hides more. A pointer applies to every duplicate of a member and to every spelling of its name, and
//! a name that meets an array applies to each item, so `/items/card` also means `/items/*/card`. JSON in a
//! string is searched too.

use std::borrow::Cow;

use bytes::Bytes;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::record::Kind;
use tidewire_core::tree::{Change, ELEMENT_SEPARATOR, EntryId, FieldList, ValueType, is_name_digest};

use super::pointer::{self, Pointer, Segment};
use super::raw_json::{self, Child};
use super::row::write_json;

/// The JSON text that replaces a masked value.
pub(super) const MASK: &str = r#""***""#;
/// The deepest nesting that is searched. It bounds the stack, because a name passes through any number of arrays.
const MAX_DEPTH: usize = 128;

/// What happens to a field. If several pointers select it, the greater action applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Action {
    Mask,
    Exclude,
}

/// The segments of a pointer that remain to be matched, and its action.
type Rule<'a> = (&'a [Segment], Action);

/// The settings `exclude_fields` and `mask_fields` of a sink. Create it with
/// [`FormatSettings::redaction`](super::FormatSettings::redaction).
///
/// It knows nothing of the tables of a source. Use an [`Encoder`](super::Encoder) for their rows, which also applies the
/// rules for single tables and hides the columns that cannot be searched.
#[derive(Clone, Debug, Default)]
pub struct Redaction {
    rules: Vec<(Pointer, Action)>,
    /// Whether a pointer could not be parsed. Every value is then rejected.
    pub(super) is_invalid: bool,
}

impl Redaction {
    pub(crate) fn new(exclude_fields: &[String], mask_fields: &[String]) -> Self {
        let mut redaction = Self::default();
        redaction.add(exclude_fields, mask_fields);
        redaction
    }

    pub(super) fn add(&mut self, exclude_fields: &[String], mask_fields: &[String]) {
        let excluded = exclude_fields.iter().map(|text| (text, Action::Exclude));
        for (text, action) in excluded.chain(mask_fields.iter().map(|text| (text, Action::Mask))) {
            match pointer::parse(text) {
                Ok(pointer) => self.rules.push((pointer, action)),
                Err(_) => self.is_invalid = true,
            }
        }
    }

    /// Returns `true` if no field is excluded or masked.
    pub fn is_empty(&self) -> bool {
        self.rules.is_empty() && !self.is_invalid
    }

    /// Returns the change without the excluded fields, and with `"***"` in place of the masked ones.
    ///
    /// The fields of a map count as the members of an object. The change of an excluded one becomes a delete.
    ///
    /// # Errors
    /// Returns an error of the kind `Record` if the value is not JSON, or if the member of a set contains such a field.
    /// The error does not quote the value.
    pub fn apply<'a>(&self, change: &'a Change) -> Result<Cow<'a, Change>, SinkError> {
        if self.is_empty() || change.kind != Kind::Set {
            return Ok(Cow::Borrowed(change));
        }
        if change.merged.as_ref().is_some_and(|merged| merged.is_redis_stream && merged.element.is_some())
            && let Some(value) = self.rewrite_within_fields(&change.value)?
        {
            let rewritten = Change { value: value.into(), ..change.clone() };
            let redacted = self.apply_to_value(&rewritten)?.into_owned();
            return Ok(Cow::Owned(redacted));
        }
        let Some(mut merged) = change.merged.as_ref().filter(|merged| merged.has_long_element()).cloned()
        else {
            return self.apply_to_value(change);
        };
        // A long element is treated as if its whole name were in the key.
        let (name, value) = FieldList::decode_long_element(&change.value)
            .ok_or_else(|| refused("its long member or field cannot be read"))?;
        merged.element = Some(Bytes::copy_from_slice(&name));
        let whole =
            Change { key: merged.joined_key(), value: value.into(), merged: Some(merged), ..change.clone() };
        let Cow::Owned(Change { kind, mut value, .. }) = self.apply_to_value(&whole)? else {
            return Ok(Cow::Borrowed(change));
        };
        if kind == Kind::Set {
            value = FieldList::encode_long_element(&name, &value).into();
        }
        let mut redacted = Change { kind, value, ..change.clone() };
        redacted.merged.iter_mut().for_each(|merged| merged.increment = None);
        Ok(Cow::Owned(redacted))
    }

    /// Redacts the fields of a Redis stream's entry that hold JSON, like those of a map. Returns `None` if none changes.
    fn rewrite_within_fields(&self, entry: &[u8]) -> Result<Option<Vec<u8>>, SinkError> {
        let FieldList(mut fields) =
            FieldList::decode(entry).ok_or_else(|| refused("its fields cannot be read"))?;
        let mut has_changed = false;
        for (name, value) in &mut fields {
            if raw_json::validate(value.as_slice()).is_none() {
                continue;
            }
            let (rules, _) = self.rules_for(Some(name.as_slice()), true);
            if let Some(redacted) = self.rewrite(value.as_slice(), &rules)? {
                *value = redacted;
                has_changed = true;
            }
        }
        Ok(has_changed.then(|| FieldList::encode(fields.iter().map(|(name, value)| (&name[..], &value[..])))))
    }

    fn apply_to_value<'a>(&self, change: &'a Change) -> Result<Cow<'a, Change>, SinkError> {
        if self.is_in_key(&change.key) {
            return Err(refused(
                "its set member contains a masked or excluded field, but members are part of the key and cannot be changed",
            ));
        }
        let merged = change.merged.as_deref();
        let element = merged.and_then(|merged| merged.element.as_deref());
        let field = match merged.map(|merged| merged.value_type) {
            // Their values are empty or numbers.
            Some(ValueType::Set | ValueType::SortedSet | ValueType::Counter) => {
                return Ok(Cow::Borrowed(change));
            }
            Some(ValueType::Map) => element,
            _ => None,
        };
        let (rules, action) = self.rules_for(field, element.is_some());
        let mut redacted = match action {
            Some(Action::Exclude) => Change { kind: Kind::Delete, value: Bytes::new(), ..change.clone() },
            Some(Action::Mask) => Change { value: Bytes::from_static(MASK.as_bytes()), ..change.clone() },
            None => match self.rewrite(&change.value, &rules)? {
                Some(value) => Change { value: value.into(), ..change.clone() },
                None => return Ok(Cow::Borrowed(change)),
            },
        };
        if let Some(merged) = &mut redacted.merged {
            merged.increment = None;
        }
        Ok(Cow::Owned(redacted))
    }

    /// Returns the key of a dead letter as it may be shown: a set member with a hidden field is masked.
    pub(super) fn dead_letter_key(&self, key: &Bytes) -> Bytes {
        match elements(key).find(|element| self.is_in_member(element)) {
            Some(member) => [&key[..key.len() - member.len()], b"***"].concat().into(),
            None => key.clone(),
        }
    }

    /// Returns the value of a dead letter as it may be shown, or `None` if it is not JSON or all of it is hidden.
    pub(super) fn dead_letter_value(&self, key: &[u8], value: &Bytes) -> Option<Bytes> {
        if self.is_empty() || value.is_empty() {
            return Some(value.clone());
        }
        if elements(key).any(|element| is_name_digest(element) || EntryId::from_name(element).is_some()) {
            // The rules do not reach into the strings that hold a long name and its value, or the fields of an entry.
            return None;
        }
        let (mut rules, _) = self.rules_for(None, false);
        // A dead letter does not record the type of its value, so any element may be the field of a map.
        for element in elements(key) {
            let (of_field, None) = self.rules_for(Some(element), true) else { return None };
            rules.extend(of_field);
        }
        Some(self.rewrite(value, &rules).ok()?.map_or_else(|| value.clone(), Bytes::from))
    }

    /// Returns whether a joined key contains a JSON member with a hidden field.
    #[doc(hidden)]
    pub fn is_in_key(&self, key: &[u8]) -> bool {
        !self.is_empty() && elements(key).any(|element| self.is_in_member(element))
    }

    fn is_in_member(&self, member: &[u8]) -> bool {
        !self.is_empty()
            && raw_json::validate(member).is_some()
            && !matches!(self.rewrite(member, &self.rules_for(None, true).0), Ok(None))
    }

    /// Returns a setting and a pointer that it needs, so that the member `to` is hidden as much as the member `from`.
    pub(crate) fn missing_after_rename(&self, from: &str, to: &str) -> Option<(&'static str, String)> {
        let (path, action) = self
            .rules
            .iter()
            .filter(|(pointer, _)| pointer[0] == Segment::named(from))
            .map(|(pointer, action)| ([&[Segment::named(to)][..], &pointer[1..]].concat(), *action))
            .find(|(path, _)| self.action_at(path).is_none())?;
        let text = path.iter().map(|segment| match segment {
            Segment::Every => "/*".to_owned(),
            Segment::Name { name, .. } => format!("/{}", name.replace('~', "~0").replace('/', "~1")),
        });
        Some((if action == Action::Mask { "mask_fields" } else { "exclude_fields" }, text.collect()))
    }

    /// Returns the action that certainly applies to the field at `path`, and whether it applies to a parent of it.
    pub(super) fn action_at(&self, path: &[Segment]) -> Option<(Action, bool)> {
        let matches = self.rules.iter().filter_map(|(pointer, action)| {
            let mut rest = path;
            for segment in pointer {
                // A name passes through arrays.
                while !segment.selects_items() && rest.first() == Some(&Segment::Every) {
                    rest = &rest[1..];
                }
                rest =
                    rest.split_first().filter(|(next, _)| *segment == Segment::Every || *next == segment)?.1;
            }
            Some((*action, !rest.is_empty()))
        });
        matches.max()
    }

    /// Returns the rules for the contents of a row's member.
    pub(super) fn within(&self, member: &str) -> Self {
        let selectors = [Segment::Every, Segment::named(member)];
        let inner =
            self.rules.iter().filter(|(pointer, _)| pointer.len() > 1 && selectors.contains(&pointer[0]));
        Self { rules: inner.map(|(pointer, action)| (pointer[1..].to_vec(), *action)).collect(), ..*self }
    }

    /// Returns the names with which pointers start.
    pub(super) fn first_names(&self) -> impl Iterator<Item = &str> {
        self.rules.iter().filter_map(|(pointer, _)| match &pointer[0] {
            Segment::Name { name, .. } => Some(name.as_str()),
            Segment::Every => None,
        })
    }

    /// Returns whether a pointer starts with this name.
    pub(super) fn names(&self, member: &str) -> bool {
        self.first_names().any(|name| name == member)
    }

    /// Appends valid JSON with the rules applied. Returns whether any of them selected something.
    pub(super) fn write(&self, into: &mut Vec<u8>, json: &str) -> Result<bool, SinkError> {
        write_redacted(into, json, &self.rules_for(None, false).0, 0)
    }

    /// Returns whether a rule can select a whole item of an array, in any dimension.
    pub(super) fn selects_items(&self) -> bool {
        self.rules.iter().any(|(pointer, _)| pointer.iter().all(Segment::selects_items))
    }

    /// Returns JSON text with the rules applied. Text that cannot be searched is masked as a whole.
    pub(super) fn apply_to_json<'a>(&self, json: &'a str) -> Cow<'a, str> {
        match self
            .rewrite(json.as_bytes(), &self.rules_for(None, false).0)
            .map(|new| new.map(String::from_utf8))
        {
            Ok(None) => json.into(),
            Ok(Some(Ok(redacted))) => redacted.into(),
            _ => MASK.into(),
        }
    }

    /// Returns the rules for a value, and the action for all of it. `field` is its name in a map.
    ///
    /// A pointer can start at an element or at its collection, so both `/card` and `/*/card` reach into a list item.
    fn rules_for(&self, field: Option<&[u8]>, is_element: bool) -> (Vec<Rule<'_>>, Option<Action>) {
        let mut rules: Vec<Rule<'_>> =
            self.rules.iter().map(|(pointer, action)| (&pointer[..], *action)).collect();
        let mut whole = None;
        for (pointer, action) in self.rules.iter().filter(|_| is_element) {
            let is_selected = match &pointer[0] {
                Segment::Every => true,
                Segment::Name { name, .. } => field == Some(name.as_bytes()),
            };
            match &pointer[1..] {
                _ if !is_selected => {}
                [] => whole = whole.max(Some(*action)),
                rest => rules.push((rest, *action)),
            }
        }
        (rules, whole)
    }

    /// Returns the redacted value, or `None` if no rule selects anything in it.
    fn rewrite(&self, value: &[u8], rules: &[Rule<'_>]) -> Result<Option<Vec<u8>>, SinkError> {
        if self.is_invalid {
            return Err(SinkError::new(
                SinkErrorKind::Config,
                "exclude_fields or mask_fields has an invalid pointer",
            ));
        }
        let json = raw_json::validate(value)
            .ok_or_else(|| refused("its value is not JSON, which exclude_fields and mask_fields require"))?;
        let mut redacted = Vec::with_capacity(json.len());
        Ok(write_redacted(&mut redacted, json, rules, 0)?.then_some(redacted))
    }
}

/// Returns each way to read the end of a joined key as an element.
fn elements(key: &[u8]) -> impl Iterator<Item = &[u8]> {
    (0..key.len()).filter(|at| key[*at] == ELEMENT_SEPARATOR).map(|at| &key[at + 1..])
}

/// Appends `json` with the rules applied. Returns whether any of them selected something.
fn write_redacted(
    into: &mut Vec<u8>,
    json: &str,
    rules: &[Rule<'_>],
    depth: usize,
) -> Result<bool, SinkError> {
    let bytes = json.as_bytes();
    if rules.is_empty() || !may_have_fields(json) {
        into.extend_from_slice(bytes);
        return Ok(false);
    }
    if depth == MAX_DEPTH {
        return Err(refused("its value is nested too deeply for exclude_fields and mask_fields"));
    }
    if json.starts_with('"') {
        return write_string(into, json, rules, depth);
    }
    into.push(bytes[0]);
    let (start, mut is_changed, mut inner) = (into.len(), false, Vec::new());
    for (position, child) in raw_json::children(json).enumerate() {
        let action = descend(rules, &child, position, &mut inner);
        is_changed |= action.is_some();
        if action == Some(Action::Exclude) {
            continue;
        }
        if into.len() > start {
            into.push(b',');
        }
        if let Some(name) = child.quoted_name {
            into.extend_from_slice(name.as_bytes());
            into.push(b':');
        }
        match action {
            Some(_) => into.extend_from_slice(MASK.as_bytes()),
            None => is_changed |= write_redacted(into, child.value, &inner, depth + 1)?,
        }
    }
    into.push(bytes[bytes.len() - 1]);
    Ok(is_changed)
}

/// Returns whether a value is an object, an array, or a string that may contain one.
fn may_have_fields(json: &str) -> bool {
    json.starts_with(['{', '[']) || json.starts_with('"') && json.contains(['{', '[', '\\'])
}

/// Like [`write_redacted`], for a string. The rules apply to its contents if those are JSON.
fn write_string(
    into: &mut Vec<u8>,
    string: &str,
    rules: &[Rule<'_>],
    depth: usize,
) -> Result<bool, SinkError> {
    let (text, mut redacted) = (raw_json::unquote(string).unwrap_or_default(), Vec::new());
    let is_changed = match raw_json::validate(text.as_bytes()) {
        Some(json) => write_redacted(&mut redacted, json, rules, depth + 1)?,
        None => false,
    };
    if is_changed {
        write_json(into, &String::from_utf8_lossy(&redacted));
    } else {
        into.extend_from_slice(string.as_bytes());
    }
    Ok(is_changed)
}

/// Returns the action for a child as a whole, and puts the rules for its contents into `inner`.
fn descend<'a>(
    rules: &[Rule<'a>],
    child: &Child<'_>,
    position: usize,
    inner: &mut Vec<Rule<'a>>,
) -> Option<Action> {
    let (child_name, is_item, mut whole) = (child.name(), child.quoted_name.is_none(), None);
    inner.clear();
    for &(segments, action) in rules {
        let rest = match &segments[0] {
            Segment::Every => &segments[1..],
            Segment::Name { index: None, .. } if is_item => segments,
            Segment::Name { index, .. } if is_item && *index == Some(position) => &segments[1..],
            Segment::Name { name, .. } if child_name.as_deref() == Some(name) => &segments[1..],
            Segment::Name { .. } => continue,
        };
        if rest.is_empty() {
            whole = whole.max(Some(action));
        } else {
            inner.push((rest, action));
        }
    }
    whole
}

fn refused(reason: &str) -> SinkError {
    SinkError::new(SinkErrorKind::Record, reason)
}
