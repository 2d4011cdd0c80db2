//! Tests receivers that fail, reject requests, hang, or ask the sink to change its requests.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::feed::Cursor;
use tidewire_core::random::Random;
use tidewire_core::record::Mutation;
use tidewire_core::sink::{
    BackoffSettings, MemFeed, Pump, PumpHandle, PumpSettings, PumpState, RetrySignal, Sink, SinkContext,
    StatefulSink as _,
};
use tidewire_core::tree::LogView;

use super::super::{HttpConfig, HttpSink};
use super::receiver::{PATIENCE, Receiver, Reply, context};

fn log(changes: usize) -> MemFeed {
    let log = MemFeed::sample();
    (0..changes).for_each(|n| log.push(&[Mutation::set(format!("k{n}"), "v".repeat(100))]));
    log
}

fn pump(receiver: &Receiver, log: &MemFeed, config: HttpConfig) -> PumpHandle {
    let backoff = BackoffSettings { first: Duration::from_millis(20), ..BackoffSettings::default() };
    let durable = Arc::new(Mutex::new(Vec::<Cursor>::new()));
    let pump = Pump {
        name: "hook".into(),
        log: Arc::new(log.clone()),
        settings: PumpSettings { backoff, ..PumpSettings::default() },
        random: Random::from_seed(2),
        checkpoint: None,
        on_durable: Arc::new(move |cursor| durable.lock().push(cursor)),
        letters: None,
        news: RetrySignal::default(),
        fill: None,
    };
    pump.spawn(&receiver.tasks, Box::new(HttpSink::new(config).expect("valid")))
}

fn keys(receiver: &Receiver) -> Vec<String> {
    receiver.taken().iter().map(|change| change["key"].as_str().expect("text").to_owned()).collect()
}

async fn failure(receiver: &Receiver, config: HttpConfig, log: &MemFeed) -> SinkError {
    let mut sink = HttpSink::new(config).expect("valid");
    sink.resume(&context(log)).await.expect("resumes");
    sink.write(log.whole()).await.expect("taken over");
    let error = sink.sync().await.expect_err("it fails");
    let text = error.to_string();
    assert!(text.contains(&receiver.address) && !text.contains("hidden"), "{text}");
    error
}

#[tokio::test(flavor = "multi_thread")]
async fn whatever_fails_for_a_while_all_changes_arrive_in_order() {
    let (receiver, log) = (Receiver::start().await, log(30));
    let replies =
        [Reply::Status(500), Reply::Goodbye, Reply::Status(404), Reply::Status(204), Reply::Later(503, "0")];
    receiver.reply(&replies);
    let config = HttpConfig { batch: 7, ..receiver.config() };
    assert!(pump(&receiver, &log, config).drain(PATIENCE).await, "all of it is delivered");
    assert_eq!(keys(&receiver), (0..30).map(|n| format!("k{n}")).collect::<Vec<_>>());
}

#[tokio::test]
async fn each_answer_is_blamed_on_whose_fault_it_is_and_no_redirect_is_followed() {
    for (status, kind) in [
        (302, SinkErrorKind::Config),
        (307, SinkErrorKind::Config),
        (401, SinkErrorKind::Config),
        (410, SinkErrorKind::Config),
        (404, SinkErrorKind::Destination),
        (500, SinkErrorKind::Destination),
        (400, SinkErrorKind::Record),
    ] {
        let (receiver, log) = (Receiver::start().await, log(2));
        receiver.reply(&[Reply::Status(status)]);
        let error = failure(&receiver, receiver.config(), &log).await;
        assert_eq!(error.kind(), kind, "{error}");
        assert!(error.to_string().contains(&status.to_string()), "{error}");
        assert_eq!(receiver.seen().len(), 1);
    }
}

#[tokio::test]
async fn a_change_is_to_blame_only_if_it_was_refused_alone_and_twice() {
    let (receiver, log) = (Receiver::start().await, log(1));
    receiver.reply(&[Reply::Status(422)]);
    let mut sink = HttpSink::new(receiver.config()).expect("valid");
    sink.resume(&context(&log)).await.expect("resumes");
    sink.write(log.whole()).await.expect("taken over");
    assert_eq!(sink.sync().await.expect("taken the second time"), log.end());
    receiver.reply(&[Reply::Status(422), Reply::Status(400)]);
    assert_eq!(failure(&receiver, receiver.config(), &log).await.kind(), SinkErrorKind::Record);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_change_that_is_never_taken_is_found_among_the_others() {
    let (receiver, log) = (Receiver::start().await, log(20));
    receiver.refuse("\"k13\"");
    let handle = pump(&receiver, &log, receiver.config());
    let halted = async {
        while handle.status().state != PumpState::Halted {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(PATIENCE, halted).await.expect("it is found");
    let error = handle.status().error;
    assert!(error.as_ref().is_some_and(|error| error.contains("the record at 13")), "{error:?}");
    assert_eq!(keys(&receiver), (0..13).map(|n| format!("k{n}")).collect::<Vec<_>>());
}

#[tokio::test]
async fn requests_that_are_too_large_become_smaller_and_stay_so() {
    let (receiver, log) = (Receiver::start().await, log(40));
    receiver.refuse_above(3_000);
    let mut sink = HttpSink::new(receiver.config()).expect("valid");
    for _ in 0..2 {
        sink.resume(&context(&log)).await.expect("resumes");
        sink.write(log.whole()).await.expect("taken over");
        assert_eq!(sink.sync().await.expect("all fits"), log.end());
        sink.close().await.expect("closed");
    }
    assert_eq!(keys(&receiver).len(), 80);
    let refused = receiver.seen().iter().filter(|seen| !seen.is_taken).count();
    assert!((1..6).contains(&refused), "{refused}");
}

#[tokio::test]
async fn a_receiver_that_asks_for_a_pause_gets_one() {
    let (receiver, log) = (Receiver::start().await, log(1));
    receiver.reply(&[Reply::Later(429, "1")]);
    let mut sink = HttpSink::new(receiver.config()).expect("valid");
    sink.resume(&context(&log)).await.expect("resumes");
    sink.write(log.whole()).await.expect("taken over");
    let error = sink.sync().await.expect_err("later");
    assert_eq!(error.kind(), SinkErrorKind::Destination);
    assert!(error.to_string().contains("a pause of 1 s"), "{error}");
    sink.close().await.expect("closed");
    let early = sink.resume(&context(&log)).await.expect_err("too early");
    assert_eq!(early.kind(), SinkErrorKind::Destination);
    assert_eq!(receiver.seen().len(), 1, "it was left alone");
    tokio::time::sleep(Duration::from_millis(1_050)).await;
    sink.resume(&context(&log)).await.expect("resumes");
}

#[tokio::test]
async fn silence_ends_after_the_timeout_and_a_closed_port_at_once() {
    let (receiver, log) = (Receiver::start().await, log(1));
    receiver.reply(&[Reply::Silence]);
    let config = HttpConfig { timeout: Duration::from_secs(1).into(), ..receiver.config() };
    let error = failure(&receiver, config.clone(), &log).await;
    assert_eq!(error.kind(), SinkErrorKind::Destination);
    assert!(error.to_string().contains("did not respond within 1 s"), "{error}");
    receiver.tasks.abort_and_join().await;
    let error = failure(&receiver, config, &log).await;
    assert_eq!(error.kind(), SinkErrorKind::Destination);
    assert!(error.to_string().contains("cannot be reached"), "{error}");
}

#[tokio::test]
async fn another_url_is_another_destination_and_is_not_shown() {
    let (receiver, log) = (Receiver::start().await, log(1));
    let mut first = HttpSink::new(receiver.config()).expect("valid");
    first.resume(&context(&log)).await.expect("resumes");
    first.write(log.whole()).await.expect("taken over");
    first.sync().await.expect("delivered");
    let context = SinkContext { state: Some(first.state()), ..context(&log) };
    HttpSink::new(receiver.config()).expect("valid").resume(&context).await.expect("the same one");
    for url in ["http://127.0.0.1:1/hooks?key=hidden", &format!("http://{}/hidden", receiver.address)] {
        let error =
            HttpSink::new(HttpConfig::new(url)).expect("valid").resume(&context).await.expect_err("another");
        assert!(error.is_destination_changed() && !error.to_string().contains("hidden"), "{error}");
    }
    assert_eq!(receiver.connections(), 1, "nothing more was sent");
}

#[tokio::test]
async fn a_url_belongs_to_the_sink_when_the_receiver_has_taken_something() {
    let (receiver, log) = (Receiver::start().await, log(2));
    receiver.reply(&[Reply::Status(307), Reply::Status(204), Reply::Status(500)]);
    let mut sink = HttpSink::new(HttpConfig { batch: 1, ..receiver.config() }).expect("valid");
    let mut context = context(&log);
    sink.resume(&context).await.expect("resumes");
    assert!(sink.state().is_empty(), "nothing is delivered");
    sink.write(log.whole()).await.expect("taken over");
    let error = sink.sync().await.expect_err("it is elsewhere").to_string();
    assert!(error.contains("tidewire sinks accept"), "{error}");
    assert!(sink.state().is_empty(), "a redirect takes nothing");
    sink.close().await.expect("closed");
    sink.resume(&context).await.expect("resumes");
    sink.write(log.whole()).await.expect("taken over");
    sink.sync().await.expect_err("the second one fails");
    let state = sink.state();
    assert!(!state.is_empty(), "the first one is delivered");
    sink.close().await.expect("closed");
    assert_eq!(sink.state(), state);
    context.state = Some(state.clone());
    let mut later = HttpSink::new(receiver.config()).expect("valid");
    later.resume(&context).await.expect("the same one");
    assert_eq!(later.state(), state);
}
