//! Bundles that arrive after later ones have been applied.

use bytes::Bytes;

use super::site::{Site, bundles, bundles_of, name, pair, pass};
use crate::{BundleReader, MemMailbox, MessageId, Secret, dismiss_kept_bundles};

/// Takes all bundles of `orders` out of a mailbox.
fn take_all(mailbox: &MemMailbox) -> Vec<(MessageId, Bytes)> {
    let take = |id| (id, mailbox.take(&bundles_of("orders"), id).unwrap());
    bundles(mailbox).into_iter().map(take).collect()
}

fn deliver(mailbox: &MemMailbox, stick: &[(MessageId, Bytes)]) {
    for (id, message) in stick {
        mailbox.insert(&bundles_of("orders"), *id, message.clone());
    }
}

/// Returns the keys that the bundles in a mailbox write.
fn keys_in(mailbox: &MemMailbox) -> Vec<String> {
    let (all, mut keys) = (take_all(mailbox), Vec::new());
    deliver(mailbox, &all);
    let mut reader = BundleReader::new(Secret::new(b"the shared secret").unwrap());
    for block in all.into_iter().flat_map(|(_, message)| reader.read(message.into()).unwrap()) {
        keys.extend(block.records().map(|record| String::from_utf8_lossy(record.unwrap().key).into_owned()));
    }
    keys
}

async fn write(site: &mut Site, prefix: &str, count: usize) {
    let run = site.start().await;
    for number in 0..count {
        run.put(&format!("{prefix}-{number}")).await;
    }
    site.stop(run).await;
}

#[tokio::test(start_paused = true)]
async fn a_late_bundle_of_a_restored_site_is_kept_and_reported_until_it_is_dismissed() {
    // The restored site makes no writes, few, and enough to pass the lost one in every partition.
    for (has_way_back, count) in [(true, 0), (true, 1), (true, 40), (false, 0), (false, 40)] {
        let (mut a, mut b, mailbox) = pair(has_way_back);
        let run = a.start().await;
        run.put("saved").await;
        b.turn().await;
        let backup = a.backup();
        run.put("lost").await;
        a.stop(run).await;
        let stick = take_all(&mailbox);
        a.restore(backup);
        pass(5).await;
        write(&mut a, "new", count).await;
        a.turn().await;
        b.turn().await;
        deliver(&mailbox, &stick);
        for _ in 0..2 {
            let (sending, receiving) = (a.start().await, b.start().await);
            sending.put("later").await;
            pass(5).await;
            let status = receiving.receiver("a").status();
            assert!(status.kept.is_some() && status.problem.is_none(), "{has_way_back} {count}: {status:?}");
            assert!(receiving.has("later") && keys_in(&mailbox).contains(&"lost".to_owned()));
            a.stop(sending).await;
            b.stop(receiving).await;
        }
        let ((disk, meta), tree) = (b.backup(), tidewire_core::id::TreeName::new("orders").unwrap());
        dismiss_kept_bundles(&meta, &tree, &name("a")).await.unwrap();
        b.restore((disk, meta));
        let receiving = b.start().await;
        pass(5).await;
        assert_eq!(receiving.receiver("a").status().kept, None);
        assert!(keys_in(&mailbox).contains(&"lost".to_owned()));
    }
}

#[tokio::test(start_paused = true)]
async fn a_forgotten_bundle_whose_writes_were_sent_again_is_removed() {
    let (mut a, mut b, mailbox) = pair(true);
    let run = a.start().await;
    pass(2).await;
    run.put("first").await;
    run.put("in the backup").await;
    let backup = a.backup();
    a.stop(run).await;
    let stick = take_all(&mailbox);
    a.restore(backup);
    pass(5).await;
    write(&mut a, "new", 40).await;
    b.turn().await;
    deliver(&mailbox, &stick);
    let receiving = b.start().await;
    pass(5).await;
    let status = receiving.receiver("a").status();
    assert!(receiving.has("in the backup") && status.kept.is_none() && status.repeated > 0, "{status:?}");
    assert_eq!(bundles(&mailbox).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn the_bundles_of_a_wiped_site_are_kept_when_its_old_directory_returns() {
    let (mut a, mut b, mailbox) = pair(true);
    let empty = a.backup();
    write(&mut a, "old", 1).await;
    b.turn().await;
    let old = a.backup();
    a.restore(empty);
    take_all(&mailbox);
    // The wiped site has not read a receipt yet.
    let inbox = a.peers[0].inbox.take();
    write(&mut a, "wiped", 1).await;
    a.peers[0].inbox = inbox;
    b.turn().await;
    a.restore(old);
    let (sending, receiving) = (a.start().await, b.start().await);
    sending.put("back").await;
    pass(20).await;
    let status = receiving.receiver("a").status();
    assert!(receiving.has("back") && status.kept.is_some() && status.problem.is_none(), "{status:?}");
    assert!(keys_in(&mailbox).contains(&"wiped-0".to_owned()));
    assert!(sending.sender("b").status().is_accepted && sending.sender("b").shipper().failure().is_none());
}

#[tokio::test(start_paused = true)]
async fn a_forgotten_bundle_that_arrives_after_a_seed_is_kept_unless_it_was_applied() {
    for was_applied in [false, true] {
        let (mut a, mut b, mailbox) = pair(false);
        let run = a.start().await;
        run.put("saved").await;
        b.turn().await;
        let backup = a.backup();
        run.put("forgotten").await;
        // This is the site's state if it has got the write back, but not the record of its bundle.
        let (disk_with_write, _) = a.backup();
        a.stop(run).await;
        let stick = take_all(&mailbox);
        if was_applied {
            deliver(&mailbox, &stick);
            b.turn().await;
            a.restore((disk_with_write, backup.1));
        } else {
            a.restore(backup);
        }
        pass(60).await;
        let run = a.start().await;
        run.fill("new").await;
        pass(3).await;
        take_all(&mailbox);
        run.sender("b").resend(0).await.unwrap();
        pass(3).await;
        a.stop(run).await;
        b.turn().await;
        deliver(&mailbox, &stick);
        let receiving = b.start().await;
        pass(5).await;
        let status = receiving.receiver("a").status();
        assert!(receiving.has("new59") && receiving.has("forgotten") == was_applied, "{status:?}");
        assert_eq!(status.kept.is_none(), was_applied, "{status:?}");
        assert_eq!(stick.iter().any(|(id, _)| bundles(&mailbox).contains(id)), !was_applied);
    }
}

/// Lets the sender write in `count` more runs, each of which the receiver applies.
async fn take_turns(sender: &mut Site, receiver: &mut Site, count: usize) {
    for _ in 0..count {
        write(sender, "turn", 1).await;
        receiver.turn().await;
    }
}

async fn reports_kept_bundles(receiver: &mut Site) -> bool {
    let run = receiver.start().await;
    pass(5).await;
    let is_reported = run.has_kept_bundles();
    receiver.stop(run).await;
    is_reported
}

#[tokio::test(start_paused = true)]
async fn a_lost_bundle_is_kept_although_its_sender_no_longer_lists_that_run() {
    let (mut a, mut b, mailbox) = pair(false);
    let run = a.start().await;
    run.put("saved").await;
    b.turn().await;
    let backup = a.backup();
    run.put("lost").await;
    a.stop(run).await;
    let stick = take_all(&mailbox);
    a.restore(backup);
    pass(60).await;
    // The new writes arrive in a seed, which shows no gap.
    let run = a.start().await;
    run.fill("new").await;
    pass(3).await;
    take_all(&mailbox);
    run.sender("b").resend(0).await.unwrap();
    pass(3).await;
    a.stop(run).await;
    b.turn().await;
    take_turns(&mut a, &mut b, 70).await;
    assert!(!reports_kept_bundles(&mut b).await);
    deliver(&mailbox, &stick);
    assert!(reports_kept_bundles(&mut b).await);
    assert!(keys_in(&mailbox).contains(&"lost".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn a_repeated_bundle_is_removed_only_while_the_receiver_has_a_record_of_its_run() {
    let (mut a, mut b, mailbox) = pair(false);
    write(&mut a, "turn", 1).await;
    let stick = take_all(&mailbox);
    deliver(&mailbox, &stick);
    b.turn().await;
    for (turns, is_kept) in [(20, false), (115, true)] {
        take_turns(&mut a, &mut b, turns).await;
        deliver(&mailbox, &stick);
        assert_eq!(reports_kept_bundles(&mut b).await, is_kept);
        assert_eq!(stick.iter().any(|(id, _)| bundles(&mailbox).contains(id)), is_kept);
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_bundle_is_kept_although_a_resend_has_skipped_many_runs() {
    for (runs, is_lost, is_new) in
        [(20, false, false), (20, true, false), (70, true, false), (20, false, true), (70, true, true)]
    {
        let (mut a, mut b, mailbox) = pair(false);
        let run = a.start().await;
        run.put("saved").await;
        if !is_new {
            b.turn().await;
        }
        let backup = a.backup();
        run.put("late").await;
        a.stop(run).await;
        let stick = take_all(&mailbox);
        if is_lost {
            a.restore(backup);
        }
        pass(60).await;
        for _ in 0..runs {
            write(&mut a, "turn", 1).await;
        }
        let run = a.start().await;
        run.fill("new").await;
        pass(3).await;
        take_all(&mailbox);
        run.sender("b").resend(0).await.unwrap();
        pass(3).await;
        a.stop(run).await;
        b.turn().await;
        deliver(&mailbox, &stick);
        assert_eq!(reports_kept_bundles(&mut b).await, is_lost, "{runs} runs, new receiver: {is_new}");
    }
}
