//! Streams and consumers are dumped and loaded among cuts, kills and disk failures.

use std::time::Duration;

use tidewire_cluster::status::{ProblemSubject, problem_kinds};
use tidewire_cluster::{Batch, Claimed, ConsumerOptions, Fork, Outcome, Source, Tree};
use tidewire_core::tree::ExportedRecord;
use tidewire_tests::{
    Items, ProblemFilter, ProblemQueries, World, enough_seeds, seeds, stream_items, virtual_time,
};
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

pub(super) fn dump(tree: &Tree) -> Vec<ExportedRecord> {
    let mut export = tree.transfers().export_streams().expect("an export");
    let pages =
        std::iter::from_fn(|| Some(export.next_page().expect("a page")).filter(|page| !page.is_empty()));
    pages.flatten().collect()
}

/// The path, the first number and the items of every stream.
fn contents(tree: &Tree) -> Vec<(String, u64, Items)> {
    let streams = tree.streams("", None, usize::MAX).expect("listed").into_iter();
    streams.map(|info| (info.path.clone(), info.first, stream_items(tree, &info.path).0)).collect()
}

/// Completes the consumer's next item, and returns its number.
async fn process(tree: &Tree) -> Option<u64> {
    let consumer = tree.consumer("c");
    let Claimed::Leased(lease) = consumer.claim("worker").await.expect("claimed") else { return None };
    let position = lease.next.item.position;
    consumer
        .settle(lease.epoch, ("jobs", position), &Outcome::Ack, Batch::new(), false)
        .await
        .expect("settled");
    Some(position.number)
}

/// Gives a world a consumer that has completed two of four items, and streams that were changed among faults.
async fn write_history(world: &mut World) {
    let first = world.tree(0);
    first.stream("jobs").append_all(vec!["job".into(); 4]).await.expect("appended");
    first.consumer("c").create(ConsumerOptions::new(Source::stream("jobs"))).await.expect("created");
    assert_eq!([process(&first).await, process(&first).await], [Some(1), Some(2)]);
    world.recover().await;
    for step in 0..40 {
        if step % 8 == 7 {
            world.fault().await;
        }
        let (at, kind) = (usize::from(world.random.chance(0.5)), world.random.below(10));
        // Each site writes its own paths.
        let [path, other] = [(); 2].map(|()| format!("{at}/{}", world.random.below(3)));
        let Some(tree) = world.sites[at].tree() else { continue };
        let stream = tree.stream(path);
        let change = async {
            match kind {
                0 => stream.delete().await,
                1 => stream.trim(2).await,
                2 | 3 => stream.fork(other, Fork::default()).await.map(drop),
                _ => stream.append_all(vec![step.to_string().into(); 2]).await.map(drop),
            }
        };
        // A change that fails or is cut short is part of the history.
        _ = timeout(SECOND, change).await;
    }
}

/// Loads the records on the first site. Like `load`, it resumes with the first batch that was not acknowledged. Returns
/// how often it had to.
async fn load_among_faults(world: &mut World, records: &[ExportedRecord]) -> u32 {
    let mut resumed = 0;
    for batch in records.chunks(usize::try_from(2 + world.random.below(8)).expect("small")) {
        for attempt in 0.. {
            let is_disturbed = attempt < 2 && world.random.chance(0.4);
            let patience =
                if is_disturbed { Duration::from_millis(world.random.below(12)) } else { 10 * SECOND };
            let result = match world.sites[0].tree() {
                Some(tree) => timeout(patience, tree.transfers().import_streams(batch)).await.ok(),
                None => None,
            };
            if is_disturbed && world.sites[0].is_up() && world.random.chance(0.5) {
                world.kill_and_start(0).await;
            } else if is_disturbed {
                world.fault().await;
            }
            if matches!(result, Some(Ok(()))) {
                break;
            }
            assert!(attempt < 30, "seed {}: the load cannot be resumed: {result:?}", world.seed);
            resumed += 1;
            if attempt >= 2 {
                world.heal().await;
                sleep(2 * SECOND).await;
            }
        }
    }
    resumed
}

#[test]
fn a_load_that_is_resumed_after_any_fault_gives_every_site_what_was_dumped() {
    let mut resumed = 0;
    for seed in seeds(6) {
        virtual_time(async {
            // The target starts first, so that its clocks are not behind.
            let mut target = World::of_three(seed + 1).await;
            let mut source = World::of_three(seed).await;
            write_history(&mut source).await;
            // The third site is dumped as it is, even if it is cut off or catching up.
            if !source.sites[2].is_up() {
                source.sites[2].faults.heal();
                source.start(2).await;
            }
            let (records, expected) = (dump(&source.tree(2)), contents(&source.tree(2)));
            source.recover().await;

            resumed += load_among_faults(&mut target, &records).await;
            target.recover().await;
            for at in 0..3 {
                assert_eq!(contents(&target.tree(at)), expected, "seed {seed}: site {at}");
                assert_eq!(
                    target.tree(at).stream_admin().half_loaded_streams(Duration::ZERO),
                    [""; 0],
                    "seed {seed}"
                );
            }
            // A disk failure may still be under repair.
            sleep(5 * SECOND).await;
            let home = target.tree(0);
            let delivered = [process(&home).await, process(&home).await, process(&home).await];
            assert_eq!(delivered, [Some(3), Some(4), None], "seed {seed}");
        });
    }
    assert!(resumed >= 6 || !enough_seeds(6), "only {resumed} batches were interrupted");
}

#[test]
fn a_half_loaded_stream_is_reported_until_it_is_complete_even_after_a_restart() {
    virtual_time(async {
        let (mut target, mut source) = (World::new(1, 1), World::new(2, 1));
        target.start_all().await;
        source.start_all().await;
        source.tree(0).stream("s").append_all(vec!["item".into(); 3]).await.expect("appended");
        let records = dump(&source.tree(0));
        sleep(10 * SECOND).await;
        let partly_loaded =
            ProblemFilter::of(problem_kinds::STREAM_PARTLY_LOADED, ProblemSubject::site().stream("s"));

        target.tree(0).transfers().import_streams(&records[..2]).await.expect("imported");
        assert_eq!(target.cluster(0).problems(), []);
        sleep(35 * SECOND).await;
        target.cluster(0).demand_problem(partly_loaded.clone(), &[]);
        target.kill_and_start(0).await;
        sleep(61 * SECOND).await;
        target.cluster(0).demand_problem(partly_loaded.clone(), &[]);
        target.tree(0).transfers().import_streams(&records[2..]).await.expect("imported");
        assert_eq!(target.cluster(0).problems(), []);
    });
}
