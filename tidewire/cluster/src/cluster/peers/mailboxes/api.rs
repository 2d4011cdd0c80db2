//! The [`Cluster`] method that resends bundles to a mailbox peer.

use futures::future::BoxFuture;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_mailbox::MailboxSender;

use crate::cluster::handle::Cluster;

impl Cluster {
    /// Sends a mailbox peer everything from the bundle `from` onwards again. Returns the name of the tree.
    ///
    /// Use this if the peer has no way back and reports a missing or damaged bundle. Each tree numbers its own bundles,
    /// so `tree` is required if the peer receives several. The contents are written under new numbers. If the log no
    /// longer contains them, or if `from` is 0, the peer gets a seed.
    ///
    /// # Errors
    /// - `NotFound` if there is no such peer, or the tree is not sent to it.
    /// - `Invalid` if the peer has no mailbox, `tree` is required, or no bundle has that number yet.
    /// - `Conflict` if the peer is paused or sealed.
    /// - `Corrupt` if no tree is given and one is damaged.
    pub async fn resend_bundles(&self, peer: &str, tree: Option<&str>, from: u64) -> Result<String, Error> {
        self.resend_bundles_boxed(peer, tree, from).await
    }

    #[inline(never)]
    fn resend_bundles_boxed<'a>(
        &'a self,
        peer: &'a str,
        tree: Option<&'a str>,
        from: u64,
    ) -> BoxFuture<'a, Result<String, Error>> {
        Box::pin(async move {
            let (id, links) = (ClusterId::new(peer)?, &self.0.links);
            let _one = links.changing.lock().await;
            links.demand_peer(&id)?;
            if !links.is_mailbox_peer(&id) {
                let message =
                    format!("peer {id} has no mailbox; a connected peer fetches missing writes by itself");
                return Err(Error::new(ErrorKind::Invalid, message));
            }
            let note = links.note(&id);
            if note.paused || note.sealed {
                let message =
                    format!("peer {id} is paused or sealed; run `tidewire peers resume {id}` first");
                return Err(Error::new(ErrorKind::Conflict, message));
            }
            if tree.is_none() {
                self.0.trees.check_no_tree_is_skipped("tell which tree to resend")?;
            }
            let senders: Vec<(TreeName, MailboxSender)> = {
                let state = links.mailboxes.state.lock();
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
