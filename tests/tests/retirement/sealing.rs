//! Sealing a site on one survivor fetches its last writes first, and ends every wait for it.

use tidewire_cluster::retirement::{RetireOptions, SealReport};
use tidewire_cluster::status::{ProblemSubject, problem_kinds};
use tidewire_core::limits::Limits;
use tidewire_core::meta::MetaStore;
use tidewire_tests::{ProblemFilter, ProblemQueries, World, virtual_time};
use tokio::time::sleep;

use super::{SECOND, account, cluster, count, lose_last_site, mesh, put, retire_completely, until};

async fn seal(world: &World, at: usize) -> SealReport {
    for _ in 0..60 {
        match cluster(world, at).seal_peer("c").await {
            Ok(report) => return report,
            Err(_) => sleep(SECOND).await,
        }
    }
    panic!("c cannot be sealed; {}", account(world))
}

#[test]
fn sealing_first_fetches_the_last_writes_even_from_a_peer_that_does_not_forward() {
    virtual_time(async {
        let mut world = mesh(1, 3, |_| {}).await;
        lose_last_site(&mut world, 0).await;
        seal(&world, 0).await;
        put(&world, 0, "kept/1").await;
        sleep(10 * SECOND).await;
        assert_eq!((count(&world, 1, "lost/"), count(&world, 1, "kept/")), (1, 0));
        assert_eq!(seal(&world, 1).await.unfetched, Vec::<String>::new());
        assert_eq!(count(&world, 1, "lost/"), 2);
        until(&world, "the write of a arrives", || count(&world, 1, "kept/") == 1).await;
        assert_eq!(world.sites[1].counter("tidewire_reseeds_total"), 0);
    });
}

#[test]
fn sealing_names_the_writes_that_it_cannot_fetch_and_ends_every_wait_for_them() {
    virtual_time(async {
        let mut world = mesh(2, 3, |world| {
            let a = world.sites[0].id().clone();
            world.sites[1].exchange(&a, |peer| peer.accept_forwarded = false);
        })
        .await;
        lose_last_site(&mut world, 0).await;
        let (a, b) = (world.tree(0), world.tree(1));
        let token = a.token(a.put("kept/1", "v").await.expect("written"));
        b.wait_for(&token, 2 * SECOND).await.expect_err("the write depends on one of c");

        let (report, waited) = tokio::join!(seal(&world, 1), b.wait_for(&token, 120 * SECOND));
        assert!(report.unfetched[0].contains("a has 1 write of c that could not be fetched"), "{report:?}");
        waited.expect("nothing waits for c any more");
        assert_eq!((count(&world, 1, "lost/"), count(&world, 1, "kept/")), (1, 1));

        drop(b);
        world.kill_and_start(1).await;
        put(&world, 0, "kept/2").await;
        until(&world, "the next write arrives", || count(&world, 1, "kept/") == 2).await;
    });
}

#[test]
fn retiring_a_peer_that_a_new_site_never_reached_ends_its_first_catch_up() {
    virtual_time(async {
        let mut world = World::with_default_peers(3, 2, &Limits::tiny());
        world.start(0).await;
        sleep(35 * SECOND).await;
        cluster(&world, 0).demand_problem(
            ProblemFilter::of(problem_kinds::NEVER_CAUGHT_UP, ProblemSubject::site().peer("b")),
            &[],
        );
        retire_completely(&world, 0, &["b"], &RetireOptions::default()).await;
        sleep(3 * SECOND).await;
        let (_, meta) = world.sites[0].backup();
        assert_eq!(meta.get("catching_up").await.expect("readable"), None);
        assert_eq!(cluster(&world, 0).problems(), []);
    });
}
