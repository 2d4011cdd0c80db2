//! Redis clients, HTTP clients and `dump` read values from disk, and get an error for a damaged one.

use std::os::unix::fs::FileExt;
use std::path::Path;

use super::super::eventually;
use super::super::server::Server;
use super::add_redis_port;
use super::client::RespClient;

fn value(name: &str) -> String {
    format!("{:.<100}", format!("value-of-{name}"))
}

/// Changes one byte of a value in the value files under `path`. Returns whether one of them has it.
fn damage(path: &Path, value: &str) -> bool {
    if let Ok(entries) = std::fs::read_dir(path) {
        return entries.flatten().filter(|entry| damage(&entry.path(), value)).count() > 0;
    }
    if path.extension().is_none_or(|extension| extension != "val") {
        return false;
    }
    let bytes = std::fs::read(path).expect("read");
    let Some(at) = bytes.windows(value.len()).position(|found| found == value.as_bytes()) else {
        return false;
    };
    let file = std::fs::OpenOptions::new().write(true).open(path).expect("opens");
    file.write_all_at(b"w", at as u64).expect("written");
    true
}

#[test]
fn clients_read_values_from_disk_and_get_an_error_for_a_damaged_one() {
    let mut server = Server::new("a");
    let settings = "[redis]\ndatabases = ['large']\n[[trees]]\nname = 'large'\nvalues = 'disk'\n\
                    value_buffer_bytes = '1KiB'";
    server.configure(&[], settings);
    let port = add_redis_port(&server, "");
    server.start();
    let (api, mut client) = (server.api().on("large"), RespClient::connect(port));
    assert!(["a", "b", "c", "bad"].iter().all(|key| api.wrote(key, &value(key))));
    assert!((0..8).all(|key| api.wrote(&format!("later-{key}"), &"x".repeat(1_000))));
    eventually("the first values are on disk", 60, || {
        (api.json("/v1/status")?["values"]["large"]["disk_bytes"].as_u64()? > 4_000).then_some(())
    });
    let (code, dump) = server.tidewire(&["dump", "large", "-"]);
    assert!(code == Some(0) && dump.contains(&value("bad")), "{dump}");
    assert!(damage(server.dir(), &value("bad")));

    let [a, b, c] = ["a", "b", "c"].map(|key| format!("$100 {}", value(key)));
    client.check(&[
        ("GET a", &a),
        ("MGET a none b", &format!("*3 {a} $-1 {b}")),
        ("EVAL return(redis.call('get',KEYS[1])) 1 a", &a),
        ("EVAL_RO return(redis.call('get','b')) 0", &b),
        ("APPEND b !", ":101"),
        ("GETRANGE b 0 9", "$10 value-of-b"),
        ("EXPIRE c 9999", ":1"),
        ("GETDEL c", &c),
        ("MULTI", "+OK"),
        ("GET bad", "+QUEUED"),
        ("DEL bad", "+QUEUED"),
        ("EXEC", "-EXECABORT"),
    ]);
    let script = "EVAL redis.call('del','a');return(redis.call('get','bad')) 0";
    for command in ["GET bad", "MGET a bad", "GETDEL bad", "APPEND bad x", "RENAME bad a", script] {
        let reply = client.call(command);
        assert!(reply.starts_with("-ERR") && reply.contains(".val"), "{command}: {reply}");
    }
    client.check(&[("GET a", &a), ("EXISTS bad", ":1"), ("STRLEN bad", ":100"), ("SETNX bad x", ":0")]);
    assert_eq!(api.value("a"), Some(value("a")));
    for command in [&["get", "large", "bad"][..], &["scan", "large"], &["dump", "large", "-"]] {
        let (code, output) = server.tidewire(command);
        assert!(code != Some(0) && output.contains(".val"), "{command:?}: {output}");
    }
    client.check(&[("SET bad new", "+OK"), ("GET bad", "$3 new")]);
    assert_eq!(server.tidewire(&["dump", "large", "-"]).0, Some(0));
}
