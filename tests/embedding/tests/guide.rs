//! Runs the code of "Embed Tidewire", including its own test.
#![allow(
    dead_code,
    unreachable_pub,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "the guide's code is a program with a `main`"
)]

// As a dependency, its crate would enable features that a program does not have.
#[path = "../../features/src/ports.rs"]
mod ports;

include!(concat!(env!("OUT_DIR"), "/guide.rs"));

fn projected(path: &std::path::Path) -> Result<Vec<(String, i64)>, BoxError> {
    let db = Connection::open(path)?;
    let mut query = db.prepare("SELECT id, cents FROM orders ORDER BY id")?;
    Ok(query.query_map((), |row| row.try_into())?.collect::<Result<_, _>>()?)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_program_runs_twice_on_the_same_files() -> Result<(), BoxError> {
    let dir = tempfile::tempdir()?;
    for _ in 0..2 {
        let [eu, us] = [ports::free_port(), ports::free_port()].map(|port| format!("127.0.0.1:{port}"));
        run(dir.path().to_str().unwrap(), &eu, &us).await?;
    }
    assert_eq!(projected(&dir.path().join("orders.db"))?, [("17".to_owned(), 1250)]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn the_projection_resumes_after_a_restart() -> Result<(), BoxError> {
    let (dir, mut sites) = (tempfile::tempdir()?, TestSites::open(&["eu"], &["shop"]).await?);
    let path = dir.path().join("orders.db");
    for (gone, placed) in [("16", "17"), ("17", "18")] {
        let shop = sites["eu"].tree("shop").await?;
        orders(&shop).delete(gone).await?;
        let projection = tokio::spawn(project(shop.clone(), Connection::open(&path)?));
        place_order(&shop, placed, 5).await?;
        sites.settle().await?;
        sites.restart("eu").await?;
        projection.await??;
        assert_eq!(projected(&path)?, [(placed.to_owned(), 5)]);
    }
    Ok(())
}

#[tokio::test]
async fn sites_replicate_over_the_custom_transport() -> Result<(), BoxError> {
    let dir = tempfile::tempdir()?;
    let path = dir.path().to_str().unwrap();
    let (eu, us) = (open_over_unix("eu", path, "us").await?, open_over_unix("us", path, "eu").await?);
    let (here, there) = (eu.tree("shop").await?, us.tree("shop").await?);
    there.wait_for(&here.token(place_order(&here, "17", 5).await?), Duration::from_secs(60)).await?;
    assert_eq!(orders(&there).get("17").await?.map(|order| order.cents), Some(5));
    eu.shutdown().await?;
    Ok(us.shutdown().await?)
}
