//! The stored formats, which later versions must still be able to read.

use bytes::Bytes;
use tidewire_core::error::ErrorKind;
use tidewire_core::random::Random;
use tidewire_core::record::checksum;
use tidewire_core::testing::{Decoder, mutate};

use super::rig::TestSite;
use crate::protocol::evidence::{Evidence, Mark};
use crate::protocol::{Descriptor, Folder, JournalRange, Moved, Slot};
use crate::store::validate_name;

const DESCRIPTOR: &str = concat!(
    r#"{"format":1,"place":"s3://acme/sites/eu","epoch":7,"revision":912,"change":5,"#,
    r#""owner":{"node":"a","url":"https://10.7.0.11:7401","lease_ms":5000},"reserved":null,"#,
    r#""ceiling":117964800000000000,"accepted":0,"checkpoint":{"object":"eu/checkpoints/0000000006-00000000000000ff","#,
    r#""store":{"name":"bucket","location":"s3://acme/sites"}},"#,
    r#""journals":[{"epoch":6,"first":40,"end":52},{"epoch":7,"first":0,"end":null}],"#,
    r#""boot":3,"trees":["orders"],"settings":9,"moved":{"to":"exported"}}"#
);

fn sample_slot() -> Bytes {
    Slot::encode(7, 2, &[vec![Bytes::from("ab"), Bytes::from("c")], Vec::new()])
}

#[test]
fn the_descriptor_has_the_documented_fields() {
    let descriptor = Descriptor::decode(DESCRIPTOR.as_bytes()).unwrap();
    assert_eq!(descriptor.journals[0], JournalRange { epoch: 6, first: 40, end: Some(52) });
    assert_eq!(descriptor.moved, Some(Moved::Exported));
    assert_eq!(descriptor.encode(), DESCRIPTOR);
}

#[test]
fn the_evidence_is_stored_in_fields_that_version_0_3_ignores() {
    let (descriptor, absent) =
        (Descriptor::decode(DESCRIPTOR.as_bytes()).unwrap(), Evidence::decode(DESCRIPTOR.as_bytes()));
    assert_eq!(absent.unwrap(), Evidence::default());
    let mut evidence = Evidence::default();
    (0..40).for_each(|epoch| evidence.end_journal(Mark { epoch, end: 2 * epoch }));
    evidence.confirmed = 17;
    let bytes = evidence.encode(&descriptor);
    let stored: serde_json::Value = serde_json::from_slice(&bytes).unwrap();
    assert_eq!(
        stored["journals"][1],
        serde_json::json!({"epoch": 7, "first": 0, "end": null, "confirmed": 17})
    );
    assert_eq!(
        (&stored["history"][0], stored["history"].as_array().unwrap().len()),
        (&serde_json::json!([8, 16]), 32)
    );
    assert_eq!(
        (Descriptor::decode(&bytes).unwrap(), Evidence::decode(&bytes).unwrap()),
        (descriptor, evidence)
    );
}

#[test]
fn a_damaged_descriptor_is_refused() {
    let damaged = [
        String::new(),
        DESCRIPTOR[..100].to_owned(),
        DESCRIPTOR.replace(r#""end":52"#, r#""end":null"#),
        DESCRIPTOR.replace(r#""end":52"#, r#""end":39"#),
        DESCRIPTOR.replace(r#"{"epoch":7"#, r#"{"epoch":8"#),
    ];
    for text in damaged {
        assert_eq!(Descriptor::decode(text.as_bytes()).unwrap_err().kind(), ErrorKind::Corrupt, "{text}");
    }
}

#[test]
fn a_slot_has_the_documented_layout() {
    let body = b"TWJ1\x07\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x02\0\0\0\x03\0\0\0abc\0\0\0\0".as_slice();
    assert_eq!(sample_slot(), [body, checksum(0, &[body]).to_le_bytes().as_slice()].concat());
    assert_eq!(Slot::decode(7, 2, sample_slot()).unwrap().entries, [Bytes::from("abc"), Bytes::new()]);
    assert!(Slot::decode(7, 3, sample_slot()).is_err() && Slot::decode(6, 2, sample_slot()).is_err());
}

#[test]
fn a_damaged_slot_is_refused_and_a_crafted_one_does_not_panic() {
    let (random, sample) = (Random::from_seed(1), sample_slot());
    for _ in 0..5_000 {
        let mut bytes = mutate(&sample, &sample, &random);
        assert_eq!(Slot::decode(7, 2, bytes.clone().into()).is_ok(), bytes == sample);
        Decoder::seal_end(&mut bytes, |body| checksum(0, &[body]));
        if let Ok(slot) = Slot::decode(7, 2, bytes.clone().into()) {
            let entries: Vec<_> = slot.entries.into_iter().map(|entry| vec![entry]).collect();
            assert_eq!(Slot::encode(7, 2, &entries), bytes);
        }
    }
}

#[tokio::test]
async fn only_the_names_of_slots_checkpoints_and_pieces_have_an_epoch() {
    let site = TestSite::new().await;
    let place = site.place(0);
    assert_eq!(place.slot_name(7, 12), "eu/journal/0000000007/0000000000000012");
    let fresh = |folder| place.fresh_name(folder, 7, &site.random);
    for name in [place.slot_name(7, 12), fresh(Folder::Pieces), fresh(Folder::Checkpoints)] {
        validate_name(&name).unwrap();
        assert_eq!(place.epoch_of(&name), Some(7), "{name}");
    }
    let foreign = ["eu/descriptor", "eu/nodes/7-a", "eu/pieces/7-notes.txt", "us/journal/7/0000000000000012"];
    assert_eq!(foreign.map(|name| place.epoch_of(name)), [None; 4]);
}
