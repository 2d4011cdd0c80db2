//! Tests that every build writes and reads every compression codec.

use bytes::Bytes;
use rdkafka::ClientConfig;

use super::super::{Compression, KafkaConfig};
use super::recognising::deliver;
use super::world::World;

#[test]
fn the_client_is_built_with_every_codec() {
    let features = ClientConfig::new().create_native_config().unwrap().get("builtin.features").unwrap();
    for codec in ["gzip", "snappy", "lz4", "zstd"] {
        assert!(features.split(',').any(|feature| feature == codec), "{codec}: {features}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sink_recognises_its_topic_whatever_it_is_compressed_with() {
    // The client compresses a batch only if that makes it smaller.
    let key = "k".repeat(2_000);
    for compression in [Compression::Gzip, Compression::Zstd, Compression::Lz4, Compression::Snappy] {
        let world = World::new();
        let config = KafkaConfig { compression, ..world.config() };
        let state = deliver(&world, &config, &key, Bytes::new()).await.unwrap();
        deliver(&world, &world.config(), "next", state).await.unwrap();
        assert_eq!(world.read().len(), 2, "{compression:?}");
    }
}
