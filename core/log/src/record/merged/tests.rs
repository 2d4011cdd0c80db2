//! Tests of the join, the golden bytes, hidden keys, numbers and damaged input.

use proptest::prelude::*;

use super::*;
use crate::id::{Hlc, OriginTag, Version};
use crate::random::Random;
use crate::record::{Interest, Mutation};

fn version(hlc: u64, site: u64) -> Version {
    Version { hlc: Hlc::new(hlc), origin: OriginTag::new(site) }
}

fn encoded(list: &[Contribution<'_>]) -> Vec<u8> {
    let mut out = vec![FORMAT_VERSION];
    list.iter().for_each(|contribution| contribution.encode(&mut out));
    out
}

fn joined(left: &[u8], right: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    join(left, right, &mut out);
    out
}

fn hidden(key: &[u8], part: Part, name: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    HiddenKey::encode(&mut out, key, part, name);
    out
}

/// Lists with few distinct IDs and timestamps, so that ties are common. Kind 99 is unknown.
fn lists() -> impl Strategy<Value = Vec<u8>> {
    let id = (prop::sample::select(vec![1_u8, 2, 99]), 1_u64..3);
    let state = (1_u64..5, 0_u8..2, proptest::option::of((1_u64..5, 5_u64..7, 0_u8..2)));
    proptest::collection::btree_map(id, state, 1..5).prop_map(|all| {
        let mut out = vec![FORMAT_VERSION];
        for ((kind, site), (hlc, value, removal)) in all {
            let (value, total) = ([value; 8], [removal.map_or(0, |(.., total)| total); 8]);
            let instance = (kind == 2).then_some(Hlc::new(1));
            let make = |hlc, value| Contribution {
                instance,
                ..Contribution::new(ContributionKind(kind), version(hlc, site), value)
            };
            let live = make(hlc, &value[..]);
            let removed = removal.map(|(up_to, by, _)| make(up_to, &total[..]).removed_by(version(by, 1)));
            removed.map_or(live, |removed| live.joined(removed)).encode(&mut out);
        }
        out
    })
}

proptest! {
    #[test]
    fn a_contribution_only_rises(a in lists(), b in lists(), c in lists()) {
        let both = joined(&a, &b);
        prop_assert_eq!(&both, &joined(&b, &a));
        prop_assert_eq!(joined(&both, &c), joined(&a, &joined(&b, &c)));
        prop_assert_eq!(&joined(&a, &a), &a);
        prop_assert_eq!(&joined(&both, &b), &both);
        prop_assert_eq!(check(&hidden(b"k", Part::Map, b"f"), &both, Hlc::new(7)), Ok(()));
        for before in contributions(&a) {
            let after = contributions(&both).find(|after| after.id() == before.id()).unwrap();
            prop_assert!(after.hlc >= before.hlc && after.removal >= before.removal);
        }
    }

    #[test]
    fn hidden_keys_decode_and_sort_as_their_keys_do(
        keys in proptest::collection::vec(proptest::collection::vec(prop::sample::select(vec![0_u8, 1, b'm', 255]), 1..4), 2),
        name in proptest::collection::vec(prop::sample::select(vec![0_u8, 255]), 0..3),
    ) {
        let (left, right) = (hidden(&keys[0], Part::SortedSet, &name), hidden(&keys[1], Part::Own, b""));
        let parsed = HiddenKey::parse(&left).unwrap();
        prop_assert_eq!((&parsed.key[..], parsed.part, parsed.name), (&keys[0][..], Part::SortedSet, &name[..]));
        prop_assert_eq!(left < right, keys[0] < keys[1]);
        prop_assert_eq!(left >= HiddenKey::first_of(&keys[1]), keys[0] >= keys[1]);
        prop_assert_eq!(left >= HiddenKey::after(&keys[1]), keys[0] > keys[1]);
        let interest = Interest::new([keys[1].clone()]).unwrap();
        prop_assert_eq!(interest.contains(&left), keys[0].starts_with(&keys[1]));
    }

    #[test]
    fn a_float_total_gives_back_exactly_the_wanted_value(start in -1e300_f64..1e300, wanted in any::<f64>(), scale in -300..1) {
        prop_assume!(wanted.abs() < 1e300);
        let start = WideFloat::from(start * 10_f64.powi(scale));
        prop_assert_eq!((start + (WideFloat::from(wanted) - start)).to_f64(), wanted);
    }
}

fn sample() -> Vec<u8> {
    let (total, removed, by) = (TotalBytes::integer(7), TotalBytes::integer(5), TotalBytes::integer(-2));
    let counted = Contribution {
        instance: Some(Hlc::new(2)),
        removal: Some(Removal { up_to: Hlc::new(3), by: version(4, 0xb), total: &removed }),
        increment: Some(&by[..]),
        ..Contribution::new(ContributionKind::INTEGER, version(6, 0xa), &total)
    };
    encoded(&[Contribution::new(ContributionKind::VALUE, version(1, 0xb), b"10"), counted])
}

#[test]
fn the_encoding_matches_its_golden_bytes() {
    let hex = |bytes: &[u8]| bytes.iter().fold(String::new(), |text, byte| text + &format!("{byte:02x}"));
    let golden = "01 01 00 0b00000000000000 0100000000000000 02 3130 \
                  02 07 0a00000000000000 0200000000000000 0600000000000000 08 0700000000000000 \
                  0300000000000000 0400000000000000 0b00000000000000 08 0500000000000000 08 feffffffffffffff";
    assert_eq!(hex(&sample()), golden.replace(' ', ""));
    assert_eq!(&element_value(&sample())[..], b"12");
    let name = ItemName { place: -1, version: version(2, 3) }.to_bytes();
    let golden = "ff8ff06a43aa9dfc 6d 6100ff62 0000 6c 7fffffffffffffff 0000000000000002 0000000000000003";
    assert_eq!(hex(&hidden(b"a\0b", Part::List, &name)), golden.replace(' ', ""));
}

#[test]
fn damaged_contributions_are_refused_or_stay_valid_when_joined() {
    let (random, key, good) = (Random::from_seed(1), hidden(b"k", Part::Map, b"f"), sample());
    let mut refused = 0;
    for _ in 0..20_000 {
        let damaged = crate::testing::mutate(&good, &key, &random);
        let both = joined(&good, &damaged);
        drop((
            element_value(&damaged),
            HiddenKey::parse(&crate::testing::mutate(&key, &good, &random)).is_some(),
        ));
        match check(&key, &damaged, Hlc::MAX) {
            Ok(()) => assert_eq!(check(&key, &both, Hlc::MAX), Ok(()), "{damaged:?}"),
            Err(_) => refused += 1,
        }
    }
    assert!(refused > 10_000, "{refused}");
}

#[test]
fn a_record_under_a_hidden_key_must_be_a_set_of_valid_contributions() {
    let key = hidden(b"k", Part::Map, b"f");
    let is_valid = |mutation: Mutation, hlc| {
        crate::record::RecordView { hlc: Hlc::new(hlc), ..mutation.view() }.check().is_ok()
    };
    assert!(is_valid(Mutation::set(key.clone(), sample()), 6));
    assert!(!is_valid(Mutation::set(key.clone(), sample()), 5), "a contribution is newer than its record");
    assert!(!is_valid(Mutation::set(hidden(b"k", Part::Set, b"f"), sample()), 6), "a set has no totals");
    assert!(!is_valid(Mutation { deadline_ms: Some(1), ..Mutation::set(key.clone(), sample()) }, 6));
    assert!(!is_valid(Mutation::set(key.clone(), vec![FORMAT_VERSION]), 6));
    assert!(!is_valid(Mutation::delete(key), 6));
}

#[test]
fn numbers_are_parsed_strictly_and_added_as_they_are_written() {
    for text in ["", "+1", "01", "-0", " 1", "1 ", "1.0", "9223372036854775808"] {
        assert_eq!(Number::parse_integer(text.as_bytes()), None, "{text:?}");
    }
    assert_eq!(Number::parse_integer(b"-9223372036854775808"), Some(i64::MIN));
    assert_eq!((Number::parse(b"inf"), Number::parse(b"nan")), (None, None));
    for (text, by, sum) in
        [("0.1", 0.2, "0.3"), ("5.0e3", 2.0e2, "5200"), ("-1.5", 1.5, "0"), ("1", 1e-300, "1")]
    {
        assert_eq!(Number::parse(text.as_bytes()).unwrap().plus_decimal(by).to_string(), sum);
    }
    let scores = [f64::NEG_INFINITY, -1.0, 0.0, 1e-300, 2.0, f64::INFINITY];
    assert!(scores.map(score_order).is_sorted() && score_order(-0.0) == score_order(0.0));
}
