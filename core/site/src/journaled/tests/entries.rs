//! The encoding of entries.

use std::sync::Arc;

use bytes::Bytes;
use tidewire_core::id::{ClusterId, GroupSequence, Hlc, Incarnation, Lsn, TreeName};
use tidewire_core::random::Random;
use tidewire_core::record::{Frame, FramedBlock, Group, MergeMode, sample_blocks};
use tidewire_core::testing::{Seeds, mutate};
use tidewire_core::wal::{LogIdentity, TreeFile};

use crate::journaled::entry::Entry;

fn encode(entry: &Entry) -> Bytes {
    entry.encode().concat().into()
}

fn group(log: Incarnation, site: &ClusterId) -> Arc<Group> {
    let blocks = sample_blocks(log, site.tag());
    let (frames, mut first_lsn) = (u16::try_from(blocks.len()).unwrap(), Lsn::new(40));
    let framed = blocks.into_iter().zip(0..).map(|(block, index)| {
        let (sequence, length) = (GroupSequence::new(3), u32::try_from(block.bytes().len()).unwrap());
        let frame = Frame { sequence, index, frames, length, first_lsn, closed: Hlc::new(9), skip: 0 };
        let framed = FramedBlock { frame, block };
        first_lsn = framed.next_lsn();
        framed
    });
    Arc::new(Group::new(framed.collect()))
}

fn samples() -> Vec<Entry> {
    let (tree, site, log) = (TreeName::new("t").unwrap(), ClusterId::new("eu").unwrap(), Incarnation::new(7));
    vec![
        Entry::Metadata(vec![("a".to_owned(), Some("1".into())), ("b".to_owned(), None)]),
        Entry::Enroll { tree: tree.clone(), log, origin: site.clone(), incarnation: Incarnation::new(8) },
        Entry::RemoveTree(tree.clone()),
        Entry::File { tree: tree.clone(), file: TreeFile::Seed, contents: Some("s".into()) },
        Entry::File { tree: tree.clone(), file: TreeFile::RunHistory, contents: None },
        Entry::Intents(Some("i".into())),
        Entry::Intents(None),
        Entry::Group { tree: tree.clone(), log, group: group(log, &site) },
        Entry::CreateLog(LogIdentity {
            incarnation: log,
            cluster: site,
            tree,
            partitions: 4,
            merge: MergeMode::LastWriterWins,
            origins: Default::default(),
        }),
    ]
}

#[test]
fn the_encoding_is_stable() {
    let expected: [&[u8]; 9] = [
        b"\x02\x01\0\0\0a\x01\x01\0\0\x001\x01\0\0\0b\0",
        b"\x04\x01\0\0\0t\x07\0\0\0\0\0\0\0\x02\0\0\0eu\x08\0\0\0\0\0\0\0",
        b"\x05\x01\0\0\0t",
        b"\x06\x01\0\0\0t\x01\x01\0\0\0s",
        b"\x07\x01\0\0\0t\0",
        b"\x08\x01\x01\0\0\0i",
        b"\x08\0",
        // Frames, blocks and manifests have their own tests.
        b"\x01\x01\0\0\0t\x07\0\0\0\0\0\0\0TWF1",
        b"\x03TWM1",
    ];
    for (entry, expected) in samples().into_iter().zip(expected) {
        let bytes = encode(&entry);
        let is_prefix = matches!(entry, Entry::Group { .. } | Entry::CreateLog(_));
        assert_eq!(if is_prefix { &bytes[..expected.len()] } else { &bytes[..] }, expected);
        assert_eq!(Entry::decode(&bytes), Ok(entry));
    }
}

#[test]
fn no_bytes_make_the_decoder_of_entries_panic() {
    let samples: Vec<Bytes> = samples().iter().map(encode).collect();
    let mut seeds = Seeds::fixed("no_bytes_make_the_decoder_of_entries_panic", 100);
    while let Some(seed) = seeds.next() {
        let random = Random::from_seed(seed);
        let any = || &samples[usize::try_from(random.below(samples.len() as u64)).unwrap()];
        for _ in 0..200 {
            if let Ok(entry) = Entry::decode(&mutate(any(), any(), &random).into()) {
                assert_eq!(Entry::decode(&encode(&entry)), Ok(entry));
            }
        }
        seeds.did(200);
    }
}

#[test]
fn a_truncated_group_and_a_name_that_leaves_the_directory_are_rejected() {
    let group = encode(&samples()[7]);
    assert!((0..group.len()).all(|length| Entry::decode(&group.slice(..length)).is_err()));
    for bytes in [&b"\x05\x02\0\0\0.."[..], b"\x05\x03\0\0\0a/b", b"\x05\0\0\0\0", b"\x09", b"\x08\0\0"] {
        assert!(Entry::decode(&Bytes::from_static(bytes)).is_err(), "{bytes:?}");
    }
}
