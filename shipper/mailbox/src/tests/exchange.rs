//! Replication through mailboxes that work.

use std::time::Duration;

use tidewire_applier::PeerRights;
use tidewire_core::error::ErrorKind;
use tidewire_core::record::Interest;
use tidewire_core::tree::LogView;
use tidewire_shipper::{Compression, ShipperState};
use tokio::time::Instant;

use super::older_release::in_old_format;
use super::site::{bundles, bundles_of, converge, link, name, pair, pass, sites};
use crate::{MemMailbox, ProblemKind};

#[tokio::test(start_paused = true)]
async fn sites_that_never_run_together_converge_and_a_third_follows_one_way() {
    let [mut a, mut b, mut c] = sites(["a", "b", "c"], 1);
    let mailboxes = [link(&mut a, &mut b), link(&mut b, &mut a), link(&mut b, &mut c)];
    for round in 0..3 {
        for (site, own, other) in [(&mut a, "a", "b"), (&mut b, "b", "a")] {
            let run = site.start().await;
            pass(1).await;
            run.put(&format!("{own}-{round}")).await;
            run.orders().increment("visits", 1).await.unwrap();
            run.put_in_both_trees(&format!("batch-{own}-{round}")).await;
            if round == 2 {
                assert!(run.has(&format!("{other}-0")), "{}", run.describe());
                run.orders().delete(format!("{other}-0")).await.unwrap();
            }
            site.stop(run).await;
        }
    }
    let digests = [a.turn().await, b.turn().await, c.turn().await];
    assert!(digests.iter().all(|digest| *digest == digests[0]), "{digests:?}");
    let run = c.start().await;
    assert_eq!(run.orders().fetch("visits").await.unwrap().unwrap().value, "6");
    assert!(!run.has("a-0") && !run.has("b-0") && run.has("a-2") && run.trees[1].get("batch-a-2").is_some());
    assert_eq!(
        bundles(&mailboxes[0]).len().min(bundles(&mailboxes[2]).len()),
        1,
        "applied bundles are removed"
    );
}

#[tokio::test(start_paused = true)]
async fn only_a_receipt_releases_the_log_ends_the_lag_and_makes_a_write_stable() {
    let (a, mut b, mailbox) = pair(true);
    let run = a.start().await;
    let start = run.orders().end().lsn;
    let token = run.orders().token(run.orders().put("key", "value").await.unwrap());
    pass(3_600).await;
    let status = run.sender("b").shipper().status();
    assert_eq!((status.state, status.lag.entries, run.held("b")), (ShipperState::Streaming, 1, start));
    assert!((3_590..3_610).contains(&status.lag.seconds), "{status:?}");
    assert!(run.orders().wait_stable(&token, Duration::from_secs(1)).await.is_err());
    assert!((12..30).contains(&bundles(&mailbox).len()), "idle bundles become rare: {:?}", bundles(&mailbox));
    b.turn().await;
    pass(2).await;
    let status = run.sender("b").shipper().status();
    assert_eq!((status.state, status.lag.entries), (ShipperState::CaughtUp, 0), "{}", run.describe());
    assert_eq!(run.held("b"), run.orders().end().lsn);
    run.orders().wait_stable(&token, Duration::from_secs(1)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_last_receipt_covers_every_write_that_was_visible_before_the_stop() {
    for (is_seed, transfer_ms) in
        [false, true].into_iter().flat_map(|is_seed| [0, 1, 2, 30].map(|ms| (is_seed, ms)))
    {
        let [mut a, mut b] = sites(["a", "b"], 1);
        let (there, back) = (link(&mut a, &mut b), link(&mut b, &mut a));
        b.settings.poll_every = Duration::from_millis(1);
        let peers = if is_seed { std::mem::take(&mut a.peers) } else { a.peers.clone() };
        let run = a.start().await;
        if is_seed {
            run.fill("key").await;
            run.trim().await;
        }
        run.put("last").await;
        a.stop(run).await;
        a.peers = peers;
        // The next series makes the receiver end its session while the write is in flight.
        let sending = a.start().await;
        pass(3).await;
        there.set_transfer_time(Duration::from_millis(transfer_ms));
        back.set_transfer_time(Duration::from_millis(200));
        let (receiving, began) = (b.start().await, Instant::now());
        while !receiving.has("last") {
            assert!(began.elapsed() < Duration::from_mins(1), "{}", receiving.describe());
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        receiving.receiver("a").stop().await;
        b.crash(receiving).await;
        pass(10).await;
        let lag = sending.sender("b").shipper().status().lag;
        assert_eq!(lag.entries, 0, "seed: {is_seed}, {transfer_ms} ms for a bundle");
        a.crash(sending).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_peer_without_a_way_back_is_not_awaited_and_holds_the_log_for_the_resend_window() {
    let (mut a, b, _) = pair(false);
    (a.settings.resend_window, a.settings.idle_every) = (Duration::from_secs(100), Duration::from_secs(10));
    let (sending, receiving) = (a.start().await, b.start().await);
    let start = sending.orders().end().lsn;
    let version = sending.orders().put("key", "value").await.unwrap();
    sending.orders().wait_stable(&sending.orders().token(version), Duration::from_secs(1)).await.unwrap();
    pass(90).await;
    assert_eq!(
        (sending.held("b"), sending.sender("b").shipper().status().state),
        (start, ShipperState::CaughtUp)
    );
    let closed = receiving.orders().frontier().get(name("a").tag());
    assert!(closed.millis() > version.hlc.millis() + 70_000, "idle bundles carry closed timestamps");
    pass(30).await;
    assert_eq!(sending.held("b"), sending.orders().end().lsn);
}

#[tokio::test(start_paused = true)]
async fn a_part_of_a_batch_waits_in_the_mailbox_for_the_other_tree_even_across_a_crash() {
    let (mut a, mut b, mailbox) = pair(false);
    let run = a.start().await;
    run.put_in_both_trees("batch").await;
    a.stop(run).await;
    a.turn().await;
    let late = mailbox.messages().into_iter().filter(|(channel, _)| *channel == bundles_of("stock"));
    let late: Vec<_> = late.map(|(channel, id)| (mailbox.take(&channel, id).unwrap(), channel, id)).collect();
    let run = b.start().await;
    pass(60).await;
    assert!(!run.has("batch"));
    b.crash(run).await;
    let run = b.start().await;
    pass(60).await;
    late.into_iter().for_each(|(message, channel, id)| mailbox.insert(&channel, id, message));
    pass(3).await;
    assert!(run.has("batch") && run.trees[1].get("batch").is_some(), "{}", run.describe());
    assert_eq!((run.receiver("a").status().problem, bundles(&mailbox).len()), (None, 1));
}

#[tokio::test(start_paused = true)]
async fn a_later_series_does_not_overtake_a_part_that_the_applier_drops_between_two_sessions() {
    // At least one of these keys is in another partition than the part.
    for key in ["x", "y", "z"] {
        let (mut a, b, mailbox) = pair(false);
        let run = a.start().await;
        run.put_in_both_trees("batch").await;
        a.stop(run).await;
        let sending = a.start().await;
        sending.put(key).await;
        pass(1).await;
        let late = mailbox.messages().into_iter().filter(|(channel, _)| *channel == bundles_of("stock"));
        let late: Vec<_> =
            late.map(|(channel, id)| (mailbox.take(&channel, id).unwrap(), channel, id)).collect();
        let receiving = b.start().await;
        pass(5).await;
        assert!(!receiving.has(key), "{key}");
        late.into_iter().for_each(|(message, channel, id)| mailbox.insert(&channel, id, message));
        converge(&[&sending, &receiving], 20).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_backlog_is_not_paced_and_records_larger_than_a_message_are_split() {
    let [mut a, mut b] = sites(["a", "b"], 1);
    let run = a.start().await;
    run.fill("key").await;
    run.orders().put("large", vec![7; 50_000]).await.unwrap();
    let digests = run.digests();
    a.stop(run).await;
    a.settings.bundle_bytes = 8 << 10;
    let mailbox = link(&mut a, &mut b);
    let (run, started) = (a.start().await, Instant::now());
    a.stop(run).await;
    assert!(
        started.elapsed() < Duration::from_secs(1) && bundles(&mailbox).len() > 12,
        "{:?}",
        bundles(&mailbox)
    );
    assert_eq!(b.turn().await, digests);
}

#[tokio::test(start_paused = true)]
async fn a_pause_reaches_the_sender_and_nothing_is_applied_until_it_ends() {
    let (a, b, _) = pair(true);
    let (sending, receiving) = (a.start().await, b.start().await);
    receiving.server.pause(&name("a"));
    sending.put("key").await;
    pass(30).await;
    assert!(!receiving.has("key") && receiving.problem("a", ProblemKind::Refused).detail.contains("paused"));
    assert_eq!(sending.sender("b").shipper().status().state, ShipperState::Paused);
    sending.put("later").await;
    receiving.server.resume(&name("a"));
    converge(&[&sending, &receiving], 30).await;
}

#[tokio::test(start_paused = true)]
async fn the_writes_of_a_sealed_or_forbidden_origin_are_left_out_of_a_relay_s_bundles() {
    for is_sealed in [true, false] {
        let [mut a, mut b, mut c] = sites(["a", "b", "c"], 1);
        link(&mut a, &mut b);
        link(&mut b, &mut c);
        let (first, relay, last) = (a.start().await, b.start().await, c.start().await);
        if is_sealed {
            last.server.seal(&name("a")).await;
        } else {
            last.server
                .grant(&name("b"), PeerRights { accept_forwarded: false, ..PeerRights::default() })
                .await;
        }
        relay.put("of b").await;
        first.put("of a").await;
        pass(30).await;
        assert!(relay.has("of a") && last.has("of b") && !last.has("of a"), "{}", last.describe());
        assert_eq!(last.receiver("b").status().problem, None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_receiver_with_fewer_keys_takes_unfiltered_bundles_until_its_receipt_arrives() {
    let (mut a, mut b, _) = pair(true);
    b.interest = Interest::new(["eu/"]).unwrap();
    for round in 0..3 {
        let run = a.start().await;
        run.put(&format!("eu/{round}")).await;
        run.put(&format!("us/{round}")).await;
        a.stop(run).await;
        let run = b.start().await;
        pass(3).await;
        assert!(run.has(&format!("eu/{round}")) && !run.has(&format!("us/{round}")), "{}", run.describe());
        assert_eq!(run.receiver("a").status().problem, None);
        b.stop(run).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_bundle_for_fewer_keys_than_the_receiver_holds_is_refused_and_sent_again_in_full() {
    let (mut a, b, _) = pair(true);
    a.settings.interest = Interest::new(["eu/"]).unwrap();
    let sending = a.start().await;
    sending.put("us/1").await;
    sending.put("eu/1").await;
    a.stop(sending).await;
    let receiving = b.start().await;
    pass(3).await;
    receiving.problem("a", ProblemKind::Interest);
    assert!(!receiving.has("eu/1"));
    converge(&[&a.start().await, &receiving], 10).await;
}

#[tokio::test(start_paused = true)]
async fn requests_that_need_an_answer_are_refused_by_name() {
    let run = pair(true).0.start().await;
    let error = run.sender("b").shipper().replica().check_consumer_support().unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Refused);
    assert!(error.to_string().contains("b is reached through a mailbox"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn an_outage_of_the_mailbox_is_shown_on_both_sides_and_loses_nothing() {
    let (a, b, mailbox) = pair(false);
    let (sending, receiving) = (a.start().await, b.start().await);
    mailbox.set_unavailable(true);
    sending.put("key").await;
    pass(120).await;
    let status = sending.sender("b").shipper().status();
    assert!(
        status.state == ShipperState::Waiting
            && status.reason.as_ref().unwrap().contains("cannot write bundle"),
        "{status:?}"
    );
    receiving.problem("a", ProblemKind::Unavailable);
    mailbox.set_unavailable(false);
    sending.put("later").await;
    converge(&[&sending, &receiving], 60).await;
    assert_eq!(
        (sending.sender("b").status().problem, receiving.receiver("a").status().problem),
        (None, None)
    );
}

#[tokio::test(start_paused = true)]
async fn keys_that_a_peer_may_not_read_never_reach_its_mailbox_whatever_its_receipts_ask_for() {
    for holds_all_keys in [false, true] {
        let (mut a, mut b, mailbox) = pair(true);
        mailbox.set_read_only(true);
        a.shipping.readable = Interest::new(["eu/"]).unwrap();
        b.interest = if holds_all_keys { Interest::all() } else { a.shipping.readable.clone() };
        let (sending, receiving) = (a.start().await, b.start().await);
        for key in ["us/secret-1", "eu/open", "us/secret-2"] {
            sending.put(key).await;
            pass(20).await;
        }
        sending.sender("b").resend(0).await.unwrap();
        pass(5).await;
        let state = sending.sender("b").shipper().status().state;
        assert_eq!(
            (receiving.has("eu/open"), state == ShipperState::Refused),
            (!holds_all_keys, holds_all_keys)
        );
        for (channel, id) in mailbox.messages() {
            // The peer has the secret, so the test looks at what it can decrypt.
            let message =
                in_old_format(&a.mailbox_peer(&a.peers[0]).secret, mailbox.take(&channel, id).unwrap());
            assert!(!message.windows(6).any(|bytes| bytes == b"secret"), "{id}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn bundles_that_a_tool_copies_again_stay_until_the_sender_has_removed_its_own() {
    let (a, mut b, outbox) = pair(true);
    let (inbox, receipts) = (MemMailbox::new(), a.peers[0].inbox.clone().unwrap());
    b.peers[0].inbox = Some(inbox.clone());
    let (sending, receiving) = (a.start().await, b.start().await);
    receipts.set_unavailable(true);
    let copy = || {
        let (mut missing, present) = (outbox.messages(), inbox.messages());
        missing.retain(|message| !present.contains(message));
        for (channel, id) in &missing {
            let message = outbox.take(channel, *id).unwrap();
            outbox.insert(channel, *id, message.clone());
            inbox.insert(channel, *id, message);
        }
        missing.len()
    };
    let mut copied = 0;
    for round in 0..20 {
        sending.put(&format!("key-{round}")).await;
        pass(3).await;
        copied = copy();
    }
    assert!(copied <= 4 && receiving.has("key-18"), "{copied} files for one write");
    receipts.set_unavailable(false);
    for _ in 0..10 {
        pass(3).await;
        copy();
    }
    pass(3).await;
    assert!(bundles(&inbox).len() <= 3, "{:?}", bundles(&inbox));
}

#[tokio::test(start_paused = true)]
async fn bundles_are_compressed_on_request() {
    let (mut a, b, _) = pair(false);
    a.shipping.compression = Compression::Zstd;
    let (sending, receiving) = (a.start().await, b.start().await);
    sending.fill("key").await;
    converge(&[&sending, &receiving], 5).await;
    assert!(sending.sender("b").status().bytes < 15_000, "{}", sending.describe());
}

#[tokio::test(start_paused = true)]
async fn a_long_interval_between_bundles_does_not_look_like_a_dead_peer() {
    let (mut a, ..) = pair(false);
    a.settings.send_every = Duration::from_secs(120);
    let run = a.start().await;
    for number in 0..50 {
        run.put(&format!("key-{number}")).await;
        pass(5).await;
        let status = run.sender("b").shipper().status();
        assert!(status.sessions == 1 && status.reason.is_none(), "{status:?}");
    }
    assert!(run.sender("b").status().bundles <= 4, "{}", run.describe());
}

#[tokio::test(start_paused = true)]
async fn confirmed_writes_add_nothing_to_the_lag_or_the_retained_log() {
    let (mut a, mut b, _) = pair(true);
    let run = a.start().await;
    let start = run.orders().end().lsn;
    run.put("confirmed").await;
    a.stop(run).await;
    pass(3_600).await;
    // The receipt for the first write arrives only after the second one has been sent.
    let receipts = link(&mut b, &mut a);
    b.turn().await;
    receipts.set_unavailable(true);
    let run = a.start().await;
    run.put("pending").await;
    pass(3).await;
    receipts.set_unavailable(false);
    pass(3).await;
    let lag = run.sender("b").shipper().status().lag;
    assert!(lag.entries == 1 && lag.seconds < 10 && run.held("b") > start, "{}", run.describe());
}
