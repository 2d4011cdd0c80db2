//! Tests the halt of a new pipeline whose former producer has sent logical messages.

use serde_json::json;
use tidewire_connectors_base::internal::TableEvent;

use super::events::{EventRig, table};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_logical_messages_halt_a_new_pipeline_until_that_is_accepted() {
    let events = [table(1, &["id"]), TableEvent::Announced(vec![])];
    for (name, has_router) in [("logical", false), ("logical-routed", true)] {
        let mut rig = EventRig::new(name);
        let prefix = rig.brokers.topic.replace(".public.t1", "");
        if has_router {
            rig.config.topic = format!("{prefix}-{{table}}");
            rig.config.topic_prefix = Some(prefix.clone());
        }
        rig.brokers.topic = format!("{prefix}.message");
        rig.brokers.create_topic(3, &[]).await;
        let produce =
            |rig: &EventRig, value: &str| rig.produce(0, &[[Some(r#"{"prefix":"a"}"#), Some(value)]], true);
        produce(&rig, r#"{"text":"from another application"}"#);
        rig.run(&[&events]).await.unwrap();

        produce(&rig, &json!({"op": "m", "message": {"prefix": "a", "content": "Yg=="}}).to_string());
        rig.halts(&[&events], ".message has logical messages").await;
        for is_accepted in [true, false] {
            rig.renew(is_accepted);
            rig.run(&[&events]).await.unwrap();
        }
    }
}
