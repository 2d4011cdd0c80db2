//! A tree that several sites write refuses the commands that decide, unless it has a home or `local_conditions`.

use super::add_redis_port;
use super::client::RespClient;
use crate::processes::server::{Server, free_port};

const REFUSAL: &str = "this command needs `home` (for queues and locks) or `local_conditions = true`";
const DECIDING: &str = "SET k v NX;SET k v EX 9 xx;SET k v GET;SETNX k v;MSETNX k v;GETSET k v;GETDEL nx;HSETNX h f v;\
    RENAMENX k k2;COPY k k2;LPUSHX l x;RPUSHX l x;LPOP l;RPOP l;BLPOP l 1;BRPOP l 1;LMPOP 1 l LEFT;LMOVE l l LEFT RIGHT;\
    BLMOVE l l LEFT RIGHT 1;RPOPLPUSH l l;BRPOPLPUSH l l 1;SPOP s;SMOVE s s2 m;ZADD z NX 1 m;ZADD z CH XX 1 m;ZADD z GT 1 m;\
    ZADD z INCR LT 1 m;ZPOPMIN z;ZPOPMAX z;BZPOPMIN z 1;BZPOPMAX z 1;ZMPOP 1 z MIN;EXPIRE k 900 LT";
const MERGING: &str = "SET k nx;SET nx v EX 900;INCR n;HSET h nx v;RPUSH l a b c d e f g h i j;LTRIM l 0 9;SADD s m;\
    ZADD z CH 1 nx 2 a 3 b 4 c 5 d 6 e;COPY k k2 REPLACE;RENAME k2 k3;EXPIRE n 900 NX;EXPIRE n 990 GT;DEL k3";

fn deciding() -> impl Iterator<Item = &'static str> {
    let scripts = ["EVAL return(redis.call('incr','n')) 0", "EVAL redis.pcall('del','n')return(1) 0"];
    DECIDING.split(';').chain(scripts.into_iter().filter(|_| cfg!(feature = "lua")))
}

/// Starts a site whose peer never runs. `peer` continues that peer's section.
fn site_with_peer(peer: &str) -> (Server, RespClient) {
    let mut server = Server::new("a");
    let url = format!("http://127.0.0.1:{}", free_port());
    let settings = format!(
        "[redis]\ndatabases = ['app', 'kept']\n[[trees]]\nname = 'app'\n[[peers]]\nid = 'b'\nurl = '{url}'\n{peer}"
    );
    server.configure(&[], &settings);
    let port = add_redis_port(&server, "");
    server.start();
    (server, RespClient::connect(port))
}

#[track_caller]
fn demand_success<'a>(client: &mut RespClient, commands: impl Iterator<Item = &'a str>) {
    for command in commands {
        let reply = client.call(command);
        assert!(!reply.starts_with('-'), "{command}: {reply}");
    }
}

#[test]
fn commands_that_decide_are_refused_until_the_tree_has_local_conditions() {
    let (server, mut client) = site_with_peer("");
    let refused = format!("-ERR {REFUSAL}");
    let aborted = format!("-EXECABORT Transaction discarded because of: {REFUSAL}");
    demand_success(&mut client, MERGING.split(';'));
    for command in deciding() {
        client.check(&[(command, &refused), ("MULTI", "+OK"), ("INCR n", "+QUEUED")]);
        client.check(&[(command, "+QUEUED"), ("EXEC", &aborted)]);
    }
    // A client that has not waited for the reply to `WATCH` must not write unguarded.
    client.check(&[("WATCH n", &refused), ("MULTI", "+OK"), ("INCR n", "+QUEUED"), ("EXEC", &aborted)]);
    client.check(&[
        ("GET n", "$1 1"),
        ("LLEN l", ":10"),
        ("MULTI", "+OK"),
        ("INCR n", "+QUEUED"),
        ("EXEC", "*1 :2"),
    ]);
    if cfg!(feature = "lua") {
        client.check(&[("EVAL return(redis.call('get','n')) 0", "$1 2")]);
    }

    let text = std::fs::read_to_string(server.config()).expect("a configuration");
    let changed = text.replace("name = 'app'\n", "name = 'app'\nlocal_conditions = true\n");
    std::fs::write(server.config(), changed).expect("written");
    server.reload();
    demand_success(&mut client, deciding().chain(["WATCH n", "MULTI", "INCR n", "EXEC"]));
    for command in ["XADD x * f v", "PUBLISH c m", "LINSERT l BEFORE a b"] {
        let reply = client.call(command);
        assert!(reply.contains("`home`") && reply.contains("`local_conditions` does not"), "{reply}");
    }
}

#[test]
fn trees_set_turns_local_conditions_on_and_off() {
    let (server, mut client) = site_with_peer("");
    let run = |args: &[&str]| {
        let (code, output) = server.tidewire(args);
        assert_eq!(code, Some(0), "{output}");
    };
    run(&["trees", "create", "kept"]);
    client.check(&[("SELECT 1", "+OK"), ("SETNX k v", "-ERR this command needs")]);
    run(&["trees", "set", "kept", "local_conditions=true"]);
    client.check(&[("SETNX k v", ":1")]);
    run(&["trees", "set", "kept", "local_conditions=false"]);
    client.check(&[("SETNX k v", "-ERR this command needs")]);
}

#[test]
fn the_only_site_that_writes_a_tree_decides() {
    let (_server, mut client) = site_with_peer("rights = [{ tree = 'app', read = true, write = false }]");
    demand_success(&mut client, MERGING.split(';').chain(deciding()).chain(["WATCH n"]));
}
