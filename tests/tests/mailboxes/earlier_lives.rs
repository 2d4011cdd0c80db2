//! Mail from an earlier life of a site or a tree, and mail that nothing reads.

use std::time::Duration;

use tidewire_cluster::Tree;
use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::status::problem_kinds::{
    BUNDLES_KEPT, BUNDLES_UNREAD, LOG_RECREATED, LOSS_CHECK_UNAVAILABLE,
};
use tidewire_core::disk::MemDisk;
use tidewire_core::health::ProblemKind;
use tidewire_core::meta::MemMeta;
use tidewire_mailbox::MemMailbox;
use tidewire_tests::{World, virtual_time};
use tokio::time::sleep;

use super::SECOND;

/// Returns two running sites, and their mailboxes. The first is from `a` to `b`.
async fn pair(has_way_back: bool) -> (World, Vec<MemMailbox>) {
    let mut world = World::new(1, 2);
    let routes = match has_way_back {
        true => world.link_by_mailboxes(0, 1).to_vec(),
        false => vec![world.follow_by_mailbox(0, 1, Duration::from_hours(1))],
    };
    world.start_all().await;
    (world, routes.into_iter().map(|route| route.mailbox).collect())
}

pub(super) async fn create(world: &World, at: usize) -> Tree {
    let settings = TreeConfig { partitions: 4, ..TreeConfig::new("u") };
    world.cluster(at).create_tree(settings).await.expect("created")
}

pub(super) async fn delete(world: &World, at: usize) {
    world.cluster(at).delete_tree("u", true).await.expect("deleted");
}

async fn write(tree: &Tree, key: &'static str) {
    tree.put(key, "v").await.expect("written");
    sleep(5 * SECOND).await;
}

pub(super) fn reports(world: &World, at: usize, kind: ProblemKind) -> bool {
    world.cluster(at).problems().iter().any(|problem| problem.is(kind))
}

pub(super) fn mailbox_problems(world: &World, at: usize) -> Vec<String> {
    world.cluster(at).status().peers.into_iter().filter_map(|link| link.mailbox?.problem).collect()
}

fn demand_no_alarm(world: &World) {
    for at in 0..2 {
        let has_alarm = [BUNDLES_KEPT, BUNDLES_UNREAD, LOG_RECREATED].map(|kind| reports(world, at, kind));
        assert!(
            has_alarm == [false; 3] && mailbox_problems(world, at).is_empty(),
            "{at}: {}",
            world.account()
        );
    }
}

#[test]
fn a_tree_that_is_deleted_and_created_on_both_sites_ignores_the_old_mail_in_any_order() {
    // Each step is a site, and whether it creates the tree or deletes it.
    let orders = [
        [(1, false), (0, false), (0, true), (1, true)],
        [(0, false), (0, true), (1, false), (1, true)],
        [(1, false), (1, true), (0, false), (0, true)],
    ];
    for (order, has_way_back) in orders.into_iter().flat_map(|order| [(order, true), (order, false)]) {
        virtual_time(async {
            let (world, _) = pair(has_way_back).await;
            let old = [create(&world, 0).await, create(&world, 1).await];
            for tree in &old {
                write(tree, "old").await;
            }
            for (at, creates) in order {
                if creates {
                    create(&world, at).await;
                } else {
                    // This may fail, because the other site has a new tree already.
                    let _unread = old[at].put("in transit", "v").await;
                    sleep(2 * SECOND).await;
                    delete(&world, at).await;
                }
                sleep(5 * SECOND).await;
            }
            sleep(30 * SECOND).await;
            let new = [0, 1].map(|at| world.tree_named(at, "u"));
            write(&new[0], "from a").await;
            write(&new[1], "from b").await;
            sleep(30 * SECOND).await;
            let counts = new.each_ref().map(|tree| tree.scan(b"", None, 9).len());
            assert_eq!(counts, [1 + usize::from(has_way_back), 2], "{order:?}: {}", world.account());
            demand_no_alarm(&world);
        });
    }
}

#[test]
fn a_tree_that_is_recreated_on_the_receiver_alone_says_so_and_takes_an_ordered_seed() {
    virtual_time(async {
        let (world, _) = pair(false).await;
        let (kept, _) = (create(&world, 0).await, create(&world, 1).await);
        write(&kept, "old").await;
        delete(&world, 1).await;
        sleep(60 * SECOND).await;
        demand_no_alarm(&world);
        let new = create(&world, 1).await;
        write(&kept, "later").await;
        assert_eq!(mailbox_problems(&world, 1), ["deleted"]);
        world.cluster(0).resend_bundles("b", Some("u"), 0).await.expect("ordered");
        write(&kept, "last").await;
        assert_eq!(new.digest().digest, kept.digest().digest, "{}", world.account());
        demand_no_alarm(&world);
    });
}

#[test]
fn mail_for_a_missing_tree_is_reported_and_a_new_tree_skips_what_the_sender_has_deleted() {
    for has_way_back in [true, false] {
        virtual_time(async {
            let (world, _) = pair(has_way_back).await;
            write(&create(&world, 0).await, "deleted").await;
            delete(&world, 0).await;
            write(&create(&world, 0).await, "new").await;
            sleep(40 * SECOND).await;
            assert!(reports(&world, 1, BUNDLES_UNREAD), "{}", world.account());
            let received = create(&world, 1).await;
            sleep(5 * SECOND).await;
            assert!(
                received.get("new").is_some() && received.get("deleted").is_none(),
                "{}",
                world.account()
            );
            demand_no_alarm(&world);
        });
    }
}

#[test]
fn the_writes_that_a_sealed_site_still_sends_are_reported_until_it_is_resumed() {
    virtual_time(async {
        let (world, _) = pair(true).await;
        write(&world.tree(0), "before").await;
        world.cluster(1).seal_peer("a").await.expect("sealed");
        sleep(40 * SECOND).await;
        assert!(!reports(&world, 1, BUNDLES_UNREAD));
        write(&world.tree(0), "after").await;
        sleep(40 * SECOND).await;
        assert!(reports(&world, 1, BUNDLES_UNREAD), "{}", world.account());
        world.cluster(1).resume_peer("a").await.expect("resumed");
        sleep(10 * SECOND).await;
        assert!(world.tree(1).get("after").is_some() && !reports(&world, 1, BUNDLES_UNREAD));
    });
}

#[test]
fn a_wiped_site_learns_from_a_receipt_that_it_must_refuse_writes() {
    for is_accepted in [false, true] {
        virtual_time(async {
            let (mut world, mailboxes) = pair(true).await;
            write(&world.tree(0), "old").await;
            world.sites[0].stop().await;
            let original = world.sites[0].backup();
            world.sites[0].restore((MemDisk::new(), MemMeta::new()));
            mailboxes[1].set_unavailable(true);
            world.start(0).await;
            write(&world.tree(0), "early").await;
            mailboxes[1].set_unavailable(false);
            sleep(30 * SECOND).await;
            for _ in 0..2 {
                assert!(world.tree(0).put("late", "v").await.is_err() && reports(&world, 0, LOG_RECREATED));
                world.kill_and_start(0).await;
            }

            world.sites[0].stop().await;
            world.sites[0].restore(original);
            world.start(0).await;
            write(&world.tree(0), "back").await;
            sleep(30 * SECOND).await;
            assert!(world.tree(1).get("back").is_some(), "{}", world.account());
            assert!(reports(&world, 1, BUNDLES_KEPT), "the write `early` exists only in its bundle");
            if is_accepted {
                let kept = world.cluster(1).problems().into_iter().find(|problem| problem.is(BUNDLES_KEPT));
                world.cluster(1).accept_problem(&kept.expect("reported").id).await.expect("accepted");
            } else {
                world.cluster(1).restart_peer("a").await.expect("restarted");
            }
            sleep(5 * SECOND).await;
            demand_no_alarm(&world);
        });
    }
}

#[test]
fn a_mailbox_that_cannot_be_searched_has_a_notice() {
    virtual_time(async {
        let (world, mailboxes) = pair(true).await;
        for is_unavailable in [false, true, false] {
            mailboxes[0].set_unavailable(is_unavailable);
            sleep(40 * SECOND).await;
            assert_eq!(reports(&world, 1, LOSS_CHECK_UNAVAILABLE), is_unavailable);
        }
    });
}
