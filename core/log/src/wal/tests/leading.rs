//! Tests of when a writer leads its group, and has its event loop commit it.

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::threaded::{LINGER, Threaded};
use crate::record::Mutation;
use crate::wal::{EventLoop, WalCall, WalFault};

/// Longer than a leader is waited for, and less than until the watch looks.
const LATE: Duration = Duration::from_millis(2);

/// A log whose writers run on an event loop, which is the test's own thread.
async fn on_event_loop() -> Threaded {
    let log = Threaded::new().await;
    log.tasks.spawn("event loop", EventLoop::adopt_thread());
    log
}

/// Three write on an event loop, and the log has been written to.
async fn three_writers() -> Threaded {
    let log = on_event_loop().await.with_three_writers().await;
    // The two who waited meanwhile come after the longest wait for a third.
    comes_in_time(&log, &[1, 2]).await;
    log
}

/// Lets virtual time go on until these groups were applied and the committer rests.
async fn comes_in_time(log: &Threaded, groups: &[u64]) {
    for _ in 0..1_000 {
        if log.until(Duration::from_millis(5), |log| log.groups() == groups).await {
            return rests_at(log, groups).await;
        }
        tokio::time::advance(LINGER).await;
    }
    panic!("{:?} and not {groups:?}", log.groups());
}

/// Waits until these groups were applied and the committer rests, so that the next writer finds the log idle.
async fn rests_at(log: &Threaded, groups: &[u64]) {
    log.comes_to(groups).await;
    assert!(log.until(Duration::from_secs(10), |log| !log.writer.has_committer()).await, "it keeps working");
    log.stays_at(groups).await;
}

/// Whether the last group was committed in this thread.
fn here(log: &Threaded) -> bool {
    log.applied.1.lock().last() == Some(&std::thread::current().id())
}

fn one(key: &'static str) -> [Mutation; 1] {
    [Mutation::set(key, "v")]
}

#[tokio::test(start_paused = true)]
async fn whoever_finds_the_log_idle_waits_for_those_who_wrote_with_it_and_commits_for_all() {
    let log = three_writers().await;
    assert!(!here(&log), "who waited while others committed is left to a committer");
    log.put("d", 1);
    log.stays_at(&[1, 2]).await;
    log.put("e", 1);
    log.comes_to(&[1, 2, 2]).await;
    assert!(here(&log));
    // Nobody more comes: no longer than a moment from the first.
    log.put("f", 1);
    log.stays_at(&[1, 2, 2]).await;
    tokio::time::advance(LINGER * 3).await;
    log.comes_to(&[1, 2, 2, 1]).await;
    assert!(here(&log));
    log.ends().await;
}

#[tokio::test(start_paused = true)]
async fn while_commits_take_long_a_committer_commits_for_company() {
    let log = three_writers().await;
    log.faults.order(WalCall::Append, 1, WalFault::Hang);
    log.put("d", 1);
    log.put("e", 1);
    let hangs = log.until(Duration::from_secs(10), |log| log.faults.hanging() == 1).await;
    assert!(hangs && log.groups() == [1, 2]);
    tokio::time::advance(Duration::from_millis(1)).await;
    log.storage.release();
    rests_at(&log, &[1, 2, 2]).await;
    log.put("f", 1);
    log.put("g", 1);
    rests_at(&log, &[1, 2, 2, 2]).await;
    assert!(!here(&log), "a slow disk would keep the loop from its sockets nearly all the time");
    log.put("h", 1);
    log.put("i", 1);
    log.comes_to(&[1, 2, 2, 2, 2]).await;
    assert!(here(&log), "that one was brief");
    log.ends().await;
}

#[tokio::test(start_paused = true)]
async fn an_event_loop_commits_small_groups_and_leaves_large_ones_to_a_committer() {
    let log = Threaded::new().await;
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let event_loop = EventLoop::start("test", runtime).unwrap();
    let (writer, applied) = (log.writer.clone(), log.applied.clone());
    let (sender, result) = std::sync::mpsc::sync_channel(1);
    event_loop.spawn(&log.tasks, "a writer", async move {
        let was_here = || applied.1.lock().last() == Some(&std::thread::current().id());
        // The committer of the first write keeps the log for as long as it finds work.
        let mut small = false;
        for _ in 0..10_000 {
            writer.append(&one("small")).await.unwrap();
            small = was_here();
            if small {
                break;
            }
            for _ in 0..100 {
                std::thread::yield_now();
            }
        }
        let large: Vec<_> = (0..200).map(|at| Mutation::set(format!("large{at}"), "v")).collect();
        writer.append(&large).await.unwrap();
        writer.append(&large).await.unwrap();
        sender.send((small, was_here())).unwrap();
    });
    let is_expected = |_: &Threaded| result.try_recv().inspect(|got| assert_eq!(*got, (true, false))).is_ok();
    assert!(log.until(Duration::from_secs(20), is_expected).await);
    log.ends().await;
}

#[tokio::test(start_paused = true)]
async fn a_writer_outside_an_event_loop_never_commits_on_its_own_thread() {
    let log = Threaded::new().await;
    for count in 1..=10 {
        log.put("alone", 1);
        comes_in_time(&log, &[1; 10][..count]).await;
        assert!(!here(&log));
    }
    log.ends().await;
}

#[tokio::test(start_paused = true)]
async fn who_writes_alone_commits_at_once_and_gives_way_to_others_now_and_then() {
    let log = on_event_loop().await;
    // The first write after a quiet time is a committer's.
    log.put("a", 1);
    comes_in_time(&log, &[1]).await;
    let alone = one("alone");
    // A leader that yields is not polled again here. Once it is dropped, its group is a committer's.
    let commits_at_once = async || {
        let (before, mut write) = (log.groups().len(), Box::pin(log.writer.append(&alone)));
        assert!(futures::poll!(write.as_mut()).is_pending());
        let at_once = log.until(Duration::from_millis(5), |log| log.groups().len() > before).await;
        drop(write);
        rests_at(&log, &[1; 13][..=before]).await;
        assert_eq!(here(&log), at_once);
        at_once
    };
    for turn in 1..=8 {
        assert_eq!(commits_at_once().await, turn % 4 != 0, "one of four commits gives way");
    }
    // The follower was woken by the commit before, and may wait for this very thread.
    log.applied.2.store(true, Ordering::Relaxed);
    for _ in 0..4 {
        assert!(!commits_at_once().await);
    }
    log.ends().await;
}

#[tokio::test(start_paused = true)]
async fn the_next_who_writes_has_committed_what_a_leader_that_is_not_polled_left() {
    let log = three_writers().await;
    let (writer, leads) = (log.writer.clone(), one("leads"));
    let mut held = std::pin::pin!(writer.append(&leads));
    assert!(futures::poll!(held.as_mut()).is_pending());
    log.stays_at(&[1, 2]).await;
    tokio::time::advance(LATE).await;
    log.stays_at(&[1, 2]).await;
    log.put("next", 1);
    log.comes_to(&[1, 2, 2]).await;
    // The next writer leads again, also after a time in which the watch was off.
    for (at, quiet) in [LATE, Duration::from_secs(60)].into_iter().enumerate() {
        log.stays_at(&[1, 2, 2, 1][..3 + at]).await;
        tokio::time::advance(quiet).await;
        log.until(Duration::from_millis(5), |_| false).await;
        log.put("later", 1);
        // Less time than the watch takes to look.
        for _ in 0..4 {
            log.until(Duration::from_millis(20), |log| log.groups().len() > 3 + at).await;
            tokio::time::advance(LINGER).await;
        }
        log.comes_to(&[1, 2, 2, 1, 1][..4 + at]).await;
    }
    held.await.expect("it was committed for it");
    log.ends().await;
}

#[tokio::test(start_paused = true)]
async fn what_a_leader_that_is_not_polled_left_is_committed_soon_though_nobody_else_writes_later() {
    let log = three_writers().await;
    let (writer, leads) = (log.writer.clone(), one("leads"));
    let mut held = std::pin::pin!(writer.append(&leads));
    assert!(futures::poll!(held.as_mut()).is_pending());
    log.put("beside", 1);
    log.stays_at(&[1, 2]).await;
    tokio::time::advance(Duration::from_millis(50)).await;
    log.comes_to(&[1, 2, 2]).await;
    held.await.expect("it was committed for it");
    log.ends().await;
}
