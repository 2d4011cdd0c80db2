//! Tests a source whose topic also has the messages of its tree's sink. The tests send those messages themselves.

use async_trait::async_trait;
use bytes::Bytes;
use rdkafka::message::{Header, OwnedHeaders};
use tidewire_core::id::Version;
use tidewire_source::testing::SourceRig;
use tidewire_source::{Source, SourceContext, SourceError};

use super::{Record, TopicWriter, changed_keys, mock, start, wait_for};
use crate::config::source::KafkaSourceConfig;
use crate::source::KafkaSource;

impl TopicWriter {
    fn send_foreign(&self, key: &str, value: &str) {
        // The rig's clock is not that of this machine.
        self.send([self.record(0).key(key.as_bytes()).payload(value.as_bytes()).timestamp(1)]);
    }

    /// Sends a write as a sink would. Its partitioner differs from that of the other producer.
    fn send_own(&self, key: Option<&str>, value: Option<&str>, version: Version, has_tree: bool) {
        let (hlc, origin) = (version.hlc.to_string(), format!("origin {:016x}", version.origin.get()));
        let all = [("tw-hlc", hlc.as_str()), ("tw-origin", origin.as_str()), ("tw-tree", SourceRig::TREE)];
        let headers =
            all[..2 + usize::from(has_tree)].iter().fold(OwnedHeaders::new(), |headers, &(key, value)| {
                headers.insert(Header { key, value: Some(value) })
            });
        let (key, payload) = (key.map(str::as_bytes), value.map(str::as_bytes));
        self.send([Record { key, payload, ..self.record(1).headers(headers) }]);
    }
}

fn contents(rig: &SourceRig) -> Vec<String> {
    let entries = rig.contents().into_iter();
    entries.map(|(key, value)| format!("{}={}", key.escape_ascii(), value.escape_ascii())).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn starting_over_keeps_what_the_tree_has_written_since() {
    let (_cluster, writer) = mock();
    for key in ["order", "customer", "range", "unread", "unsent"] {
        writer.send_foreign(key, "old");
    }
    let mut rig = start(writer.config()).await;
    wait_for(&rig, "unsent").await;
    rig.stop().await;
    writer.send_foreign("unread", "new");
    let tree = rig.tree().clone();
    for key in ["range", "unread"] {
        writer.send_own(Some(key), Some("old"), tree.get(key).unwrap().version, true);
    }
    writer.send_own(Some("order"), Some("shipped"), tree.put("order", "shipped").await.unwrap(), true);
    writer.send_own(Some("customer"), None, tree.delete("customer").await.unwrap(), true);
    let range = tree.delete_range("r", "s").await.unwrap();
    writer.send_own(None, Some(r#"{"key":"r","end_key_base64":"cw=="}"#), range, true);
    tree.delete("unsent").await.unwrap();

    // The second reset finds no position, and must keep what the first one has remembered.
    for _ in 0..2 {
        rig.reset().await;
        assert_eq!(rig.position(), None, "release 0.3 halts at anything but a position or none");
    }
    rig.start(writer.source()).await;
    writer.send_foreign("z", "last");
    wait_for(&rig, "z").await;
    // A key that the sink does not send is read again, and so is a message that the source had not reached.
    assert_eq!(contents(&rig), ["order=shipped", "unread=new", "unsent=old", "z=last"]);
    let writes = changed_keys(&rig).await.into_iter().filter(|key| key == "order").count();
    assert_eq!(writes, 2, "the old value must not return even for a moment");

    // A new tree gets the last foreign value of each key that has not been deleted.
    let fresh = start(writer.config()).await;
    wait_for(&fresh, "z").await;
    assert_eq!(contents(&fresh), ["order=old", "unread=new", "unsent=old", "z=last"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_first_run_keeps_newer_values_and_recognizes_messages_without_the_tree_header() {
    let ((_cluster, writer), mut rig) = (mock(), SourceRig::new().await);
    writer.send_foreign("order", "placed");
    writer.send_own(Some("order"), Some("encoded"), rig.tree().put("order", "shipped").await.unwrap(), false);
    writer.send_own(Some("gone"), None, rig.tree().delete("gone").await.unwrap(), false);
    rig.start(writer.source()).await;
    rig.wait_until("all messages are skipped", |rig| rig.report().skipped == 3).await;
    assert_eq!(contents(&rig), ["order=shipped"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_that_skips_nothing_halts_at_a_write_of_its_own_tree() {
    let (_cluster, writer) = mock();
    writer.send_foreign("first", "1");
    let rig = start(KafkaSourceConfig { skip_own_messages: false, ..writer.config() }).await;
    wait_for(&rig, "first").await;
    writer.send_own(Some("first"), Some("encoded"), rig.tree().get("first").unwrap().version, true);
    assert!(rig.wait_halted().await.contains("loop"));
    assert_eq!(contents(&rig), ["first=1"]);
}

/// A source whose resets are those after late writes of a former owner.
struct WithLateWrites(KafkaSource);

#[async_trait]
impl Source for WithLateWrites {
    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        self.0.run(ctx).await
    }

    fn timeline_after_reset(&self, position: &[u8], timeline: &[u8], _: bool) -> Option<Bytes> {
        self.0.timeline_after_reset(position, timeline, true)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reset_repairs_late_writes_and_keeps_those_of_clients() {
    let ((_cluster, writer), mut rig) = (mock(), SourceRig::new().await);
    for (key, value) in [("late", "old"), ("late", "new"), ("order", "placed")] {
        writer.send_foreign(key, value);
    }
    // The mock cluster has no controller, so a request for the topic's settings would time out.
    let mut config = writer.config();
    config.on_missing_key = crate::OnMissingKey::Keep;
    rig.start(WithLateWrites(crate::KafkaSource::new(config).unwrap())).await;
    wait_for(&rig, "order").await;
    for (key, value) in [("late", "old"), ("order", "shipped")] {
        writer.send_own(Some(key), Some(value), rig.tree().put(key, value).await.unwrap(), true);
    }
    rig.reset().await;
    writer.send_foreign("z", "last");
    wait_for(&rig, "z").await;
    assert_eq!(contents(&rig), ["late=new", "order=shipped", "z=last"]);
}
