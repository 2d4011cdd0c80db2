//! [`find_circle`]: detects parts that cannot arrive because they are stuck behind each other on full links.
//!
//! Suppose that `x` and `y` write the batches `p` and `q` at the same time, both to the trees `a` and `b`. One relay
//! sends `a` and has `p` first. Another relay sends `b` and has `q` first. If each relay has more than a buffer of writes
//! between the two batches, then `a` holds `p` and has no room for `q`, while `b` holds `q` and has no room for `p`. A
//! link cannot skip ahead, so one tree has to apply its parts alone. It is partially seeded until the other catches up.

use std::collections::BTreeSet;

use tidewire_core::id::{OriginTag, TreeTag};
use tokio::time::Instant;

use super::board::Members;
use super::member::Member;

/// The writes of one origin in one tree.
type Node = (TreeTag, OriginTag);

/// If the writes of `origin` in `partner` cannot advance before those in `own` do, returns the number of bytes that block
/// the links in that circle. While the circle lasts, the number stays the same.
pub(super) fn find_circle(
    members: &Members,
    own: TreeTag,
    partner: TreeTag,
    origin: OriginTag,
) -> Option<u64> {
    // The flag says whether the path to a node includes a blocked link. Parts that await each other are no circle.
    let (mut seen, mut next) = (BTreeSet::<(Node, bool)>::new(), vec![((partner, origin), false)]);
    let mut bytes = 0;
    while let Some((node, is_blocked)) = next.pop() {
        let (tree, writer) = node;
        let Some(member) = members.get(&tree) else { continue };
        if !seen.insert((node, is_blocked)) {
            continue;
        }
        let view = member.applier.view();
        match view.waiting.iter().find(|waiting| waiting.origin == writer) {
            Some(waiting) if waiting.partners.is_empty() => next.push(((tree, waiting.on), is_blocked)),
            Some(waiting) => {
                next.extend(waiting.partners.iter().map(|name| ((name.tag(), writer), is_blocked)))
            }
            None => {
                let blocking = blocking_bytes(member, writer);
                bytes += blocking;
                let blocked = view.waiting.iter().filter(|_| blocking > 0);
                next.extend(blocked.map(|waiting| ((tree, waiting.origin), true)));
            }
        }
    }
    seen.contains(&((own, origin), true)).then_some(bytes)
}

/// Returns the buffered bytes of the relays that could deliver more writes of `origin` if they had room.
fn blocking_bytes(member: &Member, origin: OriginTag) -> u64 {
    let (applier, now) = (&member.applier, Instant::now());
    let (here, (used, limit)) = (applier.target().progress().watermarks, applier.buffered());
    // A link without room is not read, so its latest announcement may be outdated.
    let is_full = used >= limit / 2;
    let relays: Vec<_> = {
        let gaps = applier.gaps();
        let relays = gaps.sources().filter(|(peer, source)| {
            let forwarded = &source.terms.forwarded;
            let carries = forwarded.contains(&origin) || peer.tag() == origin && !forwarded.is_empty();
            carries && source.is_connected(now) && (is_full || source.is_ahead(origin, &here))
        });
        relays.map(|(peer, _)| peer.clone()).collect()
    };
    relays.iter().map(|peer| applier.queued(peer)).sum()
}
