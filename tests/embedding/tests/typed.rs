//! Typed values, batches, text forms and test sites.

use std::time::Duration;

use tidewire::changes::Cursor;
use tidewire::prelude::*;
use tidewire::{ErrorDetail, ErrorKind, Event, Start};
use tokio::time::sleep;

async fn shop() -> Result<(TestSites, Tree), BoxError> {
    let sites = TestSites::open(&["eu"], &["shop"]).await?;
    let shop = sites["eu"].tree("shop").await?;
    Ok((sites, shop))
}

#[tokio::test(start_paused = true)]
async fn concurrent_updates_all_count_and_keep_the_deadline() -> Result<(), BoxError> {
    let (_sites, shop) = shop().await?;
    let stock = shop.typed::<u32>("stock/");
    stock.put_for("book", &0, Duration::from_secs(60)).await?;
    let mut tasks = tokio::task::JoinSet::new();
    for stock in vec![stock.clone(); 30] {
        tasks.spawn(async move { stock.update("book", |count| *count += 1).await.unwrap() });
    }
    tasks.join_all().await;
    assert_eq!(stock.get("book").await?, Some(30));
    sleep(Duration::from_secs(61)).await;
    assert_eq!(stock.update("book", |_| ()).await.unwrap_err().kind(), ErrorKind::NotFound);
    shop.increment("stock/pen", 1).await?;
    assert_eq!(stock.update("pen", |_| ()).await.unwrap_err().kind(), ErrorKind::Conflict);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_scan_covers_all_pages_and_names_a_bad_key() -> Result<(), BoxError> {
    let (_sites, shop) = shop().await?;
    let (numbers, mut batch) = (shop.typed::<u32>("n/"), Batch::new());
    for number in 0..2_500 {
        batch.put_json(format!("n/{number:04}"), &number)?;
    }
    shop.commit(batch.put("m", "other").put("o", "other").put("n/0007", "bad")).await?;
    let mut rows: Vec<_> = numbers.scan().collect().await;
    assert!(rows.remove(7).unwrap_err().to_string().contains("\"n/0007\""));
    let expected =
        (0..2_500).filter(|number| *number != 7).map(|number| (format!("{number:04}").into(), number));
    assert!(rows.into_iter().map(Result::unwrap).eq(expected));
    assert!(numbers.get("0007").await.unwrap_err().to_string().contains("\"n/0007\""));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn an_empty_batch_writes_nothing_and_the_later_put_wins() -> Result<(), BoxError> {
    let (_sites, shop) = shop().await?;
    shop.commit(Batch::new()).await?;
    shop.commit(Batch::new().require("a", Condition::Absent)).await?;
    let refused = shop.commit(Batch::new().require("a", Condition::Present)).await.unwrap_err();
    assert_eq!(refused.detail(), Some(ErrorDetail::ConditionFailed));
    assert_eq!(shop.size().log.next.get(), 0);

    shop.commit(Batch::new().put("a", "1").put("b", "1").put("a", "2").increment("a", 5).delete("b")).await?;
    assert_eq!((shop.fetch("a").await?.unwrap().value, shop.fetch("b").await?), ("7".into(), None));
    let refused = shop.commit(Batch::new().put("c", "1").increment("c", 1).put("c", "5")).await;
    assert_eq!(refused.unwrap_err().kind(), ErrorKind::Invalid);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn versions_tokens_and_positions_survive_serde() -> Result<(), BoxError> {
    let (_sites, shop) = shop().await?;
    let version = shop.put("a", "1").await?;
    let mut changes = shop.changes(Start::Beginning);
    let Event::Change(change) = changes.next().await? else { panic!("a change comes first") };
    let all = (version, shop.token(version), change.cursor, changes.position().clone());
    let parsed: (Version, Token, Cursor, ReadPosition) = serde_json::from_str(&serde_json::to_string(&all)?)?;
    assert_eq!(parsed, all);
    assert!(Version::default().to_string() < version.to_string());
    for bad in ["", "v1-1-1", &version.to_string()[..30], &all.1.to_string()] {
        assert!(bad.parse::<Version>().is_err(), "{bad}");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn sites_settle_only_without_a_cut_and_keep_their_disks() -> Result<(), BoxError> {
    assert!(TestSites::open(&["eu", "eu"], &["shop"]).await.is_err());
    let mut sites = TestSites::open(&["eu", "us", "ap"], &["shop", "mail"]).await?;
    sites.cut("eu", "us");
    sites.cut("eu", "ap");
    sites["eu"].tree("shop").await?.increment("views", 1).await?;
    let error = sites.settle().await.unwrap_err();
    assert!(error.is_timeout() && error.to_string().contains("eu: the link to us (shop)"), "{error}");
    assert_eq!(sites["us"].tree("shop").await?.fetch("views").await?, None);
    sites.crash("eu").await?;
    sites.restart("us").await?;
    sites.heal();
    sites.settle().await?;
    for site in ["eu", "us", "ap"] {
        assert_eq!(sites[site].tree("shop").await?.fetch("views").await?.unwrap().value, "1");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_value_that_could_not_be_read_back_is_refused() -> Result<(), BoxError> {
    let (_sites, shop) = shop().await?;
    let averages = shop.typed::<f64>("average/");
    averages.put("a", &1.5).await?;
    assert_eq!(averages.put("a", &f64::NAN).await.unwrap_err().kind(), ErrorKind::Invalid);
    assert_eq!(averages.update("a", |average| *average /= 0.0).await.unwrap_err().kind(), ErrorKind::Invalid);
    assert_eq!(averages.get("a").await?, Some(1.5));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn an_update_does_not_undo_a_concurrent_persist() -> Result<(), BoxError> {
    let (_sites, shop) = shop().await?;
    shop.commit(Batch::new().put_for("a", "0", Duration::from_secs(60)).increment("other", 1)).await?;
    let numbers = shop.typed::<u32>("");
    tokio::try_join!(shop.persist("a"), numbers.update("a", |number| *number += 1))?;
    sleep(Duration::from_secs(61)).await;
    assert_eq!(numbers.get("a").await?, Some(1));
    Ok(())
}
