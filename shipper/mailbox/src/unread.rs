//! [`UnreadMail`]: finds the bundles in an inbox that no receiver reads.

use tidewire_core::causal::Watermarks;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::meta::keys;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tasks::Tasks;

use crate::format::{BundleHeader, Envelope};
use crate::mailbox::{Channel, MessageId};
use crate::marks::{lacking, only};
use crate::offload::offload;
use crate::peer::MailboxPeer;
use crate::receiver::StoredReceiver;
use crate::stored;

/// The number of bundles of each tree that one search reads.
const READS_PER_SEARCH: usize = 64;

/// What a site does with a peer's bundles of one tree.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum TreeReading {
    /// A receiver reads them.
    Received,
    /// The site has the tree with these watermarks, but does not receive it from the peer.
    NotReceived(Watermarks),
    /// The site does not have the tree.
    Missing,
}

/// Searches the inbox of one peer. It remembers the bundles that have no new writes, so that each is read once.
#[derive(Debug, Default)]
pub struct UnreadMail {
    resume_at: SmallMap<TreeName, MessageId>,
    unlisted: Option<String>,
}

impl UnreadMail {
    /// Returns why the inbox refused to name its channels in the last search.
    pub fn unlisted(&self) -> Option<&str> {
        self.unlisted.as_deref()
    }

    /// Returns the trees that no receiver reads, but that have an authentic bundle with writes that the site `me` lacks.
    /// If the inbox refuses to name its channels, only `own_trees` are searched.
    ///
    /// # Errors
    /// Fails if the inbox or the metadata store cannot be read.
    pub async fn search(
        &mut self,
        tasks: &Tasks,
        peer: &MailboxPeer,
        me: &ClusterId,
        own_trees: &[TreeName],
        reading: &(dyn Fn(&TreeName) -> TreeReading + Sync),
    ) -> Result<Vec<TreeName>, Error> {
        let Some(inbox) = &peer.inbox else { return Ok(Vec::new()) };
        self.unlisted = None;
        let channels = match inbox.channels().await {
            Err(error) if error.kind() == ErrorKind::Refused => {
                self.unlisted = Some(error.to_string());
                own_trees.iter().map(Channel::bundles).collect()
            }
            listed => listed?,
        };
        let mut unread = Vec::new();
        for channel in channels {
            let Some(tree) = channel.tree_of_bundles() else { continue };
            let held = match reading(&tree) {
                TreeReading::Received => continue,
                TreeReading::NotReceived(marks) => Some(marks),
                TreeReading::Missing => None,
            };
            if self.has_new_writes(tasks, peer, me, &tree, held.as_ref()).await? {
                unread.push(tree);
            }
        }
        unread.sort_unstable();
        Ok(unread)
    }

    async fn has_new_writes(
        &mut self,
        tasks: &Tasks,
        peer: &MailboxPeer,
        me: &ClusterId,
        tree: &TreeName,
        held: Option<&Watermarks>,
    ) -> Result<bool, Error> {
        let Some(inbox) = &peer.inbox else { return Ok(false) };
        let key = keys::MAILBOX_RECEIVER.of_pair(tree, &peer.peer);
        let settled = stored::load::<StoredReceiver>(peer.meta.as_ref(), &key).await?.last_settled();
        let start = self.resume_at.get(tree).copied().unwrap_or_default().max(settled.next());
        let (from, to, channel) = (peer.peer.clone(), me.clone(), Channel::bundles(tree));
        let envelope = Envelope { from, to, channel, secret: peer.secret.clone(), noun: "bundle" };
        for id in inbox.list(&envelope.channel, start, READS_PER_SEARCH).await? {
            let Some(message) = inbox.get(&envelope.channel, id).await? else { continue };
            let (envelope, size) = (envelope.clone(), message.len());
            // A damaged bundle is read again by the next search, because it may still be being copied.
            let Ok((header, _)) =
                offload(tasks, size, move || envelope.open::<BundleHeader>(id, message)).await?
            else {
                continue;
            };
            let (before, after) = header.span();
            let missing = match held {
                // Forwarded writes may still be on their way from their origins.
                Some(held) => lacking(held, &only(&after, |origin| origin == peer.peer.tag())),
                None if settled == MessageId::MIN => lacking(&Watermarks::default(), &after),
                // The tree was closed or deleted here, so its earlier writes are not missed.
                None => lacking(&before, &after),
            };
            if missing > 0 {
                return Ok(true);
            }
            self.resume_at.insert(tree.clone(), id.next());
        }
        Ok(false)
    }
}
