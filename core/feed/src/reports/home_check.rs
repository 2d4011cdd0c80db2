//! [`HomeCheck`]: the step of a handshake that keeps the writes of a former home apart from those of its heir.
//!
//! Each side describes the starts of homes that it knows in one capability of its `Hello` or `Welcome`, its *offer*.
//! Links only carry the offers. The cluster makes and judges them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use async_trait::async_trait;
use parking_lot::Mutex;

use crate::error::Error;
use crate::id::{ClusterId, Version};

/// Compares the offers of peers with this site's copy of a tree.
#[async_trait]
pub trait HomeJudge: std::fmt::Debug + Send + Sync {
    /// Checks this copy against the starts that only `peer` knows, and adopts them.
    ///
    /// If the peer is behind instead, returns the last write that its copy may have of some origins.
    ///
    /// # Errors
    /// Returns `Conflict` if this copy is late. Other errors are temporary.
    async fn meet(&self, peer: &ClusterId, offer: Option<&str>) -> Result<Vec<Version>, Error>;
}

/// The offer and the judge of one tree.
#[derive(Debug, Default)]
pub struct HomeCheck {
    offer: Mutex<Option<String>>,
    generation: AtomicU64,
    judge: Mutex<Option<Arc<dyn HomeJudge>>>,
}

impl HomeCheck {
    /// The start of an offer.
    pub const PREFIX: &str = "home-starts:";

    /// Finds the offer among the capabilities of a peer.
    pub fn offer_in(capabilities: &[String]) -> Option<&str> {
        capabilities.iter().map(String::as_str).find(|name| name.starts_with(Self::PREFIX))
    }

    /// Returns this site's offer, or `None` if it knows no home.
    pub fn offer(&self) -> Option<String> {
        self.offer.lock().clone()
    }

    /// Sets the offer. A change ends the sessions that send the tree.
    pub fn set_offer(&self, offer: String) {
        let mut current = self.offer.lock();
        if current.as_ref() != Some(&offer) {
            *current = Some(offer);
            self.end_sessions();
        }
    }

    /// Returns a number that a shipper reads before the offer. It may send only data that it read before a change.
    pub fn generation(&self) -> u64 {
        self.generation.load(Ordering::SeqCst)
    }

    /// Makes each shipper repeat its handshake before it sends anything new.
    pub fn end_sessions(&self) {
        self.generation.fetch_add(1, Ordering::SeqCst);
    }

    /// Sets the judge. Without one, every handshake passes.
    pub fn set_judge(&self, judge: Arc<dyn HomeJudge>) {
        *self.judge.lock() = Some(judge);
    }

    /// Passes a peer's offer to the judge.
    ///
    /// # Errors
    /// Fails like [`HomeJudge::meet`].
    pub async fn meet(&self, peer: &ClusterId, offer: Option<&str>) -> Result<Vec<Version>, Error> {
        let Some(judge) = self.judge.lock().clone() else { return Ok(Vec::new()) };
        judge.meet(peer, offer).await
    }
}
