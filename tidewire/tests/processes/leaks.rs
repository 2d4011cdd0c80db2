//! Open ports, secrets without TLS, and empty lists of rights, as a user meets them.
//!
//! Nothing leaves this machine. Only a proxy of the test is asked for the hosts that end in `.test`.
#![expect(clippy::disallowed_methods, reason = "sets up files and a proxy beside real processes")]

use std::process::Command;
use std::sync::Arc;

use serde_json::{Value, json};
use tidewire::http::{HttpConfig, HttpServer};
use tidewire::redis::{RedisConfig, RedisServer};
use tidewire::{Cluster, ClusterConfig, ErrorKind, Limits};

use super::proxies::Proxy;
use super::server::Server;

const REFUSAL: &str = "refusing to send a token or password to site.test without TLS";

fn run(command: &mut Command) -> (Option<i32>, String) {
    let output = command.output().expect("it runs");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_servers_of_the_library_refuse_an_open_port() {
    let folder = tempfile::tempdir().expect("a directory");
    let mut config = ClusterConfig::new("a", folder.path());
    config.listen.replication = "127.0.0.1:0".parse().expect("an address");
    let cluster = Cluster::open(config).await.expect("open");
    // No machine has this address, so a server that is allowed to start fails to bind it.
    let (address, limits) = ("192.0.2.1:1".parse().expect("an address"), Limits::default());
    for (insecure_plaintext, kind, advice) in [
        (false, ErrorKind::Invalid, "add a token"),
        (true, ErrorKind::Unavailable, "an address of this machine"),
    ] {
        let http = HttpConfig { insecure_plaintext, ..HttpConfig::new(address, &limits) };
        let redis = RedisConfig { insecure_plaintext, ..RedisConfig::new(address, &limits) };
        for error in [
            HttpServer::start(http, Arc::new(cluster.clone()), cluster.tasks()).await.expect_err("http"),
            RedisServer::start(redis, Arc::new(cluster.clone()), cluster.tasks()).await.expect_err("redis"),
        ] {
            assert!(error.kind() == kind && error.to_string().contains(advice), "{error}");
        }
    }
    cluster.shutdown().await.expect("stopped");
}

#[test]
fn commands_send_a_secret_to_another_machine_without_tls_only_on_request() {
    let mut server = Server::new("a");
    let folder = server.dir().to_owned();
    let profile = "[[sites]]\nname = 'a'\nurl = 'http://site.test'\nreplication = 'http://site.test:7400'\n\
                   token_file = 'token'";
    std::fs::write(folder.join("profile.toml"), profile).expect("written");
    std::fs::write(folder.join("token"), "the-secret-of-the-admin").expect("written");
    server.configure(
        &[],
        &format!("[[tokens]]\nname = 'a'\nrole = 'admin'\nfile = {:?}", folder.join("token")),
    );
    server.start();
    let proxy = Proxy::leading_to(server.http_port());
    let command = |line: &str| {
        let mut command = proxy.command(&folder);
        command.current_dir(&folder).env("TIDEWIRE_PROFILE", "profile.toml").args(line.split(' '));
        command
    };
    for line in [
        "status",
        "status --all",
        "put t k v --at a",
        "get t k --url http://site.test:1 --token-file token",
        "get t k --url http://me:the-secret@site.test:1",
        "trees create other --all",
        "doctor",
        "doctor --fix",
        "invite b=other.test",
        "import redis://127.0.0.1:1",
        "import redis://127.0.0.1:1 --to redis://site.test --token-file token",
        "import redis://site.test --password-file token --to redis://127.0.0.1:1",
        "import redis://me:the-secret@site.test --to redis://127.0.0.1:1",
    ] {
        let (code, text) = run(&mut command(line));
        assert!(code != Some(0) && text.contains(REFUSAL) && !text.contains("the-secret"), "{line}: {text}");
    }
    for value in ["", "0", "false"] {
        let (code, text) = run(command("status").env("TIDEWIRE_INSECURE_PLAINTEXT", value));
        assert!(code == Some(2) && text.contains(REFUSAL), "{value:?}: {text}");
    }
    assert_eq!(proxy.count(""), 0, "a refused command has connected");

    assert_eq!(run(&mut command("put t k v --insecure-plaintext")).0, Some(0));
    for value in ["1", "true"] {
        assert_eq!(
            run(command("get t k").env("TIDEWIRE_INSECURE_PLAINTEXT", value)),
            (Some(0), "v".to_owned())
        );
    }
    let (_, report) = run(&mut command("doctor --json --insecure-plaintext"));
    assert!(report.contains(r#""checked":["a"]"#), "{report}");
    let (_, without_token) = run(&mut command("status --url http://site.test:1"));
    assert!(without_token.contains("a token is needed"), "{without_token}");
}

#[test]
fn an_empty_list_never_widens_what_a_peer_may_do() {
    let mut server = Server::new("a");
    server.start();
    let api = server.api();
    let limits = |id: &str| {
        let members = api.json("/v1/admin/peers").expect("a list")["members"].take();
        let member = members.as_array().expect("a list").iter().find(|member| member["id"] == id).cloned();
        member.map(|member| ["trees", "rights"].map(|key| member["peer"].get(key).is_some()))
    };
    let add = ["peers", "add", "b", "http://127.0.0.1:1", "--tree", "t", "--right", "t=read"];
    assert_eq!(server.tidewire(&add).0, Some(0));
    for setting in ["rights=[]", "rights=[ ]", "trees=[]", "trees=,"] {
        let (code, text) = server.tidewire(&["peers", "set", "b", setting]);
        assert!(code == Some(2) && text.contains("an empty list is not allowed"), "{setting}: {text}");
    }
    let post =
        |path: &str, body: Value| api.post(path, &[("Content-Type", "application/json")], &body.to_string());
    let peer = |key: &str| json!({"id": "c", "url": "http://127.0.0.1:2", key: []});
    for (status, text) in [
        post("/v1/admin/peers/b/set", json!({"trees": []})),
        post("/v1/admin/peers", peer("trees")),
        post("/v1/admin/peers", peer("rights")),
    ] {
        assert!(status == 400 && text.contains("an empty list is not allowed"), "{status}: {text}");
    }
    assert_eq!((limits("b"), limits("c")), (Some([true; 2]), None));

    assert_eq!(server.tidewire(&["peers", "set", "b", "trees=", "rights="]).0, Some(0));
    assert_eq!(server.tidewire(&["peers", "add", "d", "http://127.0.0.1:3"]).0, Some(0));
    assert_eq!(["b", "d"].map(limits), [Some([false; 2]); 2]);
}

#[cfg(feature = "http")]
#[test]
fn a_command_cannot_make_a_sink_leak() {
    let mut server = Server::new("a");
    std::fs::write(server.dir().join("headers"), "Authorization: Bearer secret").expect("written");
    server.set_environment(vec![("TIDEWIRE__CLUSTER__SECRETS_DIR", server.dir().display().to_string())]);
    server.start();
    let add = |settings: &str| {
        let file = server.dir().join("sink.toml");
        let sink = "[[sinks]]\nname = 's'\ntree = 't'\ntype = 'http'\nheaders_file = 'headers'\n";
        std::fs::write(&file, [sink, settings].concat()).expect("written");
        server.tidewire(&["sinks", "add", &file.to_string_lossy()])
    };
    for (settings, reason) in [
        ("url = 'http://site.test'", "to site.test without TLS"),
        ("url = 'http://127.0.0.1:1'\nkey_prefixes = []", "an empty list"),
    ] {
        let (code, text) = add(settings);
        assert!(code == Some(2) && text.contains(reason), "{settings}: {text}");
    }
    let (code, text) = add("url = 'http://127.0.0.1:1'\nkey_prefixes = ['a']");
    assert_eq!(code, Some(0), "{text}");
    for (setting, reason) in [("url=http://site.test", "without TLS"), ("key_prefixes=[]", "an empty list")] {
        let (code, text) = server.tidewire(&["sinks", "change", "s", "--tree", "t", setting]);
        assert!(code == Some(2) && text.contains(reason), "{setting}: {text}");
    }
}
