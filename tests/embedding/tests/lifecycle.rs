//! What handles, readers and waits do when their site stops, and how a site opens again.

use std::future::pending;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use futures::{FutureExt, StreamExt};
use tempfile::{TempDir, tempdir};
use tidewire::changes::Cursor;
use tidewire::config::TreeConfig;
use tidewire::plugin::testing::MemNetwork;
use tidewire::plugin::{self, Random, Sink, SinkContext, SinkError, SinkErrorKind, async_trait};
use tidewire::{
    Cluster, ClusterBuilder, ClusterConfig, ClusterId, Error, ErrorKind, Peer, Source, Start, StreamStart,
    Token, Tree,
};
use tokio::runtime::Runtime;
use tokio::time::{Instant, sleep, timeout};

type TestResult<T = ()> = Result<T, Box<dyn std::error::Error>>;

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);

fn on_disk(dir: &TempDir, listed: &[&str]) -> ClusterBuilder {
    let mut config = ClusterConfig::new("a", dir.path().join("a"));
    config.trees = listed.iter().copied().map(TreeConfig::new).collect();
    Cluster::builder(config).listen(([127, 0, 0, 1], 0).into())
}

fn simulated(id: &str) -> ClusterBuilder {
    Cluster::builder(ClusterConfig::new(id, "unused")).in_memory().simulated(Duration::from_millis(2))
}

/// Returns the token of a write that no other site receives.
async fn foreign_token() -> TestResult<Token> {
    let site = simulated("other").open().await?;
    let tree = site.tree("t").await?;
    Ok(tree.token(tree.put("k", "v").await?))
}

/// Starts every kind of wait, then runs `close`, and returns the errors with which the waits have ended.
async fn errors_of_waits(tree: &Tree, close: impl Future) -> TestResult<Vec<Error>> {
    macro_rules! read_all {
        ($reader:expr) => {{
            let mut reader = $reader;
            Box::pin(async move {
                loop {
                    reader.next().await?;
                }
            })
        }};
    }
    let (token, watch) = (foreign_token().await?, tree.watch_keys(vec!["k".into()]));
    let mut polled = tree.stream("s").read(StreamStart::Now)?;
    let end = Cursor { incarnation: tree.identity().incarnation, lsn: tree.size().log.next };
    let mut filtered = tree.feed_with(end, Default::default());
    let waits: Vec<BoxFuture<'_, Result<(), Error>>> = vec![
        read_all!(tree.changes(Start::Now)),
        read_all!(tree.changes_as("view", HOUR).await?),
        read_all!(tree.conflicts(Start::Now)),
        read_all!(tree.stream("s").read(StreamStart::Now)?),
        tree.wait_for(&token, HOUR).boxed(),
        Box::pin(async move {
            loop {
                polled.take()?;
                polled.changed().await;
            }
        }),
    ];
    let close = async {
        sleep(SECOND).await;
        close.await
    };
    let all = async {
        tokio::join!(join_all(waits), tree.wait_stable(&token, HOUR), filtered.next(), watch.changed(), close)
    };
    let (ended, stable, filtered, ..) = timeout(10 * SECOND, all).await?;
    assert!(filtered.is_err() && stable.is_err_and(|error| !error.is_timeout()));
    Ok(ended.into_iter().map(|result| result.expect_err("the tree is closed")).collect())
}

async fn errors_of_writes(tree: &Tree) -> [Error; 3] {
    [
        tree.put("k", "2").await.err(),
        tree.increment("n", 1).await.err(),
        tree.stream("s").append("x").await.err(),
    ]
    .map(|error| error.expect("the tree is closed"))
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_ends_every_wait_and_leaves_the_keys_readable() -> TestResult {
    let site = simulated("a").open().await?;
    let tree = site.tree("t").await?;
    tree.put("k", "1").await?;
    let mut errors = errors_of_waits(&tree, site.shutdown()).await?;
    drop(site);
    errors.extend(errors_of_writes(&tree).await);
    assert!(errors.iter().all(Error::is_shutting_down), "{errors:?}");
    assert!(tree.fetch("k").await?.is_some());
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn the_trees_of_a_dropped_site_name_the_cause() -> TestResult {
    let site = simulated("a").open().await?;
    let tree = site.tree("t").await?;
    let mut errors = errors_of_waits(&tree, async { drop(site) }).await?;
    errors.extend(errors_of_writes(&tree).await);
    assert!(errors.iter().all(|error| error.to_string().contains("dropped")), "{errors:?}");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_deleted_tree_is_not_found_by_its_old_handles() -> TestResult {
    let site = simulated("a").open().await?;
    let tree = site.tree("t").await?;
    let mut errors = errors_of_waits(&tree, site.delete_tree("t", true)).await?;
    errors.extend(errors_of_writes(&tree).await);
    errors.push(tree.fetch("k").await.unwrap_err());
    assert!(errors.iter().all(|error| error.kind() == ErrorKind::NotFound), "{errors:?}");
    Ok(())
}

#[test]
fn a_site_without_its_runtime_says_so_and_can_be_opened_again() -> TestResult {
    let dir = tempdir()?;
    let site = Runtime::new()?.block_on(on_disk(&dir, &["t"]).open())?;
    Runtime::new()?.block_on(async {
        let mut errors = errors_of_writes(&site.tree("t").await?).await.to_vec();
        errors.push(site.tree("u").await.unwrap_err());
        assert!(errors.iter().all(|error| error.to_string().contains("runtime")), "{errors:?}");
        assert!(format!("{:?}", site.problems()).contains("runtime"), "{:?}", site.problems());
        site.shutdown().await?;
        Ok(on_disk(&dir, &[]).open().await?.shutdown().await?)
    })
}

async fn reopen_while_old_handles_exist() -> TestResult {
    let (dir, address) = (tempdir()?, SocketAddr::from(([127, 0, 0, 1], crate::ports::free_port())));
    let (mut sites, mut trees) = (Vec::new(), Vec::<Tree>::new());
    for run in 0..12 {
        let site = on_disk(&dir, &[]).listen(address).open().await?;
        assert_eq!(site.replication_address().ok_or("no address")?.parse::<SocketAddr>()?, address);
        if let Some(old) = trees.last() {
            assert!(old.snapshot().await.is_err(), "an old handle wrote to the directory");
        }
        let tree = site.tree("t").await?;
        assert_eq!(tree.size().entries, run);
        tree.put(run.to_string(), "v").await?;
        trees.push(tree);
        match run % 3 {
            0 => _ = tokio::try_join!(site.shutdown(), site.shutdown())?,
            1 => site.abort().await,
            _ => continue,
        }
        site.shutdown().await?;
        sites.push(site);
    }
    Ok(())
}

#[tokio::test]
async fn the_directory_and_the_port_are_free_on_one_thread() -> TestResult {
    reopen_while_old_handles_exist().await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_directory_and_the_port_are_free_on_several_threads() -> TestResult {
    reopen_while_old_handles_exist().await
}

#[tokio::test]
async fn a_running_site_keeps_its_directory() -> TestResult {
    let dir = tempdir()?;
    let site = on_disk(&dir, &[]).open().await?;
    assert_eq!(on_disk(&dir, &[]).open().await.unwrap_err().kind(), ErrorKind::Conflict);
    Ok(site.shutdown().await?)
}

#[tokio::test]
async fn a_tree_reopens_until_it_is_deleted_or_removed_from_the_configuration() -> TestResult {
    let dir = tempdir()?;
    let site = on_disk(&dir, &["listed"]).open().await?;
    for name in ["listed", "listed-later", "deleted", "own"] {
        site.tree(name).await?;
    }
    site.delete_tree("deleted", true).await?;
    site.shutdown().await?;
    on_disk(&dir, &["listed-later"]).open().await?.shutdown().await?;
    let site = on_disk(&dir, &[]).open().await?;
    let names: Vec<String> = site.trees().iter().map(|tree| tree.identity().tree.to_string()).collect();
    assert_eq!(names, ["own"]);
    site.create_tree(TreeConfig::new("own")).await?;
    Ok(site.shutdown().await?)
}

struct StuckSink {
    connects: bool,
}

#[async_trait]
impl Sink for StuckSink {
    async fn resume(&mut self, _: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        if self.connects { Ok(None) } else { pending().await }
    }
    async fn write(&mut self, _: plugin::Batch) -> Result<(), SinkError> {
        pending().await
    }
    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        pending().await
    }
    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        pending().await
    }
    async fn close(&mut self) -> Result<(), SinkError> {
        pending().await
    }
}

#[tokio::test(start_paused = true)]
async fn stuck_handlers_and_sinks_share_one_drain_budget() -> TestResult {
    let (site, mut handlers) = (simulated("a").open().await?, Vec::new());
    for (name, connects) in [("t", true), ("u", false)] {
        let tree = site.tree(name).await?;
        site.add_sink(name, "out", StuckSink { connects }).await?;
        tree.stream("s").append("x").await?;
        handlers.push(tree.consume("stuck", Source::stream("s"), |_, _| pending()).await?);
    }
    sleep(SECOND).await;
    timeout(85 * SECOND, site.shutdown()).await??;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_shutdown_can_be_repeated() -> TestResult {
    let site = simulated("a").open().await?;
    site.add_sink("t", "out", StuckSink { connects: true }).await?;
    site.tree("t").await?.put("k", "v").await?;
    assert!(timeout(SECOND, site.shutdown()).await.is_err());
    Ok(site.shutdown().await?)
}

#[tokio::test(start_paused = true)]
async fn a_first_use_waits_for_a_peer_that_was_added_long_after_the_start() -> TestResult {
    let network = MemNetwork::new(&Random::from_seed(1));
    network.set_default(SECOND / 10, SECOND / 10, 0.0);
    let builder = |id| simulated(id).transport(Arc::new(network.endpoint(&ClusterId::new(id).unwrap())));
    let (a, b) = (builder("a").open().await?, builder("b").peer("a", "mem://a").open().await?);
    let (tree, _there) = (a.tree("t").await?, b.tree("t").await?);
    sleep(60 * SECOND).await;
    a.add_peer(Peer::new("b", "mem://b")).await?;
    let stream = tree.stream("s");
    tokio::try_join!(
        stream.append("x"),
        tree.increment("n", 1),
        tree.consume("c", Source::stream("s"), |_, _| pending())
    )?;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_timeout_is_recognizable_and_a_sink_retries_it() -> TestResult {
    let config = ClusterConfig::new("a", "unused");
    let builder = Cluster::builder(config).in_memory().simulated(Duration::from_millis(2));
    let site = builder.peer("b", "mem://b").open().await?;
    let (tree, token) = (site.tree("t").await?, foreign_token().await?);
    for error in [
        tree.wait_for(&token, SECOND).await.unwrap_err(),
        tree.wait_stable(&token, SECOND).await.unwrap_err(),
    ] {
        assert!(error.is_timeout() && error.kind() == ErrorKind::Conflict, "{error:?}");
        assert_eq!(SinkError::from(error).kind(), SinkErrorKind::Transient);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_stream_of_items_yields_to_other_tasks_and_ends_at_shutdown() -> TestResult {
    let site = simulated("a").open().await?;
    let stream = site.tree("t").await?.stream("s");
    stream.append_all(vec!["x".into(); 1_000]).await?;
    let mut items = stream.read(StreamStart::Beginning)?.into_stream();
    let at_once = std::iter::from_fn(|| items.next().now_or_never()).count();
    assert!(at_once < 1_000, "the reader never yielded");
    let (rest, stopped) = tokio::join!(items.count(), sleep(SECOND).then(|()| site.shutdown()));
    assert_eq!(at_once + rest, 1_000);
    Ok(stopped?)
}

#[tokio::test(start_paused = true)]
async fn a_stream_reader_keeps_its_timer_when_it_is_cancelled() -> TestResult {
    let site = simulated("a").open().await?;
    let (reader, began) = (site.tree("t").await?.stream("s").read(StreamStart::Now)?, Instant::now());
    while timeout(SECOND / 10, reader.changed()).await.is_err() {
        assert!(began.elapsed() < 2 * SECOND, "the reader never looks again");
    }
    Ok(())
}
