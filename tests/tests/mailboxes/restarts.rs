//! Sites that are stopped between deliveries forget nothing. In most of these tests, they never run at the same time.

use std::time::Duration;

use tidewire_cluster::config::Forward;
use tidewire_cluster::status::problem_kinds::{
    BUNDLES_KEPT, BUNDLES_UNREAD, LINK_STALLED, LOG_HELD, LOG_RECREATED, MAILBOX_SILENT,
};
use tidewire_core::clock::WallClock;
use tidewire_core::disk::MemDisk;
use tidewire_core::meta::MemMeta;
use tidewire_mailbox::MemMailbox;
use tidewire_tests::{World, seeds, virtual_time};
use tokio::time::{Instant, sleep};

use super::SECOND;
use super::earlier_lives::{create, delete, mailbox_problems, reports};
use super::trees::{OTHER_TREES, OtherWrites};

const DAY: Duration = Duration::from_hours(24);

/// Two sites, of which at most one runs.
struct Turns {
    world: World,
    /// The first is from `a` to `b`.
    mailboxes: [MemMailbox; 2],
    /// Whether turns end with a crash.
    crashes: bool,
}

impl Turns {
    fn new(seed: u64) -> Self {
        let mut world = World::new(seed, 2);
        let mailboxes = world.link_by_mailboxes(0, 1).map(|route| route.mailbox);
        Self { world, mailboxes, crashes: seed % 2 == 1 }
    }

    /// Ends the current turn as soon as its status allows.
    async fn end(&mut self) {
        for at in 0..2 {
            if self.world.sites[at].is_up() {
                wait_until_complete(&self.world, at).await;
                match self.crashes {
                    true => self.world.sites[at].crash().await,
                    false => self.world.sites[at].stop().await,
                }
            }
        }
    }

    /// Gives the next turn to a site, and lets it read its mail.
    async fn switch_to(&mut self, at: usize) {
        self.end().await;
        self.world.start(at).await;
        sleep(8 * SECOND).await;
    }

    async fn write(&mut self, at: usize, key: &'static str) {
        self.switch_to(at).await;
        let written = self.world.tree(at).put(key, "v").await;
        assert!(written.is_ok(), "seed {}: {written:?}: {}", self.world.seed, self.world.account());
    }

    async fn demand_key(&mut self, at: usize, key: &str) {
        self.switch_to(at).await;
        let (seed, is_there) = (self.world.seed, self.world.tree(at).get(key).is_some());
        assert!(is_there, "seed {seed}: {key} is missing: {}", self.world.account());
    }

    /// Carries mail there and back until `a` accepts a write. Returns the number of round trips.
    async fn trips_until_writable(&mut self) -> usize {
        let mut trips = 0;
        loop {
            self.switch_to(0).await;
            let Err(error) = self.world.tree(0).put("new", "v").await else { return trips };
            assert!(trips < 5, "seed {}: {error}: {}", self.world.seed, self.world.account());
            self.switch_to(1).await;
            trips += 1;
        }
    }
}

async fn wait_until_complete(world: &World, at: usize) {
    let end = Instant::now() + 60 * SECOND;
    let is_complete = || {
        let links = world.cluster(at).status().peers;
        links.into_iter().filter_map(|link| link.mailbox).all(|mailbox| mailbox.complete)
    };
    while !is_complete() {
        let links = || world.cluster(at).status().peers;
        assert!(Instant::now() < end, "seed {}: never complete: {:?}", world.seed, links());
        sleep(SECOND / 100).await;
    }
}

#[test]
fn mail_that_is_called_complete_has_every_write_and_every_receipt() {
    for seed in seeds(2) {
        virtual_time(async {
            let (mut turns, mut batches) = (Turns::new(seed), OtherWrites::default());
            turns.world.add_trees(&OTHER_TREES);
            turns.crashes = true;
            turns.mailboxes[0].set_transfer_time(SECOND / 5);
            for round in 1..=3 {
                turns.world.start(0).await;
                wait_until_complete(&turns.world, 0).await;
                let links = turns.world.cluster(0).status().peers;
                assert!(links.iter().all(|link| link.lag.entries == 0), "seed {seed}: {links:?}");
                batches.write(&turns.world, 0).await;
                if round == 2 {
                    turns.world.cluster(0).resend_bundles("b", Some("t"), 0).await.expect("ordered");
                }
                turns.end().await;
                turns.world.start(1).await;
                wait_until_complete(&turns.world, 1).await;
                let markers =
                    OTHER_TREES.map(|name| turns.world.tree_named(1, name).scan(b"marker/", None, 9).len());
                assert_eq!(markers, [round; 2], "seed {seed}: {}", turns.world.account());
                turns.end().await;
            }
        });
    }
}

#[test]
fn a_restored_site_recovers_its_writes_in_turns_and_a_second_restore_starts_over() {
    for seed in seeds(4) {
        virtual_time(async {
            let mut turns = Turns::new(seed);
            turns.write(0, "kept").await;
            turns.demand_key(1, "kept").await;
            turns.switch_to(0).await;
            let backup = turns.world.sites[0].take_backup().await.expect("backed up");
            let has_lost_writes = seed % 4 >= 2;
            if has_lost_writes {
                turns.write(0, "lost").await;
                turns.demand_key(1, "lost").await;
            }
            turns.end().await;
            turns.world.sites[0].restore_backup(backup).await;
            assert!(turns.trips_until_writable().await > 0, "seed {seed}: an old receipt was trusted");
            assert_eq!(turns.world.tree(0).get("lost").is_some(), has_lost_writes, "seed {seed}");

            let backup = turns.world.sites[0].take_backup().await.expect("backed up");
            turns.write(0, "later").await;
            turns.demand_key(1, "later").await;
            turns.end().await;
            turns.mailboxes[1]
                .messages()
                .iter()
                .for_each(|(channel, id)| drop(turns.mailboxes[1].take(channel, *id)));
            turns.world.sites[0].restore_backup(backup).await;
            assert!(
                turns.trips_until_writable().await > 0,
                "seed {seed}: the first restore's receipt was trusted"
            );
            assert!(turns.world.tree(0).get("later").is_some(), "seed {seed}");
            turns.write(0, "last").await;
            turns.demand_key(1, "last").await;
            assert!(!reports(&turns.world, 1, BUNDLES_KEPT), "seed {seed}: {}", turns.world.account());
        });
    }
}

#[test]
fn a_clock_that_is_a_month_ahead_while_nobody_writes_does_no_harm() {
    for seed in seeds(4) {
        virtual_time(async {
            let (mut turns, is_jump) = (Turns::new(seed), seed % 4 >= 2);
            let clock = turns.world.sites[0].clock.clone();
            turns.write(0, "before").await;
            if !is_jump {
                turns.end().await;
            }
            clock.set_offset(30 * 24 * 3_600_000);
            turns.switch_to(0).await;
            turns.end().await;
            clock.set_offset(0);
            turns.write(0, "after").await;
            turns.demand_key(1, "after").await;
        });
    }
}

#[test]
fn after_a_real_month_a_write_or_the_mail_of_a_peer_brings_the_clock_up_to_date() {
    virtual_time(async {
        let mut turns = Turns::new(0);
        turns.write(0, "before").await;
        turns.demand_key(1, "before").await;
        turns.end().await;
        sleep(30 * DAY).await;
        let now = turns.world.sites[0].clock.now_millis();
        turns.switch_to(0).await;
        turns.switch_to(1).await;
        turns.switch_to(0).await;
        let b = turns.world.sites[1].id().tag();
        assert!(turns.world.tree(0).frontier().get(b).millis() > now, "{}", turns.world.account());

        turns.end().await;
        sleep(30 * DAY).await;
        let now = turns.world.sites[0].clock.now_millis();
        turns.switch_to(0).await;
        assert!(turns.world.tree(0).put("after", "v").await.expect("written").hlc.millis() > now);
        turns.demand_key(1, "after").await;
    });
}

#[test]
fn a_lost_bundle_is_sent_again_in_turns() {
    for seed in seeds(2) {
        virtual_time(async {
            let mut turns = Turns::new(seed);
            turns.write(0, "first").await;
            turns.end().await;
            turns.mailboxes[0]
                .messages()
                .iter()
                .for_each(|(channel, id)| drop(turns.mailboxes[0].take(channel, *id)));
            turns.write(0, "second").await;
            turns.switch_to(1).await;
            // After a crash, a sender may repeat the writes of its last bundle, which leaves no gap.
            if !turns.crashes {
                assert_eq!(mailbox_problems(&turns.world, 1), ["missing"], "seed {seed}");
            }
            turns.switch_to(0).await;
            turns.demand_key(1, "first").await;
        });
    }
}

#[test]
fn a_tree_is_deleted_and_created_on_both_sites_in_turns() {
    // Each step is a site, and whether it creates the tree or deletes it.
    let orders =
        [[(0, false), (0, true), (1, false), (1, true)], [(1, false), (0, false), (0, true), (1, true)]];
    for (seed, order) in (0..).zip(orders) {
        virtual_time(async {
            let mut turns = Turns::new(seed);
            for at in [0, 1] {
                turns.switch_to(at).await;
                create(&turns.world, at).await.put("old", "v").await.expect("written");
            }
            for (at, creates) in order {
                turns.switch_to(at).await;
                if creates {
                    create(&turns.world, at).await;
                } else {
                    delete(&turns.world, at).await;
                }
                sleep(5 * SECOND).await;
                turns.world.sites[at].stop().await;
            }
            for at in [0, 1, 0] {
                turns.world.start(at).await;
                sleep(15 * SECOND).await;
                turns.world.sites[at].stop().await;
            }
            for at in [0, 1] {
                turns.switch_to(at).await;
                turns.world.tree_named(at, "u").put(format!("from {at}"), "v").await.expect("written");
            }
            for at in [0, 1] {
                turns.switch_to(at).await;
                let (world, keys) = (&turns.world, turns.world.tree_named(at, "u").scan(b"", None, 9).len());
                assert!(
                    keys == 2 && mailbox_problems(world, at).is_empty(),
                    "{order:?}: {}",
                    world.account()
                );
            }
        });
    }
}

#[test]
fn a_wiped_site_and_the_mail_of_a_sealed_one_are_reported_in_turns() {
    virtual_time(async {
        let mut turns = Turns::new(0);
        turns.write(0, "old").await;
        turns.demand_key(1, "old").await;
        turns.world.cluster(1).seal_peer("a").await.expect("sealed");
        turns.write(0, "sealed").await;
        turns.switch_to(1).await;
        sleep(10 * SECOND).await;
        assert!(reports(&turns.world, 1, BUNDLES_UNREAD), "{}", turns.world.account());
        turns.world.cluster(1).resume_peer("a").await.expect("resumed");
        turns.demand_key(1, "sealed").await;
        turns.end().await;

        turns.world.sites[0].restore((MemDisk::new(), MemMeta::new()));
        for at in [0, 1, 0] {
            turns.world.start(at).await;
            sleep(15 * SECOND).await;
            turns.world.sites[at].stop().await;
        }
        turns.switch_to(0).await;
        assert!(
            turns.world.tree(0).put("late", "v").await.is_err() && reports(&turns.world, 0, LOG_RECREATED)
        );
    });
}

#[test]
fn a_peer_that_never_answers_is_reported_by_a_site_that_runs_for_less_than_expect_every() {
    virtual_time(async {
        let mut turns = Turns::new(0);
        let b = turns.world.sites[1].id().clone();
        turns.world.sites[0].exchange(&b, |peer| peer.expect_every = Some(DAY.into()));
        turns.write(0, "key").await;
        for is_overdue in [false, true] {
            turns.end().await;
            sleep(DAY * 2 / 3).await;
            turns.switch_to(0).await;
            sleep(40 * SECOND).await;
            let reported = [MAILBOX_SILENT, LINK_STALLED].map(|kind| reports(&turns.world, 0, kind));
            assert_eq!(reported, [is_overdue; 2], "{}", turns.world.account());
        }
    });
}

#[test]
fn a_gap_that_outlasts_several_short_runs_is_reported() {
    virtual_time(async {
        let mut turns = Turns::new(0);
        let a = turns.world.sites[0].id().clone();
        turns.world.sites[1].exchange(&a, |peer| peer.expect_every = Some(DAY.into()));
        turns.write(0, "first").await;
        turns.end().await;
        for (channel, id) in turns.mailboxes[0].messages() {
            turns.mailboxes[0].take(&channel, id);
        }
        turns.write(0, "second").await;
        for is_overdue in [false, false, true] {
            turns.switch_to(1).await;
            sleep(40 * SECOND).await;
            assert_eq!(reports(&turns.world, 1, LINK_STALLED), is_overdue, "{}", turns.world.account());
            turns.end().await;
            sleep(DAY * 2 / 3).await;
        }
    });
}

#[test]
fn a_third_site_waits_for_a_mailbox_peer_as_long_as_its_neighbour_does() {
    virtual_time(async {
        let mut world = World::new(1, 3);
        let [_, ship, office] = [0, 1, 2].map(|at| world.sites[at].id().clone());
        world.sites[0].link(&office, true, Forward::Always);
        world.sites[1].forget(&office);
        world.sites[2].forget(&ship);
        world.link_by_mailboxes(0, 1);
        world.sites[0].exchange(&ship, |peer| peer.expect_every = Some((13 * 60 * SECOND).into()));
        world.start_all().await;
        world.tree(1).put("from the ship", "v").await.expect("written");
        sleep(20 * SECOND).await;
        world.sites[1].crash().await;
        world.tree(0).put("later", "v").await.expect("written");
        for (minutes, is_overdue) in [(12, false), (2, true)] {
            sleep(minutes * 60 * SECOND).await;
            assert_eq!(reports(&world, 2, LOG_HELD), is_overdue, "{}", world.account());
        }
    });
}

#[test]
fn a_site_remembers_that_a_peer_has_answered_until_it_is_removed() {
    for is_removed in [false, true] {
        virtual_time(async {
            let mut world = World::new(1, 2);
            world.start_all().await;
            sleep(2 * SECOND).await;
            world.sites[1].stop().await;
            if is_removed {
                world.cluster(0).remove_peer("b").await.expect("removed");
                sleep(SECOND).await;
            }
            world.kill_and_start(0).await;
            assert_eq!(world.cluster(0).status().joined_peers.is_empty(), is_removed);
        });
    }
}
