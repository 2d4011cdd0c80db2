//! Tests of the report board, and of the link that connects two boards.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;

use super::*;
use crate::causal::VersionVector;
use crate::error::{ErrorKind, LinkErrorKind};
use crate::id::{ClusterId, Hlc, SessionNumber, Version};
use crate::limits::{MAX_ATTACHMENT_BYTES, MAX_KNOWN_CLUSTERS};
use crate::record::Interest;
use crate::transport::ReportLink;
use crate::transport::wire::{self, Frame, frame::Body};

const FULL: PeerRole = PeerRole { may_read: true, writes: true, is_sent_to: true, may_relay: true };

fn id(name: &str) -> ClusterId {
    ClusterId::new(name).expect("a valid name")
}

/// A frontier that covers the writes of `a` up to `hlc`.
fn of_a(hlc: u64) -> VersionVector {
    [(id("a").tag(), Hlc::new(hlc))].into_iter().collect()
}

fn copy(run: u64, hlc: u64) -> SiteCopy {
    SiteCopy { run: Hlc::new(run), frontier: of_a(hlc), ..SiteCopy::default() }
}

fn report(site: &str, as_of: u64, copy: SiteCopy) -> SiteReport {
    let newest = copy.frontier.clone();
    SiteReport { site: id(site), as_of: Hlc::new(as_of), copy, newest, attachments: [].into() }
}

fn policy(peers: &[(&str, PeerRole)]) -> ReportPolicy {
    ReportPolicy {
        peers: peers.iter().map(|(name, role)| (id(name), *role)).collect(),
        ..ReportPolicy::default()
    }
}

/// The board of site `a`.
fn board(peers: &[(&str, PeerRole)]) -> Arc<ReportBoard> {
    let board = ReportBoard::new(id("a"), Hlc::new(1));
    board.declare(policy(peers));
    Arc::new(board)
}

/// The stable frontier of `a`, which has written up to 100.
fn stable(board: &ReportBoard) -> u64 {
    board.stable(&of_a(100))[&id("a").tag()].hlc.get()
}

fn local(frontier: u64, newest: u64) -> LocalProgress {
    LocalProgress { frontier: of_a(frontier), newest: of_a(newest), ..LocalProgress::default() }
}

#[test]
fn acknowledgements_count_during_a_session_and_reports_after_it() {
    let (board, b) = (board(&[("b", FULL)]), id("b"));
    assert_eq!(stable(&board), 0, "b has not reported");
    let session = board.welcome(&b, copy(5, 10));
    board.acknowledge(&b, session, &of_a(30));
    board.receive(&b, vec![report("b", 6, copy(5, 20))]);
    assert_eq!(stable(&board), 30);
    board.close(&b, session);
    assert_eq!(stable(&board), 30, "the last report is older than the last acknowledgement");
    board.acknowledge(&b, session, &of_a(90));
    board.receive(&b, vec![report("b", 8, copy(5, 40)), report("b", 7, copy(5, 80))]);
    assert_eq!(stable(&board), 40, "a closed session and an older report have no effect");
}

#[test]
fn a_restored_site_can_report_less_than_before() {
    let (board, b) = (board(&[("b", FULL)]), id("b"));
    let session = board.welcome(&b, copy(5, 50));
    board.receive(&b, vec![report("b", 21, copy(20, 10))]);
    board.close(&b, session);
    assert_eq!(stable(&board), 10, "the report arrived before the dead session was noticed");
    let session = board.welcome(&b, copy(30, 5));
    board.receive(&b, vec![report("b", 22, copy(20, 60))]);
    board.close(&b, session);
    assert_eq!(stable(&board), 5, "a late report of the run before does not undo a Welcome");
}

#[test]
fn a_site_outranks_its_reports_from_a_run_whose_clock_was_ahead() {
    let board = board(&[("b", FULL)]);
    assert!(board.publish(local(5, 5), Hlc::new(10)));
    board.receive(&id("b"), vec![report("a", 1_000, copy(900, 50))]);
    assert!(board.publish(local(5, 5), Hlc::new(11)));
    let own = board.own_report().expect("a report");
    assert!(own.as_of > Hlc::new(1_000));
    board.receive(&id("b"), vec![SiteReport::clone(&own)]);
    assert!(!board.publish(local(5, 5), Hlc::new(12)), "an echo of the current report changes nothing");
}

#[test]
fn heartbeats_cause_reports_only_until_the_last_write_is_covered() {
    let (board, now) = (board(&[("b", FULL)]), Hlc::new(10));
    assert!(board.publish(local(5, 5), now));
    assert!(!board.publish(local(6, 5), now));
    // This write is outside the local interest, so only a heartbeat will cover it here.
    board.receive(&id("b"), vec![report("b", 3, copy(2, 8))]);
    assert!(board.publish(local(9, 5), now));
    assert!(!board.publish(local(50, 5), now));
    board.attach_bytes("links", Bytes::from_static(b"down")).expect("small");
    assert!(board.publish(local(50, 5), now));
    board.attach_bytes("links", Bytes::from_static(b"down")).expect("small");
    assert!(!board.publish(local(51, 5), now));
    let error =
        board.attach_bytes("sinks", vec![1; MAX_ATTACHMENT_BYTES].into()).expect_err("over the total");
    assert_eq!(error.kind(), ErrorKind::TooLarge);
}

#[test]
fn rights_and_seals_decide_which_sites_count() {
    let own_only = PeerRole { may_relay: false, ..FULL };
    let peers = [("b", FULL), ("c", own_only), ("writer", PeerRole { may_read: false, ..FULL })];
    let board = board(&peers);
    let counted = || board.sites().iter().map(|view| view.site.to_string()).collect::<Vec<_>>();
    board.add_origin(&id("writer"));
    for peer in ["c", "writer", "unknown"] {
        board.receive(&id(peer), vec![report(peer, 3, copy(2, 70)), report("far", 3, copy(2, 7))]);
    }
    assert_eq!(counted(), ["b", "c"]);
    assert!(board.reports_for(&id("writer")).is_empty());
    board.receive(&id("b"), vec![report("b", 3, copy(2, 60)), report("far", 3, copy(2, 7))]);
    assert_eq!((stable(&board), board.learned()), (7, [id("far")].into()));
    board.declare(ReportPolicy { sealed: [id("far")].into(), ..policy(&peers) });
    board.receive(&id("b"), vec![report("far", 4, copy(2, 8))]);
    assert_eq!((stable(&board), board.learned().len()), (60, 0));
    board.declare(policy(&peers[1..]));
    assert_eq!(counted(), ["c"], "a removed peer that never wrote is forgotten");
    let many = (0..2 * MAX_KNOWN_CLUSTERS).map(|number| report(&format!("s{number}"), 3, copy(2, 1)));
    board.declare(policy(&peers));
    board.receive(&id("b"), many.collect());
    assert!(board.received().len() < MAX_KNOWN_CLUSTERS);
}

#[test]
fn only_complete_copies_of_all_keys_are_replicas() {
    let board = board(&[("b", FULL), ("c", FULL), ("d", FULL), ("e", FULL)]);
    let some = Interest::new(["eu/"]).expect("a valid prefix");
    board.welcome(&id("b"), copy(2, 40));
    board.welcome(&id("c"), copy(2, 20));
    board.welcome(&id("d"), SiteCopy { interest: some.clone(), ..copy(2, 90) });
    board.welcome(&id("e"), SiteCopy { incomplete: true, ..copy(2, 90) });
    let replicated = |sites| board.replicated(sites, &of_a(100), &Interest::all());
    assert_eq!([1, 2, 3, 4].map(replicated), [of_a(100), of_a(40), of_a(20), of_a(0)]);
    assert_eq!(board.replicated(2, &of_a(100), &some), of_a(90));
    let version = Version { hlc: Hlc::new(30), origin: id("a").tag() };
    let presence: Vec<Presence> = board.sites().iter().map(|view| view.presence(b"us/1", version)).collect();
    assert_eq!(presence, [Presence::Has, Presence::Lacks, Presence::NotHeld, Presence::Lacks]);
}

#[tokio::test(start_paused = true)]
async fn a_link_sends_each_report_once_and_at_most_once_a_second() {
    let (here, there) = (board(&[("b", FULL)]), Arc::new(ReportBoard::new(id("b"), Hlc::new(1))));
    let mut sender = ReportLink::new(here.clone(), id("b"), SessionNumber::new(3), true);
    let mut receiver = ReportLink::new(there.clone(), id("a"), SessionNumber::new(3), true);
    let message = wire::Goodbye { reason: "attached".to_owned(), is_stuck: false };
    here.attach("note", &message).expect("small");
    here.publish(local(5, 5), Hlc::new(10));
    sender.due().await;
    for frame in sender.frames() {
        assert!(receiver.receive(&frame).expect("a valid frame"));
    }
    let received = there.received().remove(0);
    assert_eq!((Some(received.report.clone()), received.via), (here.own_report(), [id("a")].into()));
    assert_eq!(received.report.attachment("note"), Some(message));
    assert!(receiver.frames().is_empty(), "a report is not sent back");
    here.publish(local(6, 6), Hlc::new(11));
    assert!(sender.due().now_or_never().is_none());
    tokio::time::sleep(Duration::from_secs(1)).await;
    sender.due().await;
    assert_eq!(sender.frames().len(), 1);
    assert!(tokio::time::timeout(Duration::from_secs(60), sender.due()).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn invalid_reports_are_refused_and_an_older_peer_gets_none() {
    let board = board(&[("b", FULL)]);
    board.publish(local(5, 5), Hlc::new(10));
    let mut link = ReportLink::new(board.clone(), id("b"), SessionNumber::new(3), true);
    let good = wire::SiteReport { site: "b".to_owned(), ..wire::SiteReport::default() };
    let large =
        wire::ReportAttachment { name: "x".to_owned(), data: vec![0; MAX_ATTACHMENT_BYTES + 1].into() };
    for reports in [
        vec![wire::SiteReport { site: "B!".to_owned(), ..good.clone() }],
        vec![wire::SiteReport { interest: vec![Bytes::new()], ..good.clone() }],
        vec![wire::SiteReport { frontier: vec![wire::OriginHlc::default(); 2], ..good.clone() }],
        vec![wire::SiteReport { attachments: vec![large], ..good.clone() }],
        vec![good; MAX_KNOWN_CLUSTERS + 1],
    ] {
        let error =
            link.receive(&Frame::new(3, Body::Reports(wire::Reports { reports }))).expect_err("invalid");
        assert_eq!(error.kind(), LinkErrorKind::Protocol);
    }
    assert!(board.received().is_empty());
    let mut older = ReportLink::new(board.clone(), id("b"), SessionNumber::new(4), false);
    assert!(older.due().now_or_never().is_none());
    assert_eq!(board.exchanges_reports(&id("b")), Some(false));
}

/// A report of a site with these neighbors, each with whether it acknowledges.
fn linked(site: &str, as_of: u64, links: &[(&str, bool)]) -> SiteReport {
    let mut neighbors = Neighbors::default();
    links.iter().for_each(|(peer, acknowledges)| neighbors.add(&id(peer), *acknowledges));
    let attachments = [(neighbors::ATTACHMENT.to_owned(), neighbors.encode())].into();
    SiteReport { attachments, ..report(site, as_of, copy(2, as_of)) }
}

/// The report of one of the sites `a` to `e`, which all acknowledge each other.
fn meshed(site: &str, as_of: u64) -> SiteReport {
    let others = ["a", "b", "c", "d", "e"].into_iter().filter(|other| *other != site);
    linked(site, as_of, &others.map(|other| (other, true)).collect::<Vec<_>>())
}

/// Returns the sites whose reports a link sends now.
fn sent(link: &mut ReportLink) -> Vec<String> {
    let reports = link.frames().into_iter().flat_map(|frame| match frame.body {
        Some(Body::Reports(reports)) => reports.reports,
        _ => Vec::new(),
    });
    reports.map(|report| report.site).collect()
}

/// The board of `a` in that mesh, and its link to `b`, which has sent everything.
fn mesh() -> (Arc<ReportBoard>, ReportLink) {
    let board = Arc::new(ReportBoard::new(id("a"), Hlc::new(1)));
    let mut link = ReportLink::new(board.clone(), id("b"), SessionNumber::new(3), true);
    board.receive(&id("c"), ["b", "c", "d", "e"].map(|site| meshed(site, 5)).into());
    board.publish(local(5, 5), Hlc::new(10));
    assert_eq!(sent(&mut link), ["a", "b", "c", "d", "e"]);
    (board, link)
}

#[tokio::test(start_paused = true)]
async fn in_a_mesh_progress_is_not_passed_on_and_is_reported_rarely() {
    let ((board, mut link), began) = (mesh(), tokio::time::Instant::now());
    board.receive(&id("c"), vec![meshed("c", 6)]);
    board.publish(local(6, 6), Hlc::new(11));
    assert!(sent(&mut link).is_empty());
    link.due().await;
    assert_eq!((sent(&mut link), began.elapsed().as_secs()), (vec!["a".to_owned()], 3));
    assert!(tokio::time::timeout(Duration::from_secs(60), link.due()).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn a_report_with_more_than_progress_is_sent_at_once() {
    let (board, mut link) = mesh();
    let restarted = SiteReport { copy: copy(6, 1), ..meshed("c", 7) };
    board.receive(&id("c"), vec![restarted]);
    board.attach_bytes("note", Bytes::from_static(b"hello")).expect("small");
    board.publish(local(5, 5), Hlc::new(11));
    assert_eq!(sent(&mut link), ["a", "c"]);
}

#[tokio::test(start_paused = true)]
async fn progress_is_sent_at_once_for_a_site_that_has_lost_a_link() {
    let (board, mut link) = mesh();
    board.receive(&id("c"), vec![meshed("c", 6)]);
    board.publish(local(6, 6), Hlc::new(11));
    assert!(sent(&mut link).is_empty());
    // `b` has to pass on the progress of `a` to `d`.
    board.receive(&id("c"), vec![linked("d", 6, &[("b", true)])]);
    assert_eq!(sent(&mut link), ["a", "d"]);
    board.receive(&id("b"), vec![linked("b", 6, &[("a", true), ("c", false)])]);
    assert_eq!(sent(&mut link), ["c"]);
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_names_no_neighbors_gets_all_progress() {
    let (board, mut link) = mesh();
    board.receive(&id("b"), vec![report("b", 6, copy(2, 6))]);
    for step in 6..9 {
        board.receive(&id("c"), vec![meshed("c", step)]);
        board.publish(local(step, step), Hlc::new(10 + step));
        assert_eq!(sent(&mut link).into_iter().filter(|site| site != "b").collect::<Vec<_>>(), ["a", "c"]);
    }
}

#[tokio::test(start_paused = true)]
async fn writes_of_a_site_that_the_peer_does_not_hear_are_reported_at_once() {
    let (board, mut link) = mesh();
    let mut progress = local(6, 5);
    progress.newest = [(id("a").tag(), Hlc::new(5)), (id("gone").tag(), Hlc::new(6))].into_iter().collect();
    board.publish(progress, Hlc::new(11));
    assert_eq!(sent(&mut link), ["a"]);
}

#[tokio::test(start_paused = true)]
async fn a_received_report_may_have_more_attachments_than_a_sent_one() {
    use crate::limits::{MAX_ATTACHMENTS, MAX_RECEIVED_ATTACHMENTS};

    let board = board(&[("b", FULL)]);
    board.publish(local(5, 5), Hlc::new(10));
    for number in 0..=MAX_ATTACHMENTS {
        _ = board.attach_bytes(&format!("own-{number}"), Bytes::from_static(b"x"));
    }
    board.publish(local(6, 6), Hlc::new(11));
    assert_eq!(board.own_report().expect("a report").attachments.len(), MAX_ATTACHMENTS);

    let mut link = ReportLink::new(board.clone(), id("b"), SessionNumber::new(3), true);
    for (count, is_valid) in [(MAX_RECEIVED_ATTACHMENTS, true), (MAX_RECEIVED_ATTACHMENTS + 1, false)] {
        let attachment = |number| wire::ReportAttachment {
            name: format!("later-{number}"),
            data: Bytes::from_static(b"x"),
        };
        let attachments = (0..count).map(attachment).collect();
        let reports = vec![wire::SiteReport { site: "b".to_owned(), attachments, ..Default::default() }];
        assert_eq!(link.receive(&Frame::new(3, Body::Reports(wire::Reports { reports }))).is_ok(), is_valid);
    }
}
