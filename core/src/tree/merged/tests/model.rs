//! Compares random transactions with a simple model: within rounds, after them, and after crashes.

use std::collections::BTreeMap;
use std::ops::Bound;

use super::*;

const KEYS: [&[u8]; 4] = [b"a", b"a\0", b"b", b"c"];

#[derive(Clone, Debug, PartialEq)]
struct Modeled {
    /// `Plain` stands for counters too.
    value_type: ValueType,
    /// Names, values and scores. A plain value is one element, and list items have no names.
    elements: Vec<(Vec<u8>, Vec<u8>, f64)>,
    deadline_ms: Option<u64>,
}

type Model = BTreeMap<Vec<u8>, Modeled>;

/// One operation, chosen by `kind`, with more arguments than it needs.
#[derive(Clone, Debug)]
struct Action {
    kind: u64,
    key: &'static [u8],
    other: &'static [u8],
    name: Vec<u8>,
    number: i64,
}

fn bytes_of(number: i64) -> Vec<u8> {
    number.to_string().into_bytes()
}

impl Action {
    fn random(random: &Random) -> Self {
        let at = random.below(4);
        // Each key prefers one type, so that collections grow.
        let preferred =
            [[3, 3, 4], [5, 6, 7], [8, 9, 10], [11, 12, 13]][at as usize][random.below(3) as usize];
        Self {
            kind: if random.chance(0.8) { preferred } else { random.below(19) },
            key: KEYS[at as usize],
            other: KEYS[random.below(4) as usize],
            name: vec![b'x'; random.below(14) as usize],
            number: random.below(9) as i64 - 4,
        }
    }

    fn value_type(&self) -> Option<ValueType> {
        match self.kind {
            2 => Some(ValueType::Plain),
            3..=4 => Some(ValueType::Set),
            5..=7 => Some(ValueType::Map),
            8..=10 => Some(ValueType::SortedSet),
            11..=14 => Some(ValueType::List),
            _ => None,
        }
    }

    fn deadline(&self, now: u64) -> u64 {
        now.saturating_add_signed((self.number + 1) * 40)
    }

    fn run(&self, transaction: &mut Transaction<'_>) -> Result<(), OperationError> {
        let Self { key, other, ref name, number, .. } = *self;
        let (value, deadline) = (bytes_of(number), self.deadline(transaction.now_ms()));
        match self.kind {
            0 => transaction.put(key, &value, Expiry::Keep),
            1 => transaction.put(key, &value, Expiry::At(deadline)),
            2 => transaction.increment(key, number).map(drop),
            3 => transaction.add(key, name).map(drop),
            4 | 7 | 10 => transaction.remove(key, self.value_type().expect("typed"), name).map(drop),
            5 => transaction.set_field(key, name, &value).map(drop),
            6 => transaction.increment_field(key, name, number).map(drop),
            8 => transaction.set_score(key, name, number as f64).map(drop),
            9 => transaction.increment_score(key, name, number as f64 * 0.1).map(drop),
            11 => transaction.push(key, ListEnd::Front, &value).map(drop),
            12 => transaction.push(key, ListEnd::Back, &value).map(drop),
            13 => transaction.pop(key, ListEnd::Front).map(drop),
            14 => transaction.remove_ranks(key, ValueType::List, 1..3).map(drop),
            15 => transaction.delete(key).map(drop),
            16 => transaction.expire(key, Some(deadline)).map(drop),
            17 => transaction.expire(key, None).map(drop),
            _ => transaction.rename(key, other).map(drop),
        }
    }

    /// Applies the action to the model. Returns false if the key has another type.
    fn model(&self, model: &mut Model, now: u64) -> bool {
        let value_type = self.value_type();
        if model.get(self.key).zip(value_type).is_some_and(|(found, wanted)| found.value_type != wanted) {
            return false;
        }
        let empty = Modeled {
            value_type: value_type.unwrap_or(ValueType::Plain),
            elements: vec![],
            deadline_ms: None,
        };
        let mut found = model.remove(self.key).unwrap_or(empty);
        let (elements, value) = (&mut found.elements, bytes_of(self.number));
        let name = if self.kind == 2 { Vec::new() } else { self.name.clone() };
        let at = elements.iter().position(|element| element.0 == name);
        let old = at.filter(|_| (2..=10).contains(&self.kind)).map(|at| elements.remove(at));
        let count = || old.as_ref().map_or(0, |old| Number::parse_integer(&old.1).expect("a number"));
        match self.kind {
            0 | 1 => (found.value_type, *elements) = (ValueType::Plain, vec![(vec![], value, 0.0)]),
            2 | 6 => elements.push((name, bytes_of(count() + self.number), 0.0)),
            3 => elements.push((name, vec![], 0.0)),
            5 => elements.push((name, value, 0.0)),
            8 => elements.push((name, vec![], self.number as f64)),
            9 => elements.push((name, vec![], old.map_or(0.0, |old| old.2) + self.number as f64 * 0.1)),
            11 => elements.insert(0, (vec![], value, 0.0)),
            12 => elements.push((vec![], value, 0.0)),
            13 => drop(elements.drain(..elements.len().min(1))),
            14 => drop(elements.drain(elements.len().min(1)..elements.len().min(3))),
            15 => elements.clear(),
            _ => {}
        }
        if found.value_type != ValueType::List {
            elements.sort_by(|left, right| left.2.total_cmp(&right.2).then(left.0.cmp(&right.0)));
        }
        if matches!(self.kind, 1 | 16 | 17) {
            found.deadline_ms = (self.kind != 17).then(|| self.deadline(now));
        }
        if !found.elements.is_empty() {
            model.insert(if self.kind == 18 { self.other } else { self.key }.to_vec(), found);
        }
        expire(model, now);
        true
    }
}

fn expire(model: &mut Model, now: u64) {
    model.retain(|_, found| found.deadline_ms.is_none_or(|deadline| deadline > now));
}

/// Reads a collection in every possible way, and checks that the ways agree.
fn read_elements(collection: Collection<'_>, value_type: ValueType) -> Vec<(Vec<u8>, Vec<u8>, f64)> {
    let ranked: Vec<_> = collection.range(0..usize::MAX).collect();
    assert_eq!(ranked.len(), collection.len());
    for (rank, element) in ranked.iter().enumerate() {
        assert_eq!(collection.rank(element.name()), Some(rank));
        assert_eq!(collection.get(element.name()).map(ElementRef::to_element), Some(element.to_element()));
    }
    let (mut scanned, mut cursor) = (Vec::new(), None);
    while cursor != Some(0) {
        cursor =
            Some(collection.scan(cursor.unwrap_or(0), 3, &mut |element| {
                scanned.extend(collection.rank(element.name()))
            }));
    }
    scanned.sort_unstable();
    assert_eq!(scanned, (0..ranked.len()).collect::<Vec<_>>());
    if value_type == ValueType::SortedSet {
        let up_to = |score: f64| ranked.iter().filter(|element| element.score() <= score).count();
        assert_eq!(
            collection.score_ranks(Bound::Excluded(-1.0), Bound::Included(2.0)),
            up_to(-1.0)..up_to(2.0)
        );
    }
    let name = |element: &ElementRef<'_>| {
        if value_type == ValueType::List { vec![] } else { element.name().to_vec() }
    };
    let mut elements: Vec<_> =
        ranked.iter().map(|it| (name(it), it.value().into_owned(), it.score())).collect();
    if matches!(value_type, ValueType::Set | ValueType::Map) {
        elements.sort_by(|left, right| left.0.cmp(&right.0));
    }
    elements
}

fn read_all(view: &Transaction<'_>) -> Model {
    let (mut all, mut cursor) = (Model::new(), None);
    while cursor != Some(0) {
        cursor = Some(view.scan_keys(cursor.unwrap_or(0), 2, &mut |key, info| {
            let (value_type, elements) = match view.get(key) {
                Ok(value) => (ValueType::Plain, vec![(vec![], value.expect("it exists").into_owned(), 0.0)]),
                Err(_) => (
                    info.value_type,
                    read_elements(view.collection(key, info.value_type).expect("its type"), info.value_type),
                ),
            };
            let found = Modeled { value_type, elements, deadline_ms: info.deadline_ms };
            assert_eq!(all.insert(key.to_vec(), found), None, "a scan visits a key once");
        }));
    }
    assert_eq!(view.key_count(), all.len() as u64);
    all
}

/// Transactions, each with a flag that aborts it, and the model before each of them.
struct Script {
    transactions: Vec<(Vec<Action>, bool)>,
    models: Vec<Model>,
}

impl Pipeline for Script {
    fn steps(&self) -> usize {
        self.transactions.len()
    }

    fn bytes(&self) -> usize {
        0
    }

    fn decide(&mut self, step: usize, transaction: &mut Transaction<'_>) -> Result<(), Error> {
        self.models.truncate(step + 1);
        let ((actions, aborts), mut model) = (&self.transactions[step], self.models[step].clone());
        expire(&mut model, transaction.now_ms());
        for action in actions {
            let result = action.run(transaction);
            assert_eq!(
                result.is_ok(),
                action.model(&mut model, transaction.now_ms()),
                "{action:?}: {result:?}"
            );
        }
        assert_eq!(read_all(transaction), model, "after {actions:?}");
        self.models.push(if *aborts { self.models[step].clone() } else { model });
        if *aborts { Err(Error::condition_failed("aborted")) } else { Ok(()) }
    }
}

async fn check_library_reads(tree: &Tree) {
    let rows = tree.scan(b"", None, usize::MAX);
    let keys: Vec<&[u8]> = KEYS.into_iter().filter(|key| tree.get(key).is_some()).collect();
    assert_eq!(rows.iter().map(|row| &row.key[..]).collect::<Vec<_>>(), keys);
    assert_eq!(tree.size().entries, keys.len() as u64);
    for (at, row) in rows.iter().enumerate() {
        let page = tree.page(b"", at.checked_sub(1).map(|before| keys[before]), (1, 1));
        assert_eq!((&page.rows[..], page.more), (std::slice::from_ref(row), at + 1 < rows.len()));
        let Ok(all) = tree.elements(&row.key, None, usize::MAX).await else { continue };
        assert!(
            row.value.ends_with(format!(":{}}}", all.len()).as_bytes())
                && all.is_sorted_by_key(|it| &it.name)
        );
        assert_eq!(tree.elements(&row.key, Some(&all[0].name), usize::MAX).await.expect("a page"), all[1..]);
    }
}

#[tokio::test(start_paused = true)]
async fn transactions_agree_with_a_model_through_rounds_snapshots_and_crashes() {
    for seed in 0..6 {
        let (mut site, mut disk, random) = (Site::new("a", seed), MemDisk::new(), Random::from_seed(seed));
        let mut model = Model::new();
        for _ in 0..3 {
            let tree = site.open(Arc::new(disk.clone())).await.expect("opens");
            // The wall clock of a test site starts over, and has to catch up with the stored clock.
            let lead = tree.0.clock.last().millis().saturating_sub(tree.0.clock.wall_millis());
            tokio::time::sleep(Duration::from_millis(lead)).await;
            for round in 0..25 {
                let transaction = |_| {
                    ((0..=random.below(5)).map(|_| Action::random(&random)).collect(), random.chance(0.15))
                };
                let transactions = (0..=random.below(10)).map(transaction).collect();
                let script = tree.run(Script { transactions, models: vec![model] });
                let snapshot =
                    async { if round % 8 == 3 { tree.snapshot().await.map(drop) } else { Ok(()) } };
                let (Finished { mut pipeline, outcomes }, snapshot) = tokio::join!(script, snapshot);
                snapshot.expect("a snapshot");
                for (outcome, (_, aborts)) in outcomes.iter().zip(&pipeline.transactions) {
                    let expected = aborts.then_some(ErrorKind::Conflict);
                    assert_eq!(outcome.as_ref().err().map(Error::kind), expected, "seed {seed}: {outcome:?}");
                }
                model = pipeline.models.pop().expect("the last model");
                tokio::time::sleep(Duration::from_millis(random.below(30))).await;
                tree.view(|view| {
                    expire(&mut model, view.now_ms());
                    assert_eq!(read_all(view), model, "seed {seed}");
                });
                check_library_reads(&tree).await;
            }
            tree.abandon();
            disk = disk.crash(seed);
        }
    }
}
