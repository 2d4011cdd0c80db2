//! Registers a caller's origins with the tree before the session starts.

use std::collections::BTreeMap;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, Incarnation, OriginTag};
use tidewire_core::transport::wire;

use crate::apply::applier::Applier;
use crate::links::server::ServerInner;
use crate::protocol::hello::Caller;
use crate::protocol::refusal::{Refusal, RefusalKind};

/// Returns the origins that the link will carry, including the caller itself, and the origins that are refused.
///
/// # Errors
/// Fails if the tree knows another incarnation of the caller's log, or if the local log cannot be written. Skipping an
/// origin in the second case would let the relay trim writes that could be accepted a moment later.
pub(super) async fn enroll(
    caller: &Caller,
    applier: &Applier,
    server: &ServerInner,
) -> Result<(BTreeMap<OriginTag, (ClusterId, Incarnation)>, Vec<wire::OriginRefusal>), Refusal> {
    applier.target().enroll(&caller.peer, caller.incarnation).await.map_err(|error| not_enrolled(&error))?;
    let mut origins = BTreeMap::from([(caller.peer.tag(), (caller.peer.clone(), caller.incarnation))]);
    let mut refused = Vec::new();
    for (name, incarnation) in &caller.forwarded {
        match enroll_origin(caller, name, *incarnation, applier, server).await {
            Ok(()) => {
                // Create the origin's metric series.
                applier.metrics(name);
                origins.insert(name.tag(), (name.clone(), *incarnation));
            }
            Err(refusal) if refusal.kind == RefusalKind::Unavailable => return Err(refusal),
            Err(refusal) => {
                let (kind, detail) = (refusal.kind.name().to_owned(), refusal.detail);
                refused.push(wire::OriginRefusal { origin: name.tag().get(), kind, detail });
            }
        }
    }
    Ok((origins, refused))
}

/// Registers a forwarded origin. Rights are checked first, because registering permanently fixes the incarnation of the
/// origin's log.
async fn enroll_origin(
    caller: &Caller,
    origin: &ClusterId,
    incarnation: Incarnation,
    applier: &Applier,
    server: &ServerInner,
) -> Result<(), Refusal> {
    server.may_bring(caller, origin)?;
    let enrolled = applier.target().enroll(origin, incarnation).await;
    enrolled.map_err(|error| not_enrolled(&error))?;
    applier.left_out().refusal(origin, applier.target()).map_or(Ok(()), Err)
}

fn not_enrolled(error: &Error) -> Refusal {
    let known_otherwise = error.kind() == ErrorKind::Conflict;
    let kind = if known_otherwise { RefusalKind::Incarnation } else { RefusalKind::Unavailable };
    Refusal::new(kind, error.to_string())
}
