//! [`SeedRecord`]: the seed state of a tree that must survive a crash.
//!
//! It is a small file next to the log and the snapshots, so a copy of the directory includes it. See `docs/internals/format.md`
//! for the layout.

pub(crate) use crate::tree::SeedWish;
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use super::floors::Floors;
use crate::causal::{Watermark, Watermarks};
use crate::disk::{Disk, read_whole, write_atomically};
use crate::error::{StorageError, StorageErrorKind};
use crate::id::{ClusterId, Hlc, Incarnation, Offset, OriginTag, PartitionId, SeedNumber};
use crate::record::{Fields, FormatError, Interest, checksum};

const MAGIC: &[u8; 4] = b"TWR1";
/// Adds the interest. Used if the tree does not store all keys.
const MAGIC_WITH_INTEREST: &[u8; 4] = b"TWR2";
/// Also adds the origins that were sealed when a seed widened the interest. Used if there are any.
const MAGIC_WITH_FORGONE: &[u8; 4] = b"TWR3";
/// Precedes the restore time and one of the three formats above. Used if the tree was restored.
const MAGIC_OF_RESTORED: &[u8; 4] = b"TWR4";
/// Precedes the counts of replayed dead letters and one of the four formats above. Used if there was a replay.
const MAGIC_OF_REPLAYED: &[u8; 4] = b"TWR5";
/// Precedes one of the five formats above. Used if the tree was created with an interest and has never narrowed it.
const MAGIC_OF_NEVER_NARROWED: &[u8; 4] = b"TWR6";
/// Precedes one of the six formats above, and adds the offsets that a seed must cover. Used while the interest is widened.
const MAGIC_OF_OWING: &[u8; 4] = b"TWR7";
const WHAT: &str = "the seed record";
const NAME: &str = "SEED";

/// The state of a tree whose interest was widened and that has not received a seed since.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::tree) struct Widening {
    /// The keys for which this site has all data, or `None` if there are none.
    pub(in crate::tree) whole: Option<Interest>,
}

/// The sealed origins whose writes the sender lacked when a seed widened the interest. If one of them returns, another
/// seed brings its writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::tree) struct Forgone {
    pub(in crate::tree) origins: BTreeSet<OriginTag>,
    /// The keys for which this site has all writes of these origins, or `None` if there are none.
    pub(in crate::tree) whole: Option<Interest>,
}

/// The stored seed state and interest of a tree.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SeedRecord {
    /// Set from the time that a seed is requested or started until one completes.
    pub(in crate::tree) wish: Option<SeedWish>,
    /// The snapshot that contains the latest seed. The log cannot rebuild the current state from earlier snapshots.
    pub(in crate::tree) base: Option<u64>,
    /// The positions below which the log lacks records.
    pub(in crate::tree) floors: Floors,
    /// The partitions in which a restored log continues after lost writes that no seed has brought back yet.
    pub(in crate::tree) holes: BTreeSet<PartitionId>,
    /// The snapshot that will contain a seed once it is durable, and the floors that will apply then.
    pub(in crate::tree) pending: Option<(u64, Floors)>,
    /// The interest of the tree.
    pub(in crate::tree) held: Interest,
    /// Set if the interest was widened and no seed has completed since.
    pub(in crate::tree) widening: Option<Widening>,
    /// The offsets that were covered when the interest was widened. The sender of a seed must cover them too.
    pub(in crate::tree) owed: Option<Floors>,
    /// Set if the tree was created with an interest and has never narrowed it, so it has dropped none of its own writes.
    /// Older releases did not record this.
    pub(in crate::tree) never_narrowed: bool,
    /// Sealed origins whose writes of newly held keys may be missing.
    pub(in crate::tree) forgone: Option<Forgone>,
    /// The time of the last restore from a backup, in milliseconds since the Unix epoch, or 0 if there was none.
    pub(in crate::tree) restored_ms: u64,
    /// The number of dead letters that were ever replayed.
    pub(in crate::tree) replays: u64,
    /// The value of `replays` at the last event that makes change readers start over: a seed, or a replay that may
    /// leave a tombstone.
    pub(in crate::tree) imported_replays: u64,
}

/// Returns the keys that are complete according to both arguments.
fn both(one: Option<Interest>, other: Option<Interest>) -> Option<Interest> {
    one.zip(other).and_then(|(one, other)| one.common(&other))
}

impl SeedRecord {
    /// Marks the pending seed as complete.
    pub(in crate::tree) fn settle(&mut self) {
        if let Some((number, floors)) = self.pending.take() {
            self.base = Some(number);
            self.imported_replays = self.replays;
            self.floors.join(&floors);
            self.wish = None;
            (self.widening, self.owed) = (None, None);
            self.holes.clear();
        }
    }

    /// Returns the number of the latest change to the state that is not in the log: a seed or a replayed dead letter. A
    /// restore counts as a seed, and its time makes the number differ from those of any other copy of the tree.
    pub(in crate::tree) fn number(&self) -> SeedNumber {
        self.number_with(self.replays)
    }

    /// Returns the number of the latest such change that makes change readers start over.
    pub(in crate::tree) fn imported(&self) -> SeedNumber {
        self.number_with(self.imported_replays)
    }

    fn number_with(&self, replays: u64) -> SeedNumber {
        SeedNumber::new(self.restored_ms + self.base.map_or(0, |snapshot| snapshot + 1) + replays)
    }

    /// Sets the interest, and requests a seed if it was widened and the tree is not new. Returns whether anything
    /// changed.
    pub(in crate::tree) fn hold(&mut self, interest: &Interest, new: bool) -> bool {
        if self.held == *interest {
            return false;
        }
        let (whole, widened) = (self.whole(), self.widening.is_some());
        self.never_narrowed = new || self.never_narrowed && interest.includes(&self.held);
        (self.held, self.widening, self.owed) = (interest.clone(), None, None);
        if !new {
            self.widen_from(whole);
        }
        // The widening was undone, and it was the only reason to request a seed from any peer.
        if widened && self.widening.is_none() && self.holes.is_empty() {
            self.wish.take_if(|wish| wish.from.is_none());
        }
        true
    }

    /// If the interest was widened, requires senders to cover `covered`. Records that were filtered out or dropped
    /// below those offsets can only come from the seed.
    ///
    /// Offsets that are already stored never rise, because later records have arrived unfiltered. Otherwise each restart
    /// would invalidate a seed that is on its way. They do fall if a restore has shortened the log.
    pub(in crate::tree) fn require_coverage(&mut self, covered: &Watermarks) {
        let mut owed = Floors::default();
        for ((origin, partition), mark) in Floors::between(&Watermarks::default(), covered).iter() {
            let stored = self.owed.as_ref().map_or(mark, |stored| stored.get(origin, partition));
            owed.raise(origin, partition, if stored.next < mark.next { stored } else { mark });
        }
        self.owed = self.widening.is_some().then_some(owed);
    }

    /// Returns the keys for which this site has all data, or `None` if there are none.
    pub(in crate::tree) fn whole(&self) -> Option<Interest> {
        self.widening.as_ref().map_or_else(|| Some(self.held.clone()), |widening| widening.whole.clone())
    }

    /// Requests a seed unless `whole` includes the entire interest.
    fn widen_from(&mut self, whole: Option<Interest>) {
        if !whole.as_ref().is_some_and(|whole| whole.includes(&self.held)) {
            let whole = whole.and_then(|whole| whole.common(&self.held));
            self.widening = Some(Widening { whole });
            self.wish.get_or_insert(SeedWish { from: None });
        }
    }

    /// Cancels a seed that was requested from this specific peer. If a widened interest or a hole in the log still
    /// needs a seed, any peer may provide it.
    pub(in crate::tree) fn withdraw(&mut self, giver: &ClusterId) {
        if self.wish.as_ref().is_some_and(|wish| wish.from.as_ref() == Some(giver)) {
            let needed = self.widening.is_some() || !self.holes.is_empty();
            self.wish = needed.then_some(SeedWish { from: None });
        }
    }

    /// Records that the seed for a widened interest lacks writes from these sealed origins.
    pub(in crate::tree) fn forgo(&mut self, origins: BTreeSet<OriginTag>) {
        if origins.is_empty() {
            return;
        }
        let whole = self.whole();
        let before = self.forgone.take();
        self.forgone = Some(match before {
            None => Forgone { origins, whole },
            Some(before) => Forgone {
                origins: before.origins.union(&origins).copied().collect(),
                whole: both(before.whole, whole),
            },
        });
    }

    /// Returns whether writes from an origin may be missing because it was sealed.
    pub(in crate::tree) fn has_forgone(&self, origin: OriginTag) -> bool {
        self.forgone.as_ref().is_some_and(|forgone| forgone.origins.contains(&origin))
    }

    /// Requests a seed for the missing writes of a sealed origin that is about to return.
    pub(in crate::tree) fn let_return(&mut self, origin: OriginTag) {
        if !self.has_forgone(origin) {
            return;
        }
        let whole = both(self.whole(), self.forgone.as_ref().and_then(|forgone| forgone.whole.clone()));
        if let Some(forgone) = &mut self.forgone {
            forgone.origins.remove(&origin);
        }
        self.forgone.take_if(|forgone| forgone.origins.is_empty());
        self.widen_from(whole);
    }

    /// Returns whether this site has all data for a key.
    pub(in crate::tree) fn is_whole(widening: Option<&Widening>, key: &[u8]) -> bool {
        widening.is_none_or(|widening| widening.whole.as_ref().is_some_and(|whole| whole.contains(key)))
    }

    /// Loads the record, or returns the default if there is no file.
    pub(in crate::tree) fn load(
        disk: &dyn Disk,
        dir: &Path,
        incarnation: Incarnation,
    ) -> Result<Self, StorageError> {
        let path = Self::path(dir);
        let io = |error: io::Error| {
            StorageError::new(StorageErrorKind::Io, format!("cannot read {}", path.display()))
                .with_source(error)
        };
        if !disk.exists(&path).map_err(io)? {
            return Ok(Self::default());
        }
        let bytes = read_whole(disk, &path).map_err(io)?;
        Self::decode(&bytes, incarnation).map_err(|error| {
            let said = format!(
                "{}: {error}; restore the tree's directory from a copy, or move it away and start once with \
                 `tidewire serve --rejoin`",
                path.display()
            );
            StorageError::new(StorageErrorKind::Corrupt, said)
        })
    }

    /// Replaces the stored record atomically and durably.
    pub(in crate::tree) fn store(
        &self,
        disk: &dyn Disk,
        dir: &Path,
        incarnation: Incarnation,
    ) -> Result<(), StorageError> {
        let path = Self::path(dir);
        write_atomically(disk, &path, &self.encode(incarnation)).map_err(|error| {
            StorageError::new(StorageErrorKind::Io, format!("cannot write {}", path.display()))
                .with_source(error)
        })
    }

    fn path(dir: &Path) -> PathBuf {
        dir.join(NAME)
    }

    pub(super) fn encode(&self, incarnation: Incarnation) -> Vec<u8> {
        let has_interest = !self.held.is_all() || self.widening.is_some() || self.forgone.is_some();
        let magic = match &self.forgone {
            Some(_) => MAGIC_WITH_FORGONE,
            None if has_interest => MAGIC_WITH_INTEREST,
            None => MAGIC,
        };
        let mut bytes = magic.to_vec();
        if self.restored_ms > 0 {
            bytes = [&MAGIC_OF_RESTORED[..], &self.restored_ms.to_le_bytes(), magic].concat();
        }
        if self.replays > 0 {
            let (all, imported) = (self.replays.to_le_bytes(), self.imported_replays.to_le_bytes());
            bytes = [&MAGIC_OF_REPLAYED[..], &all, &imported, &bytes].concat();
        }
        if self.never_narrowed {
            bytes = [&MAGIC_OF_NEVER_NARROWED[..], &bytes].concat();
        }
        bytes.extend_from_slice(&incarnation.get().to_le_bytes());
        match &self.wish {
            None => bytes.push(0),
            Some(SeedWish { from }) => {
                let name = from.as_ref().map_or("", ClusterId::as_str);
                bytes.push(1);
                bytes.extend_from_slice(&u32::try_from(name.len()).unwrap_or(0).to_le_bytes());
                bytes.extend_from_slice(name.as_bytes());
            }
        }
        bytes.push(u8::from(self.base.is_some()));
        bytes.extend_from_slice(&self.base.unwrap_or_default().to_le_bytes());
        put_floors(&mut bytes, &self.floors);
        let holes = u32::try_from(self.holes.len()).expect("partitions are bounded");
        bytes.extend_from_slice(&holes.to_le_bytes());
        self.holes.iter().for_each(|hole| bytes.extend_from_slice(&hole.get().to_le_bytes()));
        bytes.push(u8::from(self.pending.is_some()));
        if let Some((number, floors)) = &self.pending {
            bytes.extend_from_slice(&number.to_le_bytes());
            put_floors(&mut bytes, floors);
        }
        if has_interest {
            put_interest(&mut bytes, &self.held);
            match &self.widening {
                None => bytes.push(0),
                Some(widening) => put_whole(&mut bytes, widening.whole.as_ref()),
            }
        }
        if let Some(forgone) = &self.forgone {
            let count = u32::try_from(forgone.origins.len()).expect("origins are bounded");
            bytes.extend_from_slice(&count.to_le_bytes());
            forgone.origins.iter().for_each(|origin| bytes.extend_from_slice(&origin.get().to_le_bytes()));
            put_whole(&mut bytes, forgone.whole.as_ref());
        }
        if let Some(owed) = &self.owed {
            bytes = [&MAGIC_OF_OWING[..], &bytes].concat();
            put_floors(&mut bytes, owed);
        }
        let crc = checksum(incarnation.get(), &[&bytes]);
        bytes.extend_from_slice(&crc.to_le_bytes());
        bytes
    }

    pub(super) fn decode(bytes: &[u8], incarnation: Incarnation) -> Result<Self, FormatError> {
        let (whole, crc) = bytes.split_last_chunk::<4>().ok_or(FormatError::Short(WHAT))?;
        let ([], body) = read_prefix::<0>(whole, MAGIC_OF_OWING)?;
        let never_narrowed = body.starts_with(MAGIC_OF_NEVER_NARROWED);
        let ([], body) = read_prefix::<0>(body, MAGIC_OF_NEVER_NARROWED)?;
        let ([replays, imported_replays], body) = read_prefix(body, MAGIC_OF_REPLAYED)?;
        let ([restored_ms], body) = read_prefix(body, MAGIC_OF_RESTORED)?;
        let has_forgone = body.starts_with(MAGIC_WITH_FORGONE);
        let has_interest = has_forgone || body.starts_with(MAGIC_WITH_INTEREST);
        if !has_interest && !body.starts_with(MAGIC) {
            return Err(FormatError::Magic(WHAT));
        }
        if checksum(incarnation.get(), &[whole]) != u32::from_le_bytes(*crc) {
            return Err(FormatError::Checksum(WHAT));
        }
        let mut fields = Fields::new(WHAT, &body[MAGIC.len()..]);
        let odd = || FormatError::Field("the seed record has an invalid field");
        let flag = |byte: u8| if byte > 1 { Err(odd()) } else { Ok(byte == 1) };
        fields.u64()?;
        let wish = if flag(fields.u8()?)? {
            let name = std::str::from_utf8(fields.string()?).map_err(|_| odd())?;
            let from = (!name.is_empty()).then(|| ClusterId::new(name)).transpose().map_err(|_| odd())?;
            Some(SeedWish { from })
        } else {
            None
        };
        let based = flag(fields.u8()?)?;
        let base = based.then_some(fields.u64()?);
        let floors = read_floors(&mut fields)?;
        let count = fields.count(2)?;
        let holes = (0..count).map(|_| Ok(PartitionId::new(fields.u16()?)));
        let holes = holes.collect::<Result<_, FormatError>>()?;
        let pending =
            if flag(fields.u8()?)? { Some((fields.u64()?, read_floors(&mut fields)?)) } else { None };
        let (mut held, mut widening, mut forgone) = (Interest::all(), None, None);
        if has_interest {
            held = read_interest(&mut fields)?;
            widening = read_part(&mut fields)?.map(|whole| Widening { whole });
        }
        if has_forgone {
            let count = fields.count(8)?;
            let origins = (0..count).map(|_| Ok(OriginTag::new(fields.u64()?)));
            let origins = origins.collect::<Result<_, FormatError>>()?;
            forgone = Some(Forgone { origins, whole: read_part(&mut fields)?.ok_or_else(odd)? });
        }
        let owed = whole.starts_with(MAGIC_OF_OWING).then(|| read_floors(&mut fields)).transpose()?;
        fields.finish()?;
        Ok(Self {
            wish,
            base,
            floors,
            holes,
            pending,
            held,
            widening,
            owed,
            never_narrowed,
            forgone,
            restored_ms,
            replays,
            imported_replays,
        })
    }
}

/// Decodes the numbers that follow an optional magic, and returns the remaining bytes. Without the magic they are zero.
fn read_prefix<'a, const N: usize>(
    bytes: &'a [u8],
    magic: &[u8; 4],
) -> Result<([u64; N], &'a [u8]), FormatError> {
    let mut numbers = [0; N];
    let Some(mut rest) = bytes.strip_prefix(magic) else { return Ok((numbers, bytes)) };
    for number in &mut numbers {
        let (field, tail) = rest.split_first_chunk().ok_or(FormatError::Short(WHAT))?;
        (*number, rest) = (u64::from_le_bytes(*field), tail);
    }
    Ok((numbers, rest))
}

/// Encodes the set of complete keys, which may be empty.
fn put_whole(bytes: &mut Vec<u8>, whole: Option<&Interest>) {
    bytes.push(if whole.is_some() { 2 } else { 1 });
    whole.into_iter().for_each(|whole| put_interest(bytes, whole));
}

/// Decodes the output of `put_whole`. The outer `None` means that all keys are complete.
fn read_part(fields: &mut Fields<'_>) -> Result<Option<Option<Interest>>, FormatError> {
    match fields.u8()? {
        0 => Ok(None),
        1 => Ok(Some(None)),
        2 => Ok(Some(Some(read_interest(fields)?))),
        _ => Err(FormatError::Field("the seed record has an invalid field")),
    }
}

fn put_interest(bytes: &mut Vec<u8>, interest: &Interest) {
    let length = |count: usize| u32::try_from(count).expect("prefixes are bounded").to_le_bytes();
    bytes.extend_from_slice(&length(interest.prefixes().len()));
    for prefix in interest.prefixes() {
        bytes.extend_from_slice(&length(prefix.len()));
        bytes.extend_from_slice(prefix);
    }
}

fn read_interest(fields: &mut Fields<'_>) -> Result<Interest, FormatError> {
    let prefixes = (0..fields.count(4)?).map(|_| fields.string().map(<[u8]>::to_vec));
    let prefixes = prefixes.collect::<Result<Vec<_>, _>>()?;
    Interest::new(prefixes).map_err(|_| FormatError::Field("the seed record has an invalid field"))
}

fn put_floors(bytes: &mut Vec<u8>, floors: &Floors) {
    let count = u32::try_from(floors.iter().count()).expect("origins and partitions are bounded");
    bytes.extend_from_slice(&count.to_le_bytes());
    for ((origin, partition), mark) in floors.iter() {
        bytes.extend_from_slice(&origin.get().to_le_bytes());
        bytes.extend_from_slice(&partition.get().to_le_bytes());
        bytes.extend_from_slice(&mark.next.get().to_le_bytes());
        bytes.extend_from_slice(&mark.hlc.get().to_le_bytes());
    }
}

fn read_floors(fields: &mut Fields<'_>) -> Result<Floors, FormatError> {
    let mut floors = Floors::default();
    for _ in 0..fields.count(26)? {
        let (origin, partition) = (OriginTag::new(fields.u64()?), PartitionId::new(fields.u16()?));
        let mark = Watermark { next: Offset::new(fields.u64()?), hlc: Hlc::new(fields.u64()?) };
        floors.raise(origin, partition, mark);
    }
    Ok(floors)
}

#[cfg(test)]
#[path = "record_tests.rs"]
mod tests;
