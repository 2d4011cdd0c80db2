//! [`History`]: the commands that all sites have run on one key, and the promises about what a site then shows.
//!
//! Each put and each increment uses a bit of its own, so a value shows which writes it contains. A set is the bits of
//! its members.

use tidewire_cluster::{Error, Expiry, Transaction, ValueType, Version};

/// A command of Redis. Times to live are in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Command {
    Set(Option<u64>),
    Del,
    Incr,
    Sadd(u8),
    Srem(u8),
    /// `PERSIST` if there is no time.
    Expire(Option<u64>),
}

/// A key as a client sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Shown {
    bits: u64,
    is_set: bool,
    deadline_ms: Option<u64>,
}

impl Shown {
    pub(super) fn read(view: &Transaction<'_>, key: &[u8]) -> Option<Self> {
        let info = view.info(key)?;
        let is_set = info.value_type == ValueType::Set;
        let bits = if is_set {
            let members = view.collection(key, ValueType::Set).expect("a set");
            members.range(0..info.count).map(|member| 1 << member.name()[0]).sum()
        } else {
            String::from_utf8_lossy(&view.get(key).expect("a string")?).parse().expect("a number")
        };
        Some(Self { bits, is_set, deadline_ms: info.deadline_ms })
    }
}

/// For each site, the number of its last transaction that has arrived. Transactions are numbered across all sites.
pub(super) type Seen = [u64; 3];

/// The place of a command among all others.
#[derive(Clone, Copy, Debug)]
pub(super) struct Origin {
    pub(super) site: usize,
    pub(super) transaction: u64,
    pub(super) seen: Seen,
    /// The number of earlier commands on the key.
    pub(super) index: usize,
}

/// A command that has written something.
#[derive(Clone, Debug)]
pub(super) struct Write {
    origin: Origin,
    order: (Version, usize),
    command: Command,
    bit: u64,
    before: Option<Shown>,
    /// The key as Redis would leave it.
    after: Option<Shown>,
    actual: Option<Shown>,
}

impl Write {
    /// Runs a command, unless it has nothing to write or meets another type.
    pub(super) fn make(
        transaction: &mut Transaction<'_>,
        key: &[u8],
        command: Command,
        origin: Origin,
    ) -> Result<Option<Self>, Error> {
        let (before, now) = (Shown::read(transaction, key), transaction.now_ms());
        let at = |ttl: Option<u64>| ttl.map(|ttl| now + ttl * 1_000);
        let (bit, is_set): (u64, _) = match command {
            Command::Sadd(member) | Command::Srem(member) => (1 << member, true),
            _ => (1 << origin.index, false),
        };
        let kept = before.unwrap_or(Shown { bits: 0, is_set, deadline_ms: None });
        let after = match command {
            Command::Set(ttl) => {
                transaction.put(
                    key,
                    bit.to_string().as_bytes(),
                    at(ttl).map_or(Expiry::Never, Expiry::At),
                )?;
                Some(Shown { bits: bit, is_set, deadline_ms: at(ttl) })
            }
            Command::Del => transaction.invalidate(key).map(|_| None)?,
            Command::Expire(ttl) if before.is_some() && kept.deadline_ms != at(ttl) => {
                transaction.expire(key, at(ttl))?;
                Some(Shown { deadline_ms: at(ttl), ..kept })
            }
            Command::Incr if !kept.is_set => {
                transaction.increment(key, bit.cast_signed())?;
                Some(Shown { bits: kept.bits + bit, ..kept })
            }
            Command::Sadd(member) if kept.is_set => {
                transaction.add(key, &[member])?;
                Some(Shown { bits: kept.bits | bit, ..kept })
            }
            Command::Srem(member) if kept.is_set && kept.bits & bit != 0 => {
                transaction.remove(key, ValueType::Set, &[member])?;
                (kept.bits != bit).then_some(Shown { bits: kept.bits - bit, ..kept })
            }
            _ => return Ok(None),
        };
        let (order, actual) = ((transaction.version(), origin.index), Shown::read(transaction, key));
        Ok(Some(Self { origin, order, command, bit, before, after, actual }))
    }

    fn is_in(&self, seen: Seen) -> bool {
        self.origin.transaction <= seen[self.origin.site]
    }

    fn saw(&self, other: &Self) -> bool {
        if self.origin.site == other.origin.site {
            other.order < self.order
        } else {
            other.is_in(self.origin.seen)
        }
    }

    fn is_addition(&self) -> bool {
        matches!(self.command, Command::Incr | Command::Sadd(_))
    }

    fn is_put(&self) -> bool {
        matches!(self.command, Command::Set(_))
    }

    fn leaves_permanent(&self) -> bool {
        self.after.is_some_and(|after| after.deadline_ms.is_none())
    }

    /// Removing one of several members says nothing about the life of the key.
    fn ends_permanence(&self) -> bool {
        self.after.is_none() || !self.leaves_permanent() && !matches!(self.command, Command::Srem(_))
    }

    fn may_remove(&self, value: &Self) -> bool {
        match self.command {
            Command::Expire(Some(_)) | Command::Srem(_) => self.saw(value),
            Command::Set(_) | Command::Del => self.order > value.order,
            _ => false,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct History(pub(super) Vec<Write>);

impl History {
    /// Returns a promise that is broken by what a site shows at `now`. There are none if types may have clashed.
    pub(super) fn broken_promise(&self, seen: Seen, shown: Option<Shown>, now: u64) -> Option<&'static str> {
        let writes = || self.0.iter().filter(|write| write.is_in(seen));
        let has_type = |is_set| writes().any(|write| write.after.is_some_and(|after| after.is_set == is_set));
        if let Some(last) = writes().next_back()
            && writes().all(|write| write.origin.site == last.origin.site)
            && shown != last.after.filter(|after| after.deadline_ms.is_none_or(|at| at > now))
        {
            return Some("a lone writer differs from Redis");
        }
        if has_type(true) && has_type(false) {
            return None;
        }
        if writes().any(|write| write.actual != write.after) {
            return Some("a command differs from Redis");
        }

        let bits = shown.map_or(0, |shown| shown.bits);
        let latest = writes().filter(|it| it.is_put() || it.command == Command::Del).map(|it| it.order).max();
        if writes().any(|put| put.is_put() && bits & put.bit != 0 && Some(put.order) != latest) {
            return Some("a string has survived a later SET or DEL");
        }

        let is_permanent = shown.is_some_and(|shown| shown.deadline_ms.is_none());
        let permanent = || writes().filter(|write| write.leaves_permanent());
        if is_permanent
            && permanent().all(|write| writes().any(|end| end.ends_permanence() && end.saw(write)))
        {
            return Some("the key became permanent");
        }

        for first in permanent().filter(|write| write.is_put() || write.before.is_none()) {
            let mut parts = writes().filter(|write| write.is_addition() && write.saw(first)).chain([first]);
            let is_whole = is_permanent && parts.all(|part| bits & part.bit != 0);
            if !is_whole && !writes().any(|write| write.may_remove(first)) {
                return Some("an old EXPIRE removed a newer value");
            }
        }

        let is_undone = |last: &Write| {
            let deadline_ms = last.after.and_then(|after| after.deadline_ms);
            matches!(last.command, Command::Expire(_))
                && deadline_ms > Some(now)
                && shown.is_some_and(|shown| shown.deadline_ms != deadline_ms)
                && writes().all(|it| {
                    it.order == last.order || last.saw(it) || it.is_addition() && it.before.is_some()
                })
        };
        writes().any(is_undone).then_some("an addition undid an EXPIRE")
    }
}
