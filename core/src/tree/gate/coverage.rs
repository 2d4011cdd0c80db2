//! [`Coverage`]: the keys for which a tree can tell that they do not exist.

use crate::contract::TreeIdentity;
use crate::contract::stream_keys::is_stream_key;
use crate::error::{Error, ErrorKind};
use crate::record::Interest;

/// The keys of a tree that lacks some.
#[derive(Clone, Debug)]
pub(in crate::tree) struct Coverage {
    interest: Interest,
    /// The part of the interest whose data has arrived, if any. It is smaller until a seed has followed a wider interest.
    complete: Option<Interest>,
}

impl Coverage {
    /// Returns `None` for a tree that has all keys.
    pub(in crate::tree) fn new(interest: Interest, complete: Option<Interest>) -> Option<Self> {
        (!complete.as_ref().is_some_and(Interest::is_all)).then_some(Self { interest, complete })
    }

    fn is_complete(&self, key: &[u8]) -> bool {
        self.complete.as_ref().is_some_and(|complete| complete.contains(key))
    }

    pub(in crate::tree) fn check_key(&self, identity: &TreeIdentity, key: &[u8]) -> Result<(), Error> {
        if is_stream_key(key) || self.is_complete(key) {
            Ok(())
        } else if self.interest.contains(key) {
            Err(awaited(identity))
        } else {
            Err(self.outside(identity))
        }
    }

    /// With the interest `eu/`, the prefixes `eu/de/` and `e` pass, and `us/` does not.
    pub(in crate::tree) fn check_prefix(&self, identity: &TreeIdentity, prefix: &[u8]) -> Result<(), Error> {
        if self.interest.contains(prefix) {
            return self.check_key(identity, prefix);
        }
        let mut stored =
            self.interest.prefixes().iter().filter(|stored| stored.starts_with(prefix)).peekable();
        if stored.peek().is_none() && !is_stream_key(prefix) {
            return Err(self.outside(identity));
        }
        stored.try_for_each(|stored| self.check_key(identity, stored))
    }

    fn outside(&self, TreeIdentity { tree, cluster, .. }: &TreeIdentity) -> Error {
        let message = format!(
            "{cluster} holds only {} of tree {tree}: use a site that holds the other keys, or widen interest",
            self.interest
        );
        Error::new(ErrorKind::Invalid, message)
    }
}

fn awaited(TreeIdentity { tree, cluster, .. }: &TreeIdentity) -> Error {
    let message = format!(
        "the interest of tree {tree} on {cluster} was widened, and the added keys have not arrived yet; try again \
         later, or use another site"
    );
    Error::new(ErrorKind::Unavailable, message)
}
