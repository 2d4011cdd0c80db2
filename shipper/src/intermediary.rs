//! [`Intermediary`]: a component that accepts a shipper's pages on behalf of the peer, such as a mailbox.

use async_trait::async_trait;

use crate::status::ShipperStatus;

/// Acknowledges pages before the peer has them, and therefore knows better than the shipper how far the peer is.
#[async_trait]
pub trait Intermediary: Send + Sync + 'static {
    /// Adds what has been acknowledged but has not reached the peer yet.
    fn amend(&self, status: &mut ShipperStatus);

    /// Acknowledges pages as soon as possible from now on, because the shipper is draining.
    fn hurry(&self);

    /// Stores what the shipper has sent, and stops. It is called after the shipper has stopped, and is idempotent.
    async fn stop(&self);
}
