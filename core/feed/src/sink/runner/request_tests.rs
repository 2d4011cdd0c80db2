//! Tests of resending keys and of skipping the record at which a sink is halted.

use super::{Bench, names, seconds};
use crate::error::ErrorKind;
use crate::feed::KeyRange;
use crate::sink::{SinkCall, SinkFault, SinkState};

#[tokio::test(start_paused = true)]
async fn keys_are_sent_once_more_as_rows_between_two_batches() {
    let bench = Bench::new();
    bench.put(0, 20);
    let sink = bench.spawn("out").await;
    seconds(3).await;
    let resent = sink.resend(KeyRange::with_prefix("k1")).await.expect("sent");
    assert_eq!((resent.keys, resent.rest), (11, None));
    let changes = bench.destination.changes();
    assert_eq!(changes.len(), 31);
    assert!(changes[20..].iter().all(|change| change.dot.is_none() && change.key.starts_with(b"k1")));
    bench.put(20, 22);
    seconds(1).await;
    assert_eq!(bench.keys()[31..], names(20..22), "it goes on behind them");
    // Also a sink that has slept since it began.
    sink.stop().await;
    let sink = bench.spawn("out").await;
    seconds(3).await;
    assert_eq!(sink.resend(KeyRange::one("k7")).await.expect("sent").keys, 1);
    assert_eq!((bench.keys().len(), bench.keys().pop().as_deref()), (34, Some("k7")));
}

#[tokio::test(start_paused = true)]
async fn a_key_that_is_refused_again_halts_nothing_and_a_sink_that_cannot_deliver_says_so() {
    let bench = Bench::new();
    bench.put(0, 5);
    let sink = bench.spawn("out").await;
    seconds(3).await;
    bench.faults.reject(|change| change.key == "k3" && change.dot.is_none());
    let error = sink.resend(KeyRange::one("k3")).await.expect_err("refused").to_string();
    assert!(error.contains("refuses a key") && error.contains("injected"), "{error}");
    seconds(1).await;
    bench.put(5, 7);
    seconds(1).await;
    assert_eq!((sink.status().state, sink.status().failures), (SinkState::CaughtUp, 0));
    assert_eq!(bench.keys(), names(0..7));
    // A failure of the destination is not the key's: the next run sends it.
    bench.faults.order(SinkCall::Write, 0, SinkFault::Fail(crate::error::SinkErrorKind::Destination));
    assert_eq!(sink.resend(KeyRange::one("k2")).await.expect("sent").keys, 1);
    bench.faults.order(SinkCall::Write, 0, SinkFault::Hang);
    let asked = tokio::time::Instant::now();
    let error = sink.resend(KeyRange::one("k2")).await.expect_err("it hangs");
    assert_eq!((error.kind(), asked.elapsed().as_secs()), (ErrorKind::Unavailable, 30));
    sink.restart();
    seconds(5).await;
    bench.faults.order(SinkCall::Write, 0, SinkFault::Hang);
    let (answer, ()) = tokio::join!(sink.resend(KeyRange::one("k2")), async {
        seconds(1).await;
        sink.pause().await;
    });
    let error = answer.expect_err("it is paused meanwhile").to_string();
    assert!(error.contains("paused, changed or removed meanwhile"), "{error}");
    let error = sink.resend(KeyRange::one("k2")).await.expect_err("it is paused").to_string();
    assert!(error.contains("is paused"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn the_record_at_which_a_sink_is_halted_can_be_set_aside() {
    let bench = Bench::new();
    bench.put(0, 200);
    bench.faults.reject(|change| change.key == "k7" || change.key == "k150");
    let sink = bench.spawn("out").await;
    for bad in [7, 150] {
        seconds(60).await;
        assert_eq!(sink.status().state, SinkState::Halted);
        let refused = sink.refused().expect("it is halted at a record");
        assert_eq!(refused.at.lsn.get(), bad);
        sink.skip(&refused).await.expect("set aside");
    }
    seconds(3).await;
    assert_eq!((sink.status().state, sink.status().dead_letters), (SinkState::CaughtUp, 2));
    assert_eq!(sink.refused(), None);
    let syncs = bench.faults.calls(SinkCall::Sync);
    assert!(syncs < 100, "{syncs} syncs: what is behind a skipped record is sent one by one");
    let mut expected = names(0..200);
    expected.retain(|key| key != "k7" && key != "k150");
    assert_eq!(bench.keys(), expected);
}
