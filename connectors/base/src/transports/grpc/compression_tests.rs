//! Tests the negotiation, the budget and the checks of compressed frames, without a connection.

use tidewire_core::random::Random;
use tidewire_core::transport::wire::{Page, PageGroup};
use zstd::zstd_safe::zstd_sys::ZSTD_EndDirective;
use zstd::zstd_safe::{CCtx, CParameter, InBuffer, OutBuffer};

use super::super::config::STREAM_WINDOW_LOG;
use super::*;

fn page(block: Vec<u8>) -> Frame {
    let groups = vec![PageGroup { blocks: vec![block.into()], ..PageGroup::default() }];
    Frame::new(1, Body::Page(Page { groups, ..Page::default() }))
}

fn row() -> Frame {
    page(b"one row, another row, and a third row".to_vec())
}

fn message(outgoing: &mut OutgoingCompression, frame: Frame) -> WireMessage {
    let bytes = frame.encoded_len();
    outgoing.message(frame, bytes)
}

fn compressed(outgoing: &mut OutgoingCompression, frame: Frame) -> Option<Bytes> {
    match message(outgoing, frame) {
        WireMessage::Compressed(message) => Some(message),
        WireMessage::Plain(..) => None,
    }
}

/// One direction of a link, after its first frame.
fn direction(sender: &StreamBudget, receiver: &StreamBudget) -> (OutgoingCompression, IncomingCompression) {
    let mut headers = HeaderMap::new();
    let incoming = receiver.offer(&mut headers);
    let mut outgoing = sender.accept(&headers);
    message(&mut outgoing, row());
    (outgoing, incoming)
}

/// Returns why a new link refuses a message.
fn refusal(message: &[u8]) -> String {
    let mut incoming = StreamBudget::default().offer(&mut HeaderMap::new());
    incoming.frame(WireMessage::Compressed(Bytes::copy_from_slice(message)), true).unwrap_err()
}

/// The first message of a sender that does not keep to the limits.
fn unchecked(window_log: u32, frame: &[u8]) -> Vec<u8> {
    let (mut context, mut message) = (CCtx::create(), Vec::<u8>::with_capacity(64 * 1024));
    context.set_parameter(CParameter::WindowLog(window_log)).unwrap();
    message.push(0);
    let unflushed = context.compress_stream2(
        &mut OutBuffer::around_pos(&mut message, 1),
        &mut InBuffer::around(frame),
        ZSTD_EndDirective::ZSTD_e_flush,
    );
    assert_eq!(unflushed, Ok(0));
    message
}

#[test]
fn frames_of_every_size_survive_any_sequence_of_switches() {
    let seed = Random::from_os().next_u64();
    println!("seed {seed}");
    let (random, budget) = (Random::from_seed(seed), StreamBudget::default());
    let (mut outgoing, mut incoming) = direction(&budget, &budget);
    let mut on = false;
    for _ in 0..300 {
        while random.chance(0.2) {
            on = random.chance(0.7);
            assert_eq!(outgoing.choose(on), on);
        }
        let bytes = random.below(40) as usize + [0, 1_000, SMALL_FRAME_BYTES - 40][random.below(3) as usize];
        let alphabet = [2, 256][random.below(2) as usize];
        let frame = page((0..bytes).map(|_| random.below(alphabet) as u8).collect());
        let is_small = frame.encoded_len() <= SMALL_FRAME_BYTES;
        let sent = message(&mut outgoing, frame.clone());
        assert_eq!(matches!(sent, WireMessage::Compressed(_)), on && is_small);
        assert_eq!(incoming.frame(sent, true).unwrap(), frame);
        assert!(!is_small || incoming.is_on() == on);
    }
}

#[test]
fn first_frames_and_packed_pages_stay_plain() {
    let (budget, mut headers) = (StreamBudget::default(), HeaderMap::new());
    budget.offer(&mut headers);
    let mut outgoing = budget.accept(&headers);
    assert!(outgoing.choose(true));
    assert_eq!(compressed(&mut outgoing, row()), None);
    let packed = Frame::new(1, Body::Page(Page { packed: Bytes::from_static(b"packed"), ..Page::default() }));
    assert_eq!(compressed(&mut outgoing, packed), None);
    assert!(compressed(&mut outgoing, row()).is_some());
}

#[test]
fn an_end_without_an_offer_gets_plain_frames() {
    let mut outgoing = StreamBudget::default().accept(&HeaderMap::new());
    outgoing.follow(true);
    assert_eq!([compressed(&mut outgoing, row()), compressed(&mut outgoing, row())], [None, None]);
    assert!(!outgoing.choose(true));
    assert_eq!(compressed(&mut outgoing, row()), None);
}

#[test]
fn an_end_that_has_chosen_does_not_follow() {
    let budget = StreamBudget::default();
    for on in [false, true] {
        let (mut outgoing, _) = direction(&budget, &budget);
        outgoing.choose(on);
        outgoing.follow(!on);
        assert_eq!(compressed(&mut outgoing, row()).is_some(), on);
    }
}

#[test]
fn damaged_and_oversized_messages_are_refused() {
    let whole = unchecked(STREAM_WINDOW_LOG, &row().encode_to_vec());
    for cut in 1..whole.len() {
        assert!(refusal(&whole[..cut]).contains("incomplete"), "{cut}");
    }
    assert!(refusal(b"\x01next").contains("has not started"));
    assert!(refusal(b"\x00this is not zstd").contains("Unknown frame"));
    assert!(refusal(&unchecked(STREAM_WINDOW_LOG, b"\x07 no frame")).contains("decode"));
    assert!(refusal(&unchecked(STREAM_WINDOW_LOG + 1, &row().encode_to_vec())).contains("too much memory"));
    for bytes in [SMALL_FRAME_BYTES + 1, 16 * SMALL_FRAME_BYTES] {
        assert!(refusal(&unchecked(STREAM_WINDOW_LOG, &vec![0; bytes])).contains("limit"));
    }
}

#[test]
fn a_sender_compresses_a_limited_number_of_links() {
    let (sender, receiver) = (StreamBudget::default(), StreamBudget::default());
    let mut links: Vec<_> = (0..=MAX_COMPRESSED_STREAMS).map(|_| direction(&sender, &receiver).0).collect();
    let mut last = links.pop().unwrap();
    assert!(links.iter_mut().all(|link| link.choose(true)));
    assert!(!last.choose(true));
    assert_eq!(compressed(&mut last, row()), None);
    links[0].choose(false);
    assert!(last.choose(true) && !links[0].choose(true));
    drop(last);
    assert!(links[0].choose(true));
}

#[test]
fn a_receiver_at_its_limit_makes_no_new_offer_and_honours_the_earlier_ones() {
    let receiver = StreamBudget::default();
    let open = || direction(&StreamBudget::default(), &receiver);
    let mut links: Vec<_> = (0..=MAX_COMPRESSED_STREAMS).map(|_| open()).collect();
    for (outgoing, incoming) in &mut links {
        assert!(outgoing.choose(true));
        assert_eq!(incoming.frame(message(outgoing, row()), true).unwrap(), row());
    }
    links.pop();
    let (mut outgoing, mut incoming) = open();
    assert!(!outgoing.choose(true));
    let unwanted = WireMessage::Compressed(unchecked(STREAM_WINDOW_LOG, &row().encode_to_vec()).into());
    assert!(incoming.frame(unwanted, true).unwrap_err().contains("not offered"));
    links.pop();
    assert!(open().0.choose(true));
}
