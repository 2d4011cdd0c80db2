//! Transfers between accounts in two trees on three servers, among kills, cut links, backups and restores.
//!
//! The site `b` is a relay between `a` and `c`. Each transfer writes a marker in both trees, and counts itself in both.

mod clients;
mod sites;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use clients::{Progress, read, write};
use sites::{Sites, partially_seeded};
use tidewire_core::random::Random;

use super::server::Server;
use super::{TREE, eventually, pause, random, sized};

const SITES: [&str; 3] = ["a", "b", "c"];
const TREES: [&str; 2] = [TREE, "savings"];
const MARKERS: &str = "transfer/";

/// Returns the markers of a server whose trees are at rest, after checking that all its transfers are whole and add up.
fn audit(server: &Server) -> BTreeSet<String> {
    let [first, second] = TREES.map(|tree| server.api().on(tree).scan());
    let markers = |rows: &BTreeMap<String, String>| -> BTreeSet<String> {
        rows.keys().filter(|key| key.starts_with(MARKERS)).cloned().collect()
    };
    let (id, whole) = (server.id(), markers(&first));
    let halves: Vec<String> = whole.symmetric_difference(&markers(&second)).cloned().collect();
    assert!(halves.is_empty(), "{id} has only one half of {halves:?}");
    for site in SITES {
        let own: Vec<&String> =
            whole.iter().filter(|key| key.starts_with(&format!("{MARKERS}{site}/"))).collect();
        let mut total = 0;
        for rows in [&first, &second] {
            let number = |key: &str| rows.get(key).map_or(0, |value| value.parse::<i64>().expect("a number"));
            let balance = number(&format!("account/{site}")) + number(&format!("counter/{site}"));
            assert_eq!(
                balance,
                own.iter().map(|key| number(key)).sum::<i64>(),
                "the accounts of {site} on {id}"
            );
            assert_eq!(
                usize::try_from(number(&format!("count/{site}"))),
                Ok(own.len()),
                "the count of {site} on {id}"
            );
            total += balance;
        }
        assert_eq!(total, 0, "the total of {site} on {id}");
    }
    whole
}

/// Waits until every site has acknowledged more transfers and shows those of the others.
fn let_transfers_flow(sites: &Sites, progress: &Progress) {
    for at in 0..SITES.len() {
        let before = progress.acknowledged(at).len();
        let last = eventually("a site acknowledges transfers", 120, || {
            assert!(progress.is_running(), "a client has failed");
            progress.acknowledged(at).get(before + 1).cloned()
        });
        for server in &sites.servers {
            eventually("a transfer reaches every site", 120, || server.api().value(&last));
        }
    }
    eventually("no tree is being seeded", 120, || {
        sites.servers.iter().all(|server| partially_seeded(&server.api()) == Some([false; 2])).then_some(())
    });
}

/// Kills a site under load. Readers disregard what they saw across that moment.
fn kill(sites: &mut Sites, progress: &Progress, at: usize) {
    sites.servers[at].kill();
    progress.kills[at].fetch_add(1, Ordering::SeqCst);
}

/// Backs a site up, cuts a link, kills sites, and then restores the first from its backup.
fn run_round(sites: &mut Sites, progress: &Progress, random: &Random, restored: usize) {
    let_transfers_flow(sites, progress);
    let before_backup = progress.acknowledged(restored);
    let in_backup = audit(&sites.back_up(restored));
    let missing = before_backup.iter().find(|marker| !in_backup.contains(*marker));
    assert!(missing.is_none(), "the backup lacks {missing:?}");
    sites.proxies[usize::from(random.chance(0.5))].cut(100 + random.below(300));
    for at in (1..=sized(1, 3)).map(|step| (restored + step) % SITES.len()) {
        pause(random.below(150));
        kill(sites, progress, at);
        sites.servers[at].start();
    }
    let_transfers_flow(sites, progress);
    kill(sites, progress, restored);
    // The site's last transfers are lost with its disk, unless a peer has them.
    let peers: Vec<_> =
        sites.servers.iter().filter(|server| server.id() != SITES[restored]).map(Server::api).collect();
    progress.forget_last(restored, |marker| peers.iter().all(|peer| peer.value(marker).is_none()));
    sites.restore(restored);
}

#[test]
fn transfers_stay_whole_among_kills_cuts_and_restores() {
    let (random, mut sites, progress) = (random("transfers"), Sites::start(), Progress::default());
    let first = usize::try_from(random.below(3)).expect("small");
    std::thread::scope(|scope| {
        let _running = progress.stop_when_dropped();
        for (at, server) in sites.servers.iter().enumerate() {
            let (port, progress, random) = (server.http_port(), &progress, random.fork());
            scope.spawn(move || write(port, at, progress, &random));
            scope.spawn(move || read(port, at, progress));
        }
        for round in 0..sized(1, 12) {
            run_round(&mut sites, &progress, &random, (first + round) % SITES.len());
        }
        let_transfers_flow(&sites, &progress);
    });
    eventually("the digests are equal", 120, || {
        for tree in TREES {
            let digests = sites.servers.each_ref().map(|server| server.api().on(tree).digest());
            digests.iter().all(|digest| digest.is_some() && *digest == digests[0]).then_some(())?;
        }
        Some(())
    });
    for server in &sites.servers {
        let whole = audit(server);
        let lost: Vec<_> = (0..SITES.len())
            .flat_map(|at| progress.acknowledged(at))
            .filter(|key| !whole.contains(key))
            .collect();
        assert!(lost.is_empty(), "{} has lost {lost:?}", server.id());
        let unwanted: Vec<_> = progress.refused().into_iter().filter(|key| whole.contains(key)).collect();
        assert!(
            unwanted.is_empty(),
            "{} shows {unwanted:?}, which were refused or never committed",
            server.id()
        );
        eventually("the site is healthy and holds nothing back", 60, || {
            let status = server.api().json("/v1/status")?;
            let holds_nothing =
                status["trees"].as_array()?.iter().all(|tree| tree["held_parts"][0].is_null());
            (status["health"]["state"] == "ok" && holds_nothing).then_some(())
        });
    }
    progress.demand_coverage();
}
