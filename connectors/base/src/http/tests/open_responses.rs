//! Tests receivers that send a status and then never finish the body of the response.

use tidewire_core::error::SinkErrorKind;
use tidewire_core::sink::{MemFeed, Sink};
use tidewire_core::tree::LogView;

use super::super::{HttpConfig, HttpSink};
use super::receiver::{Receiver, Reply, context};

#[tokio::test]
async fn a_status_counts_although_the_body_of_the_response_never_ends() {
    let (receiver, log) = (Receiver::start().await, MemFeed::sample());
    for key in ["a", "b", "c"] {
        log.put(key, 1);
    }
    let deliver = async || {
        let mut sink = HttpSink::new(HttpConfig { batch: 1, ..receiver.config() }).expect("valid");
        sink.resume(&context(&log)).await?;
        sink.write(log.whole()).await?;
        sink.sync().await
    };
    receiver.reply(&[Reply::Unfinished(200)]);
    assert_eq!(deliver().await.expect("delivered"), log.end());
    assert_eq!(receiver.seen().len(), 3, "each change was sent once");

    receiver.reply(&[Reply::Unfinished(401)]);
    assert_eq!(deliver().await.expect_err("refused").kind(), SinkErrorKind::Config);
}
