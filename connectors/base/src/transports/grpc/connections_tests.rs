//! Tests how links get their seats, in virtual time. The channels are never used, so they never connect.

use std::time::Duration;

use tidewire_core::error::LinkErrorKind;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, sleep_until};
use tonic::transport::Endpoint;

use super::super::config::{HELLO_DEADLINE, MAX_FRESH_CONNECTIONS};
use super::*;

const URL: &str = "http://127.0.0.1:1";
const MOMENT: Duration = Duration::from_millis(10);

/// Links that wait for seats.
#[derive(Default)]
struct Dials {
    connections: Connections,
    waiting: JoinSet<Result<Seat, LinkError>>,
    errors: Vec<LinkError>,
}

impl Dials {
    fn start(&mut self, count: usize) -> Vec<AbortHandle> {
        let start = |_| {
            let connections = self.connections.clone();
            let dial = || (Endpoint::from_static(URL).connect_lazy(), None);
            self.waiting.spawn(async move { connections.seat(URL, dial).await })
        };
        (0..count).map(start).collect()
    }

    /// Lets time pass, and returns the seats that were taken since the last call.
    async fn seated_after(&mut self, time: Duration) -> Vec<Seat> {
        sleep(time).await;
        let mut seats = Vec::new();
        while let Some(ended) = self.waiting.try_join_next() {
            match ended {
                Ok(Ok(seat)) => seats.push(seat),
                Ok(Err(error)) => self.errors.push(error),
                Err(error) => assert!(error.is_cancelled(), "{error}"),
            }
        }
        seats
    }

    async fn only_seat_after(&mut self, time: Duration) -> Seat {
        let mut seats = self.seated_after(time).await;
        assert_eq!(seats.len(), 1);
        seats.remove(0)
    }
}

#[tokio::test(start_paused = true)]
async fn a_thousand_links_open_125_connections_and_at_most_four_at_a_time() {
    let (mut dials, mut links, mut opened) = (Dials::default(), Vec::new(), Vec::new());
    dials.start(1_000);
    for _ in 0..40 {
        let before = dials.connections.open();
        let seats = dials.seated_after(Duration::from_secs(1)).await;
        opened.push(dials.connections.open() - before);
        for seat in seats {
            seat.reached();
            seat.answered(true);
            links.push(seat);
        }
    }
    assert_eq!((links.len(), dials.connections.open()), (1_000, 125));
    assert_eq!(opened[..4], [1, 2, 4, 4]);
    assert_eq!(opened.into_iter().max(), Some(MAX_FRESH_CONNECTIONS));
}

#[tokio::test(start_paused = true)]
async fn eight_links_share_one_connection_on_a_slow_line() {
    let mut dials = Dials::default();
    dials.start(8);
    let first = dials.only_seat_after(Duration::from_secs(3)).await;
    first.reached();
    assert!(dials.seated_after(Duration::from_secs(3)).await.is_empty());
    first.answered(true);
    let others = dials.seated_after(MOMENT).await;
    assert_eq!((others.len(), dials.connections.open()), (7, 1));
}

#[tokio::test(start_paused = true)]
async fn links_without_a_hello_delay_the_others_briefly_and_count_until_the_deadline() {
    let (mut dials, mut silent) = (Dials::default(), Vec::new());
    dials.start(MAX_FRESH_CONNECTIONS + 1);
    for _ in 0..MAX_FRESH_CONNECTIONS {
        let seat = dials.only_seat_after(MOMENT).await;
        // The remote side was reached at once, so the patience is the shortest.
        seat.queue.change(|pool| pool.reached(seat.number, seat.taken_at));
        sleep_until(seat.taken_at + FIRST_ANSWER).await;
        silent.push(seat);
    }
    assert!(dials.seated_after(MOMENT).await.is_empty());
    sleep_until(silent[0].taken_at + HELLO_DEADLINE).await;
    let _last = dials.only_seat_after(MOMENT).await;
}

#[tokio::test(start_paused = true)]
async fn waiting_links_share_the_error_of_a_connection_that_cannot_be_made() {
    let mut dials = Dials::default();
    dials.start(100);
    let first = dials.only_seat_after(MOMENT).await;
    first.failed(&LinkError::new(LinkErrorKind::Unreachable, "connection refused"));
    assert!(dials.seated_after(MOMENT).await.is_empty());
    assert_eq!(dials.errors.len(), 99);
    assert!(dials.errors.iter().all(|error| error.to_string().contains("connection refused")));
    // Later links try again, with one connection.
    dials.start(100);
    let _next = dials.only_seat_after(MOMENT).await;
    assert_eq!(dials.errors.len(), 99);
}

#[tokio::test(start_paused = true)]
async fn waiting_links_go_on_when_the_first_is_refused_or_dropped() {
    let mut dials = Dials::default();
    dials.start(3);
    let refused = dials.only_seat_after(MOMENT).await;
    refused.answered(false);
    let dropped = dials.only_seat_after(MOMENT).await;
    assert_ne!(dropped.number, refused.number);
    drop(dropped);
    let _last = dials.only_seat_after(MOMENT).await;
    assert!(dials.errors.is_empty());
}

#[tokio::test(start_paused = true)]
async fn cancelled_dials_give_up_their_place_in_line_and_their_claim_to_a_seat() {
    let mut dials = Dials::default();
    let cancelled = dials.start(50);
    let first = dials.only_seat_after(MOMENT).await;
    dials.start(15);
    assert!(dials.seated_after(MOMENT).await.is_empty());
    cancelled.iter().for_each(AbortHandle::abort);
    assert!(dials.seated_after(MOMENT).await.is_empty());
    // Two fresh connections are allowed now, but the 15 links need only one more.
    first.answered(true);
    let seats = dials.seated_after(MOMENT).await;
    assert_eq!((seats.len(), dials.connections.open()), (8, 2));
}
