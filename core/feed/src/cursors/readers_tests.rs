//! Tests of named readers: restarts, idle time, and an expiry that fails halfway.

use super::super::registry::Window;
use super::*;
use crate::error::ErrorDetail;
use crate::id::{Incarnation, Lsn};
use crate::meta::MemMeta;

const TREE: &str = "t";

fn at(lsn: u64) -> Cursor {
    Cursor { incarnation: Incarnation::new(1), lsn: Lsn::new(lsn) }
}

async fn open(meta: &MemMeta) -> (Arc<Readers>, Arc<Registry>) {
    let (meta, tree): (Arc<dyn MetaStore>, _) =
        (Arc::new(meta.clone()), TreeName::new(TREE).expect("a name"));
    let window = || Window { incarnation: Incarnation::new(1), floor: Lsn::ZERO, head: Lsn::new(100) };
    let registry = Arc::new(Registry::open(meta.clone(), &tree).await.expect("readable").over(window));
    let readers = Readers::open(meta, &tree, registry.clone()).await.expect("readable");
    (Arc::new(readers), registry)
}

fn held(registry: &Registry) -> Vec<Option<u64>> {
    registry.stored().into_iter().map(|(_, cursor)| cursor.map(|cursor| cursor.lsn.get())).collect()
}

#[tokio::test(start_paused = true)]
async fn a_reader_goes_on_behind_what_it_acknowledged_over_restarts() {
    let (meta, billing) = (MemMeta::new(), ReaderName::new("billing").expect("a name"));
    let (readers, registry) = open(&meta).await;
    let reading = readers.enter(&billing, None, false).await.expect("a new one");
    assert_eq!((reading.position(), held(&registry)), (None, vec![None]), "it holds everything");
    reading.begin_at(at(3), "three").await.expect("stored");
    reading.acknowledge(at(9), "nine").await.expect("stored");
    readers.acknowledge(&billing, at(7), "seven").await.expect("nothing new");
    registry.flush().await.expect("stored");
    let (readers, registry) = open(&meta).await;
    assert_eq!(held(&registry), [Some(9)]);
    readers.acknowledge(&billing, at(7), "seven").await.expect("nothing new after a restart, too");
    let reading = readers.enter(&billing, None, false).await.expect("known");
    assert_eq!(reading.position(), Some("nine"));
    let reading = readers.enter(&billing, None, true).await.expect("known");
    assert_eq!((reading.position(), readers.list()[0].open), (None, 2));
    let other = ReaderName::new("other").expect("a name");
    let error = readers.acknowledge(&other, at(1), "one").await.expect_err("there is none");
    assert_eq!(error.kind(), ErrorKind::NotFound);
}

#[tokio::test(start_paused = true)]
async fn only_silence_counts_and_only_while_the_process_runs() {
    const TTL: Duration = Duration::from_secs(1_000);
    let (meta, billing) = (MemMeta::new(), ReaderName::new("billing").expect("a name"));
    let (mut readers, _) = open(&meta).await;
    let reading = readers.enter(&billing, Some(TTL), false).await.expect("a new one");
    let over = tokio::time::timeout(5 * TTL, readers.overdue()).await;
    assert!(over.is_err(), "a reading is open");
    drop(reading);
    // 900 s of silence, with a restart every 100 s.
    for _ in 0..9 {
        let over = tokio::time::timeout(Duration::from_secs(100), readers.overdue()).await;
        assert!(over.is_err(), "{:?}", readers.list());
        sleep(Duration::from_secs(100_000)).await;
        readers = open(&meta).await.0;
    }
    let since = Instant::now();
    assert_eq!(readers.overdue().await, billing);
    let waited = since.elapsed().as_secs();
    assert!((100..=200).contains(&waited), "{waited}: a restart loses a hundredth of it");
    let ended = readers.end(&billing, async { Ok(7) }).await.expect("stored");
    assert_eq!(ended, Some(7));
    for readers in [readers, open(&meta).await.0] {
        readers.acknowledge(&billing, at(0), "").await.expect_err("also of an older one");
        let error = readers.enter(&billing, None, false).await.expect_err("it is over");
        assert_eq!(error.detail(), Some(ErrorDetail::FellOff), "{error}");
        let error = readers.acknowledge(&billing, at(9), "nine").await.expect_err("it is over");
        assert!(error.to_string().contains("time to live of 1000s"), "{error}");
    }
    let (readers, _) = open(&meta).await;
    drop(readers.enter(&billing, None, true).await.expect("it begins anew"));
    assert!(!readers.list()[0].is_over);
    readers.forget(&billing, async { Ok(()) }).await.expect("stored");
    assert_eq!(meta.list("reader/").await.expect("readable"), []);
}

#[tokio::test(start_paused = true)]
async fn a_reader_whose_end_failed_half_way_holds_the_log_again_when_it_is_heard() {
    let (meta, billing) = (MemMeta::new(), ReaderName::new("billing").expect("a name"));
    let (readers, registry) = open(&meta).await;
    let reading = readers.enter(&billing, None, false).await.expect("a new one");
    reading.begin_at(at(3), "three").await.expect("stored");
    registry.remove(&consumer_of_reader(&billing)).await.expect("removed");
    reading.acknowledge(at(5), "five").await.expect("stored");
    registry.flush().await.expect("stored");
    assert_eq!(held(&registry), [Some(5)]);
}

#[tokio::test(start_paused = true)]
async fn readers_that_are_over_make_room_for_new_ones() {
    let (meta, second) = (MemMeta::new(), Duration::from_secs(1));
    let (readers, _) = open(&meta).await;
    let name = |number: usize| ReaderName::new(format!("r{number}")).expect("a name");
    for number in 0..MOST {
        drop(readers.enter(&name(number), Some(second), false).await.expect("there is room"));
    }
    readers.enter(&name(MOST), None, false).await.expect_err("there is none");
    sleep(second).await;
    let over = readers.overdue().await;
    readers.end(&over, async { Ok(()) }).await.expect("stored");
    readers.enter(&name(MOST), None, false).await.expect("one was over");
    assert_eq!(readers.list().len(), MOST);
}

#[tokio::test(start_paused = true)]
async fn a_reader_whose_position_the_log_lost_has_to_begin_anew_however_long_the_log_grows() {
    let (meta, billing) = (MemMeta::new(), ReaderName::new("billing").expect("a name"));
    for (position, is_lost) in [("c1-0000000000000001-64", false), ("c2-0000000000000001-65-3", true)] {
        let (readers, _) = open(&meta).await;
        let reading = readers.enter(&billing, None, true).await.expect("it begins anew");
        reading.begin_at(at(90), position).await.expect("stored");
        // The log ends at 100, which is 64 in these texts.
        for _ in 0..2 {
            let reading = open(&meta).await.0.enter(&billing, None, false).await.expect("known");
            let text = reading.position().expect("it has one").to_owned();
            assert_eq!(text != position, is_lost, "{text}");
            let cursor: Cursor = if is_lost { text.parse().expect("a cursor") } else { continue };
            assert_eq!(cursor, Cursor { incarnation: Incarnation::new(0), lsn: Lsn::new(0x65) });
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_reader_can_only_narrow_its_prefix_across_restarts() {
    let (meta, billing) = (MemMeta::new(), ReaderName::new("billing").expect("a name"));
    let prefix = b"\xff \\-prefix=\n".as_slice();
    for length in 1..=prefix.len() {
        let (readers, _) = open(&meta).await;
        let reading = readers
            .enter_with_prefix(&billing, None, false, &prefix[..length], &ReaderUser::Unrestricted)
            .await
            .expect("narrower");
        assert_eq!(reading.position(), (length > 1).then_some("three"));
        reading.begin_at(at(3), "three").await.expect("stored");
        let (readers, _) = open(&meta).await;
        let wider = readers
            .enter_with_prefix(&billing, None, false, &prefix[..length - 1], &ReaderUser::Unrestricted)
            .await;
        assert_eq!(wider.expect_err("it has skipped keys").kind(), ErrorKind::Conflict);
    }
    let (readers, _) = open(&meta).await;
    let long = readers
        .enter_with_prefix(&billing, None, true, &[b'k'; MAX_KEY_BYTES + 1], &ReaderUser::Unrestricted)
        .await;
    assert_eq!(long.expect_err("no key is that long").kind(), ErrorKind::TooLarge);
}
