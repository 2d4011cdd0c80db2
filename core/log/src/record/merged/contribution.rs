//! [`Contribution`]: one site's share of a merged value, and [`join`], which combines two lists of them.

use std::cmp::Ordering;

use crate::id::{Hlc, OriginTag, Version};
use crate::record::{Fields, FormatError};

/// The first byte of an encoded list of contributions.
pub const FORMAT_VERSION: u8 = 1;

const HAS_INSTANCE: u8 = 1;
const HAS_REMOVAL: u8 = 2;
const HAS_INCREMENT: u8 = 4;

/// The meaning of a contribution's value. Kinds from newer versions are kept and joined, but cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ContributionKind(pub u8);

impl ContributionKind {
    /// The presence of an element, with its value or score.
    pub const VALUE: Self = Self(1);
    /// A total of integer increments.
    pub const INTEGER: Self = Self(2);
    /// A total of floating-point increments.
    pub const FLOAT: Self = Self(3);
    /// A deadline of the key.
    pub const DEADLINE: Self = Self(4);
    /// The creation of a counter or a collection, which counts as a deadline that never passes. It has no value.
    pub const CREATION: Self = Self(5);
    /// The deadline that an increment or an addition has seen. It applies only if no other deadline does.
    pub const FALLBACK: Self = Self(6);
    /// The delete of one version of the plain value. It has the site and HLC of that value, and is never live.
    pub const DISCARD: Self = Self(7);
    /// A deadline that names a plain value, and is earlier than the one that was written with that value.
    pub const SHORTENED: Self = Self(8);
    /// The whole name of an element that is stored under a digest.
    pub const NAME: Self = Self(9);

    /// Returns whether this kind says when its key expires.
    pub fn is_deadline(self) -> bool {
        matches!(self, Self::DEADLINE | Self::CREATION | Self::FALLBACK | Self::SHORTENED)
    }

    /// Returns whether this kind belongs to the tree feature `deadlines`.
    pub fn needs_deadlines_feature(self) -> bool {
        (Self::CREATION..=Self::SHORTENED).contains(&self)
    }

    /// Returns whether this is one of the two kinds of totals.
    pub fn is_total(self) -> bool {
        self == Self::INTEGER || self == Self::FLOAT
    }

    /// Returns whether this version can read the kind.
    pub fn is_known(self) -> bool {
        (Self::VALUE..=Self::NAME).contains(&self)
    }
}

/// The point up to which a contribution is removed. Of two removal points, the greater one counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Removal<'a> {
    /// The HLC of the value that the remover had seen.
    pub up_to: Hlc,
    /// The write that removed it.
    pub by: Version,
    /// For a total, its value at `up_to`. Otherwise empty.
    pub total: &'a [u8],
}

/// One site's share of a merged value. Only that site writes the value, but any site can remove it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contribution<'a> {
    /// The meaning of the value.
    pub kind: ContributionKind,
    /// The site that writes the value.
    pub site: OriginTag,
    /// For a total, the HLC of its first write. The instances of a site add up.
    pub instance: Option<Hlc>,
    /// The HLC of the value. For a removed contribution, the HLC up to which it is removed.
    pub hlc: Hlc,
    /// The value, which is empty once the contribution is removed.
    pub value: &'a [u8],
    /// The removal point, if there is one.
    pub removal: Option<Removal<'a>>,
    /// The amount that a record adds to a total. Entries and snapshots do not have it.
    pub increment: Option<&'a [u8]>,
}

impl<'a> Contribution<'a> {
    /// Creates a live contribution that has no instance.
    pub fn new(kind: ContributionKind, version: Version, value: &'a [u8]) -> Self {
        let (site, hlc) = (version.origin, version.hlc);
        Self { kind, site, instance: None, hlc, value, removal: None, increment: None }
    }

    /// Returns the fields that identify the contribution. Lists are sorted by them.
    #[inline]
    pub fn id(&self) -> (ContributionKind, OriginTag, Option<Hlc>) {
        (self.kind, self.site, self.instance)
    }

    /// Returns whether the value is newer than the removal point.
    #[inline]
    pub fn is_live(&self) -> bool {
        self.removal.is_none_or(|removal| removal.up_to < self.hlc)
    }

    /// Returns the version of the write that set the value.
    #[inline]
    pub fn version(&self) -> Version {
        Version { hlc: self.hlc, origin: self.site }
    }

    /// Returns the greatest version in the contribution, which is that of its value or of its removal.
    pub fn latest_version(&self) -> Version {
        self.removal.map_or(self.version(), |removal| removal.by.max(self.version()))
    }

    /// Returns the value of a total at its removal point, which is empty if it has none.
    pub fn removed_total(&self) -> &'a [u8] {
        self.removal.map_or(&[], |removal| removal.total)
    }

    /// Returns this live contribution as it is after the write `by` has seen and removed it.
    #[must_use]
    pub fn removed_by(self, by: Version) -> Self {
        let total = if self.instance.is_some() { self.value } else { &[] };
        Self { value: &[], removal: Some(Removal { up_to: self.hlc, by, total }), increment: None, ..self }
    }

    /// Joins two states of the same contribution: keeps the newer value and the greater removal point.
    #[must_use]
    pub fn joined(self, other: Self) -> Self {
        let (hlc, value) = (self.hlc, self.value).max((other.hlc, other.value));
        let joined = Self { hlc, value, removal: self.removal.max(other.removal), increment: None, ..self };
        if joined.is_live() { joined } else { Self { value: &[], ..joined } }
    }

    /// Appends the encoded contribution to a list that begins with [`FORMAT_VERSION`].
    pub fn encode(&self, out: &mut Vec<u8>) {
        let flag = |is_present: bool, flag: u8| if is_present { flag } else { 0 };
        let flags = flag(self.instance.is_some(), HAS_INSTANCE)
            | flag(self.removal.is_some(), HAS_REMOVAL)
            | flag(self.increment.is_some(), HAS_INCREMENT);
        out.extend_from_slice(&[self.kind.0, flags]);
        out.extend_from_slice(&self.site.get().to_le_bytes());
        if let Some(instance) = self.instance {
            out.extend_from_slice(&instance.get().to_le_bytes());
        }
        out.extend_from_slice(&self.hlc.get().to_le_bytes());
        put_bytes(out, self.value);
        if let Some(Removal { up_to, by, total }) = self.removal {
            for number in [up_to.get(), by.hlc.get(), by.origin.get()] {
                out.extend_from_slice(&number.to_le_bytes());
            }
            put_bytes(out, total);
        }
        if let Some(increment) = self.increment {
            put_bytes(out, increment);
        }
    }

    #[inline]
    pub(super) fn decode(fields: &mut Fields<'a>) -> Result<Self, FormatError> {
        let [kind, flags] = *fields.array()?;
        if flags & !(HAS_INSTANCE | HAS_REMOVAL | HAS_INCREMENT) != 0 {
            return Err(FormatError::Field("a contribution has an unknown flag"));
        }
        let site = OriginTag::new(fields.u64()?);
        let instance = if flags & HAS_INSTANCE == 0 { None } else { Some(Hlc::new(fields.u64()?)) };
        let (hlc, value) = (Hlc::new(fields.u64()?), take_bytes(fields)?);
        let removal = if flags & HAS_REMOVAL == 0 {
            None
        } else {
            let up_to = Hlc::new(fields.u64()?);
            let by = Version { hlc: Hlc::new(fields.u64()?), origin: OriginTag::new(fields.u64()?) };
            Some(Removal { up_to, by, total: take_bytes(fields)? })
        };
        let increment = if flags & HAS_INCREMENT == 0 { None } else { Some(take_bytes(fields)?) };
        Ok(Self { kind: ContributionKind(kind), site, instance, hlc, value, removal, increment })
    }
}

/// Appends a length as a varint, followed by the bytes.
fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    let mut length = bytes.len();
    while length >= 0x80 {
        out.push((length & 0x7f) as u8 | 0x80);
        length >>= 7;
    }
    out.push(length as u8);
    out.extend_from_slice(bytes);
}

#[inline]
fn take_bytes<'a>(fields: &mut Fields<'a>) -> Result<&'a [u8], FormatError> {
    let mut length = 0;
    for shift in [0, 7, 14, 21] {
        let byte = fields.u8()?;
        length |= usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return fields.bytes(length);
        }
    }
    Err(FormatError::Field("a contribution has a length that is too large"))
}

/// An iterator over an encoded list of contributions. It ends early if the bytes are malformed.
#[derive(Clone, Debug)]
pub struct Contributions<'a>(Fields<'a>);

/// Returns the contributions in the value of a record or an entry. An empty slice has none.
#[inline]
pub fn contributions(encoded: &[u8]) -> Contributions<'_> {
    Contributions(Fields::new("a contribution", encoded.strip_prefix(&[FORMAT_VERSION]).unwrap_or_default()))
}

impl<'a> Contributions<'a> {
    /// Returns only the live contributions.
    pub fn live(self) -> impl Iterator<Item = Contribution<'a>> {
        self.filter(Contribution::is_live)
    }
}

impl<'a> Iterator for Contributions<'a> {
    type Item = Contribution<'a>;

    #[inline]
    fn next(&mut self) -> Option<Contribution<'a>> {
        if self.0.is_empty() {
            return None;
        }
        let next = Contribution::decode(&mut self.0).ok();
        if next.is_none() {
            *self = contributions(&[]);
        }
        next
    }
}

/// Replaces the contents of `out` with the join of two lists, without increments. Returns the greatest version in it.
///
/// Joining is commutative, associative and idempotent, so a record may be applied twice and in any order.
pub fn join(left: &[u8], right: &[u8], out: &mut Vec<u8>) -> Version {
    out.clear();
    out.push(FORMAT_VERSION);
    let (mut lefts, mut rights) = (contributions(left), contributions(right));
    let (mut left, mut right, mut latest) = (lefts.next(), rights.next(), Version::default());
    loop {
        let (next, order) = match (left, right) {
            (None, None) => return latest,
            (Some(left), None) => (left, Ordering::Less),
            (None, Some(right)) => (right, Ordering::Greater),
            (Some(left), Some(right)) => match left.id().cmp(&right.id()) {
                Ordering::Less => (left, Ordering::Less),
                Ordering::Greater => (right, Ordering::Greater),
                Ordering::Equal => (left.joined(right), Ordering::Equal),
            },
        };
        Contribution { increment: None, ..next }.encode(out);
        latest = latest.max(next.latest_version());
        if order.is_le() {
            left = lefts.next();
        }
        if order.is_ge() {
            right = rights.next();
        }
    }
}
