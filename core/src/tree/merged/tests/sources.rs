//! Tests that the writes of a source have the same effect whether or not they bypass the overlay.

use super::*;
use crate::limits::MAX_BATCH_OPERATIONS;
use crate::record::Mutation;

/// Commits the first batches of a source as one pipeline. Returns how many were committed, and what stopped the rest.
async fn try_write(tree: &Tree, batches: Vec<Vec<Mutation>>) -> (usize, Option<ErrorKind>) {
    let mut previous = None;
    let writes = batches.into_iter().enumerate().map(|(number, changes)| {
        let record = Some(Bytes::from(number.to_string()));
        let expected = std::mem::replace(&mut previous, record.clone());
        Arc::new(SourceWrite {
            expected,
            record,
            changes: changes.into_iter().collect(),
            ..SourceWrite::default()
        })
    });
    let key = SourceKeys::new("orders").record(&tree.identity().cluster);
    let (versions, error) = tree.source_access().write_for_source(&key, writes.collect()).await;
    (versions.len(), error.map(|error| error.kind()))
}

async fn write(tree: &Tree, batches: Vec<Vec<Mutation>>) {
    let count = batches.len();
    assert_eq!(try_write(tree, batches).await, (count, None));
}

fn applied_groups(tree: &Tree) -> u64 {
    tree.0.applied.moved.get().1
}

/// Reads a key in a transaction that also writes, so that a round of its own would add a group.
async fn read_in_round(tree: &Tree, key: &'static str) -> Option<String> {
    let read = tree.transact(move |transaction| {
        transaction.put(b"reader", b"", Expiry::Never)?;
        Ok(transaction.get(key.as_bytes())?.map(|value| String::from_utf8_lossy(&value).into_owned()))
    });
    read.await.expect("read").value
}

#[tokio::test(start_paused = true)]
async fn a_later_transaction_of_the_round_sees_the_writes_of_a_source() {
    let (_site, tree) = open("a", 1).await;
    tree.put("deleted", "0").await.expect("put");
    let batches =
        vec![vec![Mutation::set("k", "1"), Mutation::delete("deleted")], vec![Mutation::set("k", "2")]];
    let groups = applied_groups(&tree);
    let ((), value, deleted) =
        futures::join!(write(&tree, batches), read_in_round(&tree, "k"), read_in_round(&tree, "deleted"));
    assert_eq!((value.as_deref(), deleted), (Some("2"), None));
    assert_eq!(applied_groups(&tree), groups + 1, "all of them shared one round");
}

#[tokio::test(start_paused = true)]
async fn a_later_condition_of_the_round_sees_the_writes_of_a_source() {
    let (_site, tree) = open("a", 1).await;
    let groups = applied_groups(&tree);
    let ((), created, replaced, value) = futures::join!(
        write(&tree, vec![vec![Mutation::set("k", "1")]]),
        tree.put_if("k", "0", Condition::Absent),
        tree.put_if("k", "2", Condition::Value("1".into())),
        read_in_round(&tree, "k"),
    );
    assert_eq!(created.expect_err("the source has written the key").kind(), ErrorKind::Conflict);
    replaced.expect("the key has the source's value");
    assert_eq!((value.as_deref(), text(&tree, "k").as_deref()), (Some("2"), Some("2")));
    assert_eq!(applied_groups(&tree), groups + 1, "all of them shared one round");
}

#[tokio::test(start_paused = true)]
async fn the_writes_of_a_source_do_not_reach_into_the_next_round() {
    let (_site, tree) = open("a", 1).await;
    write(&tree, vec![vec![Mutation::set("k", "1")]]).await;
    tree.put("k", "2").await.expect("put");
    assert_eq!(read_in_round(&tree, "k").await.as_deref(), Some("2"));
}

#[tokio::test(start_paused = true)]
async fn the_last_write_of_a_repeated_key_is_stored() {
    let (_site, tree) = open("a", 1).await;
    let batches = vec![vec![Mutation::set("k", "1")], vec![Mutation::set("k", "2"), Mutation::set("k", "3")]];
    let ((), value) = futures::join!(write(&tree, batches), read_in_round(&tree, "k"));
    assert_eq!((value.as_deref(), text(&tree, "k").as_deref()), (Some("3"), Some("3")));
}

#[tokio::test(start_paused = true)]
async fn a_deleted_range_removes_an_earlier_write_of_its_batch() {
    let (_site, tree) = open("a", 1).await;
    let batches = vec![vec![Mutation::set("k", "1"), Mutation::delete_range("j", "l")]];
    let ((), value) = futures::join!(write(&tree, batches), read_in_round(&tree, "k"));
    assert_eq!((value, text(&tree, "k")), (None, None));
}

#[tokio::test(start_paused = true)]
async fn a_batch_that_is_too_large_stops_the_pipeline() {
    let (_site, tree) = open("a", 1).await;
    let too_many = (0..MAX_BATCH_OPERATIONS).map(|key| Mutation::set(key.to_string(), "")).collect();
    let batches = vec![vec![Mutation::set("k", "1")], too_many, vec![Mutation::set("k", "2")]];
    assert_eq!(try_write(&tree, batches).await, (1, Some(ErrorKind::TooLarge)));
    assert_eq!((text(&tree, "k").as_deref(), text(&tree, "0")), (Some("1"), None));
}

#[tokio::test(start_paused = true)]
async fn a_source_replaces_a_counter() {
    let (_site, tree) = open("a", 1).await;
    tree.increment("k", 5).await.expect("counted");
    write(&tree, vec![vec![Mutation::set("k", "10")]]).await;
    assert_eq!(text(&tree, "k").as_deref(), Some("10"));
}
