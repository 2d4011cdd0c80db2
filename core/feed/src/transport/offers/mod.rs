//! Reversed links, for a site that can dial its peer but cannot be dialled, such as a shop behind NAT and its hub.
//!
//! ```text
//! shop                                     hub
//!   dials, and sends an offer       ->     checks the shop's identity
//!                                   <-     Welcome, and parks the link
//!                                   <-     Hello, once something on the hub dials the shop
//!   serves the link as if it had
//!   accepted it, and offers another
//! ```
//!
//! From the hub's first frame on, the link is an ordinary one on which the hub is the caller. An offer therefore grants
//! nothing, and neither transports nor sessions know of it.
//!
//! The offer carries the shop's report, and the Welcome the hub's message. A side whose part changes causes a new offer,
//! so neither needs a link or a timer of its own.

mod offering;
mod parking;
mod reversed;
#[cfg(test)]
mod tests;

pub use self::offering::{OfferError, await_use, offer};
pub use self::parking::{HeardOffer, OfferedLinks};
use super::wire::{Frame, frame::Body};

/// The `bits` of a comparison request that offers its link. Older releases refuse it as malformed.
pub const OFFER_BITS: u32 = u32::MAX - 1;
/// The capability in the `Welcome` that accepts an offer.
const ACCEPTED: &str = "offer";

/// Returns whether a frame offers its link.
pub fn is_offer(frame: &Frame) -> bool {
    matches!(&frame.body, Some(Body::DigestRequest(request)) if request.bits == OFFER_BITS)
}
