//! Tests of [`MessageLinks`] on a faulty medium, in virtual time. `suite::tests` runs the transport suite on it.

use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use super::connection::Connection;
use super::inbound::Inbound;
use super::memory::MemSocket;
use super::packet::{Packet, Report};
use super::*;
use crate::id::ClusterId;
use crate::random::Random;
use crate::transport::conformance::{ListeningPair, Sides, fill, hello, number};
use crate::transport::payloads::page;

const SECOND: Duration = Duration::from_secs(1);

fn medium(seed: u64) -> MemMedium {
    MemMedium::new(&Random::from_seed(seed))
}

async fn open_pair(medium: &MemMedium, message_bytes: usize) -> ListeningPair {
    let transport = |address| Arc::new(medium.transport(address, message_bytes).unwrap());
    ListeningPair::open(Sides { dialler: transport("near"), answerer: transport("far"), url: str::to_owned })
        .await
}

async fn transfer(from: &mut Link, to: &mut Link, id: u64, size: usize) {
    from.sender.send(page(id, size)).await.unwrap();
    assert!(to.receiver.receive().await.unwrap() == Some(page(id, size)), "frame {id} changed");
}

#[test]
fn impossible_settings_are_refused_with_the_reason() {
    let long = "a".repeat(100);
    for (address, limit, expected) in [
        ("ship", 0, "at least 64"),
        ("ship", 63, "at least 64"),
        (long.as_str(), 100, "at least 129"),
        ("", 200, "is not an address"),
        ("a\r\nPUB b", 200, "is not an address"),
    ] {
        let error = medium(1).transport(address, limit).unwrap_err();
        assert!(error.kind() == LinkErrorKind::Config && error.to_string().contains(expected), "{error}");
    }
}

#[test]
fn packets_survive_their_encoding_and_any_damage_is_noticed() {
    let reply_to = "near".to_owned();
    for packet in [
        Packet::Open { message_bytes: 200, reply_to: reply_to.clone() },
        Packet::Accept { message_bytes: 200, from: 5 },
        Packet::Data { position: 9, bytes: "abc".into() },
        Packet::Probe { number: 2, from: 5, reply_to },
        Packet::Report(Report { probe: 2, received: 9, credit: 99, gaps: vec![0..4, 8..u32::MAX] }),
        Packet::Reset,
    ] {
        let message = packet.encode(7);
        assert_eq!(Packet::decode(&message), Some((7, packet)));
        for index in 0..message.len() {
            let mut damaged = message.to_vec();
            damaged[index] ^= 0x10;
            assert_eq!((Packet::decode(&damaged), Packet::decode(&message[..index])), (None, None));
        }
    }
    for (message_bytes, reply_to) in [(1, "near"), (200, "a b")] {
        assert_eq!(
            Packet::decode(&Packet::Open { message_bytes, reply_to: reply_to.into() }.encode(7)),
            None
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_megabyte_crosses_a_medium_that_loses_some_of_its_tiny_messages() {
    let medium = medium(1);
    medium.set_faults(|faults| {
        (faults.loss, faults.delay, faults.max_message_bytes) = (0.005, SECOND / 100, Some(200))
    });
    let mut pair = open_pair(&medium, 200).await;
    let (mut mine, mut theirs) = pair.link().await;
    transfer(&mut mine, &mut theirs, 1, 1_000_000).await;
    let needed = 1_000_000 / (200 - packet::DATA_HEADER_BYTES as u64);
    assert!(medium.messages() < needed * 11 / 10, "{} messages instead of {needed}", medium.messages());
}

#[tokio::test(start_paused = true)]
async fn probes_leave_room_for_data_if_each_send_is_slow() {
    struct Slow(MemSocket);

    #[async_trait]
    impl MessageSocket for Slow {
        async fn send(&self, address: &str, message: Bytes) -> io::Result<()> {
            sleep(SECOND * 6 / 5).await;
            self.0.send(address, message).await
        }

        async fn receive(&self) -> io::Result<Bytes> {
            self.0.receive().await
        }
    }

    let medium = medium(1);
    let (answerer, slow) = (Arc::new(medium.transport("far", 200).unwrap()), medium.clone());
    let dialler = MessageLinks::new("near", 200, move || std::future::ready(slow.open("near").map(Slow)));
    let sides = Sides { dialler: Arc::new(dialler.unwrap()), answerer, url: str::to_owned };
    let mut pair = ListeningPair::open(sides).await;
    let (mut mine, mut theirs) = pair.link().await;
    timeout(30 * SECOND, transfer(&mut mine, &mut theirs, 1, 1_000)).await.expect("the frame arrives");
}

#[tokio::test(start_paused = true)]
async fn frames_stay_whole_whatever_the_medium_does() {
    for (seed, limit) in (0..).zip([64, 65, 200, 1500, 128 * 1024, usize::MAX]) {
        println!("seed {seed}");
        let medium = medium(seed);
        medium.set_faults(|faults| {
            (faults.loss, faults.damage, faults.repeats) = (0.05, 0.02, 0.1);
            (faults.jitter, faults.max_message_bytes) = (SECOND / 20, Some(limit));
        });
        let mut pair = open_pair(&medium, limit).await;
        for id in 0..3 {
            let (mut mine, mut theirs) = pair.link().await;
            transfer(&mut mine, &mut theirs, id, limit.min(4000) * 300).await;
            transfer(&mut theirs, &mut mine, id, 1000).await;
        }
    }
}

/// This includes the messages of the handshake, the last piece of a frame, credit, and the end of the stream.
#[tokio::test(start_paused = true)]
async fn the_loss_of_any_message_is_repaired() {
    let exchange = async |lost: &[u64]| {
        let medium = medium(1);
        medium.lose(lost);
        let (started, mut pair) = (Instant::now(), open_pair(&medium, 8000).await);
        let mut mine = pair.dialler.dial(&pair.target).await.unwrap();
        mine.sender.send(page(1, 60_000)).await.unwrap();
        let mut theirs = pair.listener.accept().await.unwrap();
        assert_eq!(number(&mut theirs).await, 1);
        theirs.sender.send(page(2, 10)).await.unwrap();
        theirs.sender.close().await;
        drop(theirs);
        assert_eq!(number(&mut mine).await, 2);
        assert_eq!(mine.receiver.receive().await.unwrap(), None);
        assert!(started.elapsed() < SECOND, "losing {lost:?} cost {:?}", started.elapsed());
        medium.messages()
    };
    for first in 1..=exchange(&[]).await {
        exchange(&[first]).await;
        exchange(&[first, first + 1]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_gap_that_cannot_be_filled_ends_the_link_and_names_the_size() {
    let medium = medium(1);
    medium.set_faults(|faults| faults.max_message_bytes = Some(500));
    let mut pair = open_pair(&medium, 1000).await;
    let (mut mine, mut theirs) = pair.link().await;
    mine.sender.send(page(1, 5000)).await.unwrap();
    mine.sender.send(page(2, 1)).await.unwrap();
    assert_eq!(theirs.receiver.receive().await.unwrap_err().kind(), LinkErrorKind::Unreachable);
    let error = mine.receiver.receive().await.unwrap_err();
    assert!(error.to_string().contains("a message of 1000 bytes was lost again and again"), "{error}");
    let (mut mine, mut theirs) = pair.link().await;
    transfer(&mut mine, &mut theirs, 3, 100).await;
}

#[tokio::test(start_paused = true)]
async fn the_smaller_limit_of_two_sites_applies() {
    for (near, far) in [(200, 5000), (5000, 200)] {
        let medium = medium(1);
        medium.set_faults(|faults| faults.max_message_bytes = Some(200));
        let transport = |address, limit| Arc::new(medium.transport(address, limit).unwrap());
        let sides =
            Sides { dialler: transport("near", near), answerer: transport("far", far), url: str::to_owned };
        let mut pair = ListeningPair::open(sides).await;
        let (mut mine, mut theirs) = pair.link().await;
        transfer(&mut mine, &mut theirs, 1, 10_000).await;
        transfer(&mut theirs, &mut mine, 2, 10_000).await;
    }
}

#[tokio::test(start_paused = true)]
async fn messages_from_before_a_restart_enter_no_link() {
    let medium = medium(1);
    let mut before = open_pair(&medium, 200).await;
    let (mut mine, mut theirs) = before.link().await;
    transfer(&mut mine, &mut theirs, 1, 3000).await;
    transfer(&mut theirs, &mut mine, 1, 3000).await;
    drop((mine, theirs, before));
    sleep(SECOND * 2).await;

    let (old_messages, mut after) = (medium.history(), open_pair(&medium, 200).await);
    let (mut mine, mut theirs) = after.link().await;
    let socket = medium.open("recorder").unwrap();
    for (address, message) in old_messages {
        socket.send(&address, message).await.unwrap();
        sleep(SECOND / 1000).await;
    }
    assert!(timeout(SECOND, after.listener.accept()).await.is_err(), "an old link was accepted again");
    transfer(&mut mine, &mut theirs, 2, 3000).await;
    transfer(&mut theirs, &mut mine, 2, 3000).await;
}

#[tokio::test(start_paused = true)]
async fn a_site_that_has_restarted_resets_its_old_links_at_once() {
    let medium = medium(1);
    let mut pair = open_pair(&medium, 200).await;
    let (mut mine, _theirs) = pair.link().await;
    let _restarted = medium.transport("far", 200).unwrap().listen().await.unwrap();
    sleep(SECOND / 100).await;
    mine.sender.send(page(1, 10)).await.unwrap();
    let error = timeout(SECOND, mine.receiver.receive()).await.unwrap().unwrap_err();
    assert!(error.to_string().contains("has restarted"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_medium_that_is_down_is_named_and_used_when_it_is_back() {
    let medium = medium(1);
    let (near, far) = (medium.transport("near", 200).unwrap(), medium.transport("far", 200).unwrap());
    let target = DialTarget { peer: ClusterId::new("far").unwrap(), url: "far".into() };
    let is_named = |error: LinkError| {
        error.kind() == LinkErrorKind::Unreachable
            && error.to_string().contains("the medium is unavailable: the in-memory medium is down")
    };
    medium.set_faults(|faults| faults.is_down = true);
    for _ in 0..2 {
        assert!(far.listen().await.is_err_and(is_named));
        assert!(near.dial(&target).await.is_err_and(is_named));
        medium.set_faults(|faults| faults.is_down = false);
        let mut listener = far.listen().await.unwrap();
        let (mut mine, mut theirs) = (near.dial(&target).await.unwrap(), listener.accept().await.unwrap());
        transfer(&mut mine, &mut theirs, 1, 1000).await;
        medium.set_faults(|faults| faults.is_down = true);
        assert!(theirs.receiver.receive().await.is_err_and(is_named));
        assert!(listener.accept().await.is_err_and(is_named));
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_reader_keeps_its_link_and_delays_no_other() {
    let medium = medium(1);
    let mut pair = open_pair(&medium, 64 * 1024).await;
    let (mut full, mut unread) = pair.link().await;
    let sent = fill(&mut full).await;
    assert!(sent <= 8, "{sent} MiB are in flight");
    sleep(SECOND * 120).await;
    let (mut mine, mut theirs) = pair.link().await;
    transfer(&mut mine, &mut theirs, 1, 100_000).await;
    for expected in 0..sent {
        assert_eq!(number(&mut unread).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_caller_can_send_little_until_it_is_admitted() {
    let medium = medium(1);
    let mut pair = open_pair(&medium, 128 * 1024).await;
    let mut mine = pair.dialler.dial(&pair.target).await.unwrap();
    mine.sender.send(hello()).await.unwrap();
    mine.sender.send(page(1, 1_000_000)).await.unwrap();
    let mut theirs = pair.listener.accept().await.unwrap();
    sleep(SECOND).await;
    let bytes: usize = medium.history().iter().map(|(_, message)| message.len()).sum();
    assert!(bytes < 48 * 1024, "{bytes} bytes were sent");
    theirs.receiver.admitted();
    assert_eq!((number(&mut theirs).await, number(&mut theirs).await), (0, 1));
}

#[test]
fn a_sender_that_ignores_its_credit_gains_no_memory() {
    for step in [1, 1000 + PIECE_OVERHEAD] {
        let mut inbound = Inbound::new();
        for index in (0..2000).rev().chain([u64::MAX / step]) {
            inbound.insert(index * step, vec![0; 1000].into());
            assert!(inbound.stored_bytes() as u64 <= FIRST_WINDOW);
        }
    }
}

#[test]
fn a_report_about_pieces_that_were_never_sent_is_ignored() {
    let settings =
        EndpointSettings { address: "near".into(), message_bytes: 200, round_trip: Duration::ZERO };
    let mut connection = Connection::new(1, &settings).accepted_from(2);
    connection.write(b"abc");
    connection.step(Instant::now());
    let report = Report { probe: 0, received: u64::MAX, credit: u64::MAX, gaps: Vec::new() };
    connection.receive(Packet::Report(report), Instant::now());
    assert!(connection.outbound.is_busy());
}

/// Completes a handshake by hand, and returns whether the listener's end of the connection has answered.
async fn call(socket: &MemSocket, address: &str) -> bool {
    let reply_to = address.to_owned();
    socket
        .send("far", Packet::Open { message_bytes: 200, reply_to: reply_to.clone() }.encode(1))
        .await
        .unwrap();
    let Some((_, Packet::Accept { from, .. })) = Packet::decode(&socket.receive().await.unwrap()) else {
        return false;
    };
    socket.send("far", Packet::Probe { number: 1, from: 1, reply_to }.encode(from)).await.unwrap();
    timeout(SECOND / 1000, socket.receive()).await.is_ok()
}

#[tokio::test(start_paused = true)]
async fn many_silent_callers_are_limited_and_do_not_lock_a_peer_out() {
    let medium = medium(1);
    let far = medium.transport("far", 200).unwrap();
    let mut listener = far.listen().await.unwrap();
    let admitting = async {
        let mut links = Vec::new();
        loop {
            if let Ok(link) = timeout(SECOND / 10, listener.accept()).await {
                links.push(link.unwrap());
            }
            assert!(far.unknown_connections() <= 64);
            if links.iter().any(|link| link.remote == "near") {
                return;
            }
        }
    };
    let calling = async {
        sleep(SECOND).await;
        let socket = medium.open("crowd").unwrap();
        for id in 0..2 * MAX_HANDSHAKES as u64 {
            socket
                .send("far", Packet::Open { message_bytes: 200, reply_to: "crowd".into() }.encode(id))
                .await
                .unwrap();
        }
        sleep(SECOND).await;
        for index in 0..400 {
            let address = format!("caller-{index}");
            call(&medium.open(&address).unwrap(), &address).await;
        }
        let target = DialTarget { peer: ClusterId::new("far").unwrap(), url: "far".into() };
        medium.transport("near", 200).unwrap().dial(&target).await.unwrap()
    };
    tokio::join!(admitting, calling);
}

#[tokio::test(start_paused = true)]
async fn a_peer_may_dial_hundreds_of_links_at_once() {
    let medium = medium(1);
    let ListeningPair { dialler, mut listener, target } = open_pair(&medium, 200).await;
    let admitting = async {
        let mut links = Vec::new();
        for _ in 0..400 {
            let mut link = listener.accept().await.unwrap();
            link.receiver.admitted();
            links.push(link);
        }
        links
    };
    let (dialled, _accepted) = tokio::join!(join_all((0..400).map(|_| dialler.dial(&target))), admitting);
    assert!(dialled.iter().all(Result::is_ok));
}

#[tokio::test(start_paused = true)]
async fn a_slow_medium_works_with_its_round_trip_and_gets_few_copies() {
    let medium = medium(1);
    medium.set_faults(|faults| (faults.delay, faults.loss) = (SECOND * 30, 0.01));
    let transport = |address| medium.transport(address, 1000).unwrap().with_round_trip(SECOND * 60);
    let mut listener = transport("far").listen().await.unwrap();
    let target = DialTarget { peer: ClusterId::new("far").unwrap(), url: listener.address() };
    let mut mine = transport("near").dial(&target).await.unwrap();
    let mut theirs = listener.accept().await.unwrap();
    transfer(&mut mine, &mut theirs, 0, 10).await;
    theirs.receiver.admitted();
    transfer(&mut mine, &mut theirs, 1, 1_000_000).await;
    assert!(medium.messages() < 1500, "{} messages", medium.messages());
    sleep(SECOND * 3600).await;
    transfer(&mut theirs, &mut mine, 2, 10).await;
}
