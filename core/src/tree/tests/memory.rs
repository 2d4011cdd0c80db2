//! Tests the memory limit. Operations that need more memory are rejected, and all others continue.

use crate::tree::Batch;
use std::sync::atomic::{AtomicU64, Ordering};

use super::*;
use crate::limits::MemoryBound;
use crate::tree::replication::seed::tests::seed;

static USED: AtomicU64 = AtomicU64::new(0);

#[tokio::test(start_paused = true)]
async fn at_the_bound_on_memory_values_are_refused_and_reads_and_deletes_go_on() {
    let (mut a, mut b) = (Site::new("a", 1), Site::new("b", 2));
    b.limits.memory = Arc::new(MemoryBound::new(1_000, || Some(USED.load(Ordering::Relaxed))));
    let use_memory = |bytes, memory: &MemoryBound| {
        USED.store(bytes, Ordering::Relaxed);
        memory.look();
    };
    let memory = b.limits.memory.clone();
    let there = a.open(Arc::new(MemDisk::new())).await.expect("opens");
    let tree = b.open(Arc::new(MemDisk::new())).await.expect("opens");
    tree.enroll(&there.identity().cluster, there.identity().incarnation).await.expect("enrols");
    tree.put("k", "v").await.expect("there is room");
    use_memory(1_000, &memory);

    let refused = tree.put("k2", "v").await.expect_err("there is none");
    assert_eq!(refused.kind(), ErrorKind::Unavailable);
    assert!(refused.to_string().contains("limits.max_memory_bytes"), "{refused}");
    let batch = vec![Operation::Delete("k".into()), Operation::Set("k3".into(), "v".into())];
    tree.commit(Batch::from_iter(batch)).await.expect_err("a batch is refused whole");
    assert!(tree.get("k").is_some() && tree.get("k2").is_none() && tree.get("k3").is_none());
    let refused = tree
        .stream("s")
        .create(StreamOptions::default(), Append::default())
        .await
        .expect_err("an empty stream would need it, too");
    assert!(refused.is_memory_full(), "{refused}");
    tree.delete("k").await.expect("a delete is taken");

    there.delete("k0").await.expect("delete");
    tree.apply(ready_groups(&there).await).await.expect("a peer's delete is taken");
    there.put("from a", "v").await.expect("put");
    let late = ready_groups(&there).await.split_off(1);
    tree.apply(late.clone()).await.expect_err("a peer's value waits");
    assert!(
        seed(&tree, &there).await.is_err_and(|error| error.is_memory_full()),
        "a seed would need it, too"
    );
    use_memory(999, &memory);
    tree.apply(late).await.expect("and comes when there is room");
    assert!(tree.get("from a").is_some());
    tree.put("k2", "v").await.expect("as do values of this cluster");
}
