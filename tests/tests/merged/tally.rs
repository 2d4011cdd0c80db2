//! [`Tally`]: random writes to merged values, and a record from which their correct contents follow.
//!
//! Each addition to a key has its own *slot*. In a collection, the slot is the name of the element. In a counter, slot
//! `n` is an increment by 3 to the power of `n`. Every value therefore shows exactly which additions it contains, and an
//! increment that was counted twice appears as the ternary digit 2.
//!
//! Most writes are transactions that also set a marker key. The marker shows afterwards whether a write with an unknown
//! outcome happened, and the transaction notes which slots a removal saw. The other writes use the tree's own methods.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_cluster::{ClusterId, Error, ErrorDetail, Tree, Version};
use tidewire_core::random::Random;

use super::edits::{Contents, Edit, contents, decide};
use super::pick;

/// The number of slots of a key. Twice the sum of all their increments still fits in an `i64`.
const SLOTS: u32 = 39;

/// A set of slots, one bit for each.
type Slots = u64;

/// The kinds of values, each of which has its own keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Shape {
    Counter,
    /// A map with one field, which is incremented.
    CountedField,
    Set,
    Map,
    SortedSet,
    List,
}

impl Shape {
    const ALL: [Self; 6] =
        [Self::Counter, Self::CountedField, Self::Set, Self::Map, Self::SortedSet, Self::List];

    /// Counters have the most rules, so they are chosen most often.
    fn random(random: &Random) -> Self {
        Self::ALL.get(pick(random, Self::ALL.len() + 3)).copied().unwrap_or(Self::Counter)
    }

    fn addition(self, slot: u32, padding: usize) -> Edit {
        match self {
            Self::Counter => Edit::Increment(3_i64.pow(slot)),
            Self::CountedField => Edit::IncrementField("sum".to_owned(), 3_i64.pow(slot)),
            Self::Set => Edit::Add(slot.to_string()),
            Self::Map => Edit::SetField(slot.to_string(), format!("{slot}{}", " ".repeat(padding))),
            Self::SortedSet => Edit::SetScore(slot.to_string(), f64::from(slot % 5)),
            Self::List => Edit::Push { value: slot.to_string(), at_front: slot.is_multiple_of(3) },
        }
    }

    /// Returns a removal of one of the elements in `found`, and the slots that it removes.
    fn partial_removal(self, found: &Contents, random: &Random) -> Option<(Edit, Slots)> {
        let at_front = random.chance(0.5);
        let index = match self {
            Self::Counter => return None,
            Self::List if at_front => 0,
            Self::List => found.len().checked_sub(1)?,
            _ => pick(random, found.len().max(1)),
        };
        let element = found.get(index)?;
        let edit = match self {
            Self::List => Edit::Pop { at_front },
            _ => Edit::Remove(element.0.clone()),
        };
        Some((edit, self.slots(std::slice::from_ref(element)).ok()?))
    }

    /// Returns the slots in a value, or an error if no choice of additions results in that value.
    fn slots(self, found: &[(String, String)]) -> Result<Slots, String> {
        let mut slots: Slots = 0;
        for (name, value) in found {
            let slot = |text: &str| text.parse::<u32>().ok().filter(|slot| *slot < SLOTS);
            let more = match self {
                Self::Counter | Self::CountedField => value.parse().ok().and_then(ternary_ones),
                Self::Set => slot(name).map(bit),
                Self::Map => slot(name).filter(|_| value.trim_end() == name).map(bit),
                Self::SortedSet => slot(name).filter(|slot| *value == (slot % 5).to_string()).map(bit),
                Self::List => slot(value).map(bit),
            };
            let more = more.filter(|more| more & slots == 0);
            slots |= more.ok_or_else(|| format!("{name:?} = {value:.40} is not a sum of distinct writes"))?;
        }
        Ok(slots)
    }
}

fn bit(slot: u32) -> Slots {
    1 << slot
}

/// Returns the places of the digit 1 in a ternary number, or `None` if it has a digit 2.
fn ternary_ones(number: u64) -> Option<Slots> {
    let mut digits = (0..=SLOTS).map(|place| (place, number / 3_u64.pow(place) % 3));
    digits.try_fold(0_u64, |ones, (place, digit)| (digit < 2).then_some(ones | (digit << place)))
}

fn list(slots: Slots) -> Vec<u32> {
    (0..=SLOTS).filter(|slot| slots & bit(*slot) != 0).collect()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// The write is in progress, or has failed with an unknown outcome.
    Unknown,
    Acknowledged,
    Refused,
}

#[derive(Debug)]
struct Write {
    site: ClusterId,
    marker: Option<String>,
    outcome: Outcome,
    adds: Slots,
    /// The slots that the write removes if it happens.
    removes: Slots,
    /// The slots that it may remove. Outside a transaction, more can arrive between the read and the removal.
    may_remove: Slots,
}

/// What one site has shown of a key so far.
#[derive(Clone, Copy, Default)]
struct Shown {
    ever: Slots,
    now: Slots,
}

struct KeyHistory {
    shape: Shape,
    used_slots: u32,
    writes: Vec<Write>,
    shown: BTreeMap<ClusterId, Shown>,
}

impl KeyHistory {
    fn union(&self, slots: impl Fn(&Write) -> Slots, includes: impl Fn(&Write) -> bool) -> Slots {
        self.writes.iter().filter(|write| includes(write)).fold(0, |all, write| all | slots(write))
    }

    /// Describes the writes that concern any of `slots`.
    fn describe(&self, slots: Slots) -> String {
        let mut text = format!("slots {:?}", list(slots));
        for write in self.writes.iter().filter(|write| (write.adds | write.may_remove) & slots != 0) {
            let Write { site, marker, outcome, .. } = write;
            let (adds, removes) = (list(write.adds), list(write.removes));
            _ = write!(text, "\n    {site} adds {adds:?}, removes {removes:?}: {outcome:?}, {marker:?}");
        }
        text
    }
}

#[derive(Default)]
struct History {
    prefix: String,
    keys: BTreeMap<String, KeyHistory>,
    /// The key of each shape that still has free slots.
    current: BTreeMap<Shape, String>,
    markers: u64,
}

/// The writes to the merged values under one prefix. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct Tally(Arc<Mutex<History>>);

/// How a random write is made.
#[derive(Clone, Copy, Default)]
pub(crate) struct WriteOptions {
    /// Whether it uses the tree's own methods, which set no marker, instead of a transaction.
    pub(crate) is_direct: bool,
    /// The number of spaces after the value of a map's field.
    pub(crate) padding: usize,
}

impl Tally {
    pub(crate) fn new(prefix: &str) -> Self {
        Self(Arc::new(Mutex::new(History { prefix: prefix.to_owned(), ..History::default() })))
    }

    /// Makes one random write. If it has a marker and is acknowledged, returns the marker and its version.
    pub(crate) async fn write(
        &self,
        tree: &Tree,
        random: Random,
        options: WriteOptions,
    ) -> Option<(String, Version)> {
        let (shape, is_removal) = (Shape::random(&random), random.chance(0.2));
        let (key, index, marker, slot) = self.begin(tree, shape, is_removal, options.is_direct);
        let addition = slot.map(|slot| shape.addition(slot, options.padding));
        let (tally, chosen_key, is_direct) = (self.clone(), key.clone(), options.is_direct);
        let choose = move |found: &Contents| {
            addition.clone().unwrap_or_else(|| {
                let partial =
                    shape.partial_removal(found, &random).filter(|_| !is_direct && random.chance(0.7));
                let (edit, removes) = partial.unwrap_or_else(|| {
                    let edit = match random.below(3) {
                        0 if shape == Shape::Counter => Edit::Put("0".to_owned()),
                        1 if is_direct => Edit::DeleteRange,
                        _ => Edit::Delete,
                    };
                    // A value that cannot be decoded fails the next check.
                    (edit, shape.slots(found).unwrap_or(0))
                });
                let mut history = tally.0.lock();
                let write = &mut history.keys.get_mut(&chosen_key).expect("it was begun").writes[index];
                (write.removes, write.may_remove) = (removes, if is_direct { Slots::MAX } else { removes });
                edit
            })
        };
        let result = match &marker {
            Some(marker) => decide(tree, &key, marker, choose).await.map(Some),
            None => choose(&contents(tree, &key)).apply(tree, &key).await.map(|()| None),
        };
        self.finish(&key, index, result.as_ref().err());
        marker.zip(result.ok()?)
    }

    /// Records a new write. Returns its key, its index among the key's writes, its marker, and the slot that it adds.
    fn begin(
        &self,
        tree: &Tree,
        shape: Shape,
        is_removal: bool,
        is_direct: bool,
    ) -> (String, usize, Option<String>, Option<u32>) {
        let History { prefix, keys, current, markers } = &mut *self.0.lock();
        let key =
            current.entry(shape).or_insert_with(|| format!("{prefix}{shape:?}-{}.", keys.len())).clone();
        let empty = KeyHistory { shape, used_slots: 0, writes: Vec::new(), shown: BTreeMap::new() };
        let history = keys.entry(key.clone()).or_insert(empty);
        let slot = (!is_removal).then_some(history.used_slots);
        history.used_slots += u32::from(!is_removal);
        if history.used_slots == SLOTS {
            current.remove(&shape);
        }
        *markers += 1;
        let marker = (!is_direct).then(|| format!("{prefix}marker/{markers}"));
        history.writes.push(Write {
            site: tree.identity().cluster.clone(),
            marker: marker.clone(),
            outcome: Outcome::Unknown,
            adds: slot.map_or(0, bit),
            removes: 0,
            may_remove: 0,
        });
        (key, history.writes.len() - 1, marker, slot)
    }

    fn finish(&self, key: &str, index: usize, error: Option<&Error>) {
        let mut all = self.0.lock();
        let history = all.keys.get_mut(key).expect("it was begun");
        let write = &mut history.writes[index];
        // A removal cannot have seen additions that begin after it has ended.
        write.may_remove &= bit(history.used_slots) - 1;
        write.outcome = match error {
            None => Outcome::Acknowledged,
            Some(error) if error.detail() == Some(ErrorDetail::OutcomeUnknown) => Outcome::Unknown,
            Some(_) => Outcome::Refused,
        };
    }

    /// Returns the number of acknowledged additions and of acknowledged removals.
    pub(crate) fn acknowledged(&self) -> (usize, usize) {
        let history = self.0.lock();
        let writes = history.keys.values().flat_map(|key| &key.writes);
        let (additions, removals): (Vec<_>, Vec<_>) =
            writes.filter(|write| write.outcome == Outcome::Acknowledged).partition(|write| write.adds != 0);
        (additions.len(), removals.len())
    }

    /// Checks that each value on a site consists of distinct additions that may have happened.
    pub(crate) fn check_plausible(&self, tree: &Tree) -> Vec<String> {
        let mut problems = Vec::new();
        for (key, history) in &self.0.lock().keys {
            let possible = history.union(|write| write.adds, |write| write.outcome != Outcome::Refused);
            let problem = match history.shape.slots(&contents(tree, key)) {
                Ok(found) if found & !possible == 0 => continue,
                Ok(found) => {
                    format!("has additions that did not happen: {}", history.describe(found & !possible))
                }
                Err(problem) => problem,
            };
            problems.push(format!("{key} on {}: {problem}", tree.identity().cluster));
        }
        problems
    }

    /// Checks a site while writes and faults continue. It must show its own writes, lose an addition only to a removal
    /// that saw it, and never show a removed addition again.
    pub(crate) fn check_progress(&self, tree: &Tree) -> Vec<String> {
        let (site, mut problems) = (&tree.identity().cluster, self.check_plausible(tree));
        for (key, history) in &mut self.0.lock().keys {
            let Ok(found) = history.shape.slots(&contents(tree, key)) else { continue };
            let before = history.shown.get(site).copied().unwrap_or_default();
            let is_own = |write: &Write| write.site == *site && write.outcome == Outcome::Acknowledged;
            let removable =
                history.union(|write| write.may_remove, |write| write.outcome != Outcome::Refused);
            let had = before.ever | history.union(|write| write.adds, is_own);
            let removed = (before.ever & !before.now) | history.union(|write| write.removes, is_own);
            for (slots, what) in [(had & !removable & !found, "has lost"), (removed & found, "shows removed")]
            {
                if slots != 0 {
                    problems.push(format!("{key} on {site} {what} {}", history.describe(slots)));
                }
            }
            history.shown.insert(site.clone(), Shown { ever: before.ever | found, now: found });
        }
        problems
    }

    /// Checks a site that has all writes: each value is what the additions that happened leave after the removals.
    ///
    /// With `may_lose_writes`, a write whose marker is missing counts as lost with a disk, even if it was acknowledged.
    pub(crate) fn check_result(&self, tree: &Tree, may_lose_writes: bool) -> Vec<String> {
        let (site, mut problems) = (&tree.identity().cluster, self.check_plausible(tree));
        let happened = |write: &Write| match (&write.marker, write.outcome) {
            (Some(marker), _) => Some(tree.get(marker).is_some()),
            (None, Outcome::Unknown) => None,
            (None, outcome) => Some(outcome == Outcome::Acknowledged),
        };
        let (certain, possible) =
            (|write: &Write| happened(write) == Some(true), |write: &Write| happened(write) != Some(false));
        for (key, history) in &self.0.lock().keys {
            let contradicts_its_answer = |write: &&Write| match write.outcome {
                Outcome::Acknowledged => !certain(write) && !may_lose_writes,
                Outcome::Refused => certain(write),
                Outcome::Unknown => false,
            };
            for write in history.writes.iter().filter(contradicts_its_answer) {
                problems.push(format!("{key} on {site}: the marker contradicts the answer to {write:?}"));
            }
            let Ok(found) = history.shape.slots(&contents(tree, key)) else { continue };
            let required = history.union(|write| write.adds, certain)
                & !history.union(|write| write.may_remove, possible);
            let allowed =
                history.union(|write| write.adds, possible) & !history.union(|write| write.removes, certain);
            for (slots, what) in [(required & !found, "lacks"), (found & !allowed, "must not have")] {
                if slots != 0 {
                    problems.push(format!("{key} on {site} {what} {}", history.describe(slots)));
                }
            }
        }
        problems
    }

    /// Returns the contents of all keys, including the order of their elements.
    pub(crate) fn values(&self, tree: &Tree) -> BTreeMap<String, Contents> {
        self.0.lock().keys.keys().map(|key| (key.clone(), contents(tree, key))).collect()
    }
}

/// Fails if a check has found problems, and shows the first few.
pub(crate) fn demand_none(seed: u64, problems: &[String]) {
    let first = &problems[..problems.len().min(4)];
    assert!(problems.is_empty(), "seed {seed}: {} problems:\n{}", problems.len(), first.join("\n"));
}
