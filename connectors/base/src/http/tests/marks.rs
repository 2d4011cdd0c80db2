//! Tests `resolved` marks in webhooks.

use tidewire_core::error::SinkErrorKind;
use tidewire_core::id::Hlc;
use tidewire_core::sink::{MemFeed, Sink};
use tidewire_core::tree::LogView as _;

use super::super::{HttpConfig, HttpSink};
use super::receiver::{Receiver, context};

/// Returns a sink that has been given two changes, a mark, and a third change.
async fn written(receiver: &Receiver, log: &MemFeed) -> HttpSink {
    let mut sink = HttpSink::new(HttpConfig { resolved: true, ..receiver.config() }).expect("valid");
    sink.resume(&context(log)).await.expect("resumes");
    log.put("first", 1);
    log.put("second", 1);
    log.promise(log.identity().origin(), Hlc::new(7));
    sink.write(log.whole()).await.expect("queued");
    let from = log.end().lsn;
    log.put("third", 1);
    sink.write(log.whole().slice(from, log.end().lsn)).await.expect("queued");
    sink
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mark_has_its_own_request_after_the_changes_that_it_covers() {
    let (receiver, log) = (Receiver::start().await, MemFeed::sample());
    assert_eq!(written(&receiver, &log).await.sync().await.expect("delivered"), log.end());
    let requests: Vec<_> = receiver.seen().iter().map(|seen| seen.changes()).collect();
    assert_eq!(requests.iter().map(Vec::len).collect::<Vec<_>>(), [2, 1, 1]);
    assert_eq!(requests[1][0]["resolved"][log.identity().cluster.as_str()], "7");
    assert_eq!(requests[1][0]["cursor"], requests[0][1]["cursor"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_mark_blames_no_change_and_a_rejected_change_stops_the_mark() {
    for (rejected, kind, taken) in
        [("resolved", SinkErrorKind::Config, 2), ("second", SinkErrorKind::Record, 0)]
    {
        let (receiver, log) = (Receiver::start().await, MemFeed::sample());
        receiver.refuse(rejected);
        let error = written(&receiver, &log).await.sync().await.expect_err("rejected");
        assert_eq!((error.kind(), receiver.taken().len()), (kind, taken), "{error}");
    }
}
