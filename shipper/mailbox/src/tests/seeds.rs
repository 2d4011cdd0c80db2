//! Seeds, which travel as several bundles.

use std::time::Duration;

use tidewire_core::record::Interest;
use tidewire_core::tree::SeedWish;
use tidewire_shipper::Forward;

use super::site::{Site, bundles, bundles_of, converge, link, name, pair, pass, sites};
use crate::{MemMailbox, ProblemKind};

/// Returns a site whose log is trimmed, and a new peer of it with the mailbox between them.
async fn first_contact(has_way_back: bool) -> (Site, Site, MemMailbox) {
    let [mut a, mut b] = sites(["a", "b"], 1);
    let run = a.start().await;
    run.fill("eu/").await;
    run.orders().increment("count", 2).await.unwrap();
    run.trim().await;
    a.stop(run).await;
    a.settings.bundle_bytes = 4 << 10;
    if has_way_back {
        link(&mut b, &mut a);
    }
    let mailbox = link(&mut a, &mut b);
    (a, b, mailbox)
}

#[tokio::test(start_paused = true)]
async fn a_first_contact_begins_with_a_seed_that_is_imported_only_when_all_of_it_has_arrived() {
    let (mut a, b, mailbox) = first_contact(false).await;
    a.turn().await;
    let sending = a.start().await;
    sending.put("after the seed").await;
    let id = bundles(&mailbox)[1];
    let piece = mailbox.take(&bundles_of("orders"), id).unwrap();
    let receiving = b.start().await;
    pass(60).await;
    assert_eq!(receiving.problem("a", ProblemKind::Missing).number, Some(id.number));
    assert!(!receiving.has("eu/0") && !receiving.orders().is_being_seeded());
    mailbox.insert(&bundles_of("orders"), id, piece);
    converge(&[&sending, &receiving], 20).await;
    pass(2).await;
    assert_eq!((receiving.receiver("a").status().problem, bundles(&mailbox).len()), (None, 1));
}

#[tokio::test(start_paused = true)]
async fn a_seed_that_lacks_a_bundle_is_sent_again() {
    let (mut a, mut b, mailbox) = first_contact(true).await;
    let digests = a.turn().await;
    mailbox.take(&bundles_of("orders"), bundles(&mailbox)[0]).unwrap();
    assert_ne!(b.turn().await, digests);
    a.turn().await;
    assert_eq!(b.turn().await, digests);
}

#[tokio::test(start_paused = true)]
async fn a_receiver_with_fewer_keys_takes_its_part_of_an_unfiltered_seed() {
    let (mut a, mut b, _) = first_contact(true).await;
    b.interest = Interest::new(["eu/1"]).unwrap();
    a.turn().await;
    let receiving = b.start().await;
    pass(3).await;
    assert!(receiving.has("eu/10") && !receiving.has("eu/20"), "{}", receiving.describe());
    assert_eq!(receiving.receiver("a").status().problem, None);
}

#[tokio::test(start_paused = true)]
async fn a_gap_that_the_log_can_no_longer_fill_is_closed_by_a_seed_with_its_deletes() {
    let (a, mut b, mailbox) = pair(true);
    let sending = a.start().await;
    sending.put_in_bundle("deleted later", &mailbox).await;
    b.turn().await;
    sending.orders().delete("deleted later").await.unwrap();
    sending.fill("key").await;
    sending.trim().await;
    pass(3).await;
    bundles(&mailbox).into_iter().for_each(|id| drop(mailbox.take(&bundles_of("orders"), id)));
    let receiving = b.start().await;
    converge(&[&sending, &receiving], 60).await;
    assert!(!receiving.has("deleted later"));
}

#[tokio::test(start_paused = true)]
async fn a_request_for_a_seed_survives_restarts_and_is_served_once() {
    let (mut a, mut b, _) = pair(true);
    let run = a.start().await;
    run.fill("key").await;
    a.stop(run).await;
    let run = b.start().await;
    pass(3).await;
    run.orders().wish_for_seed(SeedWish { from: Some(name("a")) }).await.unwrap();
    run.server.restart_links(&run.orders().identity().tree);
    pass(3).await;
    b.stop(run).await;
    a.turn().await;
    let sending = a.start().await;
    let receiving = b.start().await;
    pass(60).await;
    assert_eq!(receiving.orders().seed_wish(), None, "{}", receiving.describe());
    assert!(sending.sender("b").status().bytes < 10_000, "{}", sending.describe());
}

#[tokio::test(start_paused = true)]
async fn an_operator_seeds_a_peer_without_a_way_back() {
    let (a, b, _) = pair(false);
    let (sending, receiving) = (a.start().await, b.start().await);
    sending.put("key").await;
    converge(&[&sending, &receiving], 5).await;
    receiving.orders().wish_for_seed(SeedWish { from: None }).await.unwrap();
    sending.sender("b").resend(0).await.unwrap();
    pass(5).await;
    assert_eq!(receiving.orders().seed_wish(), None, "{}", receiving.describe());
    sending.put("later").await;
    converge(&[&sending, &receiving], 5).await;
}

#[tokio::test(start_paused = true)]
async fn a_seed_gets_through_a_mailbox_that_is_slower_than_the_timeouts_of_a_link() {
    let (a, b, mailbox) = first_contact(false).await;
    mailbox.set_transfer_time(Duration::from_secs(40));
    let (sending, receiving) = (a.start().await, b.start().await);
    converge(&[&sending, &receiving], 3_000).await;
}

#[tokio::test(start_paused = true)]
async fn the_missing_end_of_a_seed_is_named_but_not_requested_again() {
    let (mut a, b, mailbox) = first_contact(true).await;
    let digests = a.turn().await;
    let (channel, ids) = (bundles_of("orders"), bundles(&mailbox));
    let late: Vec<_> = ids[2..].iter().map(|id| (*id, mailbox.take(&channel, *id).unwrap())).collect();
    let receiving = b.start().await;
    pass(60).await;
    assert_eq!(receiving.problem("a", ProblemKind::Missing).number, Some(ids[2].number));
    mailbox.set_unavailable(true);
    let sending = a.start().await;
    pass(1).await;
    assert_eq!(sending.sender("b").status().resends, 0);
    a.crash(sending).await;
    mailbox.set_unavailable(false);
    late.into_iter().for_each(|(id, message)| mailbox.insert(&channel, id, message));
    pass(20).await;
    assert_eq!((receiving.digests(), receiving.receiver("a").status().problem), (digests, None));
}

#[tokio::test(start_paused = true)]
async fn a_seed_that_restarts_have_interrupted_is_completed_by_one_run_that_is_long_enough() {
    for has_way_back in [false, true] {
        let (mut a, mut b, mailbox) = first_contact(has_way_back).await;
        for crashes in [false, true, false] {
            mailbox.set_transfer_time(Duration::from_secs(40));
            let (earlier, sending) = (bundles(&mailbox).last().copied(), a.start().await);
            pass(60).await;
            assert!(bundles(&mailbox).last().copied() > earlier, "{}", sending.describe());
            assert!(!sending.sender("b").is_complete());
            if crashes {
                a.crash(sending).await;
            } else {
                a.stop(sending).await;
            }
            mailbox.set_transfer_time(Duration::ZERO);
            let receiving = b.start().await;
            pass(3).await;
            assert!(!receiving.has("eu/0"));
            b.stop(receiving).await;
        }
        let sending = a.start().await;
        pass(10).await;
        assert!(sending.sender("b").is_complete(), "{}", sending.describe());
        let digests = sending.digests();
        a.crash(sending).await;
        assert_eq!(b.turn().await, digests);
    }
}

/// Runs a site for a few seconds, in which it writes a key.
async fn turn_with_write(site: &mut Site, key: &str, crashes: bool) {
    let run = site.start().await;
    run.put(key).await;
    pass(5).await;
    if crashes { site.crash(run).await } else { site.stop(run).await }
}

#[tokio::test(start_paused = true)]
async fn a_wider_interest_is_served_although_both_sites_write_and_restart_between_deliveries() {
    for (has_narrowed, crashes) in [(false, false), (false, true), (true, false), (true, true)] {
        let (mut a, mut b, _) = pair(true);
        b.forward = Forward::Never;
        if has_narrowed {
            turn_with_write(&mut b, "us/dropped", crashes).await;
        }
        b.interest = Interest::new(["eu/"]).unwrap();
        turn_with_write(&mut a, "us/old", crashes).await;
        b.turn().await;
        a.turn().await;
        turn_with_write(&mut b, "eu/unsent", crashes).await;
        b.interest = Interest::all();
        // A site that has dropped writes of its own refuses the first seed, which lacks its last write.
        for trip in 0..=usize::from(has_narrowed) {
            turn_with_write(&mut b, &format!("us/b{trip}"), crashes).await;
            turn_with_write(&mut a, &format!("eu/a{trip}"), crashes).await;
        }
        let run = b.start().await;
        pass(5).await;
        let has_all = ["us/old", "eu/unsent", "us/b0", "eu/a0"].iter().all(|key| run.has(key));
        assert!(has_all, "narrowed: {has_narrowed}, crashes: {crashes}, {}", run.describe());
        assert_eq!(run.has("us/dropped"), has_narrowed);
        assert_eq!((run.orders().seed_wish(), run.receiver("a").status().problem), (None, None));
        converge(&[&a.start().await, &run], 20).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_seed_that_lacks_skipped_writes_of_a_third_site_is_requested_again() {
    let [mut a, mut b, mut c] = sites(["a", "b", "c"], 1);
    let [late, ..] = [link(&mut c, &mut a), link(&mut c, &mut b), link(&mut a, &mut b), link(&mut b, &mut a)];
    (b.interest, b.forward) = (Interest::new(["eu/"]).unwrap(), Forward::Never);
    turn_with_write(&mut c, "us/skipped", false).await;
    late.set_unavailable(true);
    let sending = a.start().await;
    b.turn().await;
    b.interest = Interest::all();
    let receiving = b.start().await;
    pass(600).await;
    receiving.problem("a", ProblemKind::Interest);
    assert!(sending.sender("b").status().resends < 10, "{}", sending.describe());
    late.set_unavailable(false);
    pass(1_200).await;
    assert!(
        receiving.has("us/skipped") && receiving.orders().seed_wish().is_none(),
        "{}",
        receiving.describe()
    );
}
