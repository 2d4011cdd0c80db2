//! Tests that scans jump over dead keys, and never over a visible one.

use std::collections::BTreeSet;

use super::*;
use crate::id::{Lsn, OriginTag, Version};
use crate::random::Random;
use crate::tree::store::SCANNED;
use crate::tree::store::entry::NewEntry;

fn key(number: u64) -> Vec<u8> {
    format!("job/{number:09}").into_bytes()
}

fn write(state: &mut State, number: u64, is_live: bool) {
    let value = is_live.then_some(&b"v"[..]);
    state.overwrite(&NewEntry::new(&key(number), value, None, Version::default(), Lsn::ZERO));
}

/// Returns the keys of a page and the number of steps of its survey.
fn page(state: &State, after: Option<&[u8]>, rows: usize, now: u64) -> (Vec<Vec<u8>>, usize) {
    let (limits, mut steps) = ((rows, usize::MAX), 0);
    let mut survey = PageSurvey::new(b"job/", after, limits);
    while state.survey_some(&mut survey, now) {
        steps += 1;
        assert!(steps < 100);
    }
    (
        state.scan_visible(b"job/", after, limits, now).0.into_iter().map(|row| row.key.to_vec()).collect(),
        steps,
    )
}

#[test]
fn the_head_of_a_queue_is_found_without_walking_the_deleted_keys() {
    let mut state = State::new(OriginTag::new(1), 1);
    (0..60_000).for_each(|number| write(&mut state, number, number >= 50_000));
    assert_eq!(page(&state, None, 1, 0).1, 50_000 / SURVEY_STEP);
    for head in 50_000..52_000 {
        let before = SCANNED.get();
        assert_eq!(page(&state, None, 1, 0), (vec![key(head)], 0));
        assert!(SCANNED.get() - before <= 2 * WORTH_KEEPING as u64, "at {head}");
        write(&mut state, head, false);
    }
}

#[test]
fn no_live_key_is_ever_jumped_over() {
    for seed in 0..10 {
        let (random, mut state, mut live) =
            (Random::from_seed(seed), State::new(OriginTag::new(1), 1), BTreeSet::new());
        for _ in 0..300 {
            let (first, is_live) = (random.below(30_000), random.chance(0.6));
            let (count, stride) = (random.below(if is_live { 20 } else { 3_000 }), 1 + random.below(2));
            for number in (0..count).map(|offset| first + offset * stride) {
                write(&mut state, number, is_live);
                _ = if is_live { live.insert(number) } else { live.remove(&number) };
            }
            let (after, rows) = (random.below(30_000), 1 + random.below(200) as usize);
            let expected = Vec::from_iter(live.range(after + 1..).take(rows).map(|number| key(*number)));
            assert_eq!(page(&state, Some(&key(after)), rows, 0).0, expected, "seed {seed}");
        }
        assert!(!state.entries.dead.lock().is_empty(), "seed {seed}");
    }
}
