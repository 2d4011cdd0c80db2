//! Bundles that are repeated, reordered, truncated, altered, missing or from another site.

use bytes::Bytes;
use tidewire_core::error::ErrorKind;
use tidewire_core::id::TreeName;

use super::site::{Run, Site, bundles, bundles_of, converge, link, name, pair, pass, sites};
use crate::format::{BundleHeader, Envelope, Protection};
use crate::{Channel, MemMailbox, MessageId, ProblemKind, Secret};

/// Writes three keys in separate bundles, and takes the second bundle out of the mailbox.
async fn lose_second(site: &Site, mailbox: &MemMailbox) -> (Run, MessageId, Bytes) {
    let run = site.start().await;
    run.put_in_bundle("first", mailbox).await;
    let id = run.put_in_bundle("second", mailbox).await;
    run.put_in_bundle("third", mailbox).await;
    (run, id, mailbox.take(&bundles_of("orders"), id).unwrap())
}

/// Returns a bundle that site `x` has written for `b`.
async fn foreign_bundle() -> Bytes {
    let [mut x, mut b] = sites(["x", "b"], 2);
    let mailbox = link(&mut x, &mut b);
    x.peers[0].secret = "the secret of another pair";
    let run = x.start().await;
    let id = run.put_in_bundle("foreign", &mailbox).await;
    x.stop(run).await;
    mailbox.take(&bundles_of("orders"), id).unwrap()
}

/// Returns what the receiver finds in place of a bundle.
async fn damaged(kind: ProblemKind, intact: &Bytes) -> Option<Bytes> {
    let mut altered = intact.to_vec();
    altered[intact.len() / 2] ^= 1;
    match kind {
        ProblemKind::Truncated => Some(intact.slice(..intact.len() - 1)),
        ProblemKind::Altered => Some(altered.into()),
        ProblemKind::Foreign => Some(foreign_bundle().await),
        _ => None,
    }
}

const DAMAGE: [ProblemKind; 4] =
    [ProblemKind::Missing, ProblemKind::Truncated, ProblemKind::Altered, ProblemKind::Foreign];

#[tokio::test(start_paused = true)]
async fn a_bad_bundle_is_named_and_nothing_after_it_is_applied_until_it_arrives_intact() {
    for kind in DAMAGE {
        let (a, b, mailbox) = pair(false);
        let (sending, id, intact) = lose_second(&a, &mailbox).await;
        if let Some(message) = damaged(kind, &intact).await {
            mailbox.insert(&bundles_of("orders"), id, message);
        }
        let receiving = b.start().await;
        pass(30).await;
        let problem = receiving.problem("a", kind);
        assert!(
            problem.number == Some(id.number)
                && problem.detail.starts_with(&format!("bundle {} ", id.number)),
            "{problem:?}"
        );
        assert_eq!(
            ["first", "second", "third", "foreign"].map(|key| receiving.has(key)),
            [true, false, false, false]
        );
        assert_eq!(receiving.receiver("a").status().rejected, u64::from(kind != ProblemKind::Missing));
        mailbox.insert(&bundles_of("orders"), id, intact);
        converge(&[&sending, &receiving], 20).await;
        assert_eq!(receiving.receiver("a").status().problem, None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_receipt_makes_the_sender_replace_a_bad_bundle_once_although_the_sites_take_turns() {
    for kind in DAMAGE {
        let (mut a, mut b, mailbox) = pair(true);
        let (run, id, intact) = lose_second(&a, &mailbox).await;
        if let Some(message) = damaged(kind, &intact).await {
            mailbox.insert(&bundles_of("orders"), id, message);
        }
        a.stop(run).await;
        b.turn().await;
        let run = a.start().await;
        pass(60).await;
        let (status, digests) = (run.sender("b").status(), run.digests());
        assert_eq!(
            (status.resends, status.problem.map(|problem| (problem.kind, problem.number))),
            (1, Some((kind, Some(id.number))))
        );
        a.stop(run).await;
        assert_eq!(b.turn().await, digests);
        assert_eq!(
            bundles(&mailbox).contains(&id),
            kind == ProblemKind::Foreign,
            "only a foreign bundle is left in place"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_operator_fills_the_gap_of_a_peer_without_a_way_back_after_a_restart() {
    let (mut a, b, mailbox) = pair(false);
    let (run, id, _) = lose_second(&a, &mailbox).await;
    a.crash(run).await;
    let (sending, receiving) = (a.start().await, b.start().await);
    pass(3).await;
    let command = format!("tidewire peers resend b --tree orders --from {}", id.number);
    assert!(receiving.problem("a", ProblemKind::Missing).detail.contains(&command));
    assert_eq!(sending.sender("b").resend(1_000).await.unwrap_err().kind(), ErrorKind::Invalid);
    sending.sender("b").resend(id.number).await.unwrap();
    converge(&[&sending, &receiving], 10).await;
}

#[tokio::test(start_paused = true)]
async fn a_foreign_bundle_with_the_number_of_a_missing_one_does_not_hide_the_remedy() {
    for (series_offset, kind) in [(0, ProblemKind::Foreign), (1, ProblemKind::Missing)] {
        let (mut a, b, mailbox) = pair(false);
        let first_run = a.start().await;
        first_run.put_in_bundle("first", &mailbox).await;
        let id = first_run.put_in_bundle("lost", &mailbox).await;
        a.stop(first_run).await;
        // The next run begins another series, which shows the gap.
        let sending = a.start().await;
        sending.put_in_bundle("later", &mailbox).await;
        for lost in bundles(&mailbox).into_iter().filter(|lost| lost.series == id.series && *lost >= id) {
            mailbox.take(&bundles_of("orders"), lost);
        }
        let foreign_id = MessageId { series: id.series + series_offset, ..id };
        mailbox.insert(&bundles_of("orders"), foreign_id, foreign_bundle().await);
        let receiving = b.start().await;
        pass(30).await;
        let command = format!("tidewire peers resend b --tree orders --from {}", id.number);
        assert!(receiving.problem("a", kind).detail.contains(&command));
    }
}

#[tokio::test(start_paused = true)]
async fn losing_the_last_bundle_is_noticed_and_losing_an_idle_one_is_harmless() {
    let (a, b, mailbox) = pair(false);
    let sending = a.start().await;
    let first = sending.put_in_bundle("first", &mailbox).await;
    sending.put_in_bundle("second", &mailbox).await;
    let last = sending.put_in_bundle("third", &mailbox).await;
    for id in [first.next(), last] {
        mailbox.take(&bundles_of("orders"), id).unwrap();
    }
    let receiving = b.start().await;
    pass(5).await;
    assert!(receiving.has("second"));
    assert_eq!(receiving.problem("a", ProblemKind::Missing).number, Some(last.number));
}

#[tokio::test(start_paused = true)]
async fn repeated_bundles_change_nothing_and_are_counted_even_if_they_cannot_be_removed() {
    for is_read_only in [false, true] {
        let (a, mut b, mailbox) = pair(false);
        mailbox.set_read_only(is_read_only);
        let sending = a.start().await;
        sending.orders().increment("count", 1).await.unwrap();
        let id = sending.put_in_bundle("key", &mailbox).await;
        let copy = mailbox.take(&bundles_of("orders"), id).unwrap();
        mailbox.insert(&bundles_of("orders"), id, copy.clone());
        sending.orders().delete("key").await.unwrap();
        pass(3).await;
        b.turn().await;
        mailbox.insert(&bundles_of("orders"), id, copy);
        let receiving = b.start().await;
        pass(3).await;
        let status = receiving.receiver("a").status();
        assert!(is_read_only || status.last_repeated == Some(id.number), "{status:?}");
        assert!(status.repeated > 0 && status.problem.is_none() && !receiving.has("key"), "{status:?}");
        assert_eq!((receiving.digests(), bundles(&mailbox).contains(&id)), (sending.digests(), is_read_only));
    }
}

#[tokio::test(start_paused = true)]
async fn different_secrets_are_named_on_both_sides_and_nothing_is_applied() {
    let (a, mut b, _) = pair(true);
    b.peers[0].secret = "a secret with a typo";
    let (sending, receiving) = (a.start().await, b.start().await);
    sending.put("key").await;
    pass(30).await;
    assert!(
        receiving.problem("a", ProblemKind::Altered).detail.contains("different secrets")
            && !receiving.has("key")
    );
    let status = sending.sender("b").status();
    assert_eq!(
        (status.problem.map(|problem| problem.kind), status.receipted),
        (Some(ProblemKind::Altered), None)
    );
}

#[tokio::test(start_paused = true)]
async fn an_authentic_bundle_cannot_need_an_unknown_capability_or_speak_for_another_site() {
    let (mut a, b, mailbox) = pair(false);
    let sending = a.start().await;
    let id = sending.put_in_bundle("key", &mailbox).await;
    a.stop(sending).await;
    let (channel, secret) =
        (Channel::bundles(&TreeName::new("orders").unwrap()), Secret::new(b"the shared secret").unwrap());
    let envelope =
        Envelope { from: name("a"), to: name("b"), channel: channel.clone(), secret, noun: "bundle" };
    let (mut header, body) = envelope.open::<BundleHeader>(id, mailbox.take(&channel, id).unwrap()).unwrap();
    header.needs.push("time-travel".to_owned());
    header.hello.cluster = "x".to_owned();
    mailbox.insert(&channel, id, envelope.seal(id, &header, &body.unpack().unwrap(), Protection::Signed));
    let receiving = b.start().await;
    receiving.server.allow(&name("x"), None);
    pass(3).await;
    assert!(
        receiving.problem("a", ProblemKind::Unsupported).detail.contains("time-travel")
            && !receiving.has("key")
    );
    assert!(!receiving.server.is_live(&name("x")));
}
