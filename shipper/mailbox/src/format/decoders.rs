//! The decoders of bundles and receipts, for fuzz tests.

use bytes::Bytes;
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::record::Interest;
use tidewire_core::testing::Decoder;
use tidewire_core::transport::marks::decode_watermarks;
use tidewire_core::transport::wire::{self, frame::Body};

use super::envelope::{Envelope, Protection, protect};
use super::frames::{FrameReader, append_frame};
use super::headers::{BundleHeader, Receipt, ReportedProblem, StoredId};
use super::secret::{MessageNonce, Secret};
use crate::mailbox::{Channel, MessageId};

pub(super) const ID: MessageId = MessageId { series: 0x0100_0000, number: 17 };
const PARTITIONS: u16 = 8;

/// The decoders for the messages in a mailbox. They leave out decompression, which only authentic messages reach.
pub const DECODERS: &[Decoder] = &[
    Decoder {
        name: "bundle",
        samples: sample_bundles,
        decode: decode_bundle,
        seal: Some(seal),
        bytes_per_byte: 256,
        fixed_bytes: 16 * 1024,
    },
    Decoder {
        name: "receipt",
        samples: sample_receipts,
        decode: decode_receipt,
        seal: Some(seal),
        bytes_per_byte: 256,
        fixed_bytes: 16 * 1024,
    },
];

pub(super) fn envelope() -> Envelope {
    let site = |name| ClusterId::new(name).expect("a valid name");
    let channel = Channel::bundles(&TreeName::new("orders").expect("a valid name"));
    let secret = Secret::new(b"the secret of the samples").expect("long enough");
    Envelope { from: site("port"), to: site("ship-7"), channel, secret, noun: "message" }
}

/// Makes a changed message authentic. Encrypting it twice with its own nonce restores the bytes, and corrects the tag.
fn seal(message: &mut [u8]) {
    let secret = envelope().secret;
    protect(&secret, message);
    protect(&secret, message);
}

/// Returns a message in each format.
fn samples(header: &impl prost::Message, body: &[u8], nonce: [u8; 16]) -> Vec<Vec<u8>> {
    let formats = [Protection::Signed, Protection::Encrypted(MessageNonce(nonce))];
    formats.map(|protection| envelope().seal(ID, header, body, protection).into()).into()
}

fn watermarks(next: u64) -> Vec<wire::OriginWatermarks> {
    let partitions = vec![wire::PartitionWatermark { partition: 2, next, hlc: next << 16 }];
    vec![wire::OriginWatermarks { origin: 0xAB, incarnation: 7, partitions }]
}

fn reports() -> Body {
    let report = wire::SiteReport { site: "port".into(), as_of: 9, ..wire::SiteReport::default() };
    Body::Reports(wire::Reports { reports: vec![report] })
}

pub(super) fn sample_bundles() -> Vec<Vec<u8>> {
    let hello = wire::Hello { cluster: "port".into(), tree: "orders".into(), ..wire::Hello::default() };
    let (interest, needs) = (vec!["eu/".into()], vec![wire::MERGE.into()]);
    let (before, after) = (watermarks(3), watermarks(9));
    let header =
        BundleHeader { hello, interest, needs, before, after, first: ID.number, ..BundleHeader::default() };
    let groups = vec![wire::PageGroup { closed: 5, blocks: vec!["a block".into()], more: false }];
    let mut body = Vec::new();
    append_frame(&mut body, Body::Page(wire::Page { last: true, groups, ..wire::Page::default() }));
    append_frame(&mut body, Body::Heartbeat(wire::Heartbeat { closed: 6, ..wire::Heartbeat::default() }));
    append_frame(&mut body, reports());
    samples(&header, &body, *b"nonce of bundles")
}

fn sample_receipts() -> Vec<Vec<u8>> {
    let receipt = Receipt {
        welcome: Some(wire::Welcome { watermarks: watermarks(3), ..wire::Welcome::default() }),
        applied: StoredId::of(ID),
        problem: Some(ReportedProblem { kind: "missing".into(), number: Some(18), detail: "lost".into() }),
        resend_series: ID.series,
        wanted: vec![0xCD],
        ..Receipt::default()
    };
    let mut body = Vec::new();
    append_frame(&mut body, reports());
    samples(&receipt, &body, *b"nonce of receipt")
}

fn decode_bundle(message: &[u8]) -> Result<(), String> {
    let opened = envelope().open::<BundleHeader>(ID, Bytes::copy_from_slice(message));
    let (header, body) = opened.map_err(|problem| problem.detail)?;
    Decoder::said(decode_watermarks(&header.before, PARTITIONS))?;
    Decoder::said(decode_watermarks(&header.after, PARTITIONS))?;
    Decoder::said(Interest::new(header.interest))?;
    // Read the body in two pieces, as if it were split between two bundles.
    let (mut reader, half) = (FrameReader::default(), body.bytes.len() / 2);
    reader.read(body.bytes.slice(..half), true)?;
    reader.read(body.bytes.slice(half..), header.more).map(drop)
}

fn decode_receipt(message: &[u8]) -> Result<(), String> {
    let opened = envelope().open::<Receipt>(ID, Bytes::copy_from_slice(message));
    let (receipt, body) = opened.map_err(|problem| problem.detail)?;
    Decoder::said(decode_watermarks(&receipt.welcome.unwrap_or_default().watermarks, PARTITIONS))?;
    FrameReader::default().read(body.bytes, false).map(drop)
}
