//! [`Envelope`]: the addressed, encrypted and authenticated container of every bundle and receipt.

use bytes::{Buf, Bytes, BytesMut};
use prost::Message;
use tidewire_core::id::ClusterId;

use super::headers::StoredId;
use super::secret::{MessageNonce, Secret, TRAILER_BYTES};
use crate::mailbox::{Channel, MessageId};
use crate::problem::{Problem, ProblemKind};

/// No message is larger than this, so a mailbox need not read a larger one completely.
pub const MAX_MESSAGE_BYTES: usize = 64 << 20;
/// An upper bound for the size of a message apart from its header and body.
pub(crate) const ENVELOPE_BYTES: usize = 320;
/// A bundle with this many bytes of frames is worth a message of its own, and is a sign of a backlog.
pub(crate) const LARGE_BUNDLE_BYTES: usize = 256 << 10;

const MAGIC: &[u8; 3] = b"TWM";
/// The version of messages that are authenticated, but not encrypted.
const SIGNED: u8 = b'1';
const ENCRYPTED: u8 = b'2';
/// The magic, the version and four lengths. Together with the address, they are the *label* of a message.
const FRONT_BYTES: usize = 20;
const COMPRESSION_LEVEL: i32 = 1;

/// How a message is protected.
#[derive(Debug)]
pub(crate) enum Protection {
    Encrypted(MessageNonce),
    /// It is only authenticated, because its reader has a release before 0.7.
    Signed,
}

/// Returns the size of the label that a message declares.
fn label_bytes(message: &[u8]) -> Option<usize> {
    let front = message.first_chunk::<FRONT_BYTES>()?;
    FRONT_BYTES.checked_add((&front[4..]).get_u32_le() as usize)
}

/// Encrypts or signs a message in place, as its version says.
pub(super) fn protect(secret: &Secret, message: &mut [u8]) {
    match label_bytes(message) {
        Some(label_bytes) if message[MAGIC.len()] == ENCRYPTED => secret.encrypt(message, label_bytes),
        _ => secret.sign(message),
    }
}

/// Returns a message in readable form if it is authentic. It is copied only if its memory is shared.
fn unprotect(secret: &Secret, message: Bytes) -> Option<Bytes> {
    let label_bytes = label_bytes(&message)?;
    if message[MAGIC.len()] == SIGNED {
        return secret.verifies(&message).then_some(message);
    }
    let mut message = BytesMut::from(message);
    secret.decrypt(&mut message, label_bytes).then(|| message.freeze())
}

/// Says where a message belongs. It is not encrypted, and is decoded before authentication, so that a message from
/// another site can be named.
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

/// The decrypted body of an authentic message, which may still be compressed.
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
    /// Returns the envelope and the ID that a message claims to have, without authenticating it.
    pub(crate) fn of_message(
        message: &[u8],
        secret: &Secret,
        noun: &'static str,
    ) -> Option<(Self, MessageId)> {
        let address = message.get(FRONT_BYTES..label_bytes(message)?)?;
        let Address { from, to, channel, id } = Address::decode(address).ok()?;
        let (from, to) = (ClusterId::new(from).ok()?, ClusterId::new(to).ok()?);
        let channel = Channel::from_name(&channel)?;
        Some((Self { from, to, channel, secret: secret.clone(), noun }, id.get()))
    }

    fn address(&self, id: MessageId) -> Address {
        let (from, to, channel) = (self.from.to_string(), self.to.to_string(), self.channel.to_string());
        Address { from, to, channel, id: StoredId::of(id) }
    }

    /// Builds a message without compression.
    pub(crate) fn seal(
        &self,
        id: MessageId,
        header: &impl Message,
        body: &[u8],
        protection: Protection,
    ) -> Bytes {
        self.seal_into(Vec::new(), id, header, body, false, protection)
    }

    /// Builds a message in the memory of `message`, which must be empty. With `compress`, the body is compressed if that
    /// makes it smaller.
    pub(crate) fn seal_into(
        &self,
        mut message: Vec<u8>,
        id: MessageId,
        header: &impl Message,
        body: &[u8],
        compress: bool,
        protection: Protection,
    ) -> Bytes {
        let mut trailer = [0; TRAILER_BYTES];
        let version = match protection {
            Protection::Encrypted(MessageNonce(nonce)) => {
                trailer[..nonce.len()].copy_from_slice(&nonce);
                ENCRYPTED
            }
            Protection::Signed => SIGNED,
        };
        let packed = compress.then(|| zstd::bulk::compress(body, COMPRESSION_LEVEL).ok()).flatten();
        let packed = packed.filter(|packed| packed.len() < body.len());
        let (stored, unpacked_bytes) = packed.as_deref().map_or((body, 0), |packed| (packed, body.len()));
        let (address, header) = (self.address(id).encode_to_vec(), header.encode_to_vec());
        message.reserve(ENVELOPE_BYTES + header.len() + stored.len());
        message.extend(MAGIC);
        message.push(version);
        for length in [address.len(), header.len(), stored.len(), unpacked_bytes] {
            message.extend(u32::try_from(length).expect("messages are far smaller than 4 GiB").to_le_bytes());
        }
        for part in [address.as_slice(), header.as_slice(), stored, &trailer] {
            message.extend_from_slice(part);
        }
        protect(&self.secret, &mut message);
        message.into()
    }

    /// Checks that a message is complete, authentic and stored under its own name. Returns its header and its body.
    pub(crate) fn open<H: Message + Default>(
        &self,
        id: MessageId,
        message: Bytes,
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
        if ![SIGNED, ENCRYPTED].contains(&front[MAGIC.len()]) {
            if self.is_authentic_apart_from_label(id, &message) {
                return Err(altered());
            }
            return Err(problem(
                ProblemKind::Unsupported,
                format!("has an unknown format; upgrade {}", self.to),
            ));
        }
        let mut lengths = &front[4..];
        let [address, header, body, unpacked] = [(); 4].map(|()| u64::from(lengths.get_u32_le()));
        let declared = (FRONT_BYTES + TRAILER_BYTES) as u64 + address + header + body;
        if (size as u64) < declared {
            return Err(problem(
                ProblemKind::Truncated,
                format!("is truncated: it has {size} of {declared} bytes"),
            ));
        }
        let label_bytes = FRONT_BYTES + address as usize;
        let address = Address::decode(&message[FRONT_BYTES..label_bytes]).unwrap_or_default();
        if address != self.address(id) && self.is_authentic_apart_from_label(id, &message) {
            return Err(altered());
        }
        let authentic = if size as u64 == declared { unprotect(&self.secret, message) } else { None };
        if let Some(what) = self.misdelivery(&address, id, authentic.is_some()) {
            return Err(Problem::new(ProblemKind::Foreign, id.number, what));
        }
        let Some(mut rest) = authentic else {
            let what = format!("was altered, or {} and {} have different secrets", self.from, self.to);
            return Err(problem(ProblemKind::Altered, what));
        };
        rest.advance(label_bytes);
        let [header, body] = [header, body].map(|length| rest.split_to(length as usize));
        let header = H::decode(header).map_err(|error| {
            problem(ProblemKind::Unsupported, format!("has an unknown header ({error}); upgrade {}", self.to))
        })?;
        Ok((header, PackedBody { bytes: body, unpacked_bytes: unpacked as usize }))
    }

    /// Returns whether a message would be authentic with a known version and the expected address. Damage to those would
    /// otherwise make it look like a message of a newer version or from another site.
    fn is_authentic_apart_from_label(&self, id: MessageId, message: &[u8]) -> bool {
        let address = self.address(id).encode_to_vec();
        [ENCRYPTED, SIGNED].into_iter().any(|version| {
            let mut repaired = message.to_vec();
            let Some(place) = repaired.get_mut(FRONT_BYTES..FRONT_BYTES + address.len()) else {
                return false;
            };
            place.copy_from_slice(&address);
            repaired[MAGIC.len()] = version;
            unprotect(&self.secret, repaired.into()).is_some()
        })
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
    use super::super::decoders::{ID, envelope, sample_bundles};
    use super::super::headers::BundleHeader;
    use super::*;

    fn kind(envelope: &Envelope, id: MessageId, message: &[u8]) -> Option<ProblemKind> {
        envelope.open::<BundleHeader>(id, Bytes::copy_from_slice(message)).err().map(|problem| problem.kind)
    }

    fn encrypted(body: &[u8], compress: bool) -> Bytes {
        let protection = Protection::Encrypted(MessageNonce::random().unwrap());
        envelope().seal_into(Vec::new(), ID, &BundleHeader::default(), body, compress, protection)
    }

    #[test]
    fn every_cut_and_every_changed_byte_is_rejected() {
        let envelope = envelope();
        for message in sample_bundles().into_iter().chain([encrypted(&[7; 1_000], true).into()]) {
            assert_eq!(kind(&envelope, ID, &message), None);
            for at in 0..message.len() {
                assert_eq!(kind(&envelope, ID, &message[..at]), Some(ProblemKind::Truncated), "cut at {at}");
                // The last of these changes turns one known version into the other.
                for change in (0..8).map(|bit| 1 << bit).chain([SIGNED ^ ENCRYPTED]) {
                    let mut altered = message.clone();
                    altered[at] ^= change;
                    let found = kind(&envelope, ID, &altered);
                    // A length that has grown looks the same as a missing end.
                    let is_length = (4..FRONT_BYTES).contains(&at) && found == Some(ProblemKind::Truncated);
                    assert!(is_length || found == Some(ProblemKind::Altered), "byte {at}: {found:?}");
                }
            }
            assert_eq!(kind(&envelope, ID, &[&message[..], b"x"].concat()), Some(ProblemKind::Altered));
        }
    }

    #[test]
    fn a_message_is_bound_to_its_sites_its_channel_its_id_and_the_secret() {
        for message in sample_bundles() {
            let own = envelope();
            let secret = Secret::new(b"another secret of 26 bytes").unwrap();
            let reflected = Envelope { from: own.to.clone(), to: own.from.clone(), ..envelope() };
            let channel = Channel::bundles(&tidewire_core::id::TreeName::new("other").unwrap());
            assert_eq!(kind(&own, ID.next(), &message), Some(ProblemKind::Foreign));
            assert_eq!(kind(&reflected, ID, &message), Some(ProblemKind::Foreign));
            assert_eq!(kind(&Envelope { channel, ..envelope() }, ID, &message), Some(ProblemKind::Foreign));
            assert_eq!(kind(&Envelope { secret, ..own }, ID, &message), Some(ProblemKind::Altered));
        }
        assert!(Secret::new(b"short").is_err());
    }

    #[test]
    fn a_compressed_body_is_restored() {
        let body = vec![7; 100_000];
        let message = encrypted(&body, true);
        assert!(message.len() < 1_000);
        let (_, packed) = envelope().open::<BundleHeader>(ID, message).unwrap();
        assert_eq!(packed.unpack().unwrap(), body);
    }

    #[test]
    fn equal_messages_are_encrypted_differently() {
        let [first, second] = [(); 2].map(|()| encrypted(&[0; 64], false));
        let body = first.len() - TRAILER_BYTES - 64..first.len() - TRAILER_BYTES;
        assert_ne!(first[body.clone()], second[body]);
    }

    #[test]
    fn a_message_is_decrypted_in_its_own_memory() {
        let message = encrypted(&[7; 1_000], false);
        let memory = message.as_ptr_range();
        let (_, body) = envelope().open::<BundleHeader>(ID, message).unwrap();
        assert!(memory.contains(&body.bytes.as_ptr()));
    }
}
