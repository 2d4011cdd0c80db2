//! Random schedules of changes, migrations, commands and crashes while copies take turns with the stream.

use std::collections::{BTreeMap, BTreeSet};

use tidewire_connectors_base::internal::{Datum, RowOperation};
use tidewire_core::random::Random;

use super::{Delivered, PUBLISH, Pipe};

const ROWS: u64 = 300;

/// Applies events by the manual's rule, and checks their IDs.
#[derive(Default)]
struct Receiver {
    /// The ID and the values of each row, by its table and its key.
    rows: BTreeMap<(String, String), (String, Vec<String>)>,
    ids: BTreeSet<String>,
    /// The tables whose copy has begun, and the changes that arrived meanwhile.
    copying: BTreeSet<String>,
    changes_during_copies: usize,
}

impl Receiver {
    fn apply(&mut self, Delivered { text, operation, id, old, new, table, .. }: Delivered) {
        let is_newest = self.ids.last().is_none_or(|last| *last < id);
        assert!(
            self.ids.insert(id.clone()) && (is_newest || operation == RowOperation::Close),
            "{id} {text}"
        );
        let name = table.description.name;
        match text.as_bytes()[0] {
            b'r' => _ = self.copying.insert(name.clone()),
            b'e' => _ = self.copying.remove(&name),
            _ => self.changes_during_copies += usize::from(self.copying.contains(&name)),
        }
        if operation.removes_earlier_rows() {
            return self.rows.retain(|(table, _), (written, _)| *table != name || *written > id);
        }
        let text_of =
            |datum: &Datum<'_>| if let Datum::Text(text) = datum { text.to_string() } else { String::new() };
        let [old_key, new_key] = [&old, &new].map(|row| Some((name.clone(), text_of(&row.as_ref()?[0]))));
        let known = new_key.as_ref().and_then(|key| self.rows.remove(key)).unwrap_or_default().1;
        old_key.inspect(|key| _ = self.rows.remove(key));
        if let Some((key, row)) = new_key.zip(new) {
            let value = |(index, datum): (usize, &Datum<'_>)| match datum {
                Datum::Unchanged => known.get(index).cloned().unwrap_or_default(),
                datum => text_of(datum),
            };
            self.rows.insert(key, (id, row.iter().enumerate().map(value).collect()));
        }
    }
}

async fn run_schedule(seed: u64) -> usize {
    println!("seed {seed}");
    let (random, mut receiver, mut name) = (Random::from_seed(seed), Receiver::default(), "t");
    let mut pipe = Pipe::exact(&format!(
        "CREATE TABLE t (id int PRIMARY KEY, n int, large text); ALTER TABLE t ALTER large SET STORAGE EXTERNAL;
         INSERT INTO t SELECT 2 * id, 0, rpad(id::text, 2100) FROM generate_series(1, {ROWS}) id; {PUBLISH}"
    ))
    .await;
    pipe.start().await;
    pipe.deliver_until(async |pipe| !pipe.changes.is_empty()).await;
    for step in 0..150 {
        let [id, other] = [0; 2].map(|_| random.next_u64() % (2 * ROWS));
        let change = match random.next_u64() % 100 {
            0..30 => format!("UPDATE {name} SET n = n + 1 WHERE id BETWEEN {id} AND {id} + 5"),
            30..45 => format!(
                "DELETE FROM {name} WHERE id IN ({id}, {other}); UPDATE {name} SET id = {other} WHERE id = {id} + 1"
            ),
            45..60 => {
                format!("INSERT INTO {name} VALUES ({id}, 0, rpad('{step}', 2100)) ON CONFLICT DO NOTHING")
            }
            60..90 => format!("UPDATE {name} SET large = rpad('{step}', 2100) WHERE id = {id}"),
            90..93 => format!("ALTER TABLE {name} ALTER n TYPE int USING n + 100"),
            93..95 => {
                let former = name;
                name = if former == "t" { "s" } else { "t" };
                format!("ALTER TABLE {former} RENAME TO {name}")
            }
            95 => {
                pipe.rig.handle().resync(None).await.unwrap();
                continue;
            }
            _ => {
                pipe.start().await;
                continue;
            }
        };
        // A migration waits for the copy, which waits for the sink.
        let (connection, count) = (pipe.database.second_connection().await, pipe.changes.len());
        let (began, is_done) = (tokio::time::Instant::now(), std::cell::Cell::new(false));
        let run = async {
            connection.batch_execute(&change).await.unwrap();
            is_done.set(true);
        };
        let deliver = pipe.deliver_until(async |pipe| {
            is_done.get() && (pipe.changes.len() > count || began.elapsed().as_millis() > 40)
        });
        tokio::join!(run, deliver);
    }
    let rows = pipe.database.run(&format!("TABLE {name}")).await;
    let expected: BTreeMap<_, _> =
        rows.into_iter().map(|row| ((name.to_owned(), row[0].clone()), row)).collect();
    while !receiver.rows.iter().map(|(key, (_, row))| (key, row)).eq(&expected) {
        pipe.deliver_until(async |pipe| !pipe.changes.is_empty()).await;
        pipe.changes.drain(..).for_each(|change| receiver.apply(change));
    }
    pipe.finish().await;
    receiver.changes_during_copies
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_receiver_has_the_rows_after_any_schedule_of_turns() {
    let first = std::env::var("TIDEWIRE_SEED").map_or(1, |text| text.parse().unwrap());
    for seed in first..first + 3 {
        assert!(run_schedule(seed).await > 0, "no change arrived during a copy");
    }
}
