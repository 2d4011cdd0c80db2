//! [`Client`]: one connection that is kept, with one request on its way at a time. Everybody's clients are this loop.

use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::activity::Ticks;
use crate::failure::Outcome;
use crate::latencies::Latencies;
use crate::system::System;
use crate::wire::{Answer, Item};
use crate::workload::Workload;

/// How long an answer may take, or making all streams.
const PATIENCE: Duration = Duration::from_secs(120);
/// Connections that make streams.
const MAKERS: u64 = 64;

/// How many streams are appended to, by how many clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Case {
    pub streams: u64,
    pub clients: usize,
    /// The number of the first item.
    pub first: u64,
}

/// What a case of one turn gave.
#[derive(Clone, Copy, Debug, Default)]
pub struct Figures {
    pub per_second: f64,
    pub p50_ms: f64,
    pub p99_ms: f64,
    /// How much of its one thread this program used.
    pub client_busy: f64,
}

/// A connection to a server on a port of loopback.
pub struct Client {
    system: System,
    number: usize,
    socket: TcpStream,
    request: Vec<u8>,
    received: Vec<u8>,
}

impl Client {
    pub async fn connect(system: System, port: u16, number: usize) -> Outcome<Self> {
        let socket = TcpStream::connect(("127.0.0.1", port)).await?;
        socket.set_nodelay(true)?;
        let mut client = Self { system, number, socket, request: Vec::new(), received: Vec::new() };
        if let Some(greeting) = system.greeting(number) {
            client.ask(greeting).await?;
        }
        Ok(client)
    }

    /// Sends a request and waits for its answer.
    pub async fn ask(&mut self, request: Vec<u8>) -> Outcome<()> {
        self.request = request;
        self.answered().await
    }

    /// Sends `request`, and returns when it is answered.
    async fn answered(&mut self) -> Outcome<()> {
        self.socket.write_all(&self.request).await?;
        loop {
            match self.system.answer(&self.received)? {
                Answer::Whole(bytes) => {
                    self.received.drain(..bytes);
                    return Ok(());
                }
                Answer::Beside(bytes, back) => {
                    self.received.drain(..bytes);
                    self.socket.write_all(back).await?;
                }
                Answer::Part => {
                    if self.socket.read_buf(&mut self.received).await? == 0 {
                        return Err("the server closed a connection".into());
                    }
                }
            }
        }
    }

    /// Appends until `end`. Answers after `start` count.
    async fn append(
        mut self,
        case: Case,
        items: Arc<Workload>,
        start: Instant,
        end: Instant,
    ) -> Outcome<Answers> {
        let mut began = Instant::now();
        let mut answers = Answers { latencies: Latencies::default(), before: began, last: began };
        let mut number = case.first + self.number as u64;
        while began < end {
            let item = Item { streams: case.streams, number, value: items.value(number) };
            self.system.request(self.number, item, &mut self.request)?;
            self.answered().await?;
            let now = Instant::now();
            if now <= start {
                answers.before = now;
            } else if now <= end {
                answers.latencies.record(now - began);
                answers.last = now;
            }
            began = now;
            number += case.clients as u64;
        }
        Ok(answers)
    }
}

/// What counts, and when the last answers came: before those that count, and of them.
struct Answers {
    latencies: Latencies,
    before: Instant,
    last: Instant,
}

impl Answers {
    fn add(&mut self, other: Self) {
        self.latencies.extend(other.latencies);
        self.before = self.before.max(other.before);
        self.last = self.last.max(other.last);
    }

    /// From answer to answer: a server may answer all of its clients at once, a few times a second.
    fn per_second(&self) -> f64 {
        match self.latencies.len() {
            0 => 0.0,
            answers => answers as f64 / (self.last - self.before).as_secs_f64(),
        }
    }
}

/// Makes the streams, where they have to be made.
pub async fn create(system: System, port: u16, streams: u64) -> Outcome<()> {
    let all = system.creations(streams);
    let mut making = JoinSet::new();
    for maker in 0..MAKERS.min(all) {
        making.spawn(async move {
            let mut client = Client::connect(system, port, maker as usize).await?;
            for stream in (maker..all).step_by(MAKERS as usize) {
                client.ask(system.create(client.number, streams, stream)?).await?;
            }
            Outcome::Ok(())
        });
    }
    let made = async {
        while let Some(done) = making.join_next().await {
            done??;
        }
        Ok(())
    };
    timeout(PATIENCE, made).await.map_err(|_| format!("{streams} streams are not made after {PATIENCE:?}"))?
}

/// Appends by all clients of a case for so long, after a quarter of it that does not count.
pub async fn measure(
    system: System,
    port: u16,
    case: Case,
    items: &Arc<Workload>,
    lasting: Duration,
) -> Outcome<Figures> {
    let mut clients = Vec::with_capacity(case.clients);
    for number in 0..case.clients {
        clients.push(Client::connect(system, port, number).await?);
    }
    let (began, ticks) = (Instant::now(), Ticks::now()?);
    let start = began + lasting / 4;
    let end = start + lasting;
    let mut appending = JoinSet::new();
    for client in clients {
        appending.spawn(client.append(case, items.clone(), start, end));
    }
    let mut answers = Answers { latencies: Latencies::default(), before: began, last: began };
    let all = async {
        while let Some(done) = appending.join_next().await {
            answers.add(done??);
        }
        Outcome::Ok(())
    };
    timeout(lasting * 2 + PATIENCE, all).await.map_err(|_| format!("no answer after {PATIENCE:?}"))??;
    let client_busy = Ticks::now()?.own_seconds_since(&ticks) / began.elapsed().as_secs_f64();
    let per_second = answers.per_second();
    let (p50, p99) = answers.latencies.quantiles();
    Ok(Figures { per_second, p50_ms: p50 / 1_000.0, p99_ms: p99 / 1_000.0, client_busy })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two clients that are answered together every 300 ms.
    #[test]
    fn a_rate_does_not_depend_on_where_answers_that_come_at_once_are_cut() {
        let began = Instant::now();
        let at = |ms| began + Duration::from_millis(ms);
        let mut all = Answers { latencies: Latencies::default(), before: began, last: began };
        assert!(all.per_second().abs() < 1e-9);
        for late in [0, 1] {
            let mut latencies = Latencies::default();
            (0..3).for_each(|_| latencies.record(Duration::from_millis(300)));
            all.add(Answers { latencies, before: at(300 + late), last: at(1_200 + late) });
        }
        assert!((all.per_second() - 6.0 / 0.9).abs() < 1e-9);
    }
}
