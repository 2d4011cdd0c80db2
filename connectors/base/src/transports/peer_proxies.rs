//! [`PeerProxies`]: passes the `proxy` settings of a site's peers to its gRPC transport.

use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_core::small_map::SmallMap;

/// The `proxy` setting of each peer that has one. Clones share the settings.
#[derive(Clone, Debug, Default)]
pub struct PeerProxies(Arc<Mutex<SmallMap<String, String>>>);

impl PeerProxies {
    /// Sets or removes the setting for the next links to a peer.
    pub fn set(&self, peer: &str, setting: Option<&str>) {
        let mut settings = self.0.lock();
        match setting {
            Some(setting) => settings.insert(peer.to_owned(), setting.to_owned()),
            None => settings.remove(peer),
        };
    }

    /// Returns the setting of a peer.
    pub fn get(&self, peer: &str) -> Option<String> {
        self.0.lock().get(peer).cloned()
    }
}
