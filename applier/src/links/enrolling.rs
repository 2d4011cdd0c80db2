//! Makes the origins that a caller brings known to the tree, before its session begins.

use std::collections::BTreeMap;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, Incarnation, OriginTag};
use tidewire_core::transport::wire;

use crate::apply::applier::Applier;
use crate::links::server::ServerInner;
use crate::protocol::hello::Caller;
use crate::protocol::refusal::{Refusal, RefusalKind};

/// Returns which origins the link carries, the caller's own included, and which it cannot.
///
/// # Errors
/// When the caller's own log is known otherwise, or the log here cannot be written. A link that went on without an origin
/// for that reason would let the relay forget writes that can be taken a moment later.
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
                // Its series exist from here on.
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

/// Makes a forwarded origin known. What may not come is not enrolled, because that fixes the incarnation of its log for ever.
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
