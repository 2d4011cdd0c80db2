//! Tests of [`FrameChecks`], on the encoded bytes of frames.

use super::*;

fn hello() -> wire::Hello {
    wire::Hello { cluster: "a".into(), boot_id: 7, capabilities: vec!["zstd".into()], ..Default::default() }
}

/// Each kind of frame that begins a link.
fn first_frames() -> [Frame; 3] {
    let digests = wire::DigestRequest { hello: Some(hello()), bits: 4, ..Default::default() };
    let appends = wire::AppendRequest { hello: Some(hello()), ..Default::default() };
    [Body::Hello(hello()), Body::DigestRequest(digests), Body::AppendRequest(appends)]
        .map(|body| Frame::new(0, body))
}

fn welcome() -> Frame {
    Frame::new(3, Body::Welcome(wire::Welcome { session: 3, cluster: "b".into(), ..Default::default() }))
}

/// Each kind of frame that can be the first reply.
fn first_replies() -> Vec<Frame> {
    let bodies = [
        Body::Refusal(wire::Refusal { kind: "sealed".into(), detail: "no".into(), retry: false }),
        Body::Goodbye(wire::Goodbye { reason: "bye".into(), is_stuck: false }),
        Body::AppendAnswer(wire::AppendAnswer { outcome: "done".into(), id: 1, ..Default::default() }),
        Body::RangeDigests(wire::RangeDigests { interest: vec!["eu/".into()], ..Default::default() }),
        Body::RangeEntries(wire::RangeEntries { ranges: vec![5], ..Default::default() }),
    ];
    bodies.into_iter().map(|body| Frame::new(0, body)).chain([welcome()]).collect()
}

fn page(blocks: &[&'static str]) -> Frame {
    let group =
        wire::PageGroup { closed: 9, blocks: blocks.iter().map(|it| (*it).into()).collect(), more: false };
    Frame::new(3, Body::Page(wire::Page { groups: vec![group], packed: "zip".into(), ..Default::default() }))
}

fn send(checks: &mut FrameChecks, frame: &Frame) -> Frame {
    let mut frame = frame.clone();
    checks.protect(&mut frame);
    checks.count_sent();
    frame
}

/// Returns a caller and a callee that has received its Hello.
fn greeted(link: u64) -> (FrameChecks, FrameChecks) {
    let (mut caller, mut callee) =
        (FrameChecks::new(LinkEnd::Caller(link)), FrameChecks::new(LinkEnd::Callee));
    assert_eq!(callee.check(&mut send(&mut caller, &first_frames()[0])), Verdict::Next);
    (caller, callee)
}

/// Returns the other frames that result from flipping a bit, or from dropping or repeating a range of bytes.
fn damaged(frame: &Frame) -> Vec<Frame> {
    let (bytes, mut variants) = (frame.to_bytes(), Vec::new());
    for at in 0..bytes.len() {
        variants
            .extend((0..8).map(|bit| [&bytes[..at], &[bytes[at] ^ (1 << bit)], &bytes[at + 1..]].concat()));
        for end in at + 1..=bytes.len().min(at + 12) {
            variants.extend([[&bytes[..at], &bytes[end..]].concat(), [&bytes[..end], &bytes[at..]].concat()]);
        }
    }
    let decoded = variants.into_iter().filter_map(|bytes| Frame::from_bytes(bytes.into()).ok());
    decoded.filter(|variant| variant != frame).collect()
}

#[test]
fn a_first_frame_arrives_unchanged_and_no_damage_makes_it_pass() {
    for frame in first_frames() {
        let sent = send(&mut FrameChecks::new(LinkEnd::Caller(1)), &frame);
        assert_eq!(sent.session, 0);
        let (mut callee, mut received) = (FrameChecks::new(LinkEnd::Callee), sent.clone());
        assert_eq!((callee.check(&mut received), received), (Verdict::Next, frame));
        assert_eq!(callee.check(&mut sent.clone()), Verdict::Repeated);
        for variant in damaged(&sent) {
            let verdict = FrameChecks::new(LinkEnd::Callee).check(&mut variant.clone());
            assert_eq!(verdict, Verdict::Damaged, "{variant:?}");
        }
    }
}

#[test]
fn a_first_reply_arrives_unchanged_and_no_damage_makes_it_pass() {
    for frame in first_replies() {
        let (mut caller, mut callee) = greeted(1);
        let sent = send(&mut callee, &frame);
        let mut received = sent.clone();
        assert_eq!((caller.check(&mut received), &received), (Verdict::Next, &frame));
        for variant in damaged(&sent).into_iter().chain([Frame { session: frame.session, ..sent.clone() }]) {
            assert_eq!(greeted(1).0.check(&mut variant.clone()), Verdict::Damaged, "{variant:?}");
        }
    }
}

#[test]
fn a_page_is_covered_with_its_blocks_and_their_bounds() {
    let (mut caller, mut callee) = greeted(1);
    let sent = send(&mut caller, &page(&["one", "two"]));
    let moved_bound = Frame { session: sent.session, ..page(&["on", "etwo"]) };
    for variant in damaged(&sent).into_iter().chain([moved_bound]) {
        assert_eq!(callee.check(&mut variant.clone()), Verdict::Damaged, "{variant:?}");
    }
    let mut received = sent;
    assert_eq!((callee.check(&mut received), received), (Verdict::Next, page(&["one", "two"])));
}

#[test]
fn a_frame_passes_only_at_its_own_position_on_its_own_link() {
    let (mut caller, mut callee) = greeted(1);
    let frames = [(); 3].map(|()| send(&mut caller, &page(&["same"])));
    let verdicts = [1, 0, 0, 2, 1, 2].map(|at| callee.check(&mut frames[at].clone()));
    let (next, early) = (Verdict::Next, Verdict::Early);
    assert_eq!(verdicts, [early, next, Verdict::Repeated, early, next, next]);
    assert_eq!(greeted(2).1.check(&mut frames[0].clone()), Verdict::Damaged);
    assert_eq!(caller.check(&mut frames[0].clone()), Verdict::Damaged, "an echo");
}

#[test]
fn only_the_handshake_of_an_older_release_passes_without_checksums() {
    for reply in first_replies() {
        let is_answer = matches!(reply.body, Some(Body::Welcome(_) | Body::Refusal(_) | Body::Goodbye(_)));
        let mut caller = greeted(1).0;
        assert_eq!(caller.check(&mut reply.clone()) == Verdict::Next, is_answer, "{reply:?}");
        assert_eq!(caller.check(&mut page(&["one"])), Verdict::Damaged);
    }
    let (mut callee, refusal) = (FrameChecks::new(LinkEnd::Callee), &first_replies()[0]);
    assert_eq!(callee.check(&mut first_frames()[0]), Verdict::Next);
    assert_eq!(&send(&mut callee, refusal), refusal);
    assert_eq!(callee.check(&mut page(&["one"])), Verdict::Damaged);
}

#[test]
fn a_current_release_whose_offer_or_marker_was_lost_entirely_is_not_taken_for_an_older_one() {
    let capabilities = vec![wire::RECEIPTS.to_owned()];
    let hello = wire::Hello { capabilities: capabilities.clone(), ..hello() };
    let verdict = FrameChecks::new(LinkEnd::Callee).check(&mut Frame::new(0, Body::Hello(hello)));
    assert_eq!(verdict, Verdict::Damaged);
    let welcome = wire::Welcome { session: 3, capabilities, ..Default::default() };
    assert_eq!(greeted(1).0.check(&mut Frame::new(3, Body::Welcome(welcome))), Verdict::Damaged);
}
