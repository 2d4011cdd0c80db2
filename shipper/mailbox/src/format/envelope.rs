//! [`Envelope`]: the addressed and authenticated container of every bundle and receipt.

use bytes::{Buf, Bytes};
use prost::Message;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;

use super::headers::StoredId;
use crate::mailbox::{Channel, MessageId};
use crate::problem::{Problem, ProblemKind};

/// No message is larger than this, so a mailbox need not read a larger one completely.
pub const MAX_MESSAGE_BYTES: usize = 64 << 20;
/// An upper bound for the size of a message apart from its header and body.
pub(crate) const ENVELOPE_BYTES: usize = 320;
/// A bundle with this many bytes of frames is worth a message of its own, and is a sign of a backlog.
pub(crate) const LARGE_BUNDLE_BYTES: usize = 256 << 10;

const MAGIC: &[u8; 3] = b"TWM";
const VERSION: u8 = b'1';
/// The magic, the version and four lengths.
const FRONT_BYTES: usize = 20;
const TAG_BYTES: usize = 32;
/// Tags are keyed BLAKE3 hashes, because SHA-256 would limit a backlog on processors without instructions for it.
const KEY_CONTEXT: &str = "Tidewire mailbox message tag, format 1";
const MIN_SECRET_BYTES: usize = 16;
const COMPRESSION_LEVEL: i32 = 1;

/// The secret with which two sites authenticate their messages.
#[derive(Clone)]
pub struct Secret([u8; blake3::KEY_LEN]);

impl Secret {
    /// Creates a secret from random bytes.
    ///
    /// # Errors
    /// Returns `Invalid` if there are fewer than 16.
    pub fn new(secret: &[u8]) -> Result<Self, Error> {
        if secret.len() < MIN_SECRET_BYTES {
            let message = format!(
                "the secret of a mailbox needs at least {MIN_SECRET_BYTES} bytes, but has {}; create one with \
                 `openssl rand -hex 32`",
                secret.len()
            );
            return Err(Error::new(ErrorKind::Invalid, message));
        }
        Ok(Self(blake3::derive_key(KEY_CONTEXT, secret)))
    }

    /// Replaces the end of a message with the tag of the bytes before it.
    pub(super) fn sign(&self, message: &mut [u8]) {
        if let Some((signed, tag)) = message.split_last_chunk_mut::<TAG_BYTES>() {
            *tag = blake3::keyed_hash(&self.0, signed).into();
        }
    }

    /// Returns whether `tag` belongs to `signed`. Comparing a `blake3::Hash` takes constant time.
    fn verifies(&self, signed: &[u8], tag: &[u8]) -> bool {
        blake3::keyed_hash(&self.0, signed) == *tag
    }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret(..)")
    }
}

/// The only part of a message that is decoded before authentication, in order to name a message from another site.
#[derive(Clone, PartialEq, Eq, prost::Message)]
struct Address {
    #[prost(string, tag = "1")]
    from: String,
    #[prost(string, tag = "2")]
    to: String,
    #[prost(string, tag = "3")]
    channel: String,
    #[prost(message, required, tag = "4")]
    id: StoredId,
}

/// The body of an authentic message, as it was stored.
#[derive(Clone, Debug)]
pub(crate) struct PackedBody {
    pub(super) bytes: Bytes,
    /// The size after decompression, or 0 if the body is not compressed.
    unpacked_bytes: usize,
}

impl PackedBody {
    /// Returns the stored size.
    pub(crate) fn size(&self) -> usize {
        self.bytes.len()
    }

    pub(crate) fn unpacked_size(&self) -> usize {
        self.unpacked_bytes.max(self.size())
    }

    pub(crate) fn unpack(self) -> Result<Bytes, String> {
        match self.unpacked_bytes {
            0 => Ok(self.bytes),
            size if size > MAX_MESSAGE_BYTES => Err(format!("the body declares {size} bytes")),
            size => {
                zstd::bulk::decompress(&self.bytes, size).map(Bytes::from).map_err(|error| error.to_string())
            }
        }
    }
}

/// Seals and opens the messages of one channel from one site to another.
#[derive(Clone, Debug)]
pub(crate) struct Envelope {
    pub(crate) from: ClusterId,
    pub(crate) to: ClusterId,
    pub(crate) channel: Channel,
    pub(crate) secret: Secret,
    /// What a message is called in errors: "bundle" or "receipt".
    pub(crate) noun: &'static str,
}

impl Envelope {
    /// Returns the envelope and the ID that a bundle claims to have, without authenticating it.
    pub(crate) fn of_bundle(message: &[u8], secret: &Secret) -> Option<(Self, MessageId)> {
        let (front, rest) = message.split_first_chunk::<FRONT_BYTES>()?;
        let length = (&front[4..]).get_u32_le() as usize;
        let Address { from, to, channel, id } = Address::decode(rest.get(..length)?).ok()?;
        let (from, to) = (ClusterId::new(from).ok()?, ClusterId::new(to).ok()?);
        let channel = Channel::from_name(&channel).filter(|channel| channel.tree_of_bundles().is_some())?;
        Some((Self { from, to, channel, secret: secret.clone(), noun: "bundle" }, id.get()))
    }

    fn address(&self, id: MessageId) -> Address {
        let (from, to, channel) = (self.from.to_string(), self.to.to_string(), self.channel.to_string());
        Address { from, to, channel, id: StoredId::of(id) }
    }

    /// Builds a message. With `compress`, the body is compressed if that makes it smaller.
    pub(crate) fn seal(&self, id: MessageId, header: &impl Message, body: &[u8], compress: bool) -> Bytes {
        self.seal_into(Vec::new(), id, header, body, compress)
    }

    /// Like [`seal`](Self::seal), but reuses the memory of `message`, which must be empty.
    pub(crate) fn seal_into(
        &self,
        mut message: Vec<u8>,
        id: MessageId,
        header: &impl Message,
        body: &[u8],
        compress: bool,
    ) -> Bytes {
        let packed = compress.then(|| zstd::bulk::compress(body, COMPRESSION_LEVEL).ok()).flatten();
        let packed = packed.filter(|packed| packed.len() < body.len());
        let (stored, unpacked_bytes) = packed.as_deref().map_or((body, 0), |packed| (packed, body.len()));
        let (address, header) = (self.address(id).encode_to_vec(), header.encode_to_vec());
        message.reserve(ENVELOPE_BYTES + header.len() + stored.len());
        message.extend(MAGIC);
        message.push(VERSION);
        for length in [address.len(), header.len(), stored.len(), unpacked_bytes] {
            message.extend(u32::try_from(length).expect("messages are far smaller than 4 GiB").to_le_bytes());
        }
        for part in [address.as_slice(), header.as_slice(), stored, &[0; TAG_BYTES]] {
            message.extend_from_slice(part);
        }
        self.secret.sign(&mut message);
        message.into()
    }

    /// Checks that a message is complete, authentic and stored under its own name. Returns its header and its body.
    pub(crate) fn open<H: Message + Default>(
        &self,
        id: MessageId,
        message: &Bytes,
    ) -> Result<(H, PackedBody), Problem> {
        let problem = |kind, what: String| {
            Problem::new(kind, id.number, format!("{} {} from {} {what}", self.noun, id.number, self.from))
        };
        let size = message.len();
        let Some(front) = message.first_chunk::<FRONT_BYTES>() else {
            return Err(problem(ProblemKind::Truncated, format!("is truncated: it has only {size} bytes")));
        };
        if !front.starts_with(MAGIC) {
            return Err(problem(
                ProblemKind::Altered,
                "was altered, or is not a Tidewire message".to_owned(),
            ));
        }
        let altered = || problem(ProblemKind::Altered, "was altered".to_owned());
        if front[3] != VERSION {
            if self.is_authentic_apart_from_label(id, message) {
                return Err(altered());
            }
            return Err(problem(
                ProblemKind::Unsupported,
                format!("has an unknown format; upgrade {}", self.to),
            ));
        }
        let mut lengths = &front[4..];
        let [address, header, body, unpacked] = [(); 4].map(|()| u64::from(lengths.get_u32_le()));
        let declared = (FRONT_BYTES + TAG_BYTES) as u64 + address + header + body;
        if (size as u64) < declared {
            return Err(problem(
                ProblemKind::Truncated,
                format!("is truncated: it has {size} of {declared} bytes"),
            ));
        }
        let (signed, tag) = message.split_at(size - TAG_BYTES);
        let is_authentic = size as u64 == declared && self.secret.verifies(signed, tag);
        let mut rest = message.slice(FRONT_BYTES..);
        let [address, header, body] = [address, header, body].map(|length| rest.split_to(length as usize));
        let address = Address::decode(address).unwrap_or_default();
        if let Some(what) = self.misdelivery(&address, id, is_authentic) {
            let is_own = self.is_authentic_apart_from_label(id, message);
            return Err(if is_own { altered() } else { Problem::new(ProblemKind::Foreign, id.number, what) });
        }
        if !is_authentic {
            let what = format!("was altered, or {} and {} have different secrets", self.from, self.to);
            return Err(problem(ProblemKind::Altered, what));
        }
        let header = H::decode(header).map_err(|error| {
            problem(ProblemKind::Unsupported, format!("has an unknown header ({error}); upgrade {}", self.to))
        })?;
        Ok((header, PackedBody { bytes: body, unpacked_bytes: unpacked as usize }))
    }

    /// Returns whether a message would be authentic with the expected version and address. Damage to those would
    /// otherwise make it look like a message of a newer version or from another site.
    fn is_authentic_apart_from_label(&self, id: MessageId, message: &[u8]) -> bool {
        let Some((signed, tag)) = message.split_last_chunk::<TAG_BYTES>() else { return false };
        let (mut repaired, address) = (signed.to_vec(), self.address(id).encode_to_vec());
        let Some(place) = repaired.get_mut(FRONT_BYTES..FRONT_BYTES + address.len()) else { return false };
        place.copy_from_slice(&address);
        repaired[MAGIC.len()] = VERSION;
        self.secret.verifies(&repaired, tag)
    }

    /// Describes a message that belongs somewhere else. Other sites have other secrets, so their names are believed
    /// without authentication.
    fn misdelivery(&self, address: &Address, id: MessageId, is_authentic: bool) -> Option<String> {
        let Self { from, to, channel, noun, .. } = self;
        let advice = format!("remove it from the mailbox, where it is stored as {id} in {channel}");
        if let (Ok(writer), Ok(reader)) = (ClusterId::new(&address.from), ClusterId::new(&address.to))
            && (&writer, &reader) != (from, to)
        {
            let number = id.number;
            return Some(format!(
                "{noun} {number} is from {writer} to {reader}, not from {from} to {to}; {advice}"
            ));
        }
        (is_authentic && *address != self.address(id)).then(|| {
            let (written, of) = (address.id.get(), address.channel.escape_debug());
            format!("{noun} {} from {from} was written as {written} in {of}; {advice}", id.number)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::decoders::{ID, envelope, sample_bundle};
    use super::super::headers::BundleHeader;
    use super::*;

    fn kind(envelope: &Envelope, id: MessageId, message: &Bytes) -> Option<ProblemKind> {
        envelope.open::<BundleHeader>(id, message).err().map(|problem| problem.kind)
    }

    #[test]
    fn every_cut_and_every_flipped_bit_is_rejected() {
        let (envelope, message) = (envelope(), Bytes::from(sample_bundle()));
        assert_eq!(kind(&envelope, ID, &message), None);
        for at in 0..message.len() {
            assert_eq!(
                kind(&envelope, ID, &message.slice(..at)),
                Some(ProblemKind::Truncated),
                "cut at {at}"
            );
            let mut altered = message.to_vec();
            altered[at] ^= 1 << (at % 8);
            let found = kind(&envelope, ID, &altered.into());
            // A length that has grown looks the same as a missing end.
            let is_length = (4..FRONT_BYTES).contains(&at) && found == Some(ProblemKind::Truncated);
            assert!(is_length || found == Some(ProblemKind::Altered), "byte {at}: {found:?}");
        }
        assert_eq!(kind(&envelope, ID, &[&message[..], b"x"].concat().into()), Some(ProblemKind::Altered));
    }

    #[test]
    fn a_message_is_bound_to_its_sites_its_channel_its_id_and_the_secret() {
        let (own, message) = (envelope(), Bytes::from(sample_bundle()));
        let secret = Secret::new(b"another secret of 26 bytes").unwrap();
        let reflected = Envelope { from: own.to.clone(), to: own.from.clone(), ..envelope() };
        let channel = Channel::bundles(&tidewire_core::id::TreeName::new("other").unwrap());
        assert_eq!(kind(&own, ID.next(), &message), Some(ProblemKind::Foreign));
        assert_eq!(kind(&reflected, ID, &message), Some(ProblemKind::Foreign));
        assert_eq!(kind(&Envelope { channel, ..envelope() }, ID, &message), Some(ProblemKind::Foreign));
        assert_eq!(kind(&Envelope { secret, ..own }, ID, &message), Some(ProblemKind::Altered));
        assert!(Secret::new(b"short").is_err());
    }

    #[test]
    fn a_compressed_body_is_restored() {
        let body = vec![7; 100_000];
        let message = envelope().seal(ID, &BundleHeader::default(), &body, true);
        let (_, packed) = envelope().open::<BundleHeader>(ID, &message).unwrap();
        assert!(message.len() < 1_000);
        assert_eq!(packed.unpack().unwrap(), body);
    }
}
