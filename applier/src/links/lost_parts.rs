//! Drops a held part of a batch across trees when its origin has restarted, because the other part may be gone.
//!
//! A site that was restored from a backup accepts no writes while a peer has received newer ones from it and not applied
//! them. If the peer holds one part of a batch whose other part was lost with the disk, both would wait forever. Held
//! parts are not acknowledged, so dropping them is safe: any site that still has the batch sends it again.

use tokio::time::Instant;

use crate::admission::gate::Waiting;
use crate::apply::applier::Applier;
use crate::links::port::Ending;
use crate::links::server::ServerInner;
use crate::protocol::hello::Caller;

impl ServerInner {
    /// Drops the caller's waiting writes if they start with a part from before its current run, and a partner tree has
    /// received nothing that could complete it. Call it before the Welcome.
    pub(super) async fn drop_lost_parts(&self, applier: &Applier, caller: &Caller) {
        let origin = caller.peer.tag();
        let started = {
            let (mut boots, current) = (applier.0.boots.lock(), (caller.boot, Instant::now()));
            let known = boots.entry(origin).or_insert(current);
            if known.0 != caller.boot {
                *known = current;
            }
            known.1
        };
        {
            let (view, state) = (applier.view(), self.state.lock());
            let has_nothing = |partner: &Applier| !partner.view().received.contains_key(&origin);
            let is_lost = |waiting: &Waiting| {
                let mut partners = waiting.partners.iter().filter_map(|tree| state.trees.get(tree));
                waiting.origin == origin && waiting.since <= started && partners.any(has_nothing)
            };
            if !view.waiting.iter().any(is_lost) {
                return;
            }
            // Relays have to send the origin's writes again too.
            let others = state.peers.iter().filter(|(name, _)| **name != caller.peer);
            for slot in others.filter_map(|(_, peer)| peer.slots.get(&caller.tree)) {
                if slot.carried().contains(&origin) {
                    slot.end(Ending::Goodbye("the waiting writes of a restarted origin were dropped"));
                }
            }
        }
        tracing::info!(tree = %caller.tree, origin = %caller.peer,
            "dropping a held part of a batch because its origin has restarted");
        tokio::select! { biased;
            () = self.stop.cancelled() => {}
            () = applier.forget(vec![origin]) => {}
        }
    }
}
