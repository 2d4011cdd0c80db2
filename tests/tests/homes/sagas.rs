//! A saga commits on the site that began it, so that site must be the home.

use tidewire_cluster::Batch;
use tidewire_tests::virtual_time;

use super::{SECOND, mesh, until_home};

#[test]
fn a_saga_is_prepared_only_at_the_home_and_commits_once_the_home_is_back() {
    virtual_time(async {
        let world = mesh(1, 2, |_| {}).await;
        let (a, b) = (world.cluster(0), world.cluster(1));
        let step = || {
            let mut batch = Batch::new();
            batch.put("order", "paid");
            [("t", batch)]
        };
        let elsewhere = b.saga("elsewhere", 600 * SECOND).await.expect("begun").prepare("main", step()).await;
        assert!(elsewhere.expect_err("it could not commit").is_not_home());

        let saga = a.saga("checkout", 600 * SECOND).await.expect("begun");
        saga.prepare("main", step()).await.expect("prepared");
        assert_eq!(a.move_tree("t", "b").await.expect("moved").warnings.len(), 1);
        let refusal = saga.commit().await.expect_err("the home has moved");
        assert!(refusal.is_not_home() && refusal.to_string().contains("move the tree to a"), "{refusal}");

        b.move_tree("t", "a").await.expect("moved back");
        until_home(&world, 0).await;
        saga.commit().await.expect("committed");
        assert!(world.tree(0).get(b"order").is_some());
    });
}
