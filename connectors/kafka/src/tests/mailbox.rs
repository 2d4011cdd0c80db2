//! The mailbox in a topic passes the conformance suite.

use tidewire_mailbox::mailbox_conformance;

use crate::{KafkaMailbox, KafkaMailboxConfig};

#[tokio::test]
async fn a_topic_of_a_mock_cluster_conforms() {
    let cluster = rdkafka::mocking::MockCluster::new(1).unwrap();
    cluster.create_topic("mail", 3, 1).unwrap();
    let config = KafkaMailboxConfig::new(cluster.bootstrap_servers(), "mail");
    mailbox_conformance(|| KafkaMailbox::new(config.clone()).unwrap()).await;
}

#[tokio::test]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_a_real_topic_conforms_as_a_mailbox() {
    let brokers = std::env::var("TIDEWIRE_KAFKA").expect("scripts/kafka sets it");
    let config = KafkaMailboxConfig::new(brokers, format!("mailbox-{}", std::process::id()));
    mailbox_conformance(|| KafkaMailbox::new(config.clone()).unwrap()).await;
}
