//! Tests when an interrupted seed resumes, when it starts over, and when its files are removed.

use std::io::IoSlice;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::sleep;

use super::RESUME_WINDOW;
use super::token::ResumeToken;
use crate::disk::{Disk, MemDisk, OpenMode};
use crate::error::ErrorKind;
use crate::id::ClusterId;
use crate::record::Interest;
use crate::tree::replication::seed::tests::seed;
use crate::tree::tests::Site;
use crate::tree::{ApplyTarget, Members, ReapTerms, SeedPin, SeedReader, Staging, Tree};

/// A tree that can be reopened.
struct Host {
    site: Site,
    disk: MemDisk,
    tree: Tree,
}

impl Host {
    async fn new(name: &'static str, seed: u64) -> Self {
        let (mut site, disk) = (Site::new(name, seed), MemDisk::new());
        let tree = site.open(Arc::new(disk.clone())).await.unwrap();
        Self { site, disk, tree }
    }

    async fn reopen(&mut self, disk: MemDisk) {
        self.tree = self.site.open(Arc::new(disk.clone())).await.unwrap();
        self.disk = disk;
    }

    fn has_seed_files(&self) -> bool {
        self.tree.0.seeds.partial.has_files(&self.disk)
    }

    async fn resumes(&self, token: &[u8]) -> bool {
        self.tree.seeds().continue_seed(&Interest::all(), None, token).await.unwrap().is_some()
    }

    async fn reaps(&self) -> bool {
        self.tree.declare_members(Members::default());
        self.tree.reap(&ReapTerms::default()).await.unwrap().gone.tombstones > 0
    }
}

fn name(name: &str) -> ClusterId {
    ClusterId::new(name).unwrap()
}

/// Returns the sender `a`, which has a hundred keys and a tombstone, and the receiver `b`.
async fn pair() -> (Host, Host) {
    let (sender, receiver) = (Host::new("a", 1).await, Host::new("b", 2).await);
    for number in 0..100 {
        sender.tree.put(format!("key {number:02}"), format!("value {number}")).await.unwrap();
    }
    sender.tree.delete("key 99").await.unwrap();
    receiver.tree.enroll(&name("a"), sender.tree.identity().incarnation).await.unwrap();
    (sender, receiver)
}

async fn transfer(reader: &mut dyn SeedReader, staging: &mut dyn Staging, pieces: usize) {
    for _ in 0..pieces {
        let Some(piece) = reader.next().await.unwrap() else { return };
        if let Some(point) = reader.take_resume_point() {
            staging.note_resume_point(point);
        }
        staging.write(piece).await.unwrap();
    }
}

/// Starts a seed and interrupts it. Returns the stored token and the sender's pin.
async fn interrupted(sender: &Host, receiver: &Host) -> (Bytes, Option<SeedPin>) {
    let mut reader = sender.tree.seeds().give_seed(&Interest::all(), None).unwrap();
    let mut staging = receiver.tree.stage(&name("a"), &[]).await.unwrap();
    transfer(&mut reader, staging.as_mut(), 4).await;
    staging.suspend().await;
    // The sender completes its file.
    sleep(Duration::from_millis(1)).await;
    (receiver.tree.seeds().partial_seed().unwrap().point.token, reader.pin())
}

#[tokio::test(start_paused = true)]
async fn a_seed_resumes_after_both_sites_crash_and_leaves_no_files() {
    let (mut sender, mut receiver) = pair().await;
    let (token, _) = interrupted(&sender, &receiver).await;
    sender.reopen(sender.disk.crash(1)).await;
    receiver.reopen(receiver.disk.crash(2)).await;
    let mut reader =
        sender.tree.seeds().continue_seed(&Interest::all(), None, &token).await.unwrap().unwrap();
    let mut staging = receiver.tree.stage(&name("a"), &token).await.unwrap();
    assert!(staging.bytes() > 0 && staging.bytes() == reader.resumed_bytes());
    transfer(&mut reader, staging.as_mut(), usize::MAX).await;
    assert_eq!(staging.import().await.unwrap().rows, 100);
    assert_eq!(receiver.tree.digest().digest, sender.tree.digest().digest);
    assert!(!receiver.has_seed_files());
}

#[tokio::test(start_paused = true)]
async fn the_pin_keeps_tombstones_and_without_them_the_seed_starts_over() {
    let (sender, receiver) = pair().await;
    let (token, _pin) = interrupted(&sender, &receiver).await;
    assert!(!sender.reaps().await && sender.resumes(&token).await);
    sleep(RESUME_WINDOW).await;
    assert!(sender.reaps().await && !sender.resumes(&token).await);
    sleep(Duration::from_secs(11)).await;
    assert!(!receiver.has_seed_files(), "the receiver gives up after the same time");
}

#[tokio::test(start_paused = true)]
async fn a_seed_starts_over_for_another_interest_or_after_the_sender_was_seeded() {
    let (sender, receiver) = pair().await;
    let (token, _pin) = interrupted(&sender, &receiver).await;
    let narrower = Interest::new(["key 1"]).unwrap();
    assert!(sender.tree.seeds().continue_seed(&narrower, None, &token).await.unwrap().is_none());
    for length in 0..token.len() {
        assert!(!sender.resumes(&token[..length]).await);
    }
    assert!(sender.resumes(&token).await);
    let third = Host::new("c", 3).await;
    sender.tree.enroll(&name("c"), third.tree.identity().incarnation).await.unwrap();
    seed(&sender.tree, &third.tree).await.unwrap();
    assert!(!sender.resumes(&token).await);
}

#[tokio::test(start_paused = true)]
async fn an_older_copy_of_the_sender_does_not_resume_even_if_it_has_written_as_much() {
    let (mut sender, receiver) = pair().await;
    let mut reader = sender.tree.seeds().give_seed(&Interest::all(), None).unwrap();
    let (copy, mut staging) = (sender.disk.copy(), receiver.tree.stage(&name("a"), &[]).await.unwrap());
    sender.tree.put("key 00", "only in the seed").await.unwrap();
    transfer(&mut reader, staging.as_mut(), 4).await;
    staging.suspend().await;
    let token = receiver.tree.seeds().partial_seed().unwrap().point.token;
    sender.reopen(copy).await;
    assert!(!sender.resumes(&token).await);
    sender.tree.put("key 00", "another write at the same offset").await.unwrap();
    assert!(!sender.resumes(&token).await);
}

#[tokio::test(start_paused = true)]
async fn another_sender_waits_briefly_and_then_replaces_the_seed() {
    let (sender, receiver) = pair().await;
    let (token, _pin) = interrupted(&sender, &receiver).await;
    let stage = async |from: &str, token: &[u8]| {
        receiver.tree.stage(&name(from), token).await.map(drop).map_err(|error| error.kind())
    };
    assert_eq!(stage("c", &token).await, Err(ErrorKind::Unavailable));
    assert_eq!(stage("c", &[]).await, Err(ErrorKind::Busy));
    sleep(Duration::from_secs(6)).await;
    assert_eq!(stage("c", &[]).await, Ok(()));
    assert_eq!(stage("a", &token).await, Err(ErrorKind::Unavailable));
}

#[tokio::test(start_paused = true)]
async fn damaged_files_are_removed_when_the_tree_opens() {
    for file in ["RESUME", "00000000000000000000.snap"] {
        let (sender, mut receiver) = pair().await;
        interrupted(&sender, &receiver).await;
        let end = receiver.tree.seeds().partial_seed().unwrap().point.bytes;
        let damaged =
            receiver.disk.open(&receiver.tree.seeds().seed_dir().join(file), OpenMode::Write).unwrap();
        damaged
            .write_all_at(&mut [IoSlice::new(b"oops")], if file == "RESUME" { 30 } else { end - 4 })
            .unwrap();
        damaged.sync_data().unwrap();
        receiver.reopen(receiver.disk.crash(1)).await;
        sleep(Duration::from_secs(1)).await;
        assert!(receiver.tree.seeds().partial_seed().is_none() && !receiver.has_seed_files(), "{file}");
        assert!(receiver.tree.seed_wish().is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn the_seed_of_a_sealed_sender_is_removed() {
    let (sender, receiver) = pair().await;
    interrupted(&sender, &receiver).await;
    sleep(Duration::from_secs(60)).await;
    assert!(receiver.has_seed_files());
    receiver.tree.declare_members(Members { sealed: [name("a")].into(), ..Members::default() });
    sleep(Duration::from_secs(11)).await;
    assert!(!receiver.has_seed_files());
}

#[tokio::test(start_paused = true)]
async fn a_token_cannot_name_the_file_of_a_seed_with_other_keys() {
    let (sender, receiver) = pair().await;
    let (of_all_keys, _pin) = interrupted(&sender, &receiver).await;
    let interest = Interest::new(["key 1"]).unwrap();
    let mut reader = sender.tree.seeds().give_seed(&interest, None).unwrap();
    while reader.next().await.unwrap().is_some() {
        let Some(point) = reader.take_resume_point() else { continue };
        let spool = ResumeToken::decode(&of_all_keys).unwrap().spool;
        let altered = ResumeToken { spool, ..ResumeToken::decode(&point.token).unwrap() }.encode();
        assert!(sender.tree.seeds().continue_seed(&interest, None, &point.token).await.unwrap().is_some());
        assert!(sender.tree.seeds().continue_seed(&interest, None, &altered).await.unwrap().is_none());
        return;
    }
    panic!("the seed has no resume point");
}
