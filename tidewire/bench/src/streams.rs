//! Measures stream appends and conditional writes, alternating with plain puts to the same tree.

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::try_join_all;
use serde::Serialize;
use tidewire_cluster::local::{LocalSite, Quartiles};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tree::{Condition, Stream, Tree};
use tokio::time::Instant;

const VALUE: &[u8] = &[b'v'; 256];
/// The number of streams in the case with many streams.
const STREAMS: usize = 1_000;

/// The operation that each writer repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Work {
    Put,
    PutIf,
    AppendToOne,
    AppendToMany,
}

const WORK: [Work; 4] = [Work::Put, Work::PutIf, Work::AppendToOne, Work::AppendToMany];

/// The results for one operation and one number of writers.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Row {
    writers: usize,
    work: Work,
    per_second: Quartiles,
    /// The rate divided by that of plain puts, computed per round.
    beside_puts: Quartiles,
}

pub(super) async fn measure(dir: &Path, quick: bool) -> Result<Vec<Row>, Error> {
    let (rounds, lasting) =
        if quick { (5, Duration::from_millis(400)) } else { (15, Duration::from_secs(1)) };
    let mut site = LocalSite::start("a", dir).await?;
    let tree =
        site.tree().cloned().ok_or_else(|| Error::new(ErrorKind::Unavailable, "the site is not running"))?;
    let streams: Vec<Stream> = (0..STREAMS).map(|number| tree.stream(format!("many/{number}"))).collect();
    for stream in &streams {
        stream.append(VALUE).await?;
    }
    let mut rows = Vec::new();
    for writers in [1, 64] {
        let mut turns = vec![Vec::new(); WORK.len()];
        for round in 0..=rounds {
            for at in (0..WORK.len()).map(|at| (at + round) % WORK.len()) {
                let rate = rate(&tree, &streams, WORK[at], writers, lasting).await?;
                // The first round warms up.
                turns[at].extend((round > 0).then_some(rate));
            }
        }
        for (rates, work) in turns.iter().zip(WORK) {
            let beside = rates.iter().zip(&turns[0]).map(|(rate, puts)| rate / puts);
            let (per_second, beside_puts) = (Quartiles::of(rates.iter().copied()), Quartiles::of(beside));
            rows.push(Row { writers, work, per_second, beside_puts });
        }
    }
    site.shutdown().await?;
    Ok(rows)
}

/// Returns the number of operations per second.
async fn rate(
    tree: &Tree,
    streams: &[Stream],
    work: Work,
    writers: usize,
    lasting: Duration,
) -> Result<f64, Error> {
    let (done, one, began) = (AtomicU64::new(0), tree.stream("one"), Instant::now());
    let write = async |writer: usize| -> Result<(), Error> {
        for number in 0_usize.. {
            let key = format!("{writer}/{}", number % 1_000);
            match work {
                Work::Put => drop(tree.put(key, VALUE).await?),
                Work::PutIf => drop(tree.put_if(key, VALUE, Condition::Present).await?),
                Work::AppendToOne => drop(one.append(VALUE).await?),
                Work::AppendToMany => drop(streams[(writer * 17 + number) % STREAMS].append(VALUE).await?),
            }
            done.fetch_add(1, Ordering::Relaxed);
            if began.elapsed() >= lasting {
                break;
            }
        }
        Ok(())
    };
    if work == Work::PutIf {
        let keys = (0..writers).flat_map(|writer| (0..1_000).map(move |number| format!("{writer}/{number}")));
        let missing: Vec<String> = keys.filter(|key| tree.has_value(key.as_bytes(), None)).collect();
        try_join_all(missing.into_iter().map(|key| tree.put(key, VALUE))).await?;
    }
    let began = Instant::now();
    try_join_all((0..writers).map(write)).await?;
    Ok(done.load(Ordering::Relaxed) as f64 / began.elapsed().as_secs_f64())
}

pub(super) fn table(rows: &[Row]) -> String {
    let mut text = String::from("writers  work             a second    beside puts\n");
    for Row { writers, work, per_second, beside_puts } in rows {
        let name = match work {
            Work::Put => "put",
            Work::PutIf => "put_if",
            Work::AppendToOne => "append, 1",
            Work::AppendToMany => "append, 1,000",
        };
        let Quartiles { first, median, third } = beside_puts;
        text += &format!(
            "{writers:<8} {name:<16} {:<11.0} {median:.3} ({first:.3} to {third:.3})\n",
            per_second.median
        );
    }
    text
}
