//! The increments of a [`Transaction`]: of keys, of fields and of scores.

use super::edit::Removes;
use super::error::OperationError;
use super::long_names::NamedEntry;
use super::overlay::OpenKey;
use super::transaction::Transaction;
use crate::id::Hlc;
use crate::record::merged::{
    Contribution, ContributionKind, Number, Part, Sum, TotalBytes, WideFloat, contributions, newest_value,
    score,
};
use crate::tree::store::ValueType;

/// The amount of an increment, which also determines the values that it accepts.
#[derive(Clone, Copy, Debug)]
enum Amount {
    Integer(i64),
    Float(f64),
}

/// A new value for one of this site's totals.
struct NewTotal {
    kind: ContributionKind,
    instance: Hlc,
    total: TotalBytes,
    /// The sum of the transaction's increments of this total.
    increment: TotalBytes,
}

impl Transaction<'_> {
    /// Adds to a counter, and returns its new value. A missing key starts at 0, and a plain value at the integer that it
    /// spells. The key keeps its deadline.
    ///
    /// # Errors
    /// Returns `WrongType` for a collection, `NotAnInteger` for any other value that is not a 64-bit integer, and
    /// `Overflow` if the result is not. Also fails if memory is full.
    pub fn increment(&mut self, key: &[u8], by: i64) -> Result<i64, OperationError> {
        let open = self.open(key)?;
        let Some((instance, result)) = self.continued_total(open, by) else {
            return self.increment_open(key, open, None, Amount::Integer(by)).and_then(to_i64);
        };
        self.check_memory(key.len())?;
        let (total, increment) = (TotalBytes::integer(result.into()), TotalBytes::integer(by.into()));
        let total = Contribution::new(ContributionKind::INTEGER, self.version, &total);
        let total = Contribution { instance: Some(instance), increment: Some(&increment[..]), ..total };
        self.atomically(|this| {
            let entry = this.overlay.own_entry(this.state, open);
            let record_bytes = this.overlay.replace_only_contribution(this.state, entry, &total);
            this.check_size(record_bytes).map(|()| result)
        })
    }

    /// Recognizes the usual increment, of a key that consists of one integer total which this site may continue. Such a
    /// key has no start value, deadline or removal to consider. Returns the total's instance and its new value.
    fn continued_total(&self, open: OpenKey, by: i64) -> Option<(Hlc, i64)> {
        let mut all = contributions(self.overlay.only_own_entry(self.state, open)?);
        let (total, floor) = (all.next()?, self.decision.as_ref()?.instance_floor);
        let is_usual = total.kind == ContributionKind::INTEGER
            && total.site == self.version.origin
            && total.hlc != self.version.hlc
            && total.removal.is_none()
            && all.next().is_none();
        let instance = total.instance.filter(|instance| is_usual && *instance > floor)?;
        Some((instance, i64::from_le_bytes(total.value.try_into().ok()?).checked_add(by)?))
    }

    /// Like [`increment`](Self::increment), for decimal numbers. Both can be used on one key while its value is whole.
    ///
    /// # Errors
    /// Fails like [`increment`](Self::increment), with `NotAFloat` if the value is not a number, and with `Overflow` if
    /// the result is not finite.
    pub fn increment_float(&mut self, key: &[u8], by: f64) -> Result<Number, OperationError> {
        self.increment_by(key, None, Amount::Float(by))
    }

    /// Like [`increment`](Self::increment), for a field of a map.
    ///
    /// # Errors
    /// Fails like [`increment`](Self::increment), and with `WrongType` if the key is not a map.
    pub fn increment_field(&mut self, key: &[u8], field: &[u8], by: i64) -> Result<i64, OperationError> {
        self.increment_by(key, Some(field), Amount::Integer(by)).and_then(to_i64)
    }

    /// Like [`increment_float`](Self::increment_float), for a field of a map.
    ///
    /// # Errors
    /// Fails like [`increment_float`](Self::increment_float), and with `WrongType` if the key is not a map.
    pub fn increment_field_float(
        &mut self,
        key: &[u8],
        field: &[u8],
        by: f64,
    ) -> Result<Number, OperationError> {
        self.increment_by(key, Some(field), Amount::Float(by))
    }

    /// Adds to the score of a member of a sorted set, and returns the new score. A missing member starts at 0.
    ///
    /// # Errors
    /// Fails like [`set_score`](Self::set_score), and with `Overflow` if the result is NaN.
    pub fn increment_score(&mut self, key: &[u8], member: &[u8], by: f64) -> Result<f64, OperationError> {
        let open = self.open(key)?;
        self.atomically(|this| {
            this.prepare_addition(key, open, ValueType::SortedSet)?;
            this.check_memory(key.len() + member.len())?;
            let named = this.named_entry((key, open), Part::SortedSet, member)?;
            let current = this.overlay.contributions(this.state, named.entry);
            let wanted = score(current) + by;
            if wanted.is_nan() {
                return Err(if by.is_nan() { OperationError::NotAFloat } else { OperationError::Overflow });
            }
            let start = newest_value(current).and_then(|value| value.try_into().ok()).map(f64::from_le_bytes);
            match this.float_total(current, start.map(Number::Float), wanted.into(), by) {
                Some(total) => this.write_total(named, &total)?,
                // Totals are finite, so an infinite score is written as a value.
                None => this.write_value(named, &wanted.to_le_bytes())?,
            }
            Ok(wanted)
        })
    }

    fn increment_by(
        &mut self,
        key: &[u8],
        field: Option<&[u8]>,
        by: Amount,
    ) -> Result<Number, OperationError> {
        let open = self.open(key)?;
        self.increment_open(key, open, field, by)
    }

    fn increment_open(
        &mut self,
        key: &[u8],
        open: OpenKey,
        field: Option<&[u8]>,
        by: Amount,
    ) -> Result<Number, OperationError> {
        let value_type = if field.is_some() { ValueType::Map } else { ValueType::Counter };
        self.atomically(|this| {
            this.prepare_addition(key, open, value_type)?;
            this.check_memory(key.len() + field.map_or(0, <[u8]>::len))?;
            let named = this.named_entry((key, open), value_type.part(), field.unwrap_or_default())?;
            let current = this.overlay.contributions(this.state, named.entry);
            let may_start_plain = field.is_none() && this.overlay.has_plain_entry(open);
            let plain = may_start_plain.then(|| this.parts(open.place).plain_at(this.now_ms)).flatten();
            let start =
                if field.is_some() { newest_value(current) } else { plain.map(|plain| plain.start_text()) };
            let (result, total) = this.count(current, start, by)?;
            this.write_total(named, &total).map(|()| result)
        })
    }

    /// Returns the result of an increment of a counter or a field, and the total that brings it about.
    fn count(
        &self,
        current: &[u8],
        text: Option<&[u8]>,
        by: Amount,
    ) -> Result<(Number, NewTotal), OperationError> {
        let start = text.and_then(Number::parse);
        let sum = Sum::of(start, contributions(current));
        let uncounted = text.filter(|_| !contributions(current).live().any(|live| live.kind.is_total()));
        let (whole, by) = match (by, sum.number()) {
            (Amount::Integer(by), Number::Integer(value))
                if uncounted.is_none_or(|text| Number::parse_integer(text).is_some()) =>
            {
                (
                    Some(to_i64(Number::Integer(value.saturating_add(by.into())))?.into()),
                    Number::Integer(by.into()),
                )
            }
            (Amount::Integer(_), _) => return Err(OperationError::NotAnInteger),
            (Amount::Float(by), _) if by.is_nan() || (uncounted.is_some() && start.is_none()) => {
                return Err(OperationError::NotAFloat);
            }
            (Amount::Float(by), value) => match (value, WideFloat::from(by).number()) {
                (Number::Integer(value), Number::Integer(by)) => {
                    (Some(value.saturating_add(by)), Number::Integer(by))
                }
                _ => (None, Number::Float(by)),
            },
        };
        match (whole, by) {
            (Some(result), Number::Integer(by)) if !sum.is_rounded() => {
                Ok((Number::Integer(result), self.integer_total(current, by)))
            }
            _ => {
                let result = whole.map_or_else(|| sum.number().plus_decimal(by.to_f64()), Number::Integer);
                let total = self.float_total(current, start, result.into(), by.to_f64());
                Ok((result, total.ok_or(OperationError::Overflow)?))
            }
        }
    }

    /// Returns this site's newest total of a kind, if increments may continue it.
    ///
    /// A removed total is continued too. Otherwise a counter that is reset all the time would collect one removed total
    /// for each reset, until they are reaped. That ends at the reaping horizon: this site may have reaped a later state
    /// of such a total, which a late removal has since brought back at an earlier one.
    fn own_total<'c>(&self, current: &'c [u8], kind: ContributionKind) -> Option<Contribution<'c>> {
        let floor = self.decision.as_ref()?.instance_floor;
        let own =
            contributions(current).filter(|total| total.kind == kind && total.site == self.version.origin);
        let reaped = self.state.progress().reaped;
        own.last().filter(|total| total.instance > Some(floor) && (total.is_live() || total.hlc > reaped))
    }

    /// Returns the amount that this transaction has already added to a total.
    fn added_so_far(&self, own: Option<Contribution<'_>>) -> Option<Number> {
        own.filter(|own| own.hlc == self.version.hlc)?.increment_amount()
    }

    fn integer_total(&self, current: &[u8], by: i128) -> NewTotal {
        let own = self.own_total(current, ContributionKind::INTEGER);
        let before = own.map_or(&[][..], |own| if own.is_live() { own.value } else { own.removed_total() });
        let earlier = if let Some(Number::Integer(earlier)) = self.added_so_far(own) { earlier } else { 0 };
        NewTotal {
            kind: ContributionKind::INTEGER,
            instance: own.and_then(|own| own.instance).unwrap_or(self.version.hlc),
            total: TotalBytes::integer(TotalBytes::decode_integer(before).saturating_add(by)),
            increment: TotalBytes::integer(earlier.saturating_add(by)),
        }
    }

    /// Returns the float total with which the entry reads as `wanted`, or `None` if that total is not finite.
    fn float_total(
        &self,
        current: &[u8],
        start: Option<Number>,
        wanted: WideFloat,
        by: f64,
    ) -> Option<NewTotal> {
        let own = self.own_total(current, ContributionKind::FLOAT);
        let others = contributions(current).filter(|other| own.is_none_or(|own| own.id() != other.id()));
        let net = wanted - Sum::of(start, others).wide();
        let removed = WideFloat::decode(own.map_or(&[], |own| own.removed_total()));
        // A large removed part would cost precision, so a new instance starts from zero in that case.
        let own = own.filter(|own| own.is_live() || (net + removed) - removed == net);
        let total = if own.is_some() { net + removed } else { net };
        let increment = (self.added_so_far(own).map_or(0.0, Number::to_f64) + by).clamp(f64::MIN, f64::MAX);
        total.is_finite().then(|| NewTotal {
            kind: ContributionKind::FLOAT,
            instance: own.and_then(|own| own.instance).unwrap_or(self.version.hlc),
            total: TotalBytes::float(total),
            increment: TotalBytes::float(increment.into()),
        })
    }

    fn write_total(&mut self, named: NamedEntry<'_>, new: &NewTotal) -> Result<(), OperationError> {
        let total = Contribution::new(new.kind, self.version, &new.total);
        let total =
            Contribution { instance: Some(new.instance), increment: Some(&new.increment[..]), ..total };
        self.edit_named(named, Removes::Nothing, total)
    }
}

fn to_i64(number: Number) -> Result<i64, OperationError> {
    let Number::Integer(integer) = number else { return Err(OperationError::NotAnInteger) };
    i64::try_from(integer).map_err(|_| OperationError::Overflow)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::disk::MemDisk;
    use crate::tree::tests::Site;

    fn records(transaction: &Transaction<'_>) -> Vec<[Vec<u8>; 2]> {
        transaction.overlay.records().map(|record| [record.key.to_vec(), record.value.to_vec()]).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn the_usual_increment_writes_what_the_general_one_does() {
        let mut site = Site::new("a", 1);
        let tree = site.open(Arc::new(MemDisk::new())).await.expect("opens");
        for key in [&b"k"[..], b"with\0zero"] {
            tree.increment(key, 5).await.expect("counted");
            for (by, expected) in [(1, 6), (-10, -4), (0, -4)] {
                let checked = tree.transact(move |it| {
                    let (open, start) = (it.open(key)?, it.overlay.savepoint());
                    assert!(it.continued_total(open, by).is_some());
                    it.increment_by(key, None, Amount::Integer(by))?;
                    let general = (records(it), it.overlay.size().bytes);
                    it.overlay.roll_back(it.state, start);
                    assert_eq!(it.increment(key, by)?, expected);
                    assert_eq!((records(it), it.overlay.size().bytes), general);
                    // A second increment has to add to the amount of the first.
                    assert!(it.continued_total(open, by).is_none());
                    Ok(())
                });
                let version = checked.await.expect("all checks hold").version;
                assert_eq!(tree.view(|view| view.last_versions(key)), [None, version]);
            }
            assert_eq!(tree.get(key).expect("it exists").value, "-4");
        }
    }
}
