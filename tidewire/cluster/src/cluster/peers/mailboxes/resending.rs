//! Resends bundles to a mailbox peer.

use futures::future::BoxFuture;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_mailbox::MailboxSender;

use crate::cluster::peers::links::Links;

impl Links {
    #[inline(never)]
    pub(in crate::cluster) fn resend_bundles<'a>(
        &'a self,
        peer: &'a str,
        tree: Option<&'a str>,
        from: u64,
    ) -> BoxFuture<'a, Result<String, Error>> {
        Box::pin(async move {
            let id = ClusterId::new(peer)?;
            let _one = self.changing.lock().await;
            self.demand_peer(&id)?;
            if !self.is_mailbox_peer(&id) {
                let message =
                    format!("peer {id} has no mailbox; a connected peer fetches missing writes by itself");
                return Err(Error::new(ErrorKind::Invalid, message));
            }
            let note = self.note(&id);
            if note.paused || note.sealed {
                let message =
                    format!("peer {id} is paused or sealed; run `tidewire peers resume {id}` first");
                return Err(Error::new(ErrorKind::Conflict, message));
            }
            if tree.is_none() {
                self.trees.check_no_tree_is_skipped("tell which tree to resend")?;
            }
            let senders: Vec<(TreeName, MailboxSender)> = {
                let state = self.mailboxes.state.lock();
                let of_peer = state.senders.iter().filter(|((to, _), _)| *to == id);
                let chosen = of_peer.filter(|((_, name), _)| tree.is_none_or(|tree| tree == name.as_str()));
                chosen.map(|((_, name), sender)| (name.clone(), sender.clone())).collect()
            };
            match senders.as_slice() {
                [(name, sender)] => sender.resend(from).await.map(|()| name.to_string()),
                [] => {
                    let what =
                        tree.map_or_else(|| "no tree is".to_owned(), |tree| format!("tree {tree} is not"));
                    Err(Error::new(
                        ErrorKind::NotFound,
                        format!("{what} sent to {id}; run this command on the sending site"),
                    ))
                }
                several => {
                    let names: Vec<&str> = several.iter().map(|(name, _)| name.as_str()).collect();
                    let message = format!(
                        "{id} receives several trees ({}), and each numbers its own bundles; choose one with --tree",
                        names.join(", ")
                    );
                    Err(Error::new(ErrorKind::Invalid, message))
                }
            }
        })
    }
}
