//! The decoder of `INTENTS`, for fuzz tests.

use super::intent::{self, Intent};
use crate::causal::VersionVector;
use crate::id::{Hlc, Incarnation, Lsn, Offset, OriginTag, PartitionId, TreeName};
use crate::record::{BlockBuilder, CrossTree, Mutation, ReadyGroup, RecordView, checksum};
use crate::testing::Decoder;
use crate::wal::LogPart;

/// The decoder of the file that holds the latest batches across trees.
pub const DECODERS: &[Decoder] = &[Decoder {
    name: "intents",
    samples,
    decode: |bytes| {
        let written = intent::intact(bytes).filter(|written| written.len() == bytes.len());
        let intents = intent::decode(written.ok_or("the write was torn")?);
        Decoder::said(
            intents.map(|intents| intents.iter().map(|intent| intent.versions().len()).sum::<usize>()),
        )
    },
    seal: Some(|bytes| Decoder::seal_end(bytes, |body| checksum(0, &[body]))),
    bytes_per_byte: 32,
    fixed_bytes: 16 * 1024,
}];

/// Returns one batch over two trees, as a local batch and as one from another site.
fn samples() -> Vec<Vec<u8>> {
    let names = ["orders", "stock"].map(|name| TreeName::new(name).expect("a valid name"));
    let trees = CrossTree::new(names.iter().map(TreeName::tag)).expect("two trees");
    let (mutation, hlc) = (Mutation::set("order-17", "paid"), Hlc::new(900));
    let record = trees.mark(RecordView { hlc, ..mutation.view() });
    let part = |is_local: bool| {
        let mut part = LogPart::default();
        if is_local {
            part.local.push(&record);
            return part;
        }
        let (origin, incarnation) = (OriginTag::new(8), Incarnation::new(0x88));
        let mut builder = BlockBuilder::new(origin, 4, 0, 256);
        builder
            .push_record(&RecordView { partition: PartitionId::of(record.key, 4), ..record }, Offset::ZERO);
        let blocks = vec![(builder.seal(&VersionVector::default(), incarnation), 0)];
        part.foreign.push(ReadyGroup { origin, incarnation, closed: hlc, blocks });
        part
    };
    let encode = |is_local| {
        let (origin, incarnation, end) = (OriginTag::new(7), Incarnation::new(0x77), Lsn::new(12));
        intent::encode(&names.clone().map(|tree| Intent {
            tree,
            origin,
            incarnation,
            end,
            part: part(is_local),
        }))
    };
    vec![encode(true), encode(false)]
}
