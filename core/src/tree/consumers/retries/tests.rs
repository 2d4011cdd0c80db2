//! Tests that the options of a consumer outlast a home of version 0.3, and that only real failures count.

use std::time::Duration;

use tokio::time::sleep;

use crate::id::ClusterId;
use crate::tree::consumers::claims::TASK;
use crate::tree::consumers::position_tests::created;
use crate::tree::consumers::records::{ConsumerRecord, read};
use crate::tree::consumers::tests::{append, opened};
use crate::tree::streams::write;
use crate::tree::{Claimed, Consumer, Source};

fn webhook() -> Source {
    Source::stream("s").with_webhook("https://worker.example", true)
}

fn source_of(consumer: &Consumer) -> Source {
    consumer.info().expect("readable").expect("it exists").options.source
}

/// Changes the record as version 0.3 does, which drops the newer fields.
async fn rewrite(consumer: &Consumer, change: impl FnOnce(&mut ConsumerRecord)) {
    let (mut record, _) = consumer.existing_record().expect("it exists");
    (record.retries_forever, record.has_default_root, record.webhook_url) = (false, false, String::new());
    record.has_all_options = false;
    change(&mut record);
    assert!(consumer.write_if(Vec::new(), vec![(consumer.key(), write(&record))]).await.expect("written"));
}

#[tokio::test(start_paused = true)]
async fn the_home_restores_dropped_options() {
    for source in [webhook(), Source::stream("s")] {
        let (_site, _disk, tree) = opened(1).await;
        let consumer = created(&tree, source.clone()).await;
        if !source.retries_forever() {
            consumer.retry_forever().await.expect("changed");
        }
        rewrite(&consumer, |_| {}).await;
        sleep(Duration::from_secs(40)).await;
        let stored: ConsumerRecord =
            read("c", &tree.get(consumer.key()).expect("stored").value).expect("readable");
        assert_eq!(stored.options().source, source.retry_forever());
    }
}

#[tokio::test(start_paused = true)]
async fn the_items_of_a_webhook_never_lack_a_worker() {
    let (_site, _disk, tree) = opened(5).await;
    let consumer = created(&tree, webhook()).await;
    append(&tree, "s", 0..3).await;
    assert_eq!(consumer.info().expect("readable").expect("it exists").items_without_worker, 0);
}

#[tokio::test(start_paused = true)]
async fn saved_options_do_not_pass_to_another_consumer_with_the_same_name() {
    let (_site, _disk, tree) = opened(2).await;
    let consumer = created(&tree, webhook()).await;
    rewrite(&consumer, |record| record.created_ms += 1).await;
    assert_eq!(source_of(&consumer), Source::stream("s"));
    consumer.remove().await.expect("removed");
    assert!(tree.get(consumer.options_key()).is_none());
}

#[tokio::test(start_paused = true)]
async fn options_that_a_former_home_saves_do_not_change_the_consumer() {
    let (_site, _disk, tree) = opened(3).await;
    let former = created(&tree, Source::stream("s")).await;
    former.move_to(&ClusterId::new("lost").expect("a name")).await.expect("moved");
    let (mut record, _) = former.existing_record().expect("it exists");
    former.take_over().await.expect("taken over");
    record.retries_forever = true;
    assert!(former.write_if(Vec::new(), former.record_values(&record)).await.expect("written"));
    assert_eq!(source_of(&tree.consumer("c")), Source::stream("s"));
}

#[tokio::test(start_paused = true)]
async fn options_of_a_rival_from_the_same_millisecond_do_not_change_the_consumer() {
    let (_site, _disk, tree) = opened(4).await;
    let consumer = created(&tree, Source::stream("s")).await;
    let (mut rival, _) = consumer.existing_record().expect("it exists");
    rival.retries_forever = true;
    let options = vec![(consumer.options_key(), write(&rival.newer_options()))];
    assert!(consumer.write_if(Vec::new(), options).await.expect("written"));
    assert_eq!(source_of(&consumer), Source::stream("s"));
}

#[tokio::test(start_paused = true)]
async fn a_handler_that_has_not_seen_its_new_lease_yet_has_not_disappeared() {
    let (_site, _disk, tree) = opened(1).await;
    let (consumer, handler) = (created(&tree, Source::stream("s").retry_forever()).await, format!("{TASK}1"));
    append(&tree, "s", 0..1).await;
    let mut first = consumer.claim_as(&handler);
    while consumer.existing_record().expect("it exists").0.holder.is_empty() {
        assert!(futures::poll!(&mut first).is_pending());
        sleep(Duration::from_millis(50)).await;
    }
    let second = consumer.claim("another worker").await;
    assert!(matches!(second, Ok(Claimed::Held { .. })), "{second:?}");
    assert!(matches!(first.await, Ok(Claimed::Leased(_))));
}

#[tokio::test(start_paused = true)]
async fn the_rule_of_a_pattern_outlasts_an_older_home() {
    let (_site, _disk, tree) = opened(6).await;
    let consumer = created(&tree, Source::pattern("audit/**").with_optional_segments()).await;
    rewrite(&consumer, |record| (record.has_optional_segments, record.has_all_options) = (false, true)).await;
    assert!(source_of(&consumer).has("audit"));
    consumer.remove().await.expect("removed");
    assert!(!source_of(&created(&tree, Source::pattern("audit/**")).await).has("audit"));
}
