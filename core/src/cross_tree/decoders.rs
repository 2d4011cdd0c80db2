//! The decoder of `INTENTS`, for fuzz tests.

use super::intent::{self, Intent, RecordPlace};
use crate::causal::VersionVector;
use crate::id::{Hlc, Incarnation, Lsn, Offset, OriginTag, PartitionId, TreeName};
use crate::record::{BlockBuilder, CrossTree, Mutation, ReadyGroup, RecordView, checksum};
use crate::testing::Decoder;
use crate::wal::{FileWrite, LogPart};

/// The decoder of the file that holds the latest batches across trees.
pub const DECODERS: &[Decoder] = &[Decoder {
    name: "intents",
    samples,
    decode: |bytes| {
        let decoded = intent::decode(bytes);
        if decoded.as_ref().is_ok_and(|(_, length)| *length == 0 || *length < bytes.len()) {
            return Err("the write was torn".into());
        }
        Decoder::said(
            decoded.map(|(intents, _)| intents.iter().map(|intent| intent.versions().len()).sum::<usize>()),
        )
    },
    seal: Some(|bytes| Decoder::seal_end(bytes, |body| checksum(0, &[body]))),
    bytes_per_byte: 32,
    fixed_bytes: 16 * 1024,
}];

/// Returns one batch over two trees, as a local batch, as one from another site, and with writes to redo.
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
    let write =
        FileWrite { path: "trees/t/wal/1.seg".into(), offset: 64, preceding: [1; 8], bytes: "group".into() };
    let encode = |is_local, has_redo| {
        let (origin, incarnation, end) = (OriginTag::new(7), Incarnation::new(0x77), Lsn::new(12));
        RecordPlace::default().encode(&names.clone().map(|tree| {
            let mut bytes =
                Intent { tree, origin, incarnation, end, part: part(is_local), redo: None }.encode();
            if has_redo {
                intent::push_redo(&mut bytes, &write.path.to_string_lossy(), &write);
            }
            bytes
        }))
    };
    vec![encode(true, false), encode(false, false), encode(true, true)]
}
