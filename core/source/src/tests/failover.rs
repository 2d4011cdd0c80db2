//! Takeovers between sites whose logs the test copies by hand.

use std::collections::BTreeMap;
use std::time::Duration;

use tidewire_core::error::ErrorKind;
use tidewire_core::id::{ClusterId, Lsn};
use tidewire_core::limits::Limits;
use tidewire_core::tree::{ApplyTarget, ReadyGroup};
use tokio::time::{Instant, sleep};

use super::*;
use crate::SourceSettings;

const A: usize = 0;
const B: usize = 1;
const C: usize = 2;

struct Sites {
    rigs: Vec<SourceRig>,
    upstream: MemoryUpstream,
    /// The last group that each site has sent to each other one.
    sent: BTreeMap<(usize, usize), Lsn>,
}

fn owned_by(site: &str) -> SourceSettings {
    SourceSettings { owner: ClusterId::new(site).ok(), ..SourceSettings::default() }
}

impl Sites {
    /// Starts three sites, which all have the first three transactions from `a`.
    async fn start(settings: SourceSettings) -> Self {
        let mut sites = Self { rigs: Vec::new(), upstream: MemoryUpstream::new(), sent: BTreeMap::new() };
        produce(&sites.upstream, 3);
        for (name, seed) in ["a", "b", "c"].into_iter().zip(1..) {
            let mut rig = SourceRig::open(name, Limits::default(), seed).await;
            rig.hold_confirmations(true);
            if name == "a" || settings.owner.is_some() {
                rig.start_with(sites.upstream.clone(), settings.clone()).await;
            }
            sites.rigs.push(rig);
        }
        wait_for_end(&sites.rigs[A], &sites.upstream).await;
        sites.exchange(&[A, B, C]).await;
        sites
    }

    /// Lets these sites replicate to each other for a second.
    async fn exchange(&mut self, sites: &[usize]) {
        for _ in 0..5 {
            for (from, to) in sites.iter().flat_map(|from| sites.iter().map(move |to| (*from, *to))) {
                if from != to {
                    self.ship(from, to).await;
                }
            }
            sleep(Duration::from_millis(200)).await;
        }
    }

    async fn ship(&mut self, from: usize, to: usize) {
        let (sender, receiver) = (self.rigs[from].tree().identity(), self.rigs[to].tree());
        receiver.enroll(&sender.cluster, sender.incarnation).await.expect("enrolled");
        let (log, sent) = (self.rigs[from].log().await, self.sent.entry((from, to)).or_default());
        for group in log.iter().flat_map(|batch| batch.groups()) {
            if group.next_lsn() <= *sent {
                continue;
            }
            *sent = group.next_lsn();
            let own: Vec<_> =
                group.blocks().iter().filter(|framed| framed.block.origin() == sender.origin()).collect();
            let Some(closed) = own.first().map(|framed| framed.frame.closed) else { continue };
            let blocks = own.iter().map(|framed| (framed.block.clone(), 0)).collect();
            let group =
                ReadyGroup { origin: sender.origin(), incarnation: sender.incarnation, closed, blocks };
            receiver.apply(vec![group]).await.expect("applied");
        }
    }

    async fn take_over(&self, site: usize) {
        self.rigs[site].handle().take_over().await.expect("claimed");
    }

    fn states(&self) -> Vec<&'static str> {
        self.rigs.iter().map(|rig| rig.report().state.name()).collect()
    }

    fn owner(&self, site: usize) -> String {
        self.rigs[site]
            .report()
            .owner
            .map(|owner| format!("{} {}", owner.site, owner.epoch))
            .unwrap_or_default()
    }

    async fn assert_each_once_everywhere(&mut self) {
        produce(&self.upstream, 2);
        self.exchange(&[A, B, C]).await;
        for rig in &self.rigs {
            assert_each_once(rig, &self.upstream).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_running_owner_hands_over_without_a_timeout_and_can_take_the_source_back() {
    let mut sites = Sites::start(owned_by("a")).await;
    assert_eq!(
        (sites.states(), sites.rigs[A].report().min_replicas),
        (vec!["running", "standby", "standby"], 2)
    );
    assert_eq!(sites.rigs[B].handle().reset().await.expect_err("a standby").kind(), ErrorKind::Conflict);
    for (site, owner) in [(B, "b 2"), (A, "a 3")] {
        sites.take_over(site).await;
        // The former owner has not heard of the claim, and writes more.
        produce(&sites.upstream, 5);
        sleep(Duration::from_secs(1)).await;
        assert_eq!(sites.states()[site], "taking_over");
        sites.exchange(&[A, B, C]).await;
        assert_eq!((sites.states()[site], sites.owner(C)), ("running", owner.to_owned()));
        sites.assert_each_once_everywhere().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_successor_reads_again_what_the_owner_took_with_it_and_halts_if_that_arrives() {
    let mut sites = Sites::start(owned_by("a")).await;
    produce(&sites.upstream, 4);
    wait_for_end(&sites.rigs[A], &sites.upstream).await;
    sites.rigs[A].crash().await;
    sites.rigs[B].wait_until("the standby complains", |rig| rig.report().problem.is_some()).await;
    sites.take_over(B).await;
    assert_each_once(&sites.rigs[B], &sites.upstream).await;

    sites.rigs[A].start_with(sites.upstream.clone(), owned_by("a")).await;
    sites.exchange(&[A, B, C]).await;
    assert_eq!(sites.states(), ["standby", "halted", "standby"]);
    let refused = sites.rigs[B].handle().resume().await.expect_err("only a reset helps").to_string();
    assert!(refused.starts_with("a wrote changes") && refused.contains("sources reset feed"), "{refused}");
    // Neither does a takeover by the site that made the late writes.
    sites.take_over(A).await;
    sites.exchange(&[A, B, C]).await;
    assert_eq!(sites.states(), ["halted", "standby", "standby"]);
    sites.rigs[A].handle().reset().await.expect("reset");
    sites.take_over(C).await;
    sites.exchange(&[A, B, C]).await;
    sites.take_over(C).await;
    sites.exchange(&[A, B, C]).await;
    assert_eq!(sites.states(), ["standby", "standby", "running"]);
}

#[tokio::test(start_paused = true)]
async fn a_former_owner_that_returns_writes_nothing_before_it_has_heard_from_its_peers() {
    let mut sites = Sites::start(owned_by("a")).await;
    sites.rigs[A].crash().await;
    sites.take_over(B).await;
    let began = Instant::now();
    produce(&sites.upstream, 4);
    wait_for_end(&sites.rigs[B], &sites.upstream).await;
    assert!(began.elapsed() >= Duration::from_secs(5), "the successor waits for the former owner first");
    sites.rigs[A].start_with(sites.upstream.clone(), owned_by("a")).await;
    sleep(Duration::from_secs(3)).await;
    sites.assert_each_once_everywhere().await;
    assert_eq!(sites.states(), ["standby", "running", "standby"]);
}

#[tokio::test(start_paused = true)]
async fn of_two_concurrent_takeovers_the_higher_name_wins() {
    let mut sites = Sites::start(owned_by("a")).await;
    sites.take_over(B).await;
    sites.take_over(C).await;
    sites.assert_each_once_everywhere().await;
    assert_eq!((sites.states(), sites.owner(B)), (vec!["standby", "standby", "running"], "c 2".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn a_successor_whose_position_is_before_the_confirmed_one_halts() {
    let sites = Sites::start(SourceSettings { min_replicas: Some(1), ..owned_by("a") }).await;
    sites.rigs[A].hold_confirmations(false);
    produce(&sites.upstream, 1);
    sites.rigs[A].wait_until("it is confirmed", |_| sites.upstream.confirmed() == 4).await;
    sites.take_over(B).await;
    assert!(sites.rigs[B].wait_halted().await.contains("position 3 is gone"));
}

#[tokio::test(start_paused = true)]
async fn a_source_that_gains_an_owner_keeps_its_position_even_on_another_site() {
    for (site, name) in [(A, "a"), (B, "b")] {
        let mut sites = Sites::start(SourceSettings::default()).await;
        assert_eq!((sites.owner(A), sites.rigs[A].report().min_replicas), (String::new(), 1));
        sites.rigs[site].start_with(sites.upstream.clone(), owned_by(name)).await;
        for _ in 0..7 {
            sites.exchange(&[A, B, C]).await;
        }
        sites.assert_each_once_everywhere().await;
        assert_eq!(sites.owner(A), format!("{name} 1"));
    }
}

#[tokio::test(start_paused = true)]
async fn sources_of_the_same_name_without_an_owner_are_independent() {
    let (mut sites, other) = (Sites::start(SourceSettings::default()).await, MemoryUpstream::new());
    other.put("other", "1");
    sites.rigs[B].start(other).await;
    sites.exchange(&[A, B]).await;
    assert_eq!((sites.rigs[A].position(), sites.rigs[B].position()), (Some("3".into()), Some("1".into())));
    sites.rigs[B].handle().remove().await.expect("removed");
    sites.exchange(&[A, B]).await;
    assert_eq!((sites.rigs[A].position(), sites.rigs[A].contents().len()), (Some("3".into()), 2));
}

#[tokio::test(start_paused = true)]
async fn a_tracked_value_from_another_site_is_own_only_if_the_source_has_an_owner() {
    for settings in [SourceSettings::default(), owned_by("a")] {
        let mut sites = Sites::start(settings.clone()).await;
        let mut batch = crate::SourceBatch::new();
        batch.put_tracked("large", "1");
        sites.upstream.commit(batch);
        wait_for_end(&sites.rigs[A], &sites.upstream).await;
        sites.exchange(&[A, B]).await;
        let read = Scripted(Arc::new(|ctx| {
            Box::pin(async {
                let is_own = ctx.get(b"large").await?.map(|found| found.is_own);
                Err(SourceError::halt(format!("{is_own:?}")))
            })
        }));
        sites.rigs[B].start_with(read, settings.clone()).await;
        if settings.owner.is_some() {
            sites.rigs[B].handle().take_over().await.expect("taken over");
            sites.exchange(&[A, B, C]).await;
        }
        assert_eq!(sites.rigs[B].wait_halted().await, format!("{:?}", Some(settings.owner.is_some())));
    }
}

#[tokio::test(start_paused = true)]
async fn a_successor_inherits_the_timeline_of_the_position() {
    let mut sites = Sites::start(owned_by("a")).await;
    // Each owner halts with the timeline that it has found, and stores its own name as the next one.
    for (site, expected) in [(A, ""), (B, "a"), (A, "b")] {
        let source = Scripted(Arc::new(|ctx| {
            Box::pin(async {
                let found = String::from_utf8_lossy(ctx.timeline().unwrap_or_default()).into_owned();
                let here = ctx.identity().cluster.to_string();
                ctx.set_timeline(here.into());
                Err(SourceError::halt(found))
            })
        }));
        sites.rigs[site].start_with(source, owned_by("a")).await;
        sites.take_over(site).await;
        sites.exchange(&[A, B, C]).await;
        assert_eq!(sites.rigs[site].wait_halted().await, expected);
        sites.exchange(&[A, B, C]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_owner_takes_a_resync_and_its_successor_inherits_the_request() {
    let mut sites = Sites::start(owned_by("a")).await;
    let refused = sites.rigs[B].handle().resync(None).await.expect_err("a standby");
    assert_eq!(refused.kind(), ErrorKind::Conflict);
    sites.rigs[A].handle().resync(Some("orders")).await.expect("stored");
    sites.take_over(B).await;
    sites.exchange(&[A, B, C]).await;
    sites.assert_each_once_everywhere().await;
    let tree = sites.rigs[B].tree();
    let key = tidewire_core::tree::SourceKeys::new(SourceRig::SOURCE).timeline(&tree.identity().cluster);
    assert_eq!(tree.get(key).expect("inherited").value, "resync orders");
}
