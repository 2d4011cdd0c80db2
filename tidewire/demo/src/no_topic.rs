//! The stub of the demo's Kafka topic, for builds without Kafka.

use std::convert::Infallible;

use tidewire_cluster::local::LocalSite;
use tidewire_core::error::{Error, ErrorKind};

use super::verdict::TopicCheck;

/// A topic that cannot be created.
#[derive(Clone, Debug)]
pub(super) struct Topic(Infallible);

impl Topic {
    pub(super) fn new(_brokers: &str) -> Result<Self, Error> {
        Err(Error::new(
            ErrorKind::Invalid,
            format!("--kafka: {}", tidewire_connectors::missing_feature("Kafka client", "kafka")),
        ))
    }

    pub(super) fn name(&self) -> &str {
        match self.0 {}
    }

    pub(super) async fn feed_from(&self, _site: &LocalSite) -> Result<(), Error> {
        match self.0 {}
    }

    pub(super) async fn compare(&self, _site: &LocalSite) -> Result<TopicCheck, Error> {
        match self.0 {}
    }
}
