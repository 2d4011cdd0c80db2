//! [`HubInbox`]: where the links that an edge site offers leave the messages of its hubs, and pick up its report.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use tidewire_core::id::ClusterId;
use tidewire_core::latest::{Follower, Latest};
use tidewire_core::small_map::SmallMap;
use tokio::time::timeout;

use super::messages::{EdgeReport, HubMessage};

/// How long an offered link waits for new settings to be applied.
const APPLYING_TIME: Duration = Duration::from_secs(3);

/// The messages of the hubs that are connected.
pub(in crate::cluster) type HubMessages = SmallMap<ClusterId, HubMessage>;

pub(in crate::cluster) struct HubInbox {
    received: Latest<HubMessages>,
    /// The last message of each hub that has been acted on.
    handled: Latest<HubMessages>,
    report: Latest<EdgeReport>,
}

impl Default for HubInbox {
    fn default() -> Self {
        let none = || Latest::new(HubMessages::new());
        Self { received: none(), handled: none(), report: Latest::new(EdgeReport::plain()) }
    }
}

impl HubInbox {
    /// Stores a hub's message. New settings get a moment to take effect, or the hub would use the link for a tree that does
    /// not exist yet, and report the refusal.
    pub(in crate::cluster::peers) async fn deliver(&self, hub: &ClusterId, message: Bytes) {
        let (message, mut handled) = (HubMessage::decode(message).unwrap_or_default(), self.handled.follow());
        if self.received.get().get(hub) != Some(&message) {
            self.received.modify(|received| _ = received.insert(hub.clone(), message.clone()));
        }
        let applied = async {
            while !message.settings.is_empty() && handled.get_and_mark_seen().get(hub) != Some(&message) {
                handled.changed().await;
            }
        };
        let _late = timeout(APPLYING_TIME, applied).await;
    }

    pub(in crate::cluster::peers) fn disconnect(&self, hub: &ClusterId) {
        if self.received.get().contains_key(hub) {
            self.received.modify(|received| _ = received.remove(hub));
        }
    }

    pub(in crate::cluster) fn follow(&self) -> Follower<HubMessages> {
        self.received.follow()
    }

    pub(in crate::cluster) fn mark_handled(&self, messages: HubMessages) {
        self.handled.modify(|handled| handled.extend(messages));
    }

    /// Changes the report. Each real change costs a new offer to every hub.
    pub(in crate::cluster) fn report(&self, change: impl Fn(&mut EdgeReport)) {
        let mut report = self.report.get();
        change(&mut report);
        if report != self.report.get() {
            self.report.modify(change);
        }
    }

    pub(in crate::cluster::peers) fn follow_report(&self) -> Follower<EdgeReport> {
        self.report.follow()
    }
}
