//! Tests the confidentiality of mail, and the choice of its format.

use std::collections::BTreeMap;

use bytes::Bytes;
use tidewire_core::random::Random;
use tidewire_core::record::Interest;
use tidewire_shipper::{Compression, Forward};

use super::older_release::is_encrypted;
use super::site::{Run, Site, bundles, bundles_of, converge, link, pair, pass, sites};
use crate::format::{BundleHeader, Envelope, PackedBody};
use crate::{Channel, Mailbox, MailboxFaults, MemMailbox, MessageId, ProblemKind, Secret};

/// The start of a zstd frame.
const COMPRESSED: &[u8] = &[0x28, 0xB5, 0x2F, 0xFD];

type Mail = BTreeMap<(Channel, MessageId), Bytes>;

async fn mail(mailbox: &MemMailbox) -> Mail {
    let mut mail = Mail::new();
    for (channel, id) in mailbox.messages() {
        let message = mailbox.get(&channel, id).await.unwrap().unwrap();
        mail.insert((channel, id), message);
    }
    mail
}

fn shows(message: &[u8], text: &[u8]) -> bool {
    message.windows(text.len()).any(|window| window == text)
}

/// Opens a message to or from `site`, unless it is a receipt.
fn open_bundle(site: &Site, message: &Bytes) -> Option<(BundleHeader, PackedBody)> {
    let secret = Secret::new(site.peers[0].secret.as_bytes()).unwrap();
    let (envelope, id) = Envelope::of_message(message, &secret, "bundle").unwrap();
    envelope.channel.tree_of_bundles().map(|_| envelope.open(id, message.clone()).unwrap())
}

/// Returns two sites that write to each other, and their outboxes. Nothing is ever removed from those.
fn recorded_pair() -> (Site, Site, [MemMailbox; 2]) {
    let [mut a, mut b] = sites(["a", "b"], 1);
    let outboxes = [link(&mut a, &mut b), link(&mut b, &mut a)];
    outboxes.iter().for_each(|outbox| outbox.set_read_only(true));
    (a, b, outboxes)
}

/// Writes a key, and checks the format of all bundles and receipts that the site writes in the next seconds.
async fn assert_format(run: &Run, outbox: &MemMailbox, key: &str, expects_encrypted: bool) {
    let before = mail(outbox).await;
    run.put(key).await;
    pass(5).await;
    let mut written = mail(outbox).await;
    written.retain(|name, _| !before.contains_key(name));
    assert!(!written.is_empty());
    for (name, message) in &written {
        assert_eq!(is_encrypted(message), expects_encrypted, "{key}: {name:?}");
    }
    let is_shown = written.values().any(|message| shows(message, key.as_bytes()));
    assert_eq!(is_shown, !expects_encrypted, "{key}");
}

#[tokio::test(start_paused = true)]
async fn pages_seeds_and_receipts_show_no_key_value_or_prefix() {
    for compression in [Compression::None, Compression::Zstd] {
        let (mut a, mut b, outboxes) = recorded_pair();
        (a.shipping.compression, b.interest) = (compression, Interest::new(["patient/"]).unwrap());
        b.forward = Forward::Never;
        let runs = [a.start().await, b.start().await];
        runs[0].orders().put("patient/1", "diagnosis ".repeat(500)).await.unwrap();
        pass(5).await;
        runs[0].sender("b").resend(0).await.unwrap();
        pass(10).await;
        assert!(runs[1].has("patient/1"));
        let mut kinds = (false, false);
        for outbox in &outboxes {
            for (name, message) in mail(outbox).await {
                assert!(is_encrypted(&message), "{name:?}");
                assert!(!shows(&message, b"patient") && !shows(&message, b"diagnosis"), "{name:?}");
                let opened = open_bundle(&a, &message);
                kinds.0 |= opened.as_ref().is_some_and(|(header, _)| header.is_seed);
                if let Some((header, body)) = opened.filter(|(_, body)| body.size() < body.unpacked_size()) {
                    kinds.1 = true;
                    let stored_body = &message[message.len() - 32 - body.size()..];
                    assert!(!stored_body.starts_with(COMPRESSED), "{header:?}");
                }
            }
        }
        assert_eq!(kinds, (true, compression == Compression::Zstd), "a seed, and a compressed bundle");
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_write_is_repeated_with_the_same_bytes() {
    let (a, _, outbox) = pair(false);
    let run = a.start().await;
    outbox.set_faults(MailboxFaults { fail: 1.0, ..MailboxFaults::default() }, Random::from_seed(1));
    run.put("key").await;
    let mut attempts = Vec::new();
    for _ in 0..200 {
        pass(1).await;
        attempts.extend(bundles(&outbox).into_iter().filter_map(|id| outbox.take(&bundles_of("orders"), id)));
    }
    assert!(attempts.len() > 1 && attempts.iter().all(|attempt| *attempt == attempts[0]));
}

#[tokio::test(start_paused = true)]
async fn the_format_follows_the_peer_through_an_upgrade_and_a_rollback() {
    let (a, mut b, [from_a, _]) = recorded_pair();
    let staying = a.start().await;
    for (round, is_older_release) in [true, false, true, false].into_iter().enumerate() {
        // This is written in the format for the peer's previous release.
        staying.put(&format!("while the peer is stopped {round}")).await;
        pass(3).await;
        b.is_older_release = is_older_release;
        let changed = b.start().await;
        changed.put(&format!("from the peer {round}")).await;
        converge(&[&staying, &changed], 10).await;
        assert_format(&staying, &from_a, &format!("afterwards {round}"), !is_older_release).await;
        converge(&[&staying, &changed], 10).await;
        let (sender, receiver) = (staying.sender("b").status(), changed.receiver("a").status());
        assert_eq!((sender.problem, receiver.problem), (None, None));
        assert_eq!((sender.receipted, sender.resends), (Some(receiver.applied), round as u64 / 2 + 1));
        b.stop(changed).await;
    }
}

#[tokio::test(start_paused = true)]
async fn encrypted_bundles_are_replaced_for_an_older_peer_although_the_sites_take_turns() {
    let (mut a, mut b, from_a) = pair(true);
    b.is_older_release = true;
    let run = a.start().await;
    let id = run.put_in_bundle("first", &from_a).await;
    let digests = run.digests();
    a.crash(run).await;
    assert_ne!(b.turn().await, digests);
    assert!(bundles(&from_a).contains(&id));
    // Only the peer's bundles arrive, so no receipt asks for a resend.
    let from_b = a.peers[0].inbox.clone().unwrap();
    for (channel, id) in from_b.messages().into_iter().filter(|name| name.0.tree_of_bundles().is_none()) {
        from_b.take(&channel, id);
    }
    a.turn().await;
    assert_eq!(b.turn().await, digests);
}

#[tokio::test(start_paused = true)]
async fn receipts_alone_show_the_release_of_a_peer() {
    let (a, mut b, [from_a, _]) = recorded_pair();
    (b.is_older_release, b.sends_writes) = (true, false);
    let (sending, receiving) = (a.start().await, b.start().await);
    sending.put("first").await;
    converge(&[&sending, &receiving], 20).await;
    assert_format(&sending, &from_a, "before the upgrade", false).await;
    b.stop(receiving).await;
    b.is_older_release = false;
    let _receiving = b.start().await;
    pass(5).await;
    assert_format(&sending, &from_a, "after the upgrade", true).await;
}

#[tokio::test(start_paused = true)]
async fn the_release_of_the_peer_is_remembered_without_its_mail() {
    for is_older_release in [true, false] {
        let (mut a, mut b, [from_a, from_b]) = recorded_pair();
        let run = a.start().await;
        for release in [!is_older_release, is_older_release] {
            b.is_older_release = release;
            b.turn().await;
            pass(3).await;
        }
        a.crash(run).await;
        from_b.set_unavailable(true);
        assert_format(&a.start().await, &from_a, "after the restart", !is_older_release).await;
    }
}

#[tokio::test(start_paused = true)]
async fn mail_from_before_the_upgrade_of_the_peer_does_not_turn_encryption_off() {
    let (mut a, mut b, [from_a, from_b]) = recorded_pair();
    let (wiped, run) = (a.backup(), a.start().await);
    b.is_older_release = true;
    b.turn().await;
    // Everything that the peer has written is withheld, and the mail of `stock` never arrives after the upgrade.
    a.stop(run).await;
    b.turn().await;
    let withheld = mail(&from_b).await;
    withheld.keys().for_each(|(channel, id)| _ = from_b.take(channel, *id));
    b.is_older_release = false;
    b.turn().await;
    for (channel, id) in from_b.messages().into_iter().filter(|name| name.0.as_str().starts_with("stock")) {
        from_b.take(&channel, id);
    }
    let run = a.start().await;
    pass(3).await;
    withheld.into_iter().for_each(|((channel, id), message)| from_b.insert(&channel, id, message));
    assert_format(&run, &from_a, "after the replay", true).await;
    a.stop(run).await;
    let run = a.start().await;
    assert_format(&run, &from_a, "after a restart", true).await;
    a.stop(run).await;
    a.restore(wiped);
    let before = mail(&from_a).await;
    a.turn().await;
    assert!(
        mail(&from_a).await.iter().all(|(name, message)| before.contains_key(name) || is_encrypted(message))
    );
}

#[tokio::test(start_paused = true)]
async fn one_way_mail_is_always_encrypted_and_waits_for_the_upgrade_of_its_receiver() {
    let (mut a, mut b, from_a) = pair(true);
    b.is_older_release = true;
    b.turn().await;
    a.turn().await;
    a.peers[0].inbox = None;
    b.peers[0].outbox = None;
    let (sending, receiving) = (a.start().await, b.start().await);
    assert_format(&sending, &from_a, "one way", true).await;
    pass(30).await;
    receiving.problem("a", ProblemKind::Unsupported);
    b.stop(receiving).await;
    b.is_older_release = false;
    converge(&[&sending, &b.start().await], 5).await;
    assert_eq!(sending.sender("b").status().resends, 0);
}
