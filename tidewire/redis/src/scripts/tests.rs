//! Tests of the limits and the sandbox of scripts. `tests/redis` compares their replies with those of Redis.

use std::sync::Arc;
use std::time::Duration;

use tempfile::TempDir;
use tidewire_cluster::config::Role;
use tidewire_cluster::frontend::access::AccessToken;
use tidewire_cluster::{Cluster, ClusterConfig};
use tidewire_core::limits::Limits;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::{RedisConfig, RedisServer};

/// A server with one tree, and a client that has a token for writing.
struct Fixture {
    cluster: Cluster,
    client: TcpStream,
    server: RedisServer,
    _dir: TempDir,
}

impl Fixture {
    async fn start() -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let mut site = ClusterConfig::new("a", dir.path());
        site.listen.replication = ([127, 0, 0, 1], 0).into();
        // Some tests count the scripts that run during a write, which must not depend on the speed of a disk.
        let cluster = Cluster::builder(site).in_memory().open().await.expect("the site opens");
        cluster.tree("t").await.expect("the tree opens");
        let mut config = RedisConfig::new(([127, 0, 0, 1], 0).into(), &Limits::default());
        for (name, role) in [("reader", Role::Read), ("writer", Role::Write)] {
            config.tokens.push(AccessToken {
                name: name.into(),
                secrets: vec![name.into()],
                role,
                trees: vec![],
            });
        }
        let server = RedisServer::start_loading(config, None).await.expect("a free port");
        server.attach(Arc::new(cluster.clone()), cluster.tasks());
        let client = TcpStream::connect(server.address()).await.expect("it listens");
        client.set_nodelay(true).expect("a TCP socket");
        let mut fixture = Self { cluster, client, server, _dir: dir };
        assert_eq!(fixture.send(&["AUTH", "writer"]).await, "+OK|");
        fixture
    }

    async fn write(&mut self, command: &[&str]) {
        let arguments: Vec<_> = command.iter().map(|text| format!("${}\r\n{text}\r\n", text.len())).collect();
        let request = format!("*{}\r\n{}", command.len(), arguments.concat());
        self.client.write_all(request.as_bytes()).await.expect("sent");
    }

    /// Sends a command and returns all unread replies, with `|` for each line break.
    async fn send(&mut self, command: &[&str]) -> String {
        self.write(command).await;
        self.write(&["ECHO", "end"]).await;
        let mut received = Vec::new();
        loop {
            assert_ne!(self.client.read_buf(&mut received).await.expect("a reply"), 0);
            if let Some(reply) = received.strip_suffix(b"$3\r\nend\r\n") {
                return String::from_utf8_lossy(reply).replace("\r\n", "|");
            }
        }
    }

    /// Runs scripts with the key `k`, and checks that each reply contains its text.
    async fn check(&mut self, cases: &[(&str, &str)]) {
        let mut failures = Vec::new();
        for (script, expected) in cases {
            let reply = self.send(&["EVAL", script, "1", "k"]).await;
            if !reply.contains(expected) {
                failures.push(format!("{script}: expected {expected}, got {reply:.300}"));
            }
        }
        assert!(failures.is_empty(), "{failures:#?}");
    }

    /// Checks that each script is stopped, and that a write before it is dropped.
    async fn check_stopped(&mut self, reason: &str, bodies: &[&str]) {
        let scripts: Vec<_> = bodies.iter().map(|body| format!("redis.call('SET', 'k', 1) {body}")).collect();
        self.check(&scripts.iter().map(|script| (script.as_str(), reason)).collect::<Vec<_>>()).await;
        self.check(&[("return redis.call('EXISTS', 'k')", ":0|")]).await;
    }

    async fn stop(self) {
        self.cluster.shutdown().await.expect("a clean shutdown");
        assert_eq!(self.cluster.tasks().panics(), [""; 0]);
    }
}

#[tokio::test]
async fn a_script_cannot_outlast_its_time() {
    let mut site = Fixture::start().await;
    site.check(&[("for i = 1, 3e6 do end return 1", ":1|")]).await;
    let bodies = [
        "while true do pcall(function() while true do end end) end",
        "return pcall(function() while true do end end)",
        "local function spin() while true do end end xpcall(spin, spin)",
        "xpcall(error, function() while true do end end)",
        "while true do coroutine.resume(coroutine.create(function() while true do end end)) end",
        "table.insert({}, -2e9, 1)",
        "pcall(struct.size, (' '):rep(2e6))",
    ];
    site.check_stopped("limit of 5 seconds", &bodies).await;
    site.stop().await;
}

#[tokio::test]
async fn a_script_moves_due_jobs_that_fit_into_one_write_only_once() {
    let mut site = Fixture::start().await;
    let sweep = "local jobs = redis.call('ZRANGEBYSCORE', 'k', 0, 1) redis.call('ZREMRANGEBYRANK', 'k', 0, #jobs - 1) \
        for _, job in ipairs(jobs) do redis.call('RPUSH', 'ready', job) redis.call('RPUSH', 'tokens', 1) end";
    site.check(&[
        ("for i = 10001, 16000 do redis.call('ZADD', 'k', 1, tostring(i):rep(600)) end", "$-1|"),
        (sweep, "$-1|"),
        ("redis.call('ZADD', 'k', 2, 'next') return redis.call('ZCARD', 'k')", ":1|"),
        ("return redis.call('LLEN', 'ready')", ":6000|"),
    ])
    .await;
    site.stop().await;
}

#[tokio::test]
async fn a_script_cannot_outgrow_its_memory() {
    let mut site = Fixture::start().await;
    let garbage = "local s = ('x'):rep(1e6) for i = 1, 100 do local t = s .. i end return 1";
    site.check(&[(garbage, ":1|")]).await;
    let bodies = [
        "local s = 'x' while true do s = s .. s end",
        "pcall(function() local s = 'x' while true do s = s .. s end end)",
        "xpcall(function() local s = 'x' while true do s = s .. s end end, type)",
        "coroutine.resume(coroutine.create(function() local s = 'x' while true do s = s .. s end end))",
        "local s = ('x'):rep(1e6) pcall(string.gsub, s, '.+', ('%0'):rep(1000))",
        "local s, t = ('x'):rep(1e6), {} for i = 1, 1000 do t[i] = s end redis.pcall('ECHO', unpack(t))",
        "local s, t = ('x'):rep(1e6), {} for i = 1, 1000 do t[i] = s end return t",
        "local s, t = ('x'):rep(1e6), {} for i = 1, 1000 do t[i] = s end pcall(cmsgpack.pack, t)",
        "local s, t = ('x'):rep(1e6), {} for i = 1, 99 do t[i] = s end pcall(struct.pack, ('s'):rep(99), unpack(t))",
    ];
    site.check_stopped("limit of 64 MiB", &bodies).await;
    site.stop().await;
}

#[tokio::test]
async fn slow_library_calls_and_instructions_are_stopped() {
    let mut site = Fixture::start().await;
    let bodies = [
        "pcall(string.find, ('a'):rep(100), ('a*'):rep(20) .. 'b')",
        "local t = {} for i = 1, 60 do t = {t, t} end return t",
        "local t = {} for i = 1, 60 do t = {t, t} end pcall(cjson.encode, t)",
        "local t = {} for i = 1, 9 do t[i] = t end pcall(cmsgpack.pack, t)",
        r"local s = '\220\255\255' .. ('1'):rep(65535) while true do pcall(cmsgpack.unpack, s) end",
        "local s, t = ('0'):rep(1e6), {} for i = 1, 70 do t[i] = s end while true do pcall(struct.pack, ('d'):rep(70), unpack(t)) end",
        "local function fork() for i = 1, 5 do pcall(coroutine.wrap(fork)) end end fork()",
        "local function dive() while true do xpcall(dive, dive) end end dive()",
        "local a = ('x'):rep(2e6) local b = a .. 'y' while a < b do end",
    ];
    site.check_stopped("exceeded its limit", &bodies).await;
    site.stop().await;
}

#[tokio::test]
async fn a_script_that_is_stopped_in_a_transaction_drops_only_its_own_writes() {
    let mut site = Fixture::start().await;
    let script = "redis.call('INCR', 'k') while true do end";
    for command in [&["MULTI"][..], &["SET", "k", "1"], &["EVAL", script, "1", "k"], &["INCR", "k"]] {
        site.write(command).await;
    }
    let stopped = "-ERR the script exceeded its limit of 5 seconds, and wrote nothing";
    assert_eq!(site.send(&["EXEC"]).await, format!("+OK|+QUEUED|+QUEUED|+QUEUED|*3|+OK|{stopped}|:2|"));
    site.stop().await;
}

#[tokio::test]
async fn a_transaction_whose_scripts_run_for_too_long_is_discarded() {
    let mut site = Fixture::start().await;
    let script = "EVAL 'for i=1,9e5 do end' 0\r\n";
    let request = format!("MULTI\r\nSET k 1\r\n{}", script.repeat(5_000));
    site.client.write_all(request.as_bytes()).await.expect("sent");
    let reply = site.send(&["EXEC"]).await.replace("+QUEUED|", "");
    assert!(reply.starts_with("+OK|-EXECABORT") && reply.contains("more than a second"), "{reply:.200}");
    assert_eq!(site.send(&["EXISTS", "k"]).await, ":0|");
    site.stop().await;
}

#[tokio::test]
async fn other_writers_get_their_turn_during_a_pipeline_of_slow_scripts() {
    let mut site = Fixture::start().await;
    let tree = site.cluster.tree("t").await.expect("open");
    // This enlarges the input buffer, so that each pipeline is read at once.
    site.send(&["ECHO", &"p".repeat(16_000)]).await;
    // The scripts are slow until the other writer has set the key.
    let script = "'if redis.call(\"GET\",\"k\") then return 1 end for i=1,9e5 do end return 0' 1 k";
    for form in ["EVAL SCRIPT|", "EVAL_RO SCRIPT|", "MULTI|EVAL_RO SCRIPT|EXEC|"] {
        site.send(&["DEL", "k", "started"]).await;
        let request = format!("SET started 1|{}", form.replace("SCRIPT", script).repeat(120));
        site.client.write_all(request.replace('|', "\r\n").as_bytes()).await.expect("sent");
        while tree.get("started").is_none() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        tree.put("k", "v").await.expect("written");
        let replies = site.send(&["PING"]).await;
        let (before, after) = (replies.matches(":0|").count(), replies.matches(":1|").count());
        assert!(before < 100 && before + after == 120, "{form}: {replies}");
    }
    site.stop().await;
}

#[tokio::test]
async fn an_error_with_line_breaks_is_one_line() {
    let mut site = Fixture::start().await;
    for (script, expected) in [
        (r"return redis.error_reply('A b\r\n+OK')", "-A b  +OK|"),
        (r"return redis.error_reply('A \r\nb\n')", "-A b|"),
        (r"return redis.error_reply('\r\na\nb')", "-ERR a b|"),
        (r"return {redis.error_reply('A\nB c'), 1}", "*2|-A B c|:1|"),
    ] {
        assert_eq!(site.send(&["EVAL", script, "0"]).await, expected, "{script}");
    }
    site.stop().await;
}

#[tokio::test]
async fn deep_nesting_is_an_error_and_does_not_overflow_the_stack() {
    let mut site = Fixture::start().await;
    site.check(&[
        ("local t = {} t[1] = t return t", "*1|-ERR reached lua stack limit|"),
        ("local t = {} t.map = t return t", "-ERR reached lua stack limit|"),
        ("local t = {} t.a = t return cjson.encode(t)", "excessive nesting (129)"),
        ("return cjson.decode(('['):rep(1e5))", "too many nested data structures (129)"),
        (r"return cmsgpack.unpack(('\145'):rep(1e5))", "too many nested data structures (129)"),
        (r"return cmsgpack.unpack(('\161a'):rep(1e4))", "too many arguments or results"),
        ("return struct.unpack(('c'):rep(1e4), ('a'):rep(1e4))", "too many arguments or results"),
        ("return ('a'):rep(1e5):find(('a?'):rep(1e5))", "pattern too complex"),
        ("local function f() return 1 + f() end f()", "stack overflow"),
        ("local function f() ('a'):gsub('a', f) end f()", "stack overflow"),
        (
            "local t = {} t.a = t local function f() cjson.encode(t) end return {xpcall(f, f)}",
            "error handling",
        ),
        (format!("return {}", "(".repeat(1000)).as_str(), "too many syntax levels"),
        (format!("return {}1", "a or ".repeat(30_000)).as_str(), "larger than 128 KiB"),
        ("return unpack({}, -2e9, 2e9)", "too many results"),
        ("return #string.rep('', 2e9)", ":0|"),
    ])
    .await;
    site.stop().await;
}

#[tokio::test]
async fn a_script_reaches_nothing_outside_and_leaves_nothing_behind() {
    let mut site = Fixture::start().await;
    for name in "os io debug package require load loadstring loadfile dofile getfenv setfenv newproxy print"
        .split(' ')
    {
        site.check(&[(&format!("return {name}"), "nonexistent global variable")]).await;
    }
    let read_only = "Attempt to modify a readonly table";
    site.check(&[
        ("\x1bLuaQ", "Error compiling script"),
        ("return string.dump or ('').dump", "$-1|"),
        ("left = 1", read_only),
        ("math.floor = nil", read_only),
        ("bit.band = nil", read_only),
        ("cmsgpack.pack = nil", read_only),
        ("struct.pack = nil", read_only),
        ("rawset(_G, 'left', 1)", read_only),
        ("table.insert(redis, 1)", read_only),
        ("setmetatable(cjson, nil)", read_only),
        ("getmetatable('').__index.len = nil", read_only),
        ("getmetatable('').__index = nil", read_only),
        ("return getmetatable(_G)", "$-1|"),
        ("KEYS[2], ARGV[1] = 1, 1 redis.setresp(3) math.randomseed(1) return false", ":0|"),
        ("return {#KEYS, #ARGV, false}", "*3|:1|:0|$-1|"),
        (
            "return type(select(2, coroutine.resume(coroutine.create(function() cjson.decode('') end))))",
            "string",
        ),
    ])
    .await;
    let (seeded, draw) = (["EVAL", "math.randomseed(1)", "0"], ["EVAL", "return math.random(2^52)", "0"]);
    let mut draws = Vec::new();
    for command in [seeded, draw, seeded, draw] {
        draws.push(site.send(&command).await);
    }
    assert_ne!(draws[1], draws[3]);
    site.stop().await;
}

#[tokio::test]
async fn each_command_is_checked_against_the_token_and_may_use_any_key() {
    let mut site = Fixture::start().await;
    site.check(&[
        ("redis.call('SET', 'undeclared', 1) return redis.call('INCR', 'undeclared')", ":2|"),
        ("redis.call('SET', '', 1)", "a key must have at least one byte"),
        ("redis.call('SET', 'k', 'kept') error('late')", "-ERR user_script:1: late script: "),
        ("#!lua flags=no-writes\nredis.call('DEL', 'k')", "not allowed from read-only scripts"),
    ])
    .await;
    let reply = site.send(&["EVAL_RO", "redis.call('DEL', 'k')", "1", "k"]).await;
    assert!(reply.contains("not allowed from read-only scripts"), "{reply}");
    assert_eq!(site.send(&["AUTH", "reader"]).await, "+OK|");
    site.check(&[("redis.call('DEL', 'k')", "-NOPERM "), ("return redis.call('GET', 'k')", "$4|kept|")])
        .await;

    let mut promoted = site.server.state.config.tokens.clone();
    promoted[0].role = Role::Write;
    site.server.state.tokens.replace(promoted);
    site.check(&[("return redis.call('DEL', 'k')", ":1|")]).await;
    site.stop().await;
}

#[tokio::test]
async fn an_error_names_the_command_that_a_script_cannot_call() {
    let mut site = Fixture::start().await;
    site.check(&[
        (
            "redis.call('NOSUCH', 1)",
            "-ERR Unknown Redis command called from script: unknown command 'NOSUCH'",
        ),
        (
            "return redis.pcall('PFADD', 'k', 1)",
            "'pfadd' is not supported by Tidewire: there is no HyperLogLog",
        ),
        ("redis.call('SCRIPT', 'NOSUCH')", "unknown subcommand 'NOSUCH'"),
        ("redis.call('FLUSHDB')", "not allowed from script: 'flushdb'"),
        ("redis.call('SELECT', 0)", "not allowed from script: 'select'"),
        ("return redis.pcall('MULTI')", "not allowed from script|"),
        ("return #redis.call('TIME')", ":2|"),
    ])
    .await;
    site.stop().await;
}

#[tokio::test]
async fn the_binary_libraries_give_the_results_of_redis() {
    let mut site = Fixture::start().await;
    let conditions = [
        r"cmsgpack.pack(127, 128, -32, -33, 65536) == '\127\204\128\224\208\223\206\0\1\0\0'",
        r"cmsgpack.pack(1.5, nil, true, {}, {'a'}, {a = 1}) == '\202\63\192\0\0\192\195\144\145\161a\129\161a\1'",
        "cmsgpack.unpack(cmsgpack.pack({a = {-129, 0.1}})).a[1] == -129",
        "cmsgpack.unpack(cmsgpack.pack(0.1)) == 0.1",
        r"cmsgpack.unpack('\147\1\192\3')[3] == 3",
        r"table.concat({cmsgpack.unpack_limit('\7\8\9', 2, 1)}, ' ') == '-1 8 9'",
        r"select(2, pcall(cmsgpack.unpack, '\221\255\255\255\255')) == 'Missing bytes in input.'",
        r"struct.pack('>h<!bi2s', -2, 1, 258, 'a') == '\255\254\1\0\2\1a\0'",
        r"table.concat({struct.unpack('>hBc0s', '\255\254\2abc\0')}, ' ') == '-2 ab c 8'",
        "cjson.encode({0, -7, 1e14 - 1, 1e14, 0.5}) == '[0,-7,99999999999999,1e+14,0.5]'",
        "redis.call('SET', 'k', -2^53 + 1) and redis.call('GET', 'k') == '-9007199254740991'",
        "struct.size('!4bdx') == 13",
        "bit.band(2^40 + 0x1234, 0xfff) == 0x234 and bit.lshift(1, 63) == -2^31 and bit.tobit(2.5) == 2",
        "bit.arshift(-8, 1) == -4 and bit.rshift(-1, 28) == 15 and bit.tohex(255, -4) == '00FF'",
    ];
    for condition in conditions {
        site.check(&[(&format!("return {condition}"), ":1|")]).await;
    }
    site.stop().await;
}
