//! Sites that continue from an older copy of their data.

use tidewire_core::tree::SeedWish;
use tidewire_shipper::{ShipError, ShipperState};

use super::site::{Site, bundles, bundles_of, converge, name, pair, pass};
use crate::{MemMailbox, ProblemKind};

async fn write(site: &mut Site, prefix: &str, count: usize) {
    let run = site.start().await;
    for number in 0..count {
        run.put(&format!("{prefix}-{number}")).await;
    }
    site.stop(run).await;
}

/// Returns a sender that has lost 12 writes which its peer has.
async fn restored_sender(has_way_back: bool) -> (Site, Site, MemMailbox) {
    let (mut a, mut b, mailbox) = pair(has_way_back);
    write(&mut a, "kept", 8).await;
    let backup = a.backup();
    write(&mut a, "lost", 12).await;
    b.turn().await;
    a.restore(backup);
    (a, b, mailbox)
}

#[tokio::test(start_paused = true)]
async fn new_writes_at_the_offsets_of_lost_ones_are_refused_by_name_and_no_id_is_reused() {
    // The restored site makes no writes, fewer than it has lost, and more.
    for count in [0, 4, 60] {
        let (mut a, b, mailbox) = restored_sender(false).await;
        let (applied, receiving) = (bundles(&mailbox), b.start().await);
        let (digests, closed) = (receiving.digests(), receiving.orders().frontier().get(name("a").tag()));
        pass(10).await;
        write(&mut a, "new", count).await;
        a.turn().await;
        assert!(
            receiving.problem("a", ProblemKind::Diverged).detail.contains("a is running on an older copy")
        );
        assert_eq!(receiving.digests(), digests);
        assert!(receiving.orders().frontier().get(name("a").tag()).millis() < closed.millis() + 9_000);
        assert!(bundles(&mailbox)[1..].iter().all(|id| id.series > applied[0].series));
    }
}

#[tokio::test(start_paused = true)]
async fn a_receipt_tells_a_sender_that_it_went_back_and_a_seed_recovers_both_histories() {
    let (mut a, b, _) = restored_sender(true).await;
    write(&mut a, "new", 4).await;
    let (restored, peer) = (a.start().await, b.start().await);
    pass(30).await;
    let failure = restored.sender("b").shipper().failure();
    assert!(matches!(failure, Some(ShipError::LogWentBack { .. })), "{}", restored.describe());
    restored.orders().wish_for_seed(SeedWish { from: Some(name("b")) }).await.unwrap();
    restored.server.restart_links(&restored.orders().identity().tree);
    converge(&[&restored, &peer], 120).await;
    assert!(peer.has("lost-11") && peer.has("new-3"));
    pass(10).await;
    assert!(!peer.has_kept_bundles(), "the refused bundles were replaced: {}", peer.describe());
}

#[tokio::test(start_paused = true)]
async fn a_site_that_is_catching_up_trusts_only_a_receipt_from_after_its_restore() {
    let (mut a, mut b, _) = pair(true);
    write(&mut a, "kept", 2).await;
    b.turn().await;
    a.is_catching_up = true;
    let run = a.start().await;
    pass(60).await;
    let status = run.sender("b").shipper().status();
    assert!(
        status.sessions == 0 && status.reason.as_ref().unwrap().contains("waiting for a receipt"),
        "{status:?}"
    );
    b.turn().await;
    pass(2).await;
    assert_eq!(run.sender("b").shipper().status().state, ShipperState::CaughtUp, "{}", run.describe());
}

#[tokio::test(start_paused = true)]
async fn a_part_whose_batch_was_lost_in_a_restore_is_dropped() {
    let (mut a, b, mailbox) = pair(true);
    a.turn().await;
    let backup = a.backup();
    let run = a.start().await;
    run.put_in_both_trees("lost").await;
    a.stop(run).await;
    let lost = mailbox.messages().into_iter().filter(|(channel, _)| *channel == bundles_of("stock"));
    lost.for_each(|(channel, id)| drop(mailbox.take(&channel, id)));
    a.restore(backup);
    a.is_catching_up = true;
    let (restored, peer) = (a.start().await, b.start().await);
    pass(5).await;
    assert!(restored.sender("b").shipper().peer_holds_lost_writes(), "{}", restored.describe());
    pass(60).await;
    assert!(!restored.sender("b").shipper().peer_holds_lost_writes(), "{}", peer.describe());
    restored.trees.iter().for_each(|tree| tree.set_catching_up(false));
    restored.put_in_both_trees("new").await;
    converge(&[&restored, &peer], 10).await;
    assert!(!peer.has("lost"));
}

#[tokio::test(start_paused = true)]
async fn a_restored_receiver_gets_its_lost_bundles_again() {
    for has_way_back in [true, false] {
        let (mut a, mut b, _) = pair(has_way_back);
        write(&mut a, "kept", 2).await;
        b.turn().await;
        let backup = b.backup();
        write(&mut a, "lost", 2).await;
        a.turn().await;
        b.turn().await;
        a.turn().await;
        b.restore(backup);
        let (sending, receiving) = (a.start().await, b.start().await);
        if !has_way_back {
            pass(3).await;
            let missing = receiving.problem("a", ProblemKind::Missing).number.unwrap();
            sending.sender("b").resend(missing).await.unwrap();
        }
        converge(&[&sending, &receiving], 30).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_site_whose_log_was_recreated_is_refused() {
    let (mut a, mut b, _) = pair(false);
    let empty = a.backup();
    write(&mut a, "old", 1).await;
    b.turn().await;
    a.restore(empty);
    write(&mut a, "new", 4).await;
    let run = b.start().await;
    pass(3).await;
    assert!(run.problem("a", ProblemKind::Refused).detail.contains("was recreated") && !run.has("new-3"));
}

#[tokio::test(start_paused = true)]
async fn bundles_of_a_sender_that_was_restored_with_its_clock_behind_are_not_dropped_silently() {
    for is_read_only in [false, true] {
        let (mut a, mut b, mailbox) = pair(false);
        mailbox.set_read_only(is_read_only);
        let empty = b.backup();
        write(&mut a, "kept", 2).await;
        let backup = a.backup();
        pass(600).await;
        a.turn().await;
        let receiving = b.start().await;
        pass(3).await;
        a.restore(backup);
        a.shift_clock(-300);
        write(&mut a, "new", 2).await;
        pass(70).await;
        assert!(receiving.problem("a", ProblemKind::Diverged).detail.contains("correct the clock of a"));
        b.stop(receiving).await;
        let receiving = b.start().await;
        pass(3).await;
        receiving.problem("a", ProblemKind::Diverged);
        a.shift_clock(300);
        let sending = a.start().await;
        sending.sender("b").resend(0).await.unwrap();
        pass(5).await;
        // The new writes are older than a closed timestamp that the receiver has, so an import would drop them.
        assert!(receiving.problem("a", ProblemKind::Diverged).detail.contains("contradicts writes of a"));
        b.stop(receiving).await;
        b.restore(empty);
        let receiving = b.start().await;
        converge(&[&sending, &receiving], 20).await;
        pass(70).await;
        assert_eq!(receiving.receiver("a").status().problem, None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_whole_series_that_arrives_late_is_not_taken_for_a_restore() {
    let (mut a, b, mailbox) = pair(false);
    write(&mut a, "key", 1).await;
    let early = bundles(&mailbox).len();
    a.turn().await;
    let channel = bundles_of("orders");
    let late: Vec<_> =
        bundles(&mailbox)[early..].iter().map(|id| (*id, mailbox.take(&channel, *id).unwrap())).collect();
    a.turn().await;
    let receiving = b.start().await;
    pass(3).await;
    late.into_iter().for_each(|(id, message)| mailbox.insert(&channel, id, message));
    pass(3).await;
    let status = receiving.receiver("a").status();
    assert!(status.repeated > 0 && status.problem.is_none(), "{status:?}");
}
