//! Tests of the data commands where they meet the rest of a site. `scripts/redis` compares their replies with Redis.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use futures::future::join_all;
use tidewire_core::record::Interest;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{Embedded, PATIENCE, exchange, until};

/// Sends commands, and returns the next `count` lines of the replies.
async fn lines(client: &mut TcpStream, request: &str, count: usize) -> Vec<String> {
    exchange(client, request, "").await;
    let (mut reader, mut lines) = (BufReader::with_capacity(1, client).lines(), Vec::new());
    for _ in 0..count {
        lines.push(reader.next_line().await.expect("a reply").expect("an open connection"));
    }
    lines
}

/// Discards the next bytes of the replies.
async fn skip(client: &mut TcpStream, bytes: u64) {
    let skipped = timeout(PATIENCE, tokio::io::copy(&mut client.take(bytes), &mut tokio::io::sink())).await;
    assert_eq!(skipped.expect("in time").expect("an open connection"), bytes);
}

#[tokio::test]
async fn a_write_is_refused_for_the_size_of_the_replies_only_before_it_happens() {
    /// The size of the reply with the value of `k`, of which 11 bytes are framing.
    const REPLY: u64 = 512 * 1024;
    let site = Embedded::start(|_| {}).await;
    let (tree, mut client) = (site.cluster.tree("t").await.expect("open"), site.connect().await);
    tree.put("k", "v".repeat(512 * 1024 - 11)).await.expect("written");

    // This enlarges the input buffer, so that the next pipeline is read at once.
    let padding = "p".repeat(8_000);
    exchange(&mut client, &format!("ECHO {padding}|"), &format!("$8000|{padding}|")).await;
    // Without the reply to PING, that of GETDEL would just fit.
    exchange(&mut client, &format!("PING|{}GETDEL k|INCR n|", "GETEX k|".repeat(255)), "+PONG|").await;
    skip(&mut client, 255 * REPLY).await;
    let refused = "-ERR too many large requests and replies are in progress; retry in a moment|";
    exchange(&mut client, "EXISTS k|", &format!("{refused}:1|:1|")).await;

    // COMMAND runs after the commit, and its reply is the one that does not fit.
    let describe = format!("*10002|$7|COMMAND|$4|INFO|{}", "$3|get|".repeat(10_000));
    let request = format!("MULTI|{}{describe}INCR n|EXEC|", "GET k|".repeat(127));
    exchange(&mut client, &request, &format!("+OK|{}*129|", "+QUEUED|".repeat(129))).await;
    skip(&mut client, 127 * REPLY).await;
    exchange(&mut client, "", "-ERR the reply would be larger than 64 MiB; request fewer values at once|:2|")
        .await;
    site.stop().await;
}

#[tokio::test]
async fn a_transaction_has_one_version_and_a_pipeline_has_one_for_each_write() {
    let site = Embedded::start(|_| {}).await;
    let (tree, mut client) = (site.cluster.tree("t").await.expect("open"), site.connect().await);
    let wrong_type = "-WRONGTYPE Operation against a key holding the wrong kind of value|";
    exchange(&mut client, "SET a 1|SADD a m|SET b 2|GET a|", &format!("+OK|{wrong_type}+OK|$1|1|")).await;
    let replies = format!("+OK|{}*4|+OK|{wrong_type}+PONG|+OK|", "+QUEUED|".repeat(4));
    exchange(&mut client, "MULTI|SET c 1|LPUSH c x|PING|SET d 2|EXEC|", &replies).await;
    let version = |key| tree.get(key).expect("written").version;
    assert!(version("a") < version("b"));
    assert_eq!(version("c"), version("d"));
    site.stop().await;
}

#[tokio::test]
async fn a_transaction_that_searches_the_keys_for_too_long_is_discarded() {
    const SEARCHES: usize = 20_000;
    let site = Embedded::start(|_| {}).await;
    let mut client = site.connect().await;
    for part in 0..10 {
        let pairs: String = (0..1_000).map(|number| format!(" {part}:{number} v")).collect();
        exchange(&mut client, &format!("MSET{pairs}|"), "+OK|").await;
    }
    let request = format!("MULTI|SET k v|{}EXEC|EXISTS k|", "KEYS none*|".repeat(SEARCHES));
    let discarded = "-EXECABORT Transaction discarded because of: its scripts, KEYS and scans ran for more than a \
                     second; split the transaction|";
    exchange(&mut client, &request, &format!("+OK|{}", "+QUEUED|".repeat(SEARCHES + 1))).await;
    exchange(&mut client, "", &format!("{discarded}:0|")).await;
    exchange(&mut client, "MULTI|KEYS none*|KEYS 0:0|EXEC|", "+OK|+QUEUED|+QUEUED|*2|*0|*1|$3|0:0|").await;
    site.stop().await;
}

#[tokio::test]
async fn a_command_that_fails_halfway_writes_nothing() {
    let site = Embedded::start(|_| {}).await;
    let (mut client, digest) = (site.connect().await, format!("tidewire-sha256:{}", "0".repeat(64)));
    let replies =
        lines(&mut client, &format!("SADD s first {digest}|MULTI|HSET h f v {digest} v|SET k v|EXEC|"), 7)
            .await;
    assert!(replies[0].starts_with("-ERR") && replies[5].starts_with("-ERR"), "{replies:?}");
    exchange(&mut client, "KEYS *|", "*1|$1|k|").await;
    site.stop().await;
}

#[tokio::test]
async fn clients_that_watch_a_key_lose_no_update() {
    let site = Embedded::start(|_| {}).await;
    exchange(&mut site.connect().await, "SET n 0|", "+OK|").await;
    let add_five = async || {
        let (mut client, mut added) = (site.connect().await, 0);
        for _ in 0..200 {
            let seen: u32 = lines(&mut client, "WATCH n|GET n|", 3).await[2].parse().expect("a number");
            if lines(&mut client, &format!("MULTI|SET n {}|EXEC|", seen + 1), 3).await[2] == "*1" {
                exchange(&mut client, "", "+OK|").await;
                added += 1;
            }
            if added == 5 {
                return;
            }
        }
    };
    join_all((0..4).map(|_| add_five())).await;
    exchange(&mut site.connect().await, "GET n|", "$2|20|").await;
    site.stop().await;
}

#[tokio::test]
async fn adding_a_present_member_hides_no_other_change_from_watch() {
    let site = Embedded::start(|_| {}).await;
    let (tree, mut client) = (site.cluster.tree("t").await.expect("open"), site.connect().await);
    exchange(&mut client, "SADD s a|WATCH s|SADD s a|MULTI|SET k v|EXEC|", ":1|+OK|:0|+OK|+QUEUED|*1|+OK|")
        .await;
    exchange(&mut client, "WATCH s|SADD s a|", "+OK|:0|").await;
    tree.add("s", ["b"]).await.expect("added");
    exchange(&mut client, "SADD s a|MULTI|SET k v|EXEC|", ":0|+OK|+QUEUED|*-1|").await;
    site.stop().await;
}

#[tokio::test]
async fn blocked_clients_are_served_in_order_of_arrival_until_their_tree_is_deleted() {
    let site = Embedded::start(|_| {}).await;
    let mut clients = Vec::new();
    for count in 1..=9 {
        let mut client = site.connect().await;
        exchange(&mut client, "BLPOP jobs 0|", "").await;
        until("it blocks", || site.server.state.blocked_clients.load(Ordering::Relaxed) == count).await;
        clients.push(client);
    }
    exchange(&mut site.connect().await, "RPUSH jobs 0 1 2 3 4 5 6 7|LPOP jobs|", ":8|$-1|").await;
    for (item, client) in clients.iter_mut().take(8).enumerate() {
        exchange(client, "", &format!("*2|$4|jobs|$1|{item}|")).await;
    }
    site.cluster.delete_tree("t", true).await.expect("deleted");
    exchange(&mut clients[8], "", "-ERR tree t was deleted|").await;
    site.stop().await;
}

#[tokio::test]
async fn a_blocked_client_moves_up_when_earlier_ones_leave_or_are_served() {
    let site = Embedded::start(|_| {}).await;
    let blocked = || site.server.state.blocked_clients.load(Ordering::Relaxed);
    let mut clients = Vec::new();
    for (earlier, request) in (0..).zip(["BLPOP a 0|", "BLPOP a b 0|", "BLPOP a 0|", "BLPOP b a 0|"]) {
        let mut client = site.connect().await;
        exchange(&mut client, request, "").await;
        until("it blocks", || blocked() == earlier + 1).await;
        clients.push(client);
    }
    drop(clients.remove(0));
    until("the disconnect is noticed", || blocked() == 3).await;
    let mut pusher = site.connect().await;
    exchange(&mut pusher, "BLPOP a 0.01|", "*-1|").await;
    for (client, key) in clients.iter_mut().zip(["b", "a", "a"]) {
        exchange(&mut pusher, &format!("RPUSH {key} x|"), ":1|").await;
        exchange(client, "", &format!("*2|$1|{key}|$1|x|")).await;
    }
    site.stop().await;
}

#[tokio::test]
async fn a_scan_finds_every_key_and_flushdb_leaves_streams_alone() {
    let site = Embedded::start(|_| {}).await;
    let (tree, mut client) = (site.cluster.tree("t").await.expect("open"), site.connect().await);
    let mut batch = tidewire_core::tree::Batch::new();
    batch.append("events", "item");
    tree.commit(batch).await.expect("appended");
    let writes: String = (0..40).map(|number| format!("SET plain{number} v|INCR counter{number}|")).collect();
    exchange(&mut client, &writes, &"+OK|:1|".repeat(40)).await;
    // The first cursor is from another run, and starts the scan over.
    let (mut cursor, mut found) = ("77".to_owned(), BTreeSet::new());
    while cursor != "0" {
        let head = lines(&mut client, &format!("SCAN {cursor}|"), 4).await;
        let count: usize = head[3][1..].parse().expect("a length");
        found.extend(lines(&mut client, "", 2 * count).await.into_iter().skip(1).step_by(2));
        cursor.clone_from(&head[2]);
    }
    assert_eq!(found.len(), 80, "{found:?}");
    exchange(&mut client, "FLUSHDB|DBSIZE|", "+OK|:0|").await;
    assert!(tree.stream("events").info().expect("readable").is_some());
    site.stop().await;
}

#[tokio::test]
async fn reads_and_removals_outside_the_interest_are_refused_like_other_writes() {
    let site = Embedded::start(|_| {}).await;
    let (tree, mut client) = (site.cluster.tree("t").await.expect("open"), site.connect().await);
    tree.hold(Interest::new(["eu/"]).expect("a prefix")).await.expect("narrowed");
    exchange(&mut client, "SET eu/k v|", "+OK|").await;
    for request in [
        "GET us/k|",
        "MGET eu/k us/k|",
        "KEYS us/*|",
        "SET us/k v|",
        "DEL eu/k us/k|",
        "UNLINK us/k|",
        "GETDEL us/k|",
        "EXPIRE us/k 0|",
        "HDEL us/k f|",
    ] {
        let reply = lines(&mut client, request, 1).await.concat();
        assert!(reply.starts_with("-ERR") && reply.contains("widen interest"), "{request}: {reply}");
    }
    exchange(&mut client, "DEL eu/k eu/absent|", ":1|").await;
    site.stop().await;
}

#[tokio::test]
async fn a_write_is_refused_if_any_of_its_keys_is_outside_the_interest() {
    let site = Embedded::start(|_| {}).await;
    let (tree, mut client) = (site.cluster.tree("t").await.expect("open"), site.connect().await);
    tree.hold(Interest::new(["eu/"]).expect("a prefix")).await.expect("narrowed");
    exchange(&mut client, "SADD eu/s x z|", ":2|").await;
    for command in [
        "SINTER eu/s us/s",
        "SINTERSTORE eu/s eu/s us/s",
        "SUNIONSTORE eu/s us/s",
        "SDIFFSTORE eu/s us/s eu/s",
        "ZUNIONSTORE eu/s 1 us/z",
        "ZINTERSTORE eu/s 2 eu/s us/z",
        "ZDIFFSTORE eu/s 1 us/z",
        "COPY us/s eu/s REPLACE",
        "SMOVE us/s eu/s y",
        "LMPOP 2 eu/l us/l LEFT",
        "BLPOP eu/l us/l 1",
        "BLMOVE us/l eu/l LEFT LEFT 1",
        "BZPOPMIN us/z 1",
    ] {
        for (request, count) in
            [(format!("{command}|"), 1), (format!("MULTI|SREM eu/s x|{command}|EXEC|"), 4)]
        {
            let reply = lines(&mut client, &request, count).await.concat();
            assert!(reply.contains("widen interest"), "{request}: {reply}");
        }
    }
    if cfg!(feature = "lua") {
        // The script's earlier write is undone too.
        let script = "redis.call('srem','eu/s','x') redis.call('sinterstore','eu/s','eu/s','us/s')";
        let reply = lines(&mut client, &format!("EVAL \"{script}\" 0|"), 1).await.concat();
        assert!(reply.contains("widen interest"), "{reply}");
    }
    exchange(&mut client, "SCARD eu/s|SUNIONSTORE eu/t eu/s eu/absent|", ":2|:2|").await;
    site.stop().await;
}

#[tokio::test]
async fn a_write_that_depends_on_a_key_outside_the_interest_is_refused() {
    let site = Embedded::start(|_| {}).await;
    let (tree, mut client) = (site.cluster.tree("t").await.expect("open"), site.connect().await);
    tree.hold(Interest::new(["eu/"]).expect("a prefix")).await.expect("narrowed");
    exchange(&mut client, "SET eu/k v|", "+OK|").await;
    if cfg!(feature = "lua") {
        for script in [
            "if not redis.call('get','us/k') then redis.call('del','eu/k') end",
            "redis.pcall('mget','eu/k','us/k') redis.pcall('del','eu/k') return 1",
            "redis.call('del','eu/k') return redis.call('hgetall','us/job')",
            "redis.call('keys','us/*') redis.call('del','eu/k')",
            "redis.call('scan',0,'match','e*') redis.call('del','eu/k')",
            "return redis.call('exists','eu/k','us/k')",
            "redis.call('dbsize') redis.call('del','eu/k')",
        ] {
            let reply = lines(&mut client, &format!("EVAL \"{script}\" 0|"), 1).await.concat();
            assert!(reply.contains("widen interest"), "{script}: {reply}");
        }
        let request = "MULTI|DEL eu/k|EVAL \"redis.call('set','us/k','v')\" 0|EXEC|";
        let reply = lines(&mut client, request, 4).await.concat();
        assert!(reply.contains("EXECABORT"), "{reply}");
        exchange(
            &mut client,
            "EVAL \"return redis.call('incrby','eu/n',#redis.call('keys','eu/*'))\" 0|",
            ":1|",
        )
        .await;
    }
    let reply = lines(&mut client, "WATCH us/k|MULTI|DEL eu/k|EXEC|", 4).await.concat();
    assert!(reply.contains("EXECABORT") && reply.contains("widen interest"), "{reply}");
    exchange(&mut client, "WATCH us/k|MULTI|EXISTS eu/k|EXEC|", "+OK|+OK|+QUEUED|*1|:1|").await;
    exchange(&mut client, "WATCH eu/k|MULTI|DEL eu/k|EXEC|", "+OK|+OK|+QUEUED|*1|:1|").await;
    site.stop().await;
}
