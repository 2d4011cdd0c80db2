//! Measures one worker that takes a backlog from a consumer, and waits for each of its acknowledgements to be confirmed.

use std::time::Duration;

use async_nats::jetstream::consumer::{AckPolicy, pull};
use bytes::Bytes;
use futures::StreamExt;
use futures::future::try_join_all;
use hyper::Method;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::failure::Outcome;
use crate::figures::Quartiles;
use crate::http::Http;
use crate::kind::{Kind, Kit};
use crate::ports;
use crate::report::number;
use crate::system::System;
use crate::systems::jetstream::{Jetstream, STREAM, WINDOW};
use crate::systems::tidewire::launch;
use crate::workload::Workload;

const ITEM_BYTES: usize = 256;
const CASES: [Case; 2] = [Case { batch: 1, items: 4_000 }, Case { batch: 1_000, items: 300_000 }];
const KINDS: [Kind; 3] = [Kind::Tidewire, Kind::JetstreamDefault, Kind::Jetstream];
const ITEMS: &str = "/v1/stream/items";
const CONSUMER: &str = "/v1/stream/__ds/subscriptions/worker";
const JSON: (&str, &str) = ("content-type", "application/json");

#[derive(Clone, Copy)]
struct Case {
    /// The number of items for each acknowledgement.
    batch: u64,
    items: u64,
}

/// Prints a table with the rates of those `available` systems that have consumers.
pub async fn compare(kit: &Kit, available: &[Kind], rounds: usize) -> Outcome<()> {
    let kinds = Vec::from_iter(KINDS.into_iter().filter(|kind| available.contains(kind)));
    let spread = |Quartiles { first, median, third }| {
        format!("{} ({} to {})", number(median), number(first), number(third))
    };
    println!("\n| batch | system | items/s | the first relative to it |\n|--:|---|--:|--:|");
    for case in CASES {
        let mut rates = vec![Vec::new(); kinds.len()];
        for round in 0..rounds {
            for place in 0..kinds.len() {
                let side = if round % 2 == 0 { place } else { kinds.len() - 1 - place };
                rates[side].push(case.items as f64 / turn(kinds[side], kit, case).await?.as_secs_f64());
            }
        }
        for (kind, own) in kinds.iter().zip(&rates) {
            let ratio = Quartiles::of(rates[0].iter().zip(own).map(|(first, own)| first / own));
            let rate = spread(Quartiles::of(own.iter().copied()));
            let Quartiles { first, median, third } = ratio;
            println!(
                "| {} | {} | {rate} | {median:.2} ({first:.2} to {third:.2}) |",
                case.batch,
                kind.name()
            );
        }
    }
    Ok(())
}

async fn turn(kind: Kind, kit: &Kit, case: Case) -> Outcome<Duration> {
    let (dir, workload) = (tempfile::tempdir_in(&kit.dir)?, Workload::new(ITEM_BYTES, 1));
    if kind == Kind::Tidewire {
        let ports = ports::free::<2>();
        let mut server = launch(&kit.tidewire, dir.path(), "bench", ports, "")?;
        server.listens(ports[0]).await?;
        return from_tidewire(&Http::new(ports[0]), &workload, case).await;
    }
    let program = kit.nats_server().ok_or("nats-server is gone")?;
    let mut server =
        Box::new(Jetstream::start(&program, dir.path(), workload.clone(), kind == Kind::Jetstream).await?);
    let took = from_jetstream(&mut server, &workload, case).await?;
    server.stop().await.map(|()| took)
}

async fn from_jetstream(server: &mut Jetstream, workload: &Workload, case: Case) -> Outcome<Duration> {
    let context = server.to_source().await?;
    for first in (0..case.items).step_by(WINDOW as usize) {
        let mut confirmations = Vec::new();
        for item in first..case.items.min(first + WINDOW) {
            let value = Bytes::copy_from_slice(workload.value(item).as_bytes());
            confirmations.push(context.publish(format!("{STREAM}.items"), value).await?.into_future());
        }
        try_join_all(confirmations).await?;
    }
    let stream = server.restart_source().await?.get_stream(STREAM).await?;
    let settings = pull::Config {
        durable_name: Some("worker".to_owned()),
        ack_policy: AckPolicy::All,
        // With one item, the next is handed out only after the acknowledgement, as in Tidewire. With batches, both read ahead.
        max_ack_pending: if case.batch == 1 { 1 } else { 4 * i64::try_from(case.batch)? },
        ..pull::Config::default()
    };
    let consumer = stream.create_consumer(settings).await?;
    let began = Instant::now();
    let mut messages = consumer.stream().max_messages_per_batch(4_000).messages().await?;
    for item in 1..=case.items {
        let message = messages.next().await.ok_or("the messages have ended")??;
        if item % case.batch == 0 {
            message.double_ack().await?;
        }
    }
    Ok(began.elapsed())
}

async fn post(http: &Http, action: &str, token: &str, body: &Value) -> Outcome<Value> {
    let headers = [JSON, ("authorization", token)];
    let headers = &headers[..if token.is_empty() { 1 } else { 2 }];
    let (_, response) =
        http.ask(Method::POST, &format!("{CONSUMER}/{action}"), headers, body.to_string()).await?;
    Ok(serde_json::from_slice(&response)?)
}

async fn from_tidewire(http: &Http, workload: &Workload, case: Case) -> Outcome<Duration> {
    http.ask(Method::PUT, ITEMS, &[JSON], "").await?;
    for first in (0..case.items).step_by(1_000) {
        let values = Vec::from_iter((first..first + 1_000).map(|item| workload.value(item)));
        http.ask(Method::POST, ITEMS, &[JSON], serde_json::to_vec(&values)?).await?;
    }
    let settings = json!({"type": "pull-wake", "streams": ["items"], "from": "beginning"});
    http.ask(Method::PUT, CONSUMER, &[JSON], settings.to_string()).await?;

    let began = Instant::now();
    let claim = post(http, "claim", "", &json!({"worker": "bench", "item": true, "wait_ms": 20_000})).await?;
    let token = format!("Bearer {}", claim["token"].as_str().ok_or("the claim has no token")?);
    let acknowledge = async |offset: &str| {
        let (acks, wants_item) = (json!([{"stream": "items", "offset": offset}]), case.batch == 1);
        let body = json!({"wake_id": claim["wake_id"], "generation": claim["generation"], "acks": acks, "item": wants_item});
        post(http, "ack", &token, &body).await
    };
    let offset_in =
        |response: &Value| response["next"]["offset"].as_str().map(str::to_owned).ok_or("an item is missing");
    if case.batch == 1 {
        let mut response = claim.clone();
        for _ in 0..case.items {
            response = acknowledge(&offset_in(&response)?).await?;
        }
        return Ok(began.elapsed());
    }
    // A response has several batches, so their offsets are computed here. A real worker acknowledges whole responses.
    let first = offset_in(&claim)?;
    let (epoch, _) = first.split_once('_').ok_or("an offset has two parts")?;
    let (mut offset, mut read, mut acknowledged) = ("-1".to_owned(), 0, 0);
    while acknowledged < case.items {
        let (headers, body) = http.ask(Method::GET, &format!("{ITEMS}?offset={offset}"), &[], "").await?;
        let count = serde_json::from_slice::<Vec<IgnoredAny>>(&body)?.len() as u64;
        let next = headers.get("stream-next-offset").filter(|_| count > 0).ok_or("items are missing")?;
        (offset, read) = (next.to_str()?.to_owned(), read + count);
        while acknowledged + case.batch <= read {
            acknowledged += case.batch;
            acknowledge(&format!("{epoch}_{acknowledged:016}")).await?;
        }
    }
    Ok(began.elapsed())
}
