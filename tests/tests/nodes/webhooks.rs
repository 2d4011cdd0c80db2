//! Webhooks across a takeover by a standby. The receivers are in memory.

use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;
use tidewire_cluster::{ConsumerOptions, ErrorDetail, Source};
use tidewire_core::tree::{WebhookAllowList, WebhookReply, WebhookSender, WebhookUrl, WebhookWake};
use tidewire_tests::nodes::{DiskFate, Opened};
use tidewire_tests::virtual_time;

use super::clients::both_trees;
use super::run::Run;
use super::small_plan;

const ORIGIN: &str = "https://worker.example";

/// Accepts each wake, and remembers the latest epoch.
#[derive(Debug, Default)]
struct Receiver(Mutex<Option<u64>>);

#[async_trait]
impl WebhookSender for Receiver {
    async fn send(&self, _url: &WebhookUrl, wake: &WebhookWake) -> Result<WebhookReply, String> {
        *self.0.lock() = Some(wake.epoch);
        Ok(WebhookReply::Accepted)
    }
}

/// Lets an owner send webhooks, as its HTTP server would, and returns the epoch of its first wake.
async fn first_wake(run: &mut Run, owner: &Opened) -> u64 {
    let receiver = Arc::new(Receiver::default());
    owner
        .cluster
        .send_webhooks(WebhookAllowList::parse(&[ORIGIN.to_owned()]).expect("valid"), receiver.clone());
    run.wait_for(|_| receiver.0.lock().ok_or_else(|| "no wake has arrived".to_owned())).await
}

#[test]
fn a_standby_repeats_the_unfinished_wake_of_a_lost_owner() {
    virtual_time(Box::pin(async {
        let mut run = Run::start(1, 3, small_plan()).await;
        let (at, former) = run.await_owner().await;
        let [tree, _] = both_trees(&former.cluster);
        let source = Source::pattern("mail/*").with_webhook(ORIGIN, false);
        let options = ConsumerOptions { lease_millis: 5_000, ..ConsumerOptions::new(source) };
        tree.consumer("hook").create(options).await.expect("created");
        let tail = [("mail/eu".to_owned(), tree.stream("mail/eu").append("item").await.expect("appended"))];
        let old_epoch = first_wake(&mut run, &former).await;

        run.world.nodes[at].crash(DiskFate::Wiped).await;
        let (_, owner) = run.await_owner().await;
        let new_epoch = first_wake(&mut run, &owner).await;
        let consumer = both_trees(&owner.cluster)[0].consumer("hook");
        let late = consumer.acknowledge(old_epoch, &tail, true).await.expect_err("replaced");
        assert_eq!(late.detail(), Some(ErrorDetail::Fenced));
        consumer.acknowledge(new_epoch, &tail, true).await.expect("acknowledged");
        assert!(!consumer.stream("mail/eu").expect("readable").is_pending);
    }));
}
