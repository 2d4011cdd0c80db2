//! [`Streams`]: what a tree keeps in memory of the streams in use. Of those that nobody uses it keeps the last few thousand.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use foldhash::fast::RandomState;
use parking_lot::Mutex;

use super::chain::Chain;
use super::keys::{Part, parse};
use super::metrics::StreamGauges;
use super::position::StreamEpoch;
use super::records::{StreamState, read};
use super::room::Largest;
use super::rules::rule_for;
use crate::contract::stream_keys::is_stream_key;
use crate::error::{Error, ErrorKind};
use crate::id::{ClusterId, Hlc, SeedNumber};
use crate::latest::Latest;
use crate::limits::StreamRule;
use crate::record::{Group, Kind};
use crate::tree::handle::Tree;
use crate::tree::lifecycle::open::TreeConfig;
use crate::tree::store::State;

/// Slots that stay when nobody uses them, at about a KiB each: an append over HTTP uses its stream for a moment only, and to find
/// out which epochs it consists of takes longer than the append.
const KEPT: usize = 4_096;

/// How often something of a stream was applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Moved {
    /// Anything.
    pub(super) writes: u64,
    /// What changes the epochs that it consists of.
    pub(super) epochs: u64,
}

/// When the epochs of a stream were looked at.
pub(super) type Seen = (u64, SeedNumber);

/// A stream in use.
#[derive(Debug)]
pub(super) struct Slot {
    pub(super) path: Arc<str>,
    pub(super) moved: Latest<Moved>,
    /// An epoch is being begun. Held until it is there.
    pub(super) beginning: tokio::sync::Mutex<()>,
    pub(super) chain: Mutex<Option<(Seen, Arc<Chain>)>>,
}

/// The slots of a tree by path.
#[derive(Debug, Default)]
struct Slots {
    by_path: HashMap<Arc<str>, Weak<Slot>, RandomState>,
    /// The last ones that were made, also if nobody uses them now.
    kept: VecDeque<Arc<Slot>>,
}

/// The streams of a tree that are in use, and the peers that get them.
#[derive(Debug)]
pub(in crate::tree) struct Streams {
    slots: Mutex<Slots>,
    /// A tree whose streams nobody uses looks at no record.
    is_used: AtomicBool,
    /// Somebody looks after [`expiring`](Self::expiring).
    is_watched: AtomicBool,
    /// Streams that can expire.
    pub(super) expiring: Mutex<BTreeSet<Arc<str>>>,
    rules: Vec<StreamRule>,
    /// Streams with a rule that have changed.
    pub(super) touched: Mutex<BTreeSet<Arc<str>>>,
    /// Streams of which a fork needs nothing any more. Its home may be another one, and leaves it to theirs to remove the items.
    pub(super) released: Mutex<BTreeSet<Arc<str>>>,
    pub(super) gauges: StreamGauges,
    pub(super) largest: tokio::sync::Mutex<Largest>,
    /// The last reading of the clock before the tree was opened.
    opened: Hlc,
    /// How epochs name this cluster.
    own: u32,
    receivers: Mutex<BTreeSet<ClusterId>>,
    /// The peers that have said what they hold since then: no more of this cluster than is here. And whether they know streams.
    met: Mutex<BTreeMap<ClusterId, bool>>,
}

impl Streams {
    pub(in crate::tree) fn new(config: &TreeConfig, state: &State) -> Self {
        Self {
            slots: Mutex::default(),
            is_used: AtomicBool::new(false),
            is_watched: AtomicBool::new(false),
            expiring: Mutex::default(),
            rules: config.limits.stream_rules.clone(),
            touched: Mutex::default(),
            released: Mutex::default(),
            gauges: config.tree_metrics.streams.of(&config.name, state.stream_bytes()),
            largest: tokio::sync::Mutex::default(),
            opened: config.clock.last(),
            own: StreamEpoch::new(Hlc::ZERO, config.cluster.tag()).site,
            receivers: Mutex::default(),
            met: Mutex::default(),
        }
    }

    /// The slot of a path, which is there at least as long as somebody uses it.
    pub(super) fn slot(&self, path: String) -> Arc<Slot> {
        let mut slots = self.slots.lock();
        self.is_used.store(true, Ordering::Release);
        if let Some(slot) = slots.by_path.get(&*path).and_then(Weak::upgrade) {
            return slot;
        }
        let path: Arc<str> = path.into();
        if slots.by_path.len() == slots.by_path.capacity() {
            slots.by_path.retain(|_, slot| slot.strong_count() > 0);
        }
        if slots.kept.len() == KEPT {
            slots.kept.pop_front();
        }
        let slot = Arc::new(Slot {
            path: path.clone(),
            moved: Latest::new(Moved::default()),
            beginning: tokio::sync::Mutex::default(),
            chain: Mutex::default(),
        });
        slots.by_path.insert(path, Arc::downgrade(&slot));
        slots.kept.push_back(slot.clone());
        slot
    }

    /// Whether nobody has used a stream of the tree before.
    pub(super) fn is_first_use(&self) -> bool {
        !self.is_watched.load(Ordering::Acquire) && !self.is_watched.swap(true, Ordering::AcqRel)
    }

    /// Wakes those who use the streams that a group has changed; `bytes` is what all of them keep now.
    pub(in crate::tree) fn show(&self, group: &Group, bytes: u64) {
        self.gauges.bytes.set(i64::try_from(bytes).unwrap_or(i64::MAX));
        if !self.is_used.load(Ordering::Acquire) {
            return;
        }
        for record in group.blocks().iter().flat_map(|framed| framed.block.records().flatten()) {
            let Some((path, _, rest)) = Some(record.key).filter(|key| is_stream_key(key)).and_then(parse)
            else {
                continue;
            };
            // A deleted stream is there for its forks, or not any more.
            let begins = match rest.split_first() {
                Some((part, [])) if *part == Part::State as u8 => false,
                Some((part, [])) if *part == Part::Record as u8 => true,
                Some((part, _)) if *part == Part::Fork as u8 => {
                    if record.kind == Kind::Delete {
                        self.released.lock().insert(path.into());
                    }
                    true
                }
                _ => continue,
            };
            if rule_for(&self.rules, path).is_some() {
                let mut touched = self.touched.lock();
                if !touched.contains(path) {
                    touched.insert(path.into());
                }
            }
            let Some(slot) = self.slots.lock().by_path.get(path).and_then(Weak::upgrade) else { continue };
            let ends = || read::<StreamState>(path, record.value).is_ok_and(|state| state.deleted);
            let changes = begins || ends();
            slot.moved.modify(|moved| {
                moved.writes += 1;
                moved.epochs += u64::from(changes);
            });
        }
    }

    /// Whether this cluster can go on in an epoch of its own. Behind a restart it may be an older copy, whose next numbers were
    /// given to other items: that shows when the peers say what they hold.
    pub(super) fn goes_on(&self, epoch: StreamEpoch) -> bool {
        epoch.begun > self.opened && epoch.site == self.own || self.has_met_all()
    }

    /// Whether the peers have confirmed that this is the newest copy; without peers nobody can.
    pub(super) fn has_met_all(&self) -> bool {
        let (met, receivers) = (self.met.lock(), self.receivers.lock());
        !receivers.is_empty() && receivers.iter().all(|peer| met.contains_key(peer))
    }

    /// Checks that every peer keeps apart what belongs to streams.
    pub(super) fn check_peers(&self) -> Result<(), Error> {
        let met = self.met.lock();
        for peer in &*self.receivers.lock() {
            let said = match met.get(peer) {
                Some(true) => continue,
                Some(false) => format!("{peer} does not know streams; upgrade it first"),
                None => format!(
                    "{peer} has yet to say that it knows streams; the first stream of a tree needs every peer once"
                ),
            };
            return Err(Error::new(ErrorKind::Conflict, said));
        }
        Ok(())
    }
}

impl Tree {
    /// Declares the peers that this tree is sent to.
    #[doc(hidden)]
    pub fn declare_receivers(&self, receivers: BTreeSet<ClusterId>) {
        *self.0.streams.receivers.lock() = receivers;
    }

    /// Takes note that a peer holds no more of what was written here than is here, and whether it knows streams.
    pub(in crate::tree) fn meet(&self, peer: &ClusterId, knows_streams: bool) {
        self.0.streams.met.lock().insert(peer.clone(), knows_streams);
    }
}
