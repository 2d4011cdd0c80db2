//! Tests the text form of the progress of a sink, and what it covers.

use super::*;
use crate::id::ClusterId;

const ORIGIN: OriginTag = OriginTag::new(0xab);
const LOG: Incarnation = Incarnation::new(7);

fn span(partition: u16, first: u64, end: u64) -> Span {
    let (first, end) = (Offset::new(first), Offset::new(end));
    Span { origin: ORIGIN, partition: PartitionId::new(partition), first, end }
}

fn sample() -> SinkProgress {
    let owner = SinkOwner { epoch: 2, site: ClusterId::new("eu-west").unwrap() };
    let mut progress = SinkProgress::new(owner, 0x1f);
    progress.pass(span(1, 0, 9), LOG, Hlc::new(50));
    progress.unsettle(span(1, 4, 5));
    progress
}

#[test]
fn the_text_form_is_stable_and_anything_else_is_refused() {
    let text = "1 2 eu-west 1f 0 0 false w:ab:7:50:0,9 u:ab:1:4:5";
    assert_eq!(sample().to_string(), text);
    assert_eq!(text.parse::<SinkProgress>().unwrap(), sample());
    let too_wide = format!("1 2 a 1f 0 0 false w:ab:7:50:{}", ["1"; 65].join(","));
    let bad = ["", "2 2 a 1f 0 0 false", "1 2 A 1f 0 0 false", "1 2 a 1f 0 0 false w:ab", &too_wide];
    for text in bad {
        assert!(text.parse::<SinkProgress>().is_err(), "{text}");
    }
}

#[test]
fn an_unsettled_write_is_covered_once_it_is_passed_again_and_no_watermark_falls() {
    let mut progress = sample();
    let covered = |progress: &SinkProgress| [3, 4, 8, 9].map(|at| progress.covers_span(&span(1, at, at + 1)));
    assert_eq!(covered(&progress), [true, false, true, false]);
    progress.pass(span(1, 4, 6), LOG, Hlc::new(20));
    assert_eq!(covered(&progress), [true, true, true, false]);
    assert!(progress.covers_version(Version { hlc: Hlc::new(50), origin: ORIGIN }));
}

#[test]
fn the_keys_that_a_range_delete_left_out_are_listed_until_it_is_passed() {
    let (mut progress, range) = (sample(), span(1, 2, 3));
    progress.unsettle_range(range, Some(&LeftOut::from([0xa, 0xb])));
    progress.unsettle_range(range, Some(&LeftOut::from([0xa])));
    let text = "1 2 eu-west 1f 0 0 false w:ab:7:50:0,9 u:ab:1:2:3 k:a,b u:ab:1:4:5";
    assert_eq!(progress.to_string(), text);
    assert_eq!(text.parse::<SinkProgress>().unwrap(), progress);
    progress.pass(range, LOG, Hlc::new(20));
    assert_eq!(progress, sample());
}

#[test]
fn too_many_unsettled_writes_make_the_progress_incomplete() {
    let mut progress = sample();
    progress.pass(span(0, 0, 5_000), LOG, Hlc::new(60));
    (0..2_000).for_each(|at| progress.unsettle(span(0, at, at + 1)));
    assert!(progress.is_incomplete && progress.unsettled.len() == MAX_UNSETTLED);
}

#[test]
fn writes_of_another_log_of_the_origin_count_as_missing() {
    let held = |log| {
        let mut held = Watermarks::default();
        held.origin_mut(ORIGIN, log, 2).advance(PartitionId::new(1), Offset::new(7), Hlc::new(40));
        held
    };
    assert_eq!(sample().missing_in(&held(LOG)), [(ORIGIN, 2)]);
    let recreated = held(Incarnation::new(8));
    assert_eq!(sample().missing_in(&recreated), [(ORIGIN, 9)]);
    assert!(sample().is_foreign_to(&recreated) && !sample().is_foreign_to(&held(LOG)));
}
