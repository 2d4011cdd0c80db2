//! Tests that the HTTP sink passes the sink conformance suite, and that its requests follow Standard Webhooks.

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_core::feed::Batch;
use tidewire_core::record::Mutation;
use tidewire_core::sink::{DeliveredChange, MemFeed, Sink, SinkRig, conformance};
use tidewire_core::tree::{ChangeView, LogView};

use super::super::{HttpConfig, HttpSink};
use super::receiver::{Receiver, Reply, context};
use crate::format::FormatName;

#[async_trait]
impl SinkRig for Receiver {
    async fn sink(&self) -> Box<dyn Sink> {
        Box::new(HttpSink::new(HttpConfig { batch: 3, ..self.config() }).expect("valid"))
    }

    async fn held(&self) -> Vec<DeliveredChange> {
        let text = |value: &serde_json::Value| value.as_str().map(|text| Bytes::from(text.to_owned()));
        let held = |change: &serde_json::Value| DeliveredChange {
            key: text(&change["key"]).expect("a key"),
            value: text(&change["value"]),
        };
        self.taken().iter().map(held).collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_sink_holds_the_contract_of_all_sinks() {
    conformance(async || Box::new(Receiver::start().await) as Box<dyn SinkRig>).await;
}

#[tokio::test]
async fn a_request_has_the_changes_as_json_and_says_what_it_is_and_who_sent_it() {
    let (receiver, log) = (Receiver::start().await, MemFeed::sample());
    let folder = tempfile::tempdir().expect("a folder");
    let secret_file = folder.path().join("secret");
    let secret = b"whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n";
    tidewire_core::disk::write_atomically(&tidewire_core::disk::RealDisk, &secret_file, secret)
        .expect("written");
    log.push(&[Mutation::set("a", "1"), Mutation::delete("b"), Mutation::set("c", "3")]);
    let config = HttpConfig { batch: 2, secret_file: Some(secret_file.clone()), ..receiver.config() };
    let mut sink = HttpSink::new(config).expect("valid");
    // The same content again, after an answer that was lost.
    receiver.reply(&[Reply::Status(500)]);
    for _ in 0..2 {
        sink.resume(&context(&log)).await.expect("resumes");
        sink.write(log.whole()).await.expect("taken over");
        let synced = sink.sync().await;
        assert_eq!(synced.ok(), (receiver.seen().len() > 1).then(|| log.end()));
        sink.close().await.expect("closed");
    }
    let [first, again, second] = receiver.seen().try_into().expect("three requests");
    assert_eq!((first.header("webhook-id"), &first.body), (again.header("webhook-id"), &again.body));
    assert_ne!(first.header("webhook-id"), second.header("webhook-id"));
    assert_eq!(
        (first.path.as_str(), first.header("content-type")),
        ("/hooks?key=hidden", "application/json")
    );
    let keys: Vec<_> = [&again, &second].iter().flat_map(|seen| seen.changes()).collect();
    assert_eq!(
        keys.iter().map(|change| change["key"].as_str().expect("text")).collect::<Vec<_>>(),
        ["a", "b", "c"]
    );
    assert!(keys.iter().all(|change| change["dot"].is_string()));
    let secrets = super::super::secrets::Secrets::read(&secret_file).expect("readable");
    for seen in [first, second] {
        let timestamp = seen.header("webhook-timestamp").parse().expect("seconds");
        let signature = secrets.sign(seen.header("webhook-id"), timestamp, &seen.body);
        assert_eq!(signature.as_deref(), Some(seen.header("webhook-signature")));
    }
    assert_eq!(receiver.connections(), 2, "a run keeps its connection");
}

/// Rows of the state have no position in the log, so the same row is the same content each time.
#[tokio::test]
async fn a_row_that_is_sent_once_more_has_another_id_and_keeps_it_when_it_is_tried_again() {
    let (receiver, log) = (Receiver::start().await, MemFeed::sample());
    log.push(&[Mutation::set("a", "1")]);
    let rows = || Batch::of_rows(log.try_rows(log.end().lsn, None).expect("readable values").rows, log.end());
    let (mut sink, context) = (HttpSink::new(receiver.config()).expect("valid"), context(&log));
    receiver.reply(&[Reply::Status(204), Reply::Status(500)]);
    for _ in 0..4 {
        sink.resume(&context).await.expect("resumes");
        sink.write(rows()).await.expect("taken over");
        let synced = sink.sync().await;
        assert_eq!(synced.is_ok(), receiver.seen().len() != 2);
        sink.close().await.expect("closed");
    }
    let seen = receiver.seen();
    assert!(seen.iter().all(|request| request.body == seen[0].body));
    let ids: Vec<_> = seen.iter().map(|request| request.header("webhook-id")).collect();
    assert_eq!(ids[1], ids[2], "it was not taken");
    assert!(ids[0] != ids[1] && ids[2] != ids[3] && ids[0] != ids[3], "{ids:?}");
}

#[tokio::test]
async fn other_formats_come_the_same_way() {
    let (receiver, log) = (Receiver::start().await, MemFeed::sample());
    log.push(&[Mutation::set("a", "1"), Mutation::delete("a")]);
    let config = HttpConfig { format: Some(FormatName::Debezium), ..receiver.config() };
    let mut sink = HttpSink::new(config).expect("valid");
    sink.resume(&context(&log)).await.expect("resumes");
    sink.write(log.whole()).await.expect("taken over");
    assert_eq!(sink.sync().await.expect("delivered"), log.end());
    let ops: Vec<_> = receiver.taken().iter().map(|change| change["payload"]["op"].to_string()).collect();
    assert_eq!(ops, ["\"u\"", "\"d\""]);
}
