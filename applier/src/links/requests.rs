//! Decides whether a peer may compare a tree or forward an append to it. These requests use links of their own, which a
//! pause, a seal or a change of rights does not close. The rules are therefore checked for every request.

use tidewire_core::record::Interest;
use tidewire_core::tree::Tree;

use super::server::ServerInner;
use crate::protocol::hello::Caller;
use crate::protocol::refusal::{Refusal, RefusalKind};

impl ServerInner {
    /// Returns the tree that an authenticated caller names, if the caller may read the keys of its interest now.
    pub(super) fn tree_to_read(&self, caller: &Caller) -> Result<Tree, Refusal> {
        self.tree_with_keys(caller, &caller.interest)
    }

    fn tree_with_keys(&self, caller: &Caller, keys: &Interest) -> Result<Tree, Refusal> {
        self.check_active(caller)?;
        let not_permitted = |detail: String| Refusal::new(RefusalKind::NotPermitted, detail);
        let find = self.readable.lock().clone();
        let find =
            find.ok_or_else(|| not_permitted("the receiver does not serve requests of peers".to_owned()))?;
        find(&caller.peer, &caller.tree, keys).map_err(|error| not_permitted(error.to_string()))
    }

    /// Returns the tree that an authenticated caller names, if the caller may append to its streams now.
    pub(super) fn tree_to_append_to(&self, caller: &Caller) -> Result<Tree, Refusal> {
        // Streams and consumers are under no prefix, and the replies reveal their contents.
        let found = self.tree_with_keys(caller, &Interest::all())?;
        let (me, peer, tree, state) = (&self.config.cluster, &caller.peer, &caller.tree, self.state.lock());
        state.rights.check(me, peer, peer, tree)?;
        if !state.peers.get(peer).is_some_and(|entry| entry.may_ship(tree)) {
            let detail = format!(
                "{me} accepts no writes to tree {tree} from {peer}; check `receive` and `trees` of that peer there"
            );
            return Err(Refusal::new(RefusalKind::NotPermitted, detail));
        }
        Ok(found)
    }

    /// Checks that the caller is still a peer, and is neither sealed nor paused.
    fn check_active(&self, caller: &Caller) -> Result<(), Refusal> {
        let (me, peer, state) = (&self.config.cluster, &caller.peer, self.state.lock());
        state.check_not_sealed(peer, me)?;
        match state.peers.get(peer) {
            None => {
                Err(Refusal::new(RefusalKind::UnknownPeer, format!("{peer} is no longer a peer of {me}")))
            }
            Some(entry) if entry.paused => {
                let detail = format!(
                    "{me} has paused its links with {peer}; run `tidewire peers resume {peer}` there"
                );
                Err(Refusal::new(RefusalKind::Paused, detail))
            }
            Some(_) => Ok(()),
        }
    }
}
